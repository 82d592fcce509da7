---
# One host that runs everything. It needs no spare interface and no certificates.
# This file works as it is, on the machine that runs the playbook. See docs/how-to/one-host.md.
all:
  vars:
    ovn_vpc_single_host: true

    # Guests reach the internet through the host's own address, with masquerading.
    # For a block of addresses that a provider routes to the host, see docs/how-to/routed-block.md.
    ovn_vpc_external_mode: masqueraded

    # The spec of the ExternalNetwork "public". "ovn-vpc explain externalnetwork.spec" lists all fields.
    ovn_vpc_external_network:
      # This subnet exists only inside the host. Choose another if your network uses it.
      cidrs: [198.19.0.0/24]
      # The host's address in that subnet.
      gatewayAddresses: [198.19.0.1]
      # The addresses in that subnet that VPCs may use.
      pools: [198.19.0.2-198.19.0.254]
      # Any resolver that the host can reach, except one on its loopback address.
      dnsServers: [9.9.9.9]
      # Guests cannot reach these networks. The list must not cover the subnet above.
      blockedPrefixes: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16]

    # Use this only if "modprobe openvswitch" fails, and if you trust the guests.
    # ovn_vpc_datapath: userspace

central:
  hosts:
    # The name becomes the chassis name in OVN. It need not be the host name.
    hv1:
      # For another machine, replace this line with ansible_host and ansible_user.
      ansible_connection: local

hypervisors:
  hosts:
    hv1:
