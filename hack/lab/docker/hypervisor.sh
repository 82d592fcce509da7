#!/bin/bash
# Entrypoint of the hypervisor containers. Runs Open vSwitch with the userspace datapath,
# ovn-controller, the ovn-vpc agent (which creates guests and answers their DNS queries) and lab-node
# (which runs their servers).
set -euo pipefail
. /usr/local/lib/ovn-lab/common.sh
mkdir -p /run/ovn /run/netns
export LAB_PORT=eth0

# Guests need their own sysctls, but Docker mounts /proc/sys read-only. Make only /proc/sys/net
# writable; its contents are private to each network namespace.
mkdir -p /run/proc
mount -t proc proc /run/proc
mount --bind /run/proc/sys/net /proc/sys/net
umount /run/proc

start_openvswitch
ovs-vsctl --no-wait set Open_vSwitch . \
	external_ids:system-id="$LAB_CHASSIS" external_ids:hostname="$LAB_CHASSIS" \
	external_ids:ovn-remote="\"$(list_remotes 6642)\"" \
	external_ids:ovn-encap-type="$LAB_ENCAP" external_ids:ovn-encap-ip="$LAB_ADDRESS" \
	external_ids:ovn-monitor-all=true external_ids:ovn-enable-lflow-cache=false \
	external_ids:ovn-bridge-datapath-type=netdev

# Move the underlay address to br-phy, because the userspace datapath routes tunnel packets only
# through its own bridges.
address=$(ip -o -4 address show dev eth0 | awk '{print $4}')
gateway=$(ip -4 route show default | awk '{print $3; exit}')
disable_checksum_offload eth0
# Without hwaddr, br-phy would get a new MAC at each start. The ovn-vpc server could then keep the old MAC
# for half a minute after a restart, and get no answer from the agent.
mac=$(printf '02:00:00:00:00:%02x' "${LAB_ADDRESS##*.}")
ovs-vsctl --timeout=30 add-br br-phy -- set Bridge br-phy datapath_type=netdev other_config:hwaddr="$mac" \
	-- add-port br-phy eth0
disable_checksum_offload br-phy
ip address flush dev eth0
ip address add "$address" dev br-phy
ip link set br-phy up
[ -z "$gateway" ] || ip route add default via "$gateway"

# Connect the provider bridge to its VLAN, and keep the container's own interface out of that VLAN.
# Hypervisor.CutUplink in hack/lab knows the names of the patch ports.
ovs-vsctl --timeout=30 add-br br-ex -- set Bridge br-ex datapath_type=netdev \
	-- add-port br-ex to-phy -- set Interface to-phy type=patch options:peer=to-ex \
	-- add-port br-phy to-ex tag="$provider_vlan" -- set Interface to-ex type=patch options:peer=to-phy \
	-- set Port br-phy trunks=0 \
	-- set Open_vSwitch . external_ids:ovn-bridge-mappings=physnet1:br-ex

# The agent forwards DNS queries to the internet host, so the hypervisor needs an address on its network.
disable_checksum_offload br-ex
ip address add "203.0.113.$((200 + ${LAB_ADDRESS##*.}))/24" dev br-ex
echo 0 >/proc/sys/net/ipv4/conf/br-ex/forwarding # keep the provider network isolated
ip link set br-ex up

ovn-controller --pidfile -vconsole:info -vfile:off unix:/run/openvswitch/db.sock &
# healthy.sh reads the agent's metrics. The short recovery time keeps the demo from waiting a minute.
ovn-vpc agent --metrics-listen 127.0.0.1:9476 --uplink-recovery-time 5s --api-allow-http &
lab-node serve &
supervise
