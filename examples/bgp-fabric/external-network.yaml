# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: fabric}
spec:
  mode: routed
  physicalNetwork: physnet1 # mapped to a bridge without a NIC
  cidrs: [203.0.113.0/25, "2001:db8:e::/64"] # for gateways, floating IPs and load balancers
  pools: [203.0.113.10-203.0.113.127, "2001:db8:e::10-2001:db8:e::ffff"]
  routablePrefixes: [203.0.113.128/25, "2001:db8:1::/48"] # for tiers without NAT
  blockedPrefixes: [192.0.2.0/24, 10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"] # the hosts, and all private ranges
  chassis: [hv1, hv2, hv3]
  distributedFloatingIPs: true # every hypervisor runs the agent and FRR
