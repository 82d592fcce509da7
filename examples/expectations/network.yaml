# yaml-language-server: $schema=../ovn-vpc.schema.json
# A public web tier, and a database tier that only the web tier can reach.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: clinic}
spec: {cidrs: [10.60.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: clinic}
spec: {cidrs: [10.60.1.0/24], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: records, vpc: clinic}
spec: {cidrs: [10.60.2.0/24], acl: records}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: clinic}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
    - {number: 20, protocol: tcp, ports: [22], cidrs: [192.0.2.0/24], description: SSH for operators}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: records, vpc: clinic}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [web]}
  defaults: {ingress: deny, egress: deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: clinic}
spec: {tier: web}
