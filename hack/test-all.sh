#!/bin/bash
# Runs the given make targets in long mode, continues after a failure, and
# prints a summary. The seed is SEED, or a fresh one.
set -uo pipefail
cd "$(dirname "$0")/.."
summary=$(mktemp)
trap 'rm -f "$summary"' EXIT
trap 'exit 130' INT

# The lab needs static programs. With one setting, the stages share compiled packages.
export CGO_ENABLED=0
settings=(LONG=1 "SEED=${SEED:-$((RANDOM * 32768 + RANDOM + 2))}")

run_stage() {
	local command=(make "$1" "${settings[@]}") start=$SECONDS result=PASS
	echo "== ${command[*]}"
	# A background job would otherwise ignore Ctrl-C.
	env --default-signal=INT "${command[@]}" --no-print-directory || result=FAIL
	printf '%s %5d s  %s\n' $result $((SECONDS - start)) "${command[*]}" >>"$summary"
}

for stage in "$@"; do
	if [ "$stage" = test-kernel ]; then
		# The VM uses one core, and a busy host causes no timeouts in it.
		echo "== test-kernel runs in the background; its output is in bin/test-kernel.log"
		mkdir -p bin
		run_stage "$stage" >bin/test-kernel.log 2>&1 &
	else
		run_stage "$stage"
	fi
done
wait

echo "== Summary after $((SECONDS / 60)) min. To repeat a stage, run its command."
cat "$summary"
[ "$(grep -c ^PASS "$summary")" = $# ]
