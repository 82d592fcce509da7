# In the lab image, this file replaces the attachments of examples/three-tier/. It adds "chassis"
# and "plug", so that the agent on that hypervisor creates a network namespace for each guest.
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
