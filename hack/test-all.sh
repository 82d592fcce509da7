#!/bin/bash
# Runs make targets in long mode, continues after a failure, and prints a summary.
#
#   [SEED=N] [OVN=VERSION] hack/test-all.sh STAGE...
#
# It skips a stage that has passed with the same seed, if the files that the stage
# reads are the same, so a repeated run resumes. The default seed is fixed, so that
# a release does not depend on luck. `make search` tries new seeds.
set -euo pipefail
cd "$(dirname "$0")/.."
stages=("$@")

# Each line has the form "CODE SEED STAGE PAGES RESULT SECONDS". Later lines override earlier ones.
# CODE is a checksum of all files except the documentation, and PAGES one of the documentation that the stage reads.
results=bin/test-all.results

# The READMEs in examples/ count as code, because most stages run them.
documentation=(docs test/README.md ':(glob)*.md')

# list_pages prints the documentation that stage $1 reads, as one pathspec of git in each line.
list_pages() {
	case $1 in
	lint | test-internal | test-bench | test-hosts-ovn | test-kernel-* | test-soak | fuzz) ;;
	test-race) echo docs/how-to/existing-ovn.md ;;
	test-namespaces) printf '%s\n' README.md docs/how-to/{existing-ovn,lab,physical-server}.md docs/reference/kinds/tier.md ;;
	test-installed | test-sid | test-experimental)
		printf '%s\n' docs/how-to/{existing-ovn,physical-server,upgrade}.md docs/reference/kinds/tier.md
		;;
	test-provider) echo docs/how-to/opentofu.md ;;
	test-lab) printf '%s\n' README.md docs/tutorial.md docs/how-to/{lab,least-privilege}.md ;;
	test-hosts-*) echo docs/how-to ;;
	*) printf '%s\n' "${documentation[@]}" ;;
	esac
}

# sum_files prints a checksum of the tracked and untracked files that match the pathspecs $@.
sum_files() {
	local file
	git ls-files -z --cached --others --exclude-standard -- "$@" | sort -zu | while IFS= read -r -d '' file; do
		if [ -f "$file" ]; then printf '%s\0' "$file"; fi
	done | xargs -0 -r sha256sum -- | sha256sum | cut -c 1-12
}

sum_code() { sum_files . ':(exclude)docs' ':(exclude)test/README.md' ':(exclude,glob)*.md'; }

# sum_pages prints a checksum of the documentation that stage $1 reads.
sum_pages() {
	local pages
	mapfile -t pages < <(list_pages "$1")
	if [ ${#pages[@]} = 0 ]; then echo none; else sum_files "${pages[@]}"; fi
}

# read_result prints the result and the seconds of stage $1 with the present files and seed, if it has run.
read_result() {
	local prefix
	prefix="$code $seed $1 $(sum_pages "$1") "
	awk -v prefix="$prefix" 'index($0, prefix) == 1 {last = $0} END {print last}' "$results" | cut -d ' ' -f 5-
}

has_passed() { [[ $(read_result "$1") == PASS* ]]; }

run_stage() {
	local stage=$1 start=$SECONDS result=PASS pages
	pages=$(sum_pages "$stage")
	echo "== make $stage ${settings[*]}"
	# If the stage is interrupted, the summary shows this line.
	echo "$code $seed $stage $pages UNFINISHED" >>"$results"
	if ! make "$stage" "${settings[@]}" --no-print-directory; then
		result=FAIL
	elif [ "$(sum_code)" != "$code" ] || [ "$(sum_pages "$stage")" != "$pages" ]; then
		echo "== $stage passed, but its files have changed meanwhile"
		result=STALE
	fi
	echo "$code $seed $stage $pages $result $((SECONDS - start))" >>"$results"
}

print_summary() {
	local stage result seconds total=0
	echo "== Summary for $commit with seed $seed"
	for stage in "${stages[@]}"; do
		read -r result seconds <<<"$(read_result "$stage")"
		printf '%-10s %7s  make %s\n' "${result:-NOT RUN}" "${seconds:+$seconds s}" "$stage ${settings[*]}"
		total=$((total + ${seconds:-0}))
	done
	echo "These stages took $((total / 60)) minutes. Another run skips those that have passed. To start again, delete $results."
}

mkdir -p bin
touch "$results"
commit=$(git describe --always --dirty --abbrev=12 --exclude '*')
code=$(sum_code)
seed=${SEED:-1}
settings=(LONG=1 "SEED=$seed" ${OVN:+"OVN=$OVN"})

trap print_summary EXIT
# These traps run as soon as make has ended, so an interrupted stage does not count as failed.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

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
