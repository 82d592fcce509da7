#!/bin/bash
# Builds ovn-vpc at a tag or commit, lets it write a database, and saves that in testdata.
# It needs an empty sandbox:
#
#     ovn-vpc sandbox up && eval "$(ovn-vpc sandbox env)"
#     test/upgrade/make-fixture.sh v0.1.0
#
# Run it on the oldest supported OVN, because the test cannot use a fixture on an older OVN than its own.
set -euo pipefail
cd "$(dirname "$0")"
here=$PWD
revision=${1:?usage: make-fixture.sh TAG_OR_COMMIT}
: "${OVN_NB_DB:?start a sandbox first}"
if [ -n "$(ovn-nbctl list Copp)" ]; then
	echo "make-fixture.sh: the database in OVN_NB_DB is not empty" >&2
	exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C ../.. archive "$revision" | tar -x -C "$work"
cd "$work"
go build -o ovn-vpc ./cmd/ovn-vpc
export OVN_VPC_SERVER='' SUDO_USER=alice

mkdir fixture
# The two routed examples use the same physical network as public-web. allocated-1.yaml has a routed network instead.
for file in $(find examples -name '*.yaml' ! -path '*/bgp-fabric/*' ! -path '*/routed-block/*' | sort); do
	echo "--- # $file"
	grep -v '^#' "$file"
done >fixture/examples.yaml
./ovn-vpc apply -f fixture/examples.yaml
for file in "$here"/testdata/allocated-*.yaml; do
	./ovn-vpc apply -f "$file" --wait sb
done
./ovn-vpc drift --exit-code
./ovn-vpc verify

./ovn-vpc export >fixture/export.yaml
./ovn-vpc history allocated -o json >fixture/history.json
./ovn-vpc history allocated --show 1 >fixture/revision-1.yaml
ovsdb-client backup "$OVN_NB_DB" | gzip -9n >fixture/nb.db.gz

ovn=$(ovn-nbctl get NB_Global . options:northd_internal_version | grep -oE '[0-9]{2}\.[0-9]{2}' | head -1)
mv -T fixture "$here/testdata/$revision-ovn$ovn"
echo "Wrote test/upgrade/testdata/$revision-ovn$ovn"
