# yaml-language-server: $schema=../ovn-vpc.schema.json
# Outgoing connections use the address of the gateway (SNAT).
# Addresses and chassis are chosen automatically if you omit them.
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: site}
spec: {network: public, addresses: [203.0.113.10], chassis: [hv3, hv2, hv1]}
---
# www-1 has a public address of its own, in both directions.
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: www-1, vpc: site}
spec: {address: 203.0.113.21, attachment: www-1}
---
# Port 2222 of the gateway's address leads to SSH on www-2.
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: ssh, vpc: site}
spec: {ports: [2222], attachment: www-2, targetPorts: [22]}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: site}
spec:
  scheme: public
  address: 203.0.113.50
  listeners: [{port: 80}]
  backends: [www-1, www-2]
  healthCheck: {interval: 1, timeout: 1, unhealthyThreshold: 2} # faster than the defaults
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: api, vpc: site}
spec:
  scheme: internal
  tier: api
  address: 10.100.2.100
  listeners: [{port: 8080, targetPort: 80}]
  backends: [api-1, api-2]
