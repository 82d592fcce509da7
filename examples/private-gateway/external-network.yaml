# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: corporate}
spec:
  physicalNetwork: physnet1
  vlan: 200
  cidrs: [192.168.200.0/24, "2001:db8:200::/64"]
  pools: [192.168.200.10-192.168.200.99, "2001:db8:200::10-2001:db8:200::99"]
  chassis: [hv1, hv2, hv3]
  # VPCs can route only these addresses to the network without NAT.
  routablePrefixes: [10.110.0.0/16, "2001:db8:110::/48"]
  vpcs: [erp]
