# yaml-language-server: $schema=../ovn-vpc.schema.json
# By default, an attachment gets one address in each address family of its tier.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: dual}
spec: {tier: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: dual}
spec:
  tier: web
  addresses: [10.20.2.10, "fd00:20:0:1::10"]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-1, vpc: dual}
spec: {tier: api}
