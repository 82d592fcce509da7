# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: AddressGroup
metadata: {name: offices, vpc: forum}
spec: {cidrs: [198.51.100.0/24, 192.0.2.7/32]}
---
# A group without egress rules allows all egress.
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: web, vpc: forum}
spec:
  rules:
    - {protocol: tcp, ports: [443]}
    - {protocol: tcp, ports: [22], addressGroups: [offices]}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: db, vpc: forum}
spec:
  rules:
    - {protocol: tcp, ports: [5432], securityGroups: [web, db]}
    - {direction: egress, protocol: tcp, ports: [5432], securityGroups: [db], description: replication}
