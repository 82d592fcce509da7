# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: isp}
spec:
  physicalNetwork: physnet1
  vlan: 400
  cidrs: [198.51.100.0/29]
  pools: [198.51.100.2-198.51.100.3]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: agency}
spec: {cidrs: [10.110.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: servers, vpc: agency}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [25, 443]}
    - {number: 20, protocol: udp, ports: [51820]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: servers, vpc: agency}
spec: {cidrs: [10.110.1.0/24], acl: servers}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server-1, vpc: agency}
spec: {tier: servers}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server-2, vpc: agency}
spec: {tier: servers}
