# yaml-language-server: $schema=../ovn-vpc.schema.json
# SNAT, the load balancer www and the port forward wireguard share 198.51.100.2.
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: agency}
spec: {network: isp, addresses: [198.51.100.2]}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: agency}
spec:
  scheme: public
  address: 198.51.100.2
  listeners: [{port: 443}]
  backends: [server-1, server-2]
  sessionAffinity: client-ip # each client stays with one backend
---
# A port forward uses the gateway's address by default.
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: wireguard, vpc: agency}
spec: {protocol: udp, ports: [51820], attachment: server-1}
---
# A floating IP without a target holds a second address, which is allocated.
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: mail, vpc: agency}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: smtp, vpc: agency}
spec: {floatingIP: mail, ports: [25], attachment: server-2}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: webmail, vpc: agency}
spec:
  scheme: public
  floatingIP: mail
  listeners: [{port: 443}]
  backends: [server-2]
