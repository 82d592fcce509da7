# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: video}
spec: {cidrs: [10.180.0.0/16, "2001:db8:1::/56"]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: video}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: video}
spec: {cidrs: [10.180.1.0/24, "2001:db8:1:1::/64"], acl: web}
---
# The active chassis announces both addresses and the tier's IPv6 prefix.
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: video}
spec: {network: fabric, addresses: [203.0.113.10, "2001:db8:e::10"], routedTiers: [web], chassis: [hv3, hv2, hv1]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: video}
spec: {tier: web, addresses: [10.180.1.11, "2001:db8:1:1::11"], chassis: hv1, plug: {type: netns}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: video}
spec: {tier: web, addresses: [10.180.1.12, "2001:db8:1:1::12"], chassis: hv2, plug: {type: netns}}
---
# The gateway's active chassis announces a load balancer too.
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: video}
spec: {scheme: public, address: 203.0.113.40, listeners: [{port: 443}], backends: [web-2]}
---
# The hypervisor of the guest announces a distributed floating IP.
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: web-1, vpc: video}
spec: {address: 203.0.113.21, attachment: web-1, distributed: true}
