# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: edge, vpc: campus}
spec: {cidrs: [10.150.9.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: router-1, vpc: campus}
spec: {tier: edge, addresses: [10.150.9.11], allowedAddresses: [172.25.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: router-2, vpc: campus}
spec: {tier: edge, addresses: [10.150.9.12], allowedAddresses: [172.25.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: router, vpc: campus}
spec: {tier: edge, addresses: [10.150.9.10], attachments: [router-1, router-2]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: datacenter, vpc: campus}
spec: {destination: 172.25.0.0/16, nextHops: [{virtualIP: router}]}
