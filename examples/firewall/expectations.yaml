# yaml-language-server: $schema=../ovn-vpc.schema.json
# 198.51.100.7 stands for a host on the internet. The endpoint "outside" would ignore the routes.
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-is-private, vpc: payments}
spec: {from: db, to: 198.51.100.7, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: clients-reach-the-site, vpc: payments}
spec: {from: 198.51.100.7, to: 192.0.2.210, traffic: tcp/443, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: web-reaches-db, vpc: payments}
spec: {from: web, to: db, traffic: tcp/5432, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: firewall-cannot-reach-db, vpc: payments}
spec: {from: firewall, to: db, expect: deny}
