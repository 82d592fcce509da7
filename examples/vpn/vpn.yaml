# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: edge, vpc: studio}
spec:
  rules:
    - {number: 10, protocol: udp, ports: [51820], cidrs: [198.51.100.7/32], description: the tunnel}
    - {number: 20, protocol: tcp, ports: [443], tiers: [app], description: traffic for the office}
---
# The VPN server has a tier of its own.
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: edge, vpc: studio}
spec: {cidrs: [10.120.9.0/24], acl: edge}
---
# allowedAddresses lets the server forward packets with the office's addresses.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn, vpc: studio}
spec: {tier: edge, allowedAddresses: [172.24.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: vpn, vpc: studio}
spec: {address: 192.0.2.200, attachment: vpn}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: office, vpc: studio}
spec: {destination: 172.24.0.0/16, nextHops: [{attachment: vpn}]}
