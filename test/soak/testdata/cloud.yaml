# The resources that carry the traffic. Every gateway is active on hv3, so hv1 and hv2 are standbys.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: public}
spec:
  physicalNetwork: physnet1
  chassis: [hv1, hv2, hv3]
  cidrs: [203.0.113.0/24, 198.19.0.0/24, "2001:db8::/64", "2001:db8:2::/64"]
  routablePrefixes: ["fd00::/29"]
  blockedPrefixes: [198.18.0.0/24, 100.64.0.0/10]
  distributedFloatingIPs: true
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: office}
spec:
  physicalNetwork: physnet1
  vlan: 100
  chassis: [hv1, hv2, hv3]
  cidrs: [172.20.0.0/24, "fd20::/64"]
  routablePrefixes: [10.5.0.0/16, "fd00:15::/32"]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: routed}
spec:
  mode: routed
  physicalNetwork: routed
  chassis: [hv1, hv2, hv3]
  cidrs: [192.0.2.0/24, "2001:db8:1::/64"]
  routablePrefixes: ["fd00:16::/32"]
  blockedPrefixes: [198.18.0.0/24, 100.64.0.0/10, "fd64::/16"]
---
# The guests of shop open connections. Its ACL and its group admit the replies only by connection tracking.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec: {cidrs: [10.1.0.0/16, "fd00:1::/32"], dns: {enabled: true}, logDenied: true, logConnections: true}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: echo, vpc: shop}
spec:
  defaults: {ingress: deny, egress: allow}
  rules: [{number: 10, protocol: udp, ports: [7]}, {number: 20, protocol: tcp, ports: [7]}]
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: echo, vpc: shop}
spec: {rules: [{protocol: udp, ports: [7]}, {protocol: tcp, ports: [7]}]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec: {cidrs: [10.1.1.0/24, "fd00:1:1::/64"], acl: echo}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: shop}
spec: {cidrs: [10.1.2.0/24, "fd00:1:2::/64"], acl: echo}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: vpn, vpc: shop}
spec: {cidrs: [10.1.4.0/24, "fd00:1:4::/64"], acl: echo}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: dynamic, vpc: shop}
spec: {cidrs: [10.1.3.0/24, "fd00:1:3::/64"], acl: echo, dhcp: {ipv6Mode: slaac}}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: shop}
spec: {network: public, chassis: [hv3, hv2, hv1], addresses: [203.0.113.11, "2001:db8::11"], routedTiers: [web]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: standby, vpc: shop}
spec: {tier: web, chassis: hv1, securityGroups: [echo]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: active, vpc: shop}
spec: {tier: web, chassis: hv3, addresses: [10.1.1.13, "fd00:1:1::13"], securityGroups: [echo]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app, vpc: shop}
spec: {tier: app, chassis: hv2, addresses: [10.1.2.12, "fd00:1:2::12"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: edge, vpc: shop}
spec: {tier: web, chassis: hv2}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn, vpc: shop}
spec: {tier: vpn, chassis: hv2, allowedAddresses: [172.16.0.0/24, "fd16::/64"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: dhclient, vpc: shop}
spec: {tier: dynamic, chassis: hv1}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: udhcpc, vpc: shop}
spec: {tier: dynamic, chassis: hv3}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: active, vpc: shop}
spec: {address: 203.0.113.21, attachment: active}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: edge, vpc: shop}
spec: {address: 203.0.113.22, attachment: edge, distributed: true}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: vpn4, vpc: shop}
spec: {destination: 172.16.0.0/24, nextHops: [{attachment: vpn}]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: vpn6, vpc: shop}
spec: {destination: "fd16::/64", nextHops: [{attachment: vpn}]}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: app4, vpc: shop}
spec:
  scheme: internal
  tier: app
  address: 10.1.2.100
  listeners: [{protocol: udp, port: 7}, {protocol: tcp, port: 7}]
  backends: [app]
  healthCheck: {interval: 2, healthyThreshold: 1, unhealthyThreshold: 5}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: app6, vpc: shop}
spec:
  scheme: internal
  tier: app
  address: "fd00:1:2::100"
  listeners: [{protocol: udp, port: 7}, {protocol: tcp, port: 7}]
  backends: [app]
  healthCheck: {interval: 2, healthyThreshold: 1, unhealthyThreshold: 5}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: bank, vpc: shop}
