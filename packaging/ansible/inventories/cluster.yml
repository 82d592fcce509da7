---
# A highly available cluster of three hosts, each a central node and a hypervisor.
# Copy this file to a directory of its own, and put in your hosts. See docs/how-to/production.md.
all:
  hosts:
    # A name becomes the chassis name in OVN. Ansible also connects to it, unless you set ansible_host.
    # ovn_vpc_address is an IPv4 address that the host already has. It carries the databases and the tunnels.
    hv1: {ovn_vpc_address: 192.0.2.11}
    hv2: {ovn_vpc_address: 192.0.2.12}
    hv3: {ovn_vpc_address: 192.0.2.13}
  vars:
    # Any other user needs sudo.
    ansible_user: root

    # vxlan is enough for about 800 VPCs. Choose geneve for more.
    ovn_vpc_encapsulation: vxlan

    # More DNS names for the HTTPS certificates of the servers, such as that of a load balancer.
    ovn_vpc_server_names: [vpc.example.org]

    # bridged: the gateway chassis have a spare interface on the upstream router's network.
    # routed: the addresses are routed to the hosts. Remove the interface, and see docs/how-to/bgp.md.
    # none: no external network yet. Remove the interface and the spec.
    ovn_vpc_external_mode: bridged
    ovn_vpc_external_interface: eth1

    # The spec of the ExternalNetwork "public". "ovn-vpc explain externalnetwork.spec" lists all fields.
    ovn_vpc_external_network:
      cidrs: [203.0.113.0/24]
      # The upstream router.
      gatewayAddresses: [203.0.113.1]
      pools: [203.0.113.10-203.0.113.200]
      dnsServers: [9.9.9.9]
      # Guests cannot reach these networks: that of your hosts, and all private ranges. The list must not cover the subnet above.
      blockedPrefixes: [192.0.2.0/24, 10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16]

    # Tokens for the REST API, as "ovn-vpc token new" prints them. The entries contain only hashes.
    ovn_vpc_tokens: []

# One or three hosts. Each runs the databases, ovn-northd and an ovn-vpc server.
central:
  hosts:
    hv1:
    hv2:
    hv3:

# Any number of hosts. Each runs ovn-controller, the agent and libvirt.
hypervisors:
  hosts:
    hv1:
    hv2:
    hv3:

# The hypervisors that carry external traffic. Without this group, all hypervisors do.
# Use three for failover: a chassis gives up its gateways if it reaches no other chassis.
gateways:
  hosts:
    hv1:
    hv2:
    hv3:
