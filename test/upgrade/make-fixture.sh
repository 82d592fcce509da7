#!/bin/bash
# Builds ovn-vpc at a tag or commit, lets it write a database, and saves that in testdata.
# It needs curl, jq and an empty sandbox:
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
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$work"' EXIT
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

# print_guest NAME prints an attachment of the VPC teams.
print_guest() {
	printf '{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "%s", "vpc": "teams"}, "spec": {"tier": "app"}}\n' "$1"
}

# send METHOD PATH sends standard input to the server.
send() {
	curl --fail --silent --show-error --noproxy '*' --output /dev/null -X "$1" -H 'Content-Type: application/json' --data-binary @- "$url$2"
}

./ovn-vpc serve --listen 127.0.0.1:0 2>server.log &
server=$!
until url=$(grep -om1 'http://[0-9.:]*' server.log) && curl --fail --silent --noproxy '*' "$url/readyz"; do
	kill -0 "$server"
	sleep 0.1
done

# Each way to write creates a resource in the VPC teams. Two managers also apply a resource that the other has created.
print_guest applied | ./ovn-vpc apply -f "$here/testdata/teams.yaml" -f - --prune
print_guest applied-by-b | ./ovn-vpc apply -f - --manager team-b
print_guest applied | ./ovn-vpc apply -f - --manager team-b
print_guest applied-by-b | ./ovn-vpc apply -f -
./ovn-vpc create attachment teams/created --set tier=app
./ovn-vpc create attachment teams/orchestrated --set tier=app --manager orchestrator
./ovn-vpc create floatingip teams/orchestrated --set attachment=orchestrated --manager orchestrator
print_guest posted | send POST /v1/vpcs/teams/attachments
print_guest put | send PUT /v1/vpcs/teams/attachments/put
print_guest applied-by-rest | send POST /v1/apply
kill "$server"
wait "$server"
server=

for host in 2 3 4 5; do
	./ovn-vpc create attachment teams/released --set tier=small --set "addresses=10.202.2.$host"
	./ovn-vpc delete attachment teams/released --wait sb
done

./ovn-vpc drift --exit-code
./ovn-vpc verify

./ovn-vpc export >fixture/export.yaml
./ovn-vpc history allocated -o json >fixture/history.json
./ovn-vpc history allocated --show 1 >fixture/revision-1.yaml
for manager in cli cli-create orchestrator server team-b; do
	./ovn-vpc plan -f "$here/testdata/teams.yaml" --prune --manager "$manager" -o json |
		jq -r --arg manager "$manager" '.vpcs[].changes[] | select(.action == "delete") | "\($manager) \(.kind) \(.name)"'
done >fixture/pruned.txt
ovsdb-client backup "$OVN_NB_DB" | gzip -9n >fixture/nb.db.gz

ovn=$(ovn-nbctl get NB_Global . options:northd_internal_version | grep -oE '[0-9]{2}\.[0-9]{2}' | head -1)
mv -T fixture "$here/testdata/$revision-ovn$ovn"
echo "Wrote test/upgrade/testdata/$revision-ovn$ovn"
