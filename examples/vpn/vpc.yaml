# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: studio}
spec: {cidrs: [10.120.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: studio}
spec: {network: transit}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: studio}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443], cidrs: [172.24.0.0/16], description: the office}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: studio}
spec: {cidrs: [10.120.1.0/24], acl: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: studio}
spec: {tier: app, addresses: [10.120.1.11]}
