# yaml-language-server: $schema=../ovn-vpc.schema.json
# The network namespace edge.service. The agent sets its addresses, routes and MTU.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: service, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: netns}
---
# A tap device for a virtual machine. The hook programs must be listed in the
# agent's --allowed-programs flag.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: machine, vpc: edge}
spec:
  tier: machines
  chassis: h1
  plug:
    type: tap
    name: tap-machine
    postCreateExec: [/usr/local/bin/guest-up, "${ifname}", "${mac}", "${address}"]
    postDeleteExec: [/usr/local/bin/guest-down, "${ifname}"]
---
# An interface on the hypervisor itself, for example to monitor the VPC.
# Guests can reach the hypervisor through it, so the agent needs --allow-internal-plugs.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: monitor, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: internal, name: vpc-monitor}
