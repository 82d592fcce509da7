# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: campus}
spec: {cidrs: [10.150.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: clients, vpc: campus}
spec: {cidrs: [10.150.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: client-1, vpc: campus}
spec: {tier: clients, addresses: [10.150.1.11]}
