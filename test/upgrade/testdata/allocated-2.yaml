# make-fixture.sh applies this file last. It updates and creates resources, so that there is something to roll back.
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: ipv6-only, vpc: allocated}
spec: {network: allocated-v6, type: private, routes: [{destination: "2001:db8:2::/48"}]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: allocated}
spec: {cidrs: [10.200.1.0/24, "fd00:200:0:1::/64"], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: allocated}
spec: {cidrs: [10.200.2.0/24], acl: default-deny}
