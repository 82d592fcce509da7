# yaml-language-server: $schema=../ovn-vpc.schema.json
# An administrator describes the physical network once, for all VPCs.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: public}
spec:
  physicalNetwork: physnet1 # as in ovn-bridge-mappings on the chassis
  cidrs: [203.0.113.0/24] # the upstream router has the first address
  pools: [203.0.113.10-203.0.113.200]
  dnsServers: [203.0.113.1] # every hypervisor must reach them
  chassis: [hv1, hv2, hv3]
