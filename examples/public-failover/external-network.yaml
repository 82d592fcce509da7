# yaml-language-server: $schema=../ovn-vpc.schema.json
# An administrator describes the physical network once, for all VPCs.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: dmz}
spec:
  physicalNetwork: physnet1 # as in ovn-bridge-mappings on the chassis
  vlan: 500
  cidrs: [192.0.2.64/26] # the upstream router has the first address
  pools: [192.0.2.70-192.0.2.120]
  chassis: [hv1, hv2, hv3]
