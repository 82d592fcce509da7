# yaml-language-server: $schema=../ovn-vpc.schema.json
# A rule without cidrs or tiers matches both IPv4 and IPv6. A rule with cidrs
# matches only the address families of those prefixes.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: dual}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443], description: HTTP and HTTPS from anywhere}
    - {number: 20, protocol: tcp, ports: [22], cidrs: [192.0.2.0/24, "2001:db8::/32"], description: SSH from the office}
    - {number: 30, protocol: icmp, icmp: {type: 8}}
    - {number: 31, protocol: icmpv6, icmp: {type: 128}}
---
# A tier in a rule expands to all of its prefixes. The api tier is IPv6-only,
# so only the IPv6 prefix of web matters here.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: api, vpc: dual}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [8080], tiers: [web]}
    - {number: 20, protocol: icmpv6, icmp: {type: 128}, tiers: [web]}
