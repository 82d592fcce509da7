#!/bin/bash
# Runs the given make targets in long mode, continues after a failure, and
# prints a summary. The seed is SEED, or a fresh one.
set -uo pipefail
cd "$(dirname "$0")/.."
trap 'exit 130' INT

settings=(LONG=1 "SEED=${SEED:-$((RANDOM * 32768 + RANDOM + 2))}")
summary=()
status=0
for stage in "$@"; do
	command=(make "$stage" "${settings[@]}")
	echo "== ${command[*]}"
	start=$SECONDS
	result=PASS
	"${command[@]}" --no-print-directory || result=FAIL status=1
	summary+=("$(printf '%s %5d s  %s' $result $((SECONDS - start)) "${command[*]}")")
done

echo "== Summary after $((SECONDS / 60)) min. To repeat a stage, run its command."
printf '%s\n' "${summary[@]}"
exit $status
