# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: transit}
spec:
  physicalNetwork: physnet1
  vlan: 300
  cidrs: [192.0.2.128/25]
  pools: [192.0.2.140-192.0.2.250]
  chassis: [hv1, hv2, hv3]
