# yaml-language-server: $schema=../ovn-vpc.schema.json
# Three tiers that share one ACL.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: office}
spec:
  cidrs: [10.30.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: sales, vpc: office}
spec: {cidrs: [10.30.1.0/24], acl: internal}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: support, vpc: office}
spec: {cidrs: [10.30.2.0/24], acl: internal}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: lab, vpc: office}
spec: {cidrs: [10.30.3.0/24], acl: internal}
