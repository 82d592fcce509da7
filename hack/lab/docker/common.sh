# Shared functions for the container entrypoints, which run their daemons as background jobs.

# supervise waits until any daemon exits, stops the others, and exits with that daemon's status.
supervise() {
	status=0
	wait -n || status=$?
	stop_daemons
	exit "$status"
}

stop_daemons() {
	trap - EXIT TERM INT
	# kill fails for jobs that have already exited.
	jobs -p | xargs -r kill 2>/dev/null || true
	wait || true
}
trap 'stop_daemons; exit 0' TERM INT
trap stop_daemons EXIT

# The userspace datapath does not complete offloaded checksums, so TCP connections hang unless
# offload is disabled.
disable_checksum_offload() { ethtool -K "$1" tx off >/dev/null; }

# The provider network is this VLAN of the Docker network. The host has no interface on the VLAN,
# so it neither routes nor filters the traffic, as it would on a second Docker network.
provider_vlan=4000

# start_openvswitch starts Open vSwitch with an empty database.
start_openvswitch() {
	mkdir -p /run/openvswitch
	ovsdb-tool create /run/openvswitch/conf.db /usr/share/openvswitch/vswitch.ovsschema
	ovsdb-server --unixctl=/run/openvswitch/ovsdb.ctl --remote=punix:/run/openvswitch/db.sock \
		-vconsole:info -vfile:off /run/openvswitch/conf.db &
	ovs-vsctl --timeout=30 --retry --no-wait init
	# --disable-system keeps ovs-vswitchd from probing for the kernel datapath.
	ovs-vswitchd --disable-system --pidfile -vconsole:info -vfile:off unix:/run/openvswitch/db.sock &
}

# list_remotes prints the comma-separated OVSDB remotes of all database servers for TCP port $1.
list_remotes() {
	local list="" address
	for address in $LAB_SERVERS; do list="$list,tcp:$address:$1"; done
	echo "${list#,}"
}

# Without the "cluster" profile, only the first database server runs.
case ",${LAB_PROFILES:-}," in
*,cluster,*) ;;
*) LAB_SERVERS=${LAB_SERVERS%% *} ;;
esac
