# yaml-language-server: $schema=../ovn-vpc.schema.json
# A dual-stack VPC with one tier for services and one for virtual machines.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: edge}
spec:
  cidrs: [10.60.0.0/16, "fd00:60::/48"]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: services, vpc: edge}
spec:
  cidrs: [10.60.1.0/24, "fd00:60:0:1::/64"]
  acl: default-allow
  dhcp:
    dnsServers: [10.60.1.53]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: machines, vpc: edge}
spec:
  cidrs: [10.60.2.0/24]
  acl: default-allow
