# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: bronze}
spec:
  cidrs: [10.60.0.0/16]
  offering: small
  distributedRouting: false
  chassis: h3
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: only, vpc: bronze}
spec: {cidrs: [10.60.1.0/24], acl: default-deny}
---
# VPCs are isolated from each other, so gold can use the same addresses as bronze.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: gold}
spec:
  cidrs: [10.60.0.0/16]
  offering: large
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: only, vpc: gold}
spec: {cidrs: [10.60.1.0/24], acl: default-deny}
