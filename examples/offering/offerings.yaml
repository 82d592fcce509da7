# yaml-language-server: $schema=../ovn-vpc.schema.json
# The small offering has quotas and requires centralized routing. The large
# offering has no quotas and allows distributed routing.
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: small}
spec:
  capabilities: {distributedRouting: false}
  limits: {tiers: 2, attachments: 10, aclRules: 20}
---
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: large}
spec:
  capabilities: {distributedRouting: true}
