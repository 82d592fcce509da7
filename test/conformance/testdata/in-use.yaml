# Every kind, in use. The VPC shop has several resources of most kinds. The VPC zoo has
# one of each, so that it looks like a VPC without that kind when the record is unreadable.
--- {apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: gold}, spec: {capabilities: {distributedRouting: true}}}
--- {apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, cidrs: [203.0.113.0/24, "2001:db8::/64"], chassis: [a, b], routablePrefixes: ["fd00::/48"]}}
--- {apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: corp}, spec: {physicalNetwork: q, cidrs: [192.168.0.0/24], chassis: [a, b]}}

--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16, "fd00::/48"], offering: gold}}
--- {apiVersion: ovn-vpc/v1, kind: AddressGroup, metadata: {name: office, vpc: shop}, spec: {cidrs: [192.0.2.0/24]}}
--- {apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: web, vpc: shop}, spec: {rules: [{protocol: tcp, ports: [80]}, {protocol: udp, tiers: [edge], log: true}, {protocol: icmp, addressGroups: [office]}]}}
--- {apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: bulk, vpc: shop}, spec: {stateless: true, rules: [{protocol: udp}]}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.1.0/24, "fd00:0:0:1::/64"], acl: web}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: bulk, vpc: shop}, spec: {cidrs: [10.0.2.0/24], acl: bulk}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: edge, vpc: shop}, spec: {cidrs: [10.0.9.0/24], acl: default-allow}}
--- {apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: web, vpc: shop}, spec: {rules: [{protocol: tcp, securityGroups: [admin], addressGroups: [office]}]}}
--- {apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: admin, vpc: shop}, spec: {rules: [{protocol: icmp, tiers: [edge]}]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web-1, vpc: shop}, spec: {tier: web, securityGroups: [web]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: admin, vpc: shop}, spec: {tier: web, securityGroups: [admin]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: vpn, vpc: shop}, spec: {tier: edge, allowedAddresses: [172.16.0.0/15]}}
--- {apiVersion: ovn-vpc/v1, kind: VirtualIP, metadata: {name: vpn, vpc: shop}, spec: {tier: edge, attachments: [vpn]}}
--- {apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: branch, vpc: shop}, spec: {destination: 172.16.0.0/16, nextHops: [{attachment: vpn}]}}
--- {apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: depot, vpc: shop}, spec: {destination: 172.17.0.0/16, nextHops: [{virtualIP: vpn}]}}
--- {apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: zoo, vpc: shop}, spec: {peer: zoo}}
--- {apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: internet, vpc: shop}, spec: {network: public, routedTiers: [web]}}
--- {apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: corp, vpc: shop}, spec: {network: corp, type: private, snat: true, routes: [{destination: 172.20.0.0/16}]}}
--- {apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: admin, vpc: shop}, spec: {attachment: admin}}
--- {apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: ssh, vpc: shop}, spec: {address: 203.0.113.99, ports: [22], attachment: web-1}}
--- {apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: vpn, vpc: shop}, spec: {address: 203.0.113.99, protocol: udp, ports: [500], attachment: vpn}}
--- {apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: www, vpc: shop}, spec: {scheme: public, listeners: [{port: 80}], backends: [web-1]}}
--- {apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: api, vpc: shop}, spec: {scheme: internal, tier: web, listeners: [{port: 80}], backends: [web-1], healthCheck: {}}}
--- {apiVersion: ovn-vpc/v1, kind: Expectation, metadata: {name: www, vpc: shop}, spec: {from: edge, to: bulk, traffic: tcp/80, expect: deny}}

--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: zoo}, spec: {cidrs: [10.1.0.0/16]}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: app, vpc: zoo}, spec: {cidrs: [10.1.1.0/24], acl: default-allow}}
--- {apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: app, vpc: zoo}, spec: {rules: [{protocol: tcp}]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: app-1, vpc: zoo}, spec: {tier: app, securityGroups: [app]}}
--- {apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: shop, vpc: zoo}, spec: {peer: shop}}
--- {apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: internet, vpc: zoo}, spec: {network: public}}
--- {apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: ssh, vpc: zoo}, spec: {ports: [22], attachment: app-1}}
