# yaml-language-server: $schema=../ovn-vpc.schema.json
# The path from the internet to the web server. Expectations about an IP address follow it.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: internet}
spec:
  physicalNetwork: physnet1
  vlan: 60
  cidrs: [198.51.100.0/24]
  pools: [198.51.100.10-198.51.100.200]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: clinic}
spec: {network: internet, addresses: [198.51.100.10]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: site, vpc: clinic}
spec: {address: 198.51.100.80, attachment: web-1}
