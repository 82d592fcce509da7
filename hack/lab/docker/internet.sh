#!/bin/bash
# Entrypoint of the internet container: the provider network's upstream router, with a web and a DNS server.
# It gives up its underlay address, so it has no route to a real network.
set -euo pipefail
. /usr/local/lib/ovn-lab/common.sh
ip address flush dev eth0
ip link set eth0 arp off

# Open vSwitch handles the VLAN tag, so that the host needs no kernel module for it.
start_openvswitch
# The gateways remember the router's MAC, so it must stay the same when the container restarts.
ovs-vsctl --timeout=30 add-br br-ex -- set Bridge br-ex datapath_type=netdev other_config:hwaddr=02:00:cb:00:71:01 \
	-- set Port br-ex tag="$provider_vlan" -- add-port br-ex eth0
disable_checksum_offload br-ex
ip address add 203.0.113.1/24 dev br-ex
ip address add 198.51.100.7/32 dev lo # www.example.com, a host beyond the router
ip link set br-ex up

lab-node serve-page internet &
lab-node serve-dns &
supervise
