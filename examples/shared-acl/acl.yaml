# yaml-language-server: $schema=../ovn-vpc.schema.json
# Rules are evaluated in ascending order of number. Gaps leave room for new rules.
# A rule without a number gets the previous rule's number plus 1.
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: internal, vpc: office}
spec:
  rules:
    # The first match wins: rule 10 rejects file sharing from the lab tier before
    # rule 100 allows it from the whole VPC.
    - {number: 10, action: reject, protocol: tcp, ports: [445], tiers: [lab], log: warning}
    - {number: 100, protocol: tcp, ports: [445, 8000-8099], cidrs: [10.30.0.0/16], description: files and services}
    - {protocol: icmp, icmp: {type: 8}, cidrs: [10.30.0.0/16], description: "ping, number 101"}
    # Block outgoing mail from all three tiers.
    - {number: 5000, direction: egress, action: deny, protocol: tcp, ports: [25], description: no outgoing mail}
    - {number: 1000000, action: reject, protocol: udp, description: avoid client timeouts}
  defaults: {ingress: deny, egress: allow}
