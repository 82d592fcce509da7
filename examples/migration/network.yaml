# yaml-language-server: $schema=../ovn-vpc.schema.json
# A tier for the migrating guest (see 1-before.yaml), and a second guest to ping it from.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: fleet}
spec:
  cidrs: [10.50.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: fleet}
spec: {cidrs: [10.50.1.0/24], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: watcher, vpc: fleet}
spec: {tier: app}
