#!/bin/bash
# Entrypoint of the central containers. Runs both OVN databases and ovn-northd. Each database is a
# Raft cluster (ovsdb(7)) that the first server creates and the others join.
set -euo pipefail
. /usr/local/lib/ovn-lab/common.sh
first=${LAB_SERVERS%% *}
mkdir -p /run/ovn /var/lib/ovn
disable_checksum_offload eth0

# start_database NAME DATABASE SCHEMA CLIENT_PORT RAFT_PORT starts an ovsdb-server and waits until
# it has joined its cluster.
start_database() {
	local name=$1 database=$2 schema=$3 client_port=$4 raft_port=$5
	local file=/var/lib/ovn/$name.db local_address=tcp:$LAB_ADDRESS:$raft_port
	if [ ! -e "$file" ]; then
		if [ "$LAB_ADDRESS" = "$first" ]; then
			ovsdb-tool create-cluster "$file" "$schema" "$local_address"
		else
			ovsdb-tool join-cluster "$file" "$database" "$local_address" "tcp:$first:$raft_port"
		fi
	fi
	ovsdb-server --unixctl="/run/ovn/$name.ctl" --remote="punix:/run/ovn/$name.sock" --remote="ptcp:$client_port:0.0.0.0" \
		-vconsole:info -vfile:off "$file" &
	ovsdb-client --timeout=60 wait "unix:/run/ovn/$name.sock" "$database" connected
	# The volume may hold a database from an older OVN version.
	if [ "$LAB_ADDRESS" = "$first" ] && [ "$(ovsdb-client needs-conversion "unix:/run/ovn/$name.sock" "$schema")" = yes ]; then
		ovsdb-client -t 60 convert "unix:/run/ovn/$name.sock" "$schema"
	fi
}

start_database ovnnb_db OVN_Northbound /usr/share/ovn/ovn-nb.ovsschema 6641 6643
start_database ovnsb_db OVN_Southbound /usr/share/ovn/ovn-sb.ovsschema 6642 6644
ovn-nbctl --db="$(list_remotes 6641)" init
ovn-sbctl --db="$(list_remotes 6642)" init
# A lock in the southbound database ensures that only one ovn-northd is active.
ovn-northd --unixctl=/run/ovn/ovn-northd.ctl --ovnnb-db="$(list_remotes 6641)" --ovnsb-db="$(list_remotes 6642)" \
	-vconsole:info -vfile:off &
supervise
