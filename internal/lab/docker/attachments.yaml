# The attachments of examples/three-tier/ as the lab has them, in whose place
# they are in its image: the same, and each with the hypervisor whose agent makes
# the guest, in a network namespace of the attachment's name.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: shop}
spec: {tier: web, chassis: hv1, plug: {type: netns, name: web-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: shop}
spec: {tier: web, chassis: hv2, plug: {type: netns, name: web-2}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: shop}
spec: {tier: app, chassis: hv1, plug: {type: netns, name: app-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: shop}
spec: {tier: app, chassis: hv2, plug: {type: netns, name: app-2}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: shop}
spec:
  tier: db
  addresses: [10.10.3.10]
  chassis: hv3
  plug: {type: netns, name: db-1}
