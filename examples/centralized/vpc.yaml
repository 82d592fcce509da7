# yaml-language-server: $schema=../ovn-vpc.schema.json
# A centralized router: all traffic between tiers passes through one chassis. Replace h3
# with one of your chassis (ovs-vsctl get Open_vSwitch . external_ids:system-id).
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: classic}
spec:
  cidrs: [10.40.0.0/16]
  distributedRouting: false
  chassis: h3
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: front, vpc: classic}
spec: {cidrs: [10.40.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: back, vpc: classic}
spec: {cidrs: [10.40.2.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: front-1, vpc: classic}
spec: {tier: front}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: back-1, vpc: classic}
spec: {tier: back}
