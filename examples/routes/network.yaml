# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: branch}
spec: {cidrs: [10.80.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: branch}
spec: {cidrs: [10.80.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: edge, vpc: branch}
spec: {rules: [{protocol: tcp, ports: [443]}]}
---
# The appliances have a tier of their own.
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: edge, vpc: branch}
spec: {cidrs: [10.80.9.0/24], acl: edge}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: branch}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn-1, vpc: branch}
spec: {tier: edge, allowedAddresses: [172.16.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn-2, vpc: branch}
spec: {tier: edge, allowedAddresses: [172.16.0.0/16]}
