# A resource of every kind. Optional fields differ from their defaults, so that it shows if a patch resets them.
{apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: sample, labels: {a: b}}, spec: {limits: {tiers: 9, vpcs: 3}}}
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: sample}
spec: {physicalNetwork: p, vlan: 7, mtu: 1400, cidrs: [203.0.113.0/24], chassis: [a, b, c], distributedFloatingIPs: true}
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: sample}
spec: {cidrs: [10.0.0.0/16], offering: sample, mtu: 1400, dns: {enabled: true, domain: example.com}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: sample, vpc: sample}, spec: {rules: [{protocol: tcp}], defaults: {egress: deny}}}
---
{apiVersion: ovn-vpc/v1, kind: AddressGroup, metadata: {name: sample, vpc: sample}, spec: {cidrs: [192.0.2.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: sample, vpc: sample}, spec: {rules: [{protocol: tcp}]}}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: sample, vpc: sample}
spec: {cidrs: [10.0.1.0/24], acl: sample, reserved: [10.0.1.200], dhcp: {leaseTime: 60}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: sample, vpc: sample}, spec: {network: sample, chassis: [b, c, a]}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: sample, vpc: sample}
spec:
  tier: sample
  chassis: hv1
  interfaceID: vm-7-nic-0
  hostname: db
  allowedAddresses: [172.16.0.0/16]
  securityGroups: [sample]
  bandwidth: {egress: 10Mbps}
---
{apiVersion: ovn-vpc/v1, kind: VirtualIP, metadata: {name: vip, vpc: sample}, spec: {tier: sample, attachments: [sample]}}
---
{apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: sample, vpc: sample}, spec: {destination: 172.16.0.0/16, nextHops: [{attachment: sample}]}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: sample, vpc: sample}, spec: {attachment: sample, distributed: true}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: backend, vpc: sample}, spec: {tier: sample}}
---
{apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: sample, vpc: sample}, spec: {protocol: udp, ports: [2222], attachment: backend, targetPorts: [22]}}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: balancer, vpc: sample}
spec: {scheme: internal, tier: sample, listeners: [{port: 80}], backends: [backend], sessionAffinity: client-ip, healthCheck: {}}
---
{apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: sample, vpc: sample}, spec: {peer: zoo, cidrs: [10.0.1.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Expectation, metadata: {name: sample, vpc: sample}, spec: {from: outside, to: backend, traffic: udp/53, expect: deny}}
