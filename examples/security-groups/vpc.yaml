# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: forum}
spec: {cidrs: [10.130.0.0/16]}
---
# Routed traffic must pass the ACL too. This tier leaves all filtering to the groups.
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: servers, vpc: forum}
spec: {cidrs: [10.130.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.11], securityGroups: [web]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.12], securityGroups: [web]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.21], securityGroups: [db]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-2, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.22], securityGroups: [db]}
