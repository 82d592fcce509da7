# yaml-language-server: $schema=../ovn-vpc.schema.json
# A VPC with three tiers. The web tier accepts connections from anywhere, the app
# tier only from web, and the db tier only from app.
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: shop
spec:
  cidrs: [10.10.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec:
  cidrs: [10.10.1.0/24]
  acl: web
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: shop}
spec:
  cidrs: [10.10.2.0/24]
  acl: app
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec:
  cidrs: [10.10.3.0/24]
  acl: db
