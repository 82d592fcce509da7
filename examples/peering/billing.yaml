# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: billing}
spec: {cidrs: [10.140.0.0/16]}
---
# Only the tier api is offered to the peer.
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: monitoring, vpc: billing}
spec: {peer: monitoring, cidrs: [10.140.1.0/24]}
---
# A peering opens no ACL.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: api, vpc: billing}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [9100], cidrs: [10.141.1.0/24], description: metrics}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: api, vpc: billing}
spec: {cidrs: [10.140.1.0/24], acl: api}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: ledger, vpc: billing}
spec: {cidrs: [10.140.2.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-1, vpc: billing}
spec: {tier: api, addresses: [10.140.1.11]}
