# yaml-language-server: $schema=../ovn-vpc.schema.json
# Each attachment is one guest interface. Addresses and MACs are allocated
# automatically unless the spec sets them, as it does for the address of db-1.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: shop}
spec: {tier: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: shop}
spec: {tier: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: shop}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: shop}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: shop}
spec:
  tier: db
  addresses: [10.10.3.10]
