# yaml-language-server: $schema=../ovn-vpc.schema.json
# Two firewall VMs in a tier of their own. Each forwarded packet enters this tier and leaves it again.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: firewall, vpc: payments}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443], description: clients of the web server}
    - {number: 20, tiers: [web], description: everything that web sends to the internet}
    - {number: 30, direction: egress, action: deny, tiers: [db], description: a firewall could pose as web}
  defaults: {ingress: deny, egress: allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: firewall, vpc: payments}
spec: {cidrs: [10.190.9.0/24], acl: firewall}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: fw-1, vpc: payments}
spec: {tier: firewall, addresses: [10.190.9.11], allowedAddresses: [0.0.0.0/0]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: fw-2, vpc: payments}
spec: {tier: firewall, addresses: [10.190.9.12], allowedAddresses: [0.0.0.0/0]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: firewall, vpc: payments}
spec: {tier: firewall, addresses: [10.190.9.10], attachments: [fw-1, fw-2]}
