# yaml-language-server: $schema=../ovn-vpc.schema.json
# The matching rule with the lowest number wins. If no rule matches, the
# defaults apply: deny ingress and allow egress.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443], description: HTTP and HTTPS}
    - {number: 20, protocol: icmp, icmp: {type: 8}, description: ping}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [8080], tiers: [web]}
    - {number: 20, protocol: icmp, icmp: {type: 8}, tiers: [web, db]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [app]}
    # Reject instead of deny, so that clients fail immediately rather than time out.
    - {number: 20, action: reject, protocol: tcp, ports: [5432], tiers: [web]}
  # The database can reply, but cannot open connections.
  defaults: {ingress: deny, egress: deny}
