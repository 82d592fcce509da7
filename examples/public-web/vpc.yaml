# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: site}
spec:
  cidrs: [10.100.0.0/16]
  dns: {enabled: true} # needs the agent on the hypervisors
---
# Rules see the client's real address and the backend's port.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: www, vpc: site}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80]}
    - {number: 20, protocol: tcp, ports: [22], cidrs: [198.51.100.0/24], description: administrators}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: api, vpc: site}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80], tiers: [www]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: www, vpc: site}
spec: {cidrs: [10.100.1.0/24], acl: www}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: api, vpc: site}
spec: {cidrs: [10.100.2.0/24], acl: api}