spec: {peer: bank}
---
# The peer of shop.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: bank}
spec: {cidrs: [10.2.0.0/16, "fd00:2::/32"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: main, vpc: bank}
spec: {cidrs: [10.2.1.0/24, "fd00:2:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server, vpc: bank}
spec: {tier: main, chassis: hv2, addresses: [10.2.1.11, "fd00:2:1::11"]}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: shop, vpc: bank}
spec: {peer: shop}
---
# The guests of quiet, quiet6 and branch must only answer. If the physical switch learns a gateway's MAC on the
# wrong port, any packet that the VPC sends corrects that, and so hides the fault.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: quiet}
spec: {cidrs: [10.3.0.0/16, "fd00:3::/32"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: main, vpc: quiet}
spec: {cidrs: [10.3.1.0/24, "fd00:3:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: quiet}
spec: {network: public, chassis: [hv3, hv2, hv1], addresses: [203.0.113.13, "2001:db8::13"], routedTiers: [main]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server, vpc: quiet}
spec: {tier: main, chassis: hv1, addresses: [10.3.1.11, "fd00:3:1::11"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: backend, vpc: quiet}
spec: {tier: main, chassis: hv2}
---
# A rolling deployment replaces the backend with this guest.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: next, vpc: quiet}
spec: {tier: main, chassis: hv1}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: server, vpc: quiet}
spec: {address: 203.0.113.31, attachment: server}
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: udp, vpc: quiet}
spec: {protocol: udp, ports: [7], attachment: backend}
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: tcp, vpc: quiet}
spec: {protocol: tcp, ports: [7], attachment: backend}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www4, vpc: quiet}
spec:
  scheme: public
  address: 203.0.113.32
  listeners: [{protocol: udp, port: 7}, {protocol: tcp, port: 7}]
  backends: [backend]
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www6, vpc: quiet}
spec:
  scheme: public
  address: "2001:db8::32"
  listeners: [{protocol: udp, port: 7}, {protocol: tcp, port: 7}]
  backends: [backend]
---
# These services are in the network's second subnets.
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: second4, vpc: quiet}
spec:
  scheme: public
  address: 198.19.0.32
  listeners: [{protocol: udp, port: 7}, {protocol: tcp, port: 7}]
  backends: [backend]
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: second6, vpc: quiet}
spec:
  scheme: public
  address: "2001:db8:2::32"
  listeners: [{protocol: udp, port: 7}, {protocol: tcp, port: 7}]
  backends: [backend]
---
# A gateway without IPv4.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: quiet6}
spec: {cidrs: ["fd00:4::/32"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: main, vpc: quiet6}
spec: {cidrs: ["fd00:4:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: quiet6}
spec: {network: public, chassis: [hv3, hv2, hv1], addresses: ["2001:db8::14"], routedTiers: [main]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server, vpc: quiet6}
spec: {tier: main, chassis: hv1, addresses: ["fd00:4:1::11"]}
---
# A private gateway.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: branch}
spec: {cidrs: [10.5.0.0/16, "fd00:15::/32"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: main, vpc: branch}
spec: {cidrs: [10.5.1.0/24, "fd00:15:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: office, vpc: branch}
spec:
  type: private
  network: office
  chassis: [hv3, hv2, hv1]
  addresses: [172.20.0.15, "fd20::15"]
  routes: [{destination: 198.51.100.0/24}, {destination: "2001:db8:7::/64"}]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server, vpc: branch}
spec: {tier: main, chassis: hv1, addresses: [10.5.1.11, "fd00:15:1::11"]}
---
# A gateway on the routed network.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: rack}
spec: {cidrs: [10.6.0.0/16, "fd00:16::/32"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: main, vpc: rack}
spec: {cidrs: [10.6.1.0/24, "fd00:16:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: rack}
spec: {network: routed, chassis: [hv3, hv2, hv1], routedTiers: [main]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server, vpc: rack}
spec: {tier: main, chassis: hv1, addresses: [10.6.1.11, "fd00:16:1::11"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: client, vpc: rack}
spec: {tier: main, chassis: hv2}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: server, vpc: rack}
spec: {address: 192.0.2.61, attachment: server}
---
# The external traffic of the tier "main" passes a firewall, which holds a virtual IP.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: vault}
spec: {cidrs: [10.7.0.0/16, "fd00:7::/32"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: main, vpc: vault}
spec: {cidrs: [10.7.1.0/24, "fd00:7:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: firewall, vpc: vault}
spec: {cidrs: [10.7.9.0/24, "fd00:7:9::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: vault}
spec: {network: public, chassis: [hv3, hv2, hv1], addresses: [203.0.113.17, "2001:db8::17"], routedTiers: [main]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: client, vpc: vault}
spec: {tier: main, chassis: hv1}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: firewall, vpc: vault}
spec: {tier: firewall, chassis: hv2, allowedAddresses: [0.0.0.0/0, "::/0"]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: firewall, vpc: vault}
spec: {tier: firewall, addresses: [10.7.9.10, "fd00:7:9::10"], attachments: [firewall]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: inspect4, vpc: vault}
spec: {destination: 0.0.0.0/0, tiers: [main], nextHops: [{virtualIP: firewall}]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: inspect6, vpc: vault}
spec: {destination: "::/0", tiers: [main], nextHops: [{virtualIP: firewall}]}
