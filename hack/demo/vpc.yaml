# The VPC of the demo and the Compose lab: examples/three-tier with guests on the
# hypervisors. No example uses its name, so applying one leaves these guests alone.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: demo}
spec: {cidrs: [10.10.0.0/16], logDenied: true}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: demo}
spec: {cidrs: [10.10.1.0/24], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: demo}
spec: {cidrs: [10.10.2.0/24], acl: app}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: demo}
spec: {cidrs: [10.10.3.0/24], acl: db}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: demo}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443], description: HTTP and HTTPS}
    - {number: 20, protocol: icmp, icmp: {type: 8}, description: ping}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: demo}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [8080], tiers: [web]}
    - {number: 20, protocol: icmp, icmp: {type: 8}, tiers: [web, db]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: demo}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [app]}
    # Reject instead of deny, so that clients fail immediately rather than time out.
    - {number: 20, action: reject, protocol: tcp, ports: [5432], tiers: [web]}
  # The database can reply, but cannot open connections.
  defaults: {ingress: deny, egress: deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: demo}
spec: {tier: web, addresses: [10.10.1.11], chassis: hv1, plug: {type: netns, name: web-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: demo}
spec: {tier: web, addresses: [10.10.1.12], chassis: hv2, plug: {type: netns, name: web-2}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: demo}
spec: {tier: app, addresses: [10.10.2.11], chassis: hv1, plug: {type: netns, name: app-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: demo}
spec: {tier: app, addresses: [10.10.2.12], chassis: hv2, plug: {type: netns, name: app-2}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: demo}
spec: {tier: db, addresses: [10.10.3.11], chassis: hv3, plug: {type: netns, name: db-1}}
