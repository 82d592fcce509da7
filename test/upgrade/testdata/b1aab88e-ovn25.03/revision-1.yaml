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
kind: Tier
metadata:
  name: app
  vpc: allocated
spec:
  cidrs: [10.200.1.0/24, 'fd00:200:0:1::/64']
  gatewayAddresses: [10.200.1.1, 'fd00:200:0:1::1']
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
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
  mac: 0e:5a:c6:12:00:85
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
  mac: 0e:5b:85:52:71:c7
  snat: false
  routes:
    - destination: 2001:db8:1::/48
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
