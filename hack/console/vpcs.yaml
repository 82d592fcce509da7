# The example for "make console": a web shop with external access, and a peered VPC that monitors it.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: public}
spec: {physicalNetwork: physnet1, cidrs: [203.0.113.0/24], pools: [203.0.113.10-203.0.113.60], chassis: [hv1, hv2]}
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop, description: The online shop, labels: {env: prod}}
spec: {cidrs: [10.10.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: shop}
spec: {network: public, addresses: [203.0.113.10]}
---
apiVersion: ovn-vpc/v1
kind: AddressGroup
metadata: {name: offices, vpc: shop}
spec: {cidrs: [198.51.100.0/24]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443], description: HTTP and HTTPS}
    - {number: 20, protocol: tcp, ports: [22], tiers: [admin]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [8080], tiers: [web]}
    - {number: 20, protocol: tcp, ports: [22], tiers: [admin]}
    - {number: 30, protocol: tcp, ports: [9100], cidrs: [10.20.1.0/24], description: metrics}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [app]}
    - {number: 20, action: reject, protocol: tcp, ports: [5432], tiers: [web], description: use the app tier}
  defaults: {ingress: deny, egress: deny}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: admin, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [22], addressGroups: [offices]}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: bastion, vpc: shop}
spec:
  rules:
    - {protocol: tcp, ports: [22], addressGroups: [offices]}
    - {direction: egress, protocol: tcp, ports: [22]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec: {cidrs: [10.10.1.0/27], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: shop}
spec: {cidrs: [10.10.2.0/27], acl: app}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec: {cidrs: [10.10.3.0/28], acl: db}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: admin, vpc: shop}
spec: {cidrs: [10.10.9.0/29], acl: admin}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: shop}
spec: {tier: web, addresses: [10.10.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: shop}
spec: {tier: web, addresses: [10.10.1.12]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-3, vpc: shop}
spec: {tier: web, addresses: [10.10.1.13]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: shop}
spec: {tier: app, addresses: [10.10.2.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: shop}
spec: {tier: app, addresses: [10.10.2.12]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: shop}
spec: {tier: db, addresses: [10.10.3.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-2, vpc: shop}
spec: {tier: db, addresses: [10.10.3.12]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: bastion, vpc: shop}
spec: {tier: admin, addresses: [10.10.9.2], securityGroups: [bastion]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: primary, vpc: shop}
spec: {tier: db, addresses: [10.10.3.10], attachments: [db-1, db-2]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: bastion, vpc: shop}
spec: {address: 203.0.113.21, attachment: bastion}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: shop}
spec: {scheme: public, address: 203.0.113.50, listeners: [{port: 443}], backends: [web-1, web-2, web-3]}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: api, vpc: shop}
spec: {scheme: internal, tier: app, address: 10.10.2.20, listeners: [{port: 8080}], backends: [app-1, app-2]}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: monitoring, vpc: shop}
spec: {peer: monitoring, cidrs: [10.10.2.0/27]}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-is-private, vpc: shop}
spec: {from: outside, to: db, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: monitoring}
spec: {cidrs: [10.20.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: shop, vpc: monitoring}
spec: {peer: shop}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: outbound, vpc: monitoring}
spec: {defaults: {ingress: deny, egress: allow}}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: collectors, vpc: monitoring}
spec: {cidrs: [10.20.1.0/24], acl: outbound}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: prometheus, vpc: monitoring}
spec: {tier: collectors, addresses: [10.20.1.11]}
