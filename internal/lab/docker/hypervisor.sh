#!/bin/bash
# Entrypoint of the hypervisor containers. Runs Open vSwitch with the userspace datapath,
# ovn-controller, the ovn-vpc agent (which creates guests) and lab-node (which generates traffic).
set -euo pipefail
. /usr/local/lib/ovn-lab/common.sh
mkdir -p /run/ovn /run/openvswitch /run/netns
export LAB_PORT=eth0

# Guests need their own sysctls, but Docker mounts /proc/sys read-only. Make only /proc/sys/net
# writable; its contents are private to each network namespace.
mkdir -p /run/proc
mount -t proc proc /run/proc
mount --bind /run/proc/sys/net /proc/sys/net
umount /run/proc

ovsdb-tool create /run/openvswitch/conf.db /usr/share/openvswitch/vswitch.ovsschema
ovsdb-server --unixctl=/run/openvswitch/ovsdb.ctl --remote=punix:/run/openvswitch/db.sock \
	-vconsole:info -vfile:off /run/openvswitch/conf.db &
ovsdb-client --timeout=30 wait unix:/run/openvswitch/db.sock Open_vSwitch connected
ovs-vsctl --no-wait init -- set Open_vSwitch . \
	external_ids:system-id="$LAB_CHASSIS" external_ids:hostname="$LAB_CHASSIS" \
	external_ids:ovn-remote="\"$(list_remotes 6642)\"" \
	external_ids:ovn-encap-type="$LAB_ENCAP" external_ids:ovn-encap-ip="$LAB_ADDRESS" \
	external_ids:ovn-bridge-datapath-type=netdev
# --disable-system keeps ovs-vswitchd from probing for the kernel datapath.
ovs-vswitchd --disable-system --pidfile -vconsole:info -vfile:off unix:/run/openvswitch/db.sock &

# Move the underlay address to br-phy, because the userspace datapath routes tunnel packets only
# through its own bridges.
address=$(ip -o -4 address show dev eth0 | awk '{print $4}')
gateway=$(ip -4 route show default | awk '{print $3; exit}')
disable_checksum_offload eth0
ovs-vsctl --timeout=30 add-br br-phy -- set Bridge br-phy datapath_type=netdev -- add-port br-phy eth0
disable_checksum_offload br-phy
ip address flush dev eth0
ip address add "$address" dev br-phy
ip link set br-phy up
[ -z "$gateway" ] || ip route add default via "$gateway"

ovn-controller --pidfile -vconsole:info -vfile:off unix:/run/openvswitch/db.sock &
# healthy.sh reads the agent's metrics.
ovn-vpc agent --metrics-listen 127.0.0.1:9476 &
lab-node serve &
supervise
