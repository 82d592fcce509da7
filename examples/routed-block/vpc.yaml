# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: blog}
spec: {cidrs: [10.170.0.0/16, "2001:db8:1::/60"]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: blog}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: blog}
spec: {cidrs: [10.170.1.0/24, "2001:db8:1:1::/64"], acl: web}
---
# IPv4 uses SNAT. The tier's IPv6 prefix is routed without NAT.
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: blog}
spec: {network: rented, addresses: [203.0.113.7, "2001:db8:e::100"], routedTiers: [web]}
---
# The agent creates the network namespace blog.web-1. For a VM, omit chassis and plug.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: blog}
spec: {tier: web, addresses: [10.170.1.11, "2001:db8:1:1::11"], chassis: hv1, plug: {type: netns}}
---
# A routed block has no network or broadcast address, so its first and last addresses are usable.
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: web-1, vpc: blog}
spec: {address: 203.0.113.0, attachment: web-1}
