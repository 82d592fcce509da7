# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: portal}
spec: {cidrs: [10.160.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: proxies, vpc: portal}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: proxies, vpc: portal}
spec: {cidrs: [10.160.1.0/24], acl: proxies}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: portal}
spec: {network: dmz, addresses: [192.0.2.79]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: proxy-1, vpc: portal}
spec: {tier: proxies, addresses: [10.160.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: proxy-2, vpc: portal}
spec: {tier: proxies, addresses: [10.160.1.12]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: proxy, vpc: portal}
spec: {tier: proxies, addresses: [10.160.1.10], attachments: [proxy-1, proxy-2]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: proxy, vpc: portal}
spec: {address: 192.0.2.80, virtualIP: proxy}
