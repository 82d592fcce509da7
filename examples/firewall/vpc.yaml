# yaml-language-server: $schema=../ovn-vpc.schema.json
# A web server with a public address, and its database. Without the routes, both use the gateway directly.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: carrier}
spec:
  physicalNetwork: physnet1 # as in ovn-bridge-mappings on the chassis
  vlan: 800
  cidrs: [192.0.2.192/26] # the upstream router has the first address
  pools: [192.0.2.200-192.0.2.250]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: payments}
spec: {cidrs: [10.190.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: payments}
spec: {network: carrier, addresses: [192.0.2.200]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: payments}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: payments}
spec: {cidrs: [10.190.1.0/24], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: payments}
spec: {tier: web, addresses: [10.190.1.11]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: www, vpc: payments}
spec: {address: 192.0.2.210, attachment: web-1}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: payments}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [web]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: payments}
spec: {cidrs: [10.190.2.0/24], acl: db}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: payments}
spec: {tier: db, addresses: [10.190.2.11]}
