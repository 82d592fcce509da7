apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: allocated
spec:
  physicalNetwork: physnet9
  cidrs: [198.18.0.0/24, '2001:db8:900::/64']
  gateways: [198.18.0.1, '2001:db8:900::1']
  pools: [198.18.0.10-198.18.0.200, '2001:db8:900::10-2001:db8:900::200']
  chassis: [hv1, hv2, hv3, hv4, hv5, hv6]
  distributedFloatingIPs: true
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: allocated-v6
spec:
  physicalNetwork: physnet9
  vlan: 6
  cidrs: ['2001:db8:906::/64']
  gateways: ['2001:db8:906::1']
  chassis: [hv1, hv2, hv3]
  routablePrefixes: ['fd00:200::/48']
  vpcs: [allocated]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: allocated
spec:
  cidrs: [10.200.0.0/16, 'fd00:200::/48']
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: library
spec:
  cidrs: [10.70.0.0/16]
  distributedRouting: true
  mtu: 1442
  dns:
    enabled: true
    records:
      - name: printer
        addresses: [192.0.2.20]
      - name: git.example.com
        addresses: [10.70.1.11]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: allocated
spec:
  cidrs: [10.200.1.0/24, 'fd00:200:0:1::/64']
  gateways: [10.200.1.1, 'fd00:200:0:1::1']
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: db
  vpc: allocated
spec:
  cidrs: [10.200.2.0/24]
  gateways: [10.200.2.1]
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: apps
  vpc: library
spec:
  cidrs: [10.70.1.0/24]
  gateways: [10.70.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: vault
  vpc: library
spec:
  cidrs: [10.70.2.0/24]
  gateways: [10.70.2.1]
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: allocated
spec:
  tier: app
  addresses: [10.200.1.251, 'fd00:200:0:1::ac8:1fb']
  mac: 0a:58:0a:c8:01:fb
  interfaceID: allocated/app-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-2
  vpc: allocated
spec:
  tier: app
  addresses: [10.200.1.8, 'fd00:200:0:1::ac8:108']
  mac: 0a:58:0a:c8:01:08
  interfaceID: allocated/app-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-3
  vpc: allocated
spec:
  tier: app
  addresses: [10.200.1.89, 'fd00:200:0:1::ac8:159']
  mac: 0a:58:0a:c8:01:59
  interfaceID: allocated/app-3
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: library
spec:
  tier: apps
  addresses: [10.70.1.11]
  mac: 0a:58:0a:46:01:0b
  interfaceID: library/app-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-2
  vpc: library
spec:
  tier: apps
  addresses: [10.70.1.170]
  mac: 0a:58:0a:46:01:aa
  interfaceID: library/app-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: vault-1
  vpc: library
spec:
  tier: vault
  addresses: [10.70.2.244]
  mac: 0a:58:0a:46:02:f4
  interfaceID: library/vault-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata:
  name: app
  vpc: allocated
spec:
  tier: app
  addresses: [10.200.1.233, 'fd00:200:0:1::8d58:1470']
  attachments: [app-1, app-2]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: allocated
spec:
  network: allocated
  type: public
  addresses: [198.18.0.133, '2001:db8:900::1bd']
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: ipv6-only
  vpc: allocated
spec:
  network: allocated-v6
  type: private
  addresses: ['2001:db8:906::a132:879d']
  snat: false
  routes:
    - destination: 2001:db8:2::/48
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: distributed
  vpc: allocated
spec:
  address: 198.18.0.64
  attachment: app-3
  distributed: true
  gateway: internet
  network: allocated
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: held
  vpc: allocated
spec:
  address: 198.18.0.30
  gateway: internet
  network: allocated
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: ntp
  vpc: allocated
spec:
  scheme: public
  address: 198.18.0.41
  listeners:
    - protocol: udp
      port: 123
      targetPort: 123
  backends: [app-1, app-2]
  gateway: internet
  network: allocated
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: wiki
  vpc: library
spec:
  scheme: internal
  tier: apps
  address: 10.70.1.188
  listeners:
    - protocol: tcp
      port: 80
      targetPort: 80
  backends: [app-1, app-2]
