# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: monitoring}
spec: {cidrs: [10.141.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: billing, vpc: monitoring}
spec: {peer: billing}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: outbound, vpc: monitoring}
spec: {defaults: {ingress: deny, egress: allow}}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: collectors, vpc: monitoring}
spec: {cidrs: [10.141.1.0/24], acl: outbound}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: prometheus, vpc: monitoring}
spec: {tier: collectors, addresses: [10.141.1.11]}
