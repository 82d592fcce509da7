# A sample value for every field, which is not its default. ../sparse has the same resources with other values.
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: standard, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  capabilities: {distributedRouting: true}
  limits:
    aclRules: 101
    acls: 120
    addressGroupPrefixes: 102
    addressGroups: 103
    attachments: 104
    expectations: 121
    floatingIPs: 105
    gateways: 106
    loadBalancers: 107
    logRate: 200
    peerings: 108
    portForwards: 109
    routes: 110
    securityGroupRules: 111
    securityGroups: 112
    tiers: 113
    virtualIPs: 114
    vpcs: 115
---
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: unused}
spec:
  capabilities: {distributedRouting: true}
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
  mode: routed
  blockedPrefixes: [10.255.0.0/16]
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
metadata: {name: unused, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  physicalNetwork: physnet4
  cidrs: [203.0.113.0/24]
  chassis: [hv2, hv3]
  distributedFloatingIPs: true
  dnsServers: [203.0.113.53]
  gatewayAddresses: [203.0.113.254]
  mtu: 1400
  pools: [203.0.113.100-203.0.113.200]
  routablePrefixes: [100.64.0.0/16]
  vlan: 7
  vpcs: [shop]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: lab, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  cidrs: [10.1.0.0/16, 10.2.0.0/16]
  distributedRouting: false
  chassis: hv1
  deletionProtection: true
  logConnections: true
  logDenied: true
  mtu: 1400
  offering: standard
  dns:
    enabled: true
    domain: lab.example
    forward: false
    records: [{name: db, addresses: [10.2.0.5]}]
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
metadata: {name: member, vpc: lab, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  from: b
  to: outside
  traffic: udp/53
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec:
  cidrs: [10.0.0.0/16, "fd00::/48"]
---
apiVersion: ovn-vpc/v1
kind: AddressGroup
metadata: {name: admins, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  cidrs: [198.51.100.0/24]
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  defaults: {ingress: reject, egress: deny}
  rules:
    - number: 10
      description: sample
      direction: egress
      action: deny
      protocol: tcp
      ports: [22]
      cidrs: [203.0.113.0/24]
      tiers: [db]
      addressGroups: [admins]
      log: alert
    - {number: 20, protocol: icmp, icmp: {type: 3, code: 4}}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: unused, vpc: shop}
spec:
  stateless: true
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: added, vpc: shop}
spec:
  rules: [{protocol: tcp}]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  cidrs: [10.0.1.0/24]
  acl: web
  dhcp: {defaultRoute: false}
  reserved: [10.0.1.240-10.0.1.250]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec:
  cidrs: [10.0.2.0/24]
  dhcp: {enabled: false, guard: true}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: unused, vpc: shop}
spec:
  cidrs: [10.0.4.0/24, "fd00:0:0:4::/64"]
  gatewayAddresses: [10.0.4.254, "fd00:0:0:4::fe"]
  dhcp:
    dnsServers: [192.0.2.53]
    domain: shop.example
    ipv6Mode: slaac
    leaseTime: 600
    options: {ntp_server: 192.0.2.123}
    routes: [{destination: 172.30.0.0/16, nextHop: 10.0.4.9}]
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: web, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  rules:
    - description: sample
      direction: egress
      protocol: tcp
      ports: [22]
      cidrs: [203.0.113.0/24]
      tiers: [db]
      addressGroups: [admins]
      securityGroups: [web]
    - {protocol: icmp, icmp: {type: 3, code: 4}}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: unused, vpc: shop}
spec:
  defaults: {egress: deny}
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
metadata: {name: office, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  network: office
  type: private
  addresses: [172.20.0.11]
  mac: 0e:5a:00:00:00:02
  chassis: [hv2]
  snat: true
  routedTiers: [db]
  routes: [{destination: 172.21.0.0/16, nextHop: 172.20.0.2}]
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: partner, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  peer: partner
  cidrs: [10.0.2.0/24]
  acceptCIDRs: [198.51.100.0/24]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vm, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  tier: web
  addresses: [10.0.1.11]
  mac: 02:00:00:00:00:02
  ipFamilies: [IPv4]
  interfaceID: vm-eth0
  hostname: www
  allowedAddresses: [10.0.1.245]
  bandwidth: {ingress: 100Mbps, egress: 10Mbps}
  chassis: hv1
  migratingTo: hv2
  enabled: false
  suspended: true
  securityGroups: [web]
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
  portSecurity: false
  chassis: hv1
  plug:
    type: netns
    name: container
    postCreateExec: [/bin/true]
    postDeleteExec: [/bin/false]
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: router, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  tier: db
  addresses: [10.0.2.100]
  attachments: [router]
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: unused, vpc: shop}
spec:
  tier: web
  addresses: [10.0.1.101]
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: vpn, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  destination: 172.17.0.0/16
  nextHops: [{attachment: router}, {virtualIP: router}]
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: private, vpc: shop}
spec:
  destination: "::/0"
  tiers: [unused]
  blackhole: true
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: router, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  address: 192.0.2.21
  attachment: router
  targetAddress: 10.0.2.11
  distributed: true
  mac: 0e:5a:00:00:00:03
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: virtual, vpc: shop}
spec:
  virtualIP: router
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: held, vpc: shop}
spec:
  address: 192.0.2.30
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: ssh, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  attachment: vm
  protocol: udp
  ports: [2222]
  targetPorts: [22]
  floatingIP: held
  address: 192.0.2.30
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  scheme: public
  gateway: internet
  network: internet
  floatingIP: held
  address: 192.0.2.30
  listeners: [{port: 443, targetPort: 8443}]
  backends: [vm]
  backendGroup: web
  sessionAffinity: client-ip
  healthCheck:
    interval: 10
    timeout: 4
    healthyThreshold: 5
    unhealthyThreshold: 6
    sources: [{tier: web, address: 10.0.1.200}]
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: separate, vpc: shop, description: sample, labels: {team: web}, annotations: {note: sample}}
spec:
  from: web
  to: web
  traffic: udp/53
  expect: allow
