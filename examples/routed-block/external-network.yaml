# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: rented}
spec:
  mode: routed
  physicalNetwork: physnet1 # mapped to a bridge without a NIC
  cidrs: [203.0.113.0/29, "2001:db8:e::/64"]
  pools: [203.0.113.0-203.0.113.7, "2001:db8:e::100-2001:db8:e::1ff"] # without the server's own address
  routablePrefixes: ["2001:db8:1::/56"] # for tiers
  blockedPrefixes: [192.0.2.0/24, "2001:db8:e::2/128", 10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"]
  dnsServers: [9.9.9.9]
  chassis: [hv1]
