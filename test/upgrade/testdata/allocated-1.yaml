# make-fixture.sh applies this file after the examples, which fix most of their public addresses.
# Here ovn-vpc chooses all addresses, MACs and gateway chassis.
# The test compares every fixture with this file, so do not change it.
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: allocated}
spec:
  physicalNetwork: physnet9
  cidrs: [198.18.0.0/24, "2001:db8:900::/64"]
  pools: [198.18.0.10-198.18.0.200, "2001:db8:900::10-2001:db8:900::200"]
  chassis: [hv1, hv2, hv3, hv4, hv5, hv6]
  distributedFloatingIPs: true
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: allocated-v6}
spec:
  physicalNetwork: physnet9
  vlan: 6
  cidrs: ["2001:db8:906::/64"]
  chassis: [hv1, hv2, hv3]
  routablePrefixes: ["fd00:200::/48"]
  vpcs: [allocated]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: allocated}
spec: {cidrs: [10.200.0.0/16, "fd00:200::/48"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: allocated}
spec: {cidrs: [10.200.1.0/24, "fd00:200:0:1::/64"], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: allocated}
spec: {network: allocated}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: ipv6-only, vpc: allocated}
spec: {network: allocated-v6, type: private, routes: [{destination: "2001:db8:1::/48"}]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: allocated}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: allocated}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-3, vpc: allocated}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: app, vpc: allocated}
spec: {tier: app, attachments: [app-1, app-2]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: distributed, vpc: allocated}
spec: {attachment: app-3, distributed: true}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: held, vpc: allocated}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: ntp, vpc: allocated}
spec: {scheme: public, listeners: [{protocol: udp, port: 123}], backends: [app-1, app-2]}
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: allocated-routed}
spec:
  mode: routed
  physicalNetwork: physnet8
  cidrs: [198.18.1.0/24, "2001:db8:908::/64"]
  blockedPrefixes: [192.0.2.0/24, "2001:db8:2::/48"]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: allocated-routed}
spec: {cidrs: [10.201.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: allocated-routed}
spec: {cidrs: [10.201.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: allocated-routed}
spec: {network: allocated-routed}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: web, vpc: allocated-routed}
spec: {rules: [{protocol: tcp, ports: [443], cidrs: [0.0.0.0/0]}]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: allocated-routed}
spec: {tier: app, securityGroups: [web]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: app-1, vpc: allocated-routed}
spec: {attachment: app-1}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: no-ssh, vpc: allocated-routed}
spec: {from: outside, to: group/web, traffic: tcp/22, expect: deny}
