#!/bin/bash
# Prints the section of CHANGELOG.md for the tag $1, such as v0.1.0. It fails unless the section's heading has a date.
set -euo pipefail
cd "$(dirname "$0")/.."

tag=$1
version=${tag#v}
heading="^## ${version//./[.]} [(][0-9]{4}-[0-9]{2}-[0-9]{2}[)]$"
if ! grep -qE "$heading" CHANGELOG.md; then
	echo "$0: CHANGELOG.md has no heading \"## $version (YYYY-MM-DD)\"" >&2
	exit 1
fi

# A release page is not in the repository's tree, so relative links must become absolute.
sed -nE "/$heading/,/^## / { /^## /! p }" CHANGELOG.md |
	sed -E -e 's|\]\(#|](CHANGELOG.md#|g' -e "s|\]\(([^):]+)\)|](https://github.com/ovn-vpc/ovn-vpc/blob/$tag/\1)|g"
