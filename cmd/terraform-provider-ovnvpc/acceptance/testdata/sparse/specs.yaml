# The resources of ../full with few fields. The fields that are set here mostly have other values there.
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: standard}
spec:
  capabilities: {distributedRouting: true}
---
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: unused}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: internet}
spec:
  physicalNetwork: physnet1
  cidrs: [192.0.2.0/24]
  chassis: [hv1, hv2]
  distributedFloatingIPs: true
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: fabric}
spec:
  physicalNetwork: physnet5
  cidrs: [100.65.0.0/24]
  chassis: [hv1, hv2]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: office}
spec:
  physicalNetwork: physnet2
  cidrs: [172.20.0.0/24]
  chassis: [hv1, hv2]
  routablePrefixes: [10.0.0.0/8]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: unused}
spec:
  physicalNetwork: physnet3
  cidrs: [198.51.100.0/24]
  chassis: [hv1, hv2]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: lab}
spec:
  cidrs: [10.1.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: a, vpc: lab}
spec:
  cidrs: [10.1.1.0/24]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: b, vpc: lab}
spec:
  cidrs: [10.1.2.0/24]
  acl: default-allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: member, vpc: lab}
spec:
  from: outside
  to: a
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec:
  cidrs: [10.0.0.0/16, "fd00::/48"]
---
apiVersion: ovn-vpc/v1
kind: AddressGroup
metadata: {name: admins, vpc: shop}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {protocol: udp}
    - {protocol: icmp}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: unused, vpc: shop}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec:
  cidrs: [10.0.1.0/24]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec:
  cidrs: [10.0.2.0/24]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: unused, vpc: shop}
spec:
  cidrs: [10.0.3.0/24]
  dhcp: {leaseTime: 60}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {protocol: udp}
    - {protocol: icmp}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: unused, vpc: shop}
spec:
  rules: [{protocol: udp}]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: shop}
spec:
  network: internet
  addresses: [192.0.2.10]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: office, vpc: shop}
spec:
  network: office
  type: private
  addresses: [172.20.0.10]
  mac: 0e:5a:00:00:00:01
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: partner, vpc: shop}
spec:
  peer: partner
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vm, vpc: shop}
spec:
  tier: web
  addresses: [10.0.1.10]
  mac: 02:00:00:00:00:01
  suspended: false
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db, vpc: shop}
spec:
  tier: db
  addresses: [10.0.2.20]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: router, vpc: shop}
spec:
  tier: db
  addresses: [10.0.2.10, 10.0.2.11]
  portSecurity: false
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: container, vpc: lab}
spec:
  tier: a
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: router, vpc: shop}
spec:
  tier: db
  addresses: [10.0.2.100]
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: unused, vpc: shop}
spec:
  tier: db
  addresses: [10.0.2.101]
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: vpn, vpc: shop}
spec:
  destination: 172.16.0.0/16
  blackhole: true
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: private, vpc: shop}
spec:
  destination: 172.19.0.0/16
  blackhole: true
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: router, vpc: shop}
spec:
  address: 192.0.2.20
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: virtual, vpc: shop}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: held, vpc: shop}
spec:
  address: 192.0.2.30
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: ssh, vpc: shop}
spec:
  attachment: db
  ports: [22]
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: shop}
spec:
  scheme: internal
  tier: web
  address: 10.0.1.80
  listeners: [{port: 80, protocol: udp}]
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: separate, vpc: shop}
spec:
  from: outside
  to: unused
  expect: deny
