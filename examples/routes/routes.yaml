# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: office, vpc: branch}
spec: {destination: 172.16.0.0/16, nextHops: [{attachment: vpn-1}, {attachment: vpn-2}]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: quarantine, vpc: branch}
spec: {destination: 172.16.66.0/24, blackhole: true}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: office-https, vpc: branch}
spec: {from: app, to: 172.16.0.5, traffic: tcp/443, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: quarantined, vpc: branch}
spec: {from: app, to: 172.16.66.5, expect: deny}
