# yaml-language-server: $schema=../ovn-vpc.schema.json
# Expectations assert which traffic the VPC must allow or deny.
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: patients-reach-the-site, vpc: clinic}
spec: {from: outside, to: 198.51.100.80, traffic: tcp/443, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: site-reads-records, vpc: clinic}
spec: {from: web, to: records, traffic: tcp/5432, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: records-are-private, vpc: clinic, description: no external access to records}
spec: {from: outside, to: records, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: records-send-nothing, vpc: clinic}
spec: {from: records, to: outside, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: operators-have-ssh, vpc: clinic}
spec: {from: 192.0.2.7, to: 198.51.100.80, traffic: tcp/22, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: others-have-not, vpc: clinic}
spec: {from: 203.0.113.7, to: web, traffic: "tcp 22; udp", expect: deny}
