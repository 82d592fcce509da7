# yaml-language-server: $schema=../ovn-vpc.schema.json
# This file adds public names. The names of the VPC resolve without it.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: campus}
spec:
  physicalNetwork: physnet1
  vlan: 700
  cidrs: [192.0.2.32/27]
  pools: [192.0.2.40-192.0.2.60]
  dnsServers: [198.51.100.53] # every hypervisor must reach them
  chassis: [hv1, hv2, hv3]
---
# With a public gateway, the VPC forwards other queries to the network's dnsServers.
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: library}
spec: {network: campus}
