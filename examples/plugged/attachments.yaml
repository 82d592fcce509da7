# The network namespace edge.static: the agent sets addresses, routes and MTU.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: static, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: netns}
---
# The network namespace edge.dynamic: the agent asks the tier's DHCP servers, and
# the kernel hears router advertisements.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: dynamic, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: netns, configure: dhcp}
---
# A tap for a virtual machine. The program of the hook has to be one that the agent
# is allowed to run.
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
# An interface of the hypervisor itself, such as for a monitor that watches the VPC.
# Guests can reach the hypervisor through it, so the agent needs --allow-internal-plugs.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: monitor, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: internal, name: vpc-monitor}
