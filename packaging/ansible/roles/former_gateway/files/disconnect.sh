#!/bin/sh
# Disconnects a former gateway chassis from the external network. Run it only if the playbook has made the bridge br-ex.
# It removes the mapping physnet1:br-ex, and also the bridge, unless the operator uses that for something else.
set -eu

vsctl() { ovs-vsctl --timeout 60 "$@"; }

# is_used_by_host succeeds if the interface $1 has an address, or another interface on top of it, such as a VLAN.
# The kernel datapath counts as on top of each of its ports.
is_used_by_host() {
	[ -n "$(ip -oneline address show dev "$1" scope global 2>/dev/null)" ] && return
	for upper in "/sys/class/net/$1"/upper_*; do
		[ -e "$upper" ] && [ "${upper##*/}" != upper_ovs-system ] && return
	done
	return 1
}

# print_other_use says why the bridge must stay. It prints nothing for a bridge that only the playbook's mapping needs.
print_other_use() {
	if vsctl get Open_vSwitch . external_ids | grep -qE ':br-ex[ ,"]'; then
		echo "another physical network is mapped to it"
	elif is_used_by_host br-ex; then
		echo "the host has an address or a VLAN interface on it"
	else
		# ovn-controller adds the patch ports. The agent adds a port for the probes of a bridged network, and vpcr-0 for a routed one.
		ports=$(vsctl list-ports br-ex)
		for port in $ports; do
			case $port in
			"$nic" | patch-*-to-br-int | probe-???????? | vpcr-0) ;;
			*) echo "it has the port $port" && return ;;
			esac
		done
	fi
}

# The mapping goes first. The playbook's marks go last, so that the next run finishes an interrupted one.
mappings=$(vsctl --if-exists get Open_vSwitch . external_ids:ovn-bridge-mappings)
others=$(echo "$mappings" | tr -d '"' | tr , '\n' | grep -vxF physnet1:br-ex | paste -sd ,)
vsctl set Open_vSwitch . "external_ids:ovn-bridge-mappings=\"$others\""

nic=$(vsctl --bare --columns name find Port external_ids:ovn-vpc-playbook=br-ex)
use=$(print_other_use)
if [ -n "$use" ]; then
	vsctl remove Bridge br-ex external_ids ovn-vpc-playbook ${nic:+-- remove Port "$nic" external_ids ovn-vpc-playbook}
	echo "$use"
	exit
fi

# Outside the bridge, an interface that is up would let the external network reach the host itself.
if [ -n "$nic" ] && [ -e "/sys/class/net/$nic" ] && ! is_used_by_host "$nic"; then
	ip link set "$nic" down
fi
vsctl del-br br-ex
