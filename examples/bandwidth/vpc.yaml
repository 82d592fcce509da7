# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: media}
spec: {cidrs: [10.80.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: servers, vpc: media}
spec: {cidrs: [10.80.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: stream, vpc: media}
spec:
  tier: servers
  bandwidth: {ingress: 100Mbps, egress: 2.5Gbps}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: backup, vpc: media}
spec:
  tier: servers
  bandwidth: {egress: 50Mbps}
