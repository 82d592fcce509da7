#!/bin/bash
# Runs random tests again and again, each time with a new seed, until they fail or the time is up. `make search` calls it.
#
#   hack/search.sh MINUTES PACKAGE [FLAG OF GO TEST]...
#
# A round that has started always runs to its end.
set -euo pipefail
cd "$(dirname "$0")/.."

minutes=$1
package=$2
shift 2
if ! [[ $minutes =~ ^[1-9][0-9]*$ ]]; then
	echo "MINUTES=$minutes: must be a positive integer" >&2
	exit 2
fi

mkdir -p bin/search
rounds=0
while ((SECONDS < minutes * 60)); do
	seed=$((RANDOM * 32768 + RANDOM + 2))
	log=bin/search/$(basename "$package")-$seed.log
	command=(env ${OVN_VPC_TEST_ROOT:+"OVN_VPC_TEST_ROOT=$OVN_VPC_TEST_ROOT"} OVN_VPC_TEST_LONG=1 "OVN_VPC_TEST_SEED=$seed"
		go test -count=1 -vet=off -timeout 1h "$package" "$@")

	if ! "${command[@]}" >"$log" 2>&1 || grep -q 'no tests to run' "$log"; then
		echo "FAIL $package with seed $seed. The output is in $log. To repeat the round:"
		echo "    ${command[*]}"
		exit 1
	fi

	rm "$log"
	rounds=$((rounds + 1))
	echo "ok   $package with seed $seed"
done
echo "== $package passed with $rounds seeds in $((SECONDS / 60)) minutes"
