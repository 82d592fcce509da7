# yaml-language-server: $schema=../ovn-vpc.schema.json
# A dual-stack VPC. The web tier has two IPv4 subnets and one IPv6 subnet on the
# same segment. The api tier is IPv6-only.
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: dual}
spec:
  cidrs: [10.20.0.0/16, "fd00:20::/48"]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: dual}
spec:
  cidrs: [10.20.1.0/24, 10.20.2.0/24, "fd00:20:0:1::/64"]
  # The second subnet uses its last host address as the gateway. The others use
  # the default, which is the first host address.
  gatewayAddresses: [10.20.2.254]
  reserved: [10.20.1.2-10.20.1.9]
  acl: web
  dhcp:
    dnsServers: [10.20.1.2, "fd00:20:0:1::53"]
    domain: dual.example.org
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: api, vpc: dual}
spec:
  cidrs: ["fd00:20:0:2::/64"]
  acl: api
