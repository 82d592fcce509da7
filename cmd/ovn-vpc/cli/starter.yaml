# yaml-language-server: $schema=ovn-vpc.schema.json
# To create or update that schema, run: ovn-vpc schema > ovn-vpc.schema.json
# For the meaning of a field, run for example: ovn-vpc explain tier.spec

# A VPC is an isolated network with its own router.
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: $NAME
spec:
  cidrs: [10.0.0.0/16]  # the tiers take their subnets from here
  # Guests resolve each other's names, and public names through a gateway. This
  # needs "ovn-vpc agent" on their hypervisors, and one more OVN datapath.
  dns: {enabled: true}
---
# yaml-language-server: $schema=ovn-vpc.schema.json
# A tier is a subnet. Its guests get their addresses by DHCP.
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: $NAME}
spec:
  cidrs: [10.0.1.0/24]
  acl: web  # without an ACL, the tier denies all routed traffic
---
# yaml-language-server: $schema=ovn-vpc.schema.json
# An ACL filters the traffic that enters or leaves a tier. The matching rule
# with the lowest number decides. Replies are allowed automatically.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: $NAME}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443], description: HTTP and HTTPS}
    # - {number: 20, protocol: tcp, ports: [22], cidrs: [192.0.2.0/24]}
  defaults: {ingress: deny, egress: allow}
---
# yaml-language-server: $schema=ovn-vpc.schema.json
# An attachment is the network interface of a VM or container. Its IP and MAC
# addresses are allocated unless you set them.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: $NAME}
spec:
  tier: web
  # addresses: [10.0.1.10]  # a fixed address in the tier
