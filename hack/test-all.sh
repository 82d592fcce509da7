#!/bin/bash
# Runs make targets in long mode, continues after a failure, and prints a summary.
#
#   [SEED=N] hack/test-all.sh STAGE...
#
# It skips the stages that have passed with the same source and seed, so a
# repeated run resumes. Without SEED, it uses the seed of the last run on this
# source, or a new one if there was none.
set -euo pipefail
cd "$(dirname "$0")/.."
stages=("$@")

# Each line has the form "SOURCE SEED STAGE RESULT SECONDS". Later lines override earlier ones.
results=bin/test-all.results

# describe_source prints the commit, followed by a checksum of any uncommitted changes.
describe_source() {
	local commit changes
	commit=$(git rev-parse --short=12 HEAD) || return
	changes=$(git diff --binary HEAD && git ls-files -z --others --exclude-standard | xargs -0 -r sha256sum --) || return
	if [ -z "$changes" ]; then
		echo "$commit"
	else
		echo "$commit+$(sha256sum <<<"$changes" | cut -c 1-8)"
	fi
}

# find_last_record prints the last line of the results that starts with the given fields.
find_last_record() {
	awk -v prefix="$* " 'index($0, prefix) == 1 {last = $0} END {print last}' "$results"
}

# has_passed succeeds if stage $1 has passed with this source and seed.
has_passed() {
	local result
	read -r _ _ _ result _ <<<"$(find_last_record "$source" "$seed" "$1")"
	[ "$result" = PASS ]
}

run_stage() {
	local stage=$1 start=$SECONDS result=PASS
	echo "== make $stage LONG=1 SEED=$seed"
	# This line keeps the seed even if the script is killed.
	echo "$source $seed $stage UNFINISHED" >>"$results"
	if ! make "$stage" LONG=1 "SEED=$seed" --no-print-directory; then
		result=FAIL
	elif [ "$(describe_source)" != "$source" ]; then
		echo "== $stage passed, but the source has changed since the start of this run"
		result=STALE
	fi
	echo "$source $seed $stage $result $((SECONDS - start))" >>"$results"
}

print_summary() {
	local stage result seconds
	echo "== Summary for $source with seed $seed"
	for stage in "${stages[@]}"; do
		read -r _ _ _ result seconds <<<"$(find_last_record "$source" "$seed" "$stage")"
		printf '%-10s %7s  make %s LONG=1 SEED=%s\n' "${result:-NOT RUN}" "${seconds:+$seconds s}" "$stage" "$seed"
	done
	echo "Another run skips the stages that have passed. To start again, delete $results."
}

mkdir -p bin
touch "$results"
source=$(describe_source)
read -r _ last_seed _ <<<"$(find_last_record "$source")"
new_seed=$((RANDOM * 32768 + RANDOM + 2))
seed=${SEED:-${last_seed:-$new_seed}}

trap print_summary EXIT
# These traps run as soon as make has ended, so an interrupted stage does not count as failed.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# The lab needs static programs. With one setting, the stages share compiled packages.
export CGO_ENABLED=0

status=0
for stage in "${stages[@]}"; do
	if has_passed "$stage"; then
		echo "== $stage has already passed"
		continue
	fi
	run_stage "$stage"
	has_passed "$stage" || status=1
done
exit $status
