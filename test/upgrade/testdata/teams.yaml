# The structure of a VPC to which make-fixture.sh adds the resources of several managers.
# The test prunes every fixture with this file, so do not change it.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: teams}
spec: {cidrs: [10.202.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: teams}
spec: {cidrs: [10.202.1.0/24], acl: default-allow}
---
# Guests can have 10.202.2.2 to 10.202.2.6. make-fixture.sh takes and releases all but the last.
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: small, vpc: teams}
spec: {cidrs: [10.202.2.0/29], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: teams}
spec: {network: allocated}
