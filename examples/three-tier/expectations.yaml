# yaml-language-server: $schema=../ovn-vpc.schema.json
# Traffic that the ACLs must deny. `ovn-vpc verify` checks these expectations,
# and a change that violates them is rejected.
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-calls-nobody, vpc: shop}
spec: {from: db, to: outside, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-is-private, vpc: shop}
spec: {from: outside, to: db, expect: deny}
