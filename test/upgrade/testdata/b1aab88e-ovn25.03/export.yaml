apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata:
  name: large
  managers:
    creator: cli
spec:
  capabilities:
    distributedRouting: true
---
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata:
  name: small
  managers:
    creator: cli
spec:
  capabilities:
    distributedRouting: false
  limits:
    tiers: 2
    attachments: 10
    aclRules: 20
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: allocated
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet9
  mtu: 1500
  cidrs: [198.18.0.0/24, '2001:db8:900::/64']
  gatewayAddresses: [198.18.0.1, '2001:db8:900::1']
  pools: [198.18.0.10-198.18.0.200, '2001:db8:900::10-2001:db8:900::200']
  chassis: [hv1, hv2, hv3, hv4, hv5, hv6]
  distributedFloatingIPs: true
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: allocated-routed
  managers:
    creator: cli
spec:
  mode: routed
  physicalNetwork: physnet8
  mtu: 1500
  cidrs: [198.18.1.0/24, '2001:db8:908::/64']
  chassis: [hv1, hv2, hv3]
  blockedPrefixes: [192.0.2.0/24, '2001:db8:2::/48']
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: allocated-v6
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet9
  vlan: 6
  mtu: 1500
  cidrs: ['2001:db8:906::/64']
  gatewayAddresses: ['2001:db8:906::1']
  chassis: [hv1, hv2, hv3]
  routablePrefixes: ['fd00:200::/48']
  vpcs: [allocated]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: campus
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 700
  mtu: 1500
  cidrs: [192.0.2.32/27]
  gatewayAddresses: [192.0.2.33]
  dnsServers: [198.51.100.53]
  pools: [192.0.2.40-192.0.2.60]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: carrier
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 800
  mtu: 1500
  cidrs: [192.0.2.192/26]
  gatewayAddresses: [192.0.2.193]
  pools: [192.0.2.200-192.0.2.250]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: corporate
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 200
  mtu: 1500
  cidrs: [192.168.200.0/24, '2001:db8:200::/64']
  gatewayAddresses: [192.168.200.1, '2001:db8:200::1']
  pools: [192.168.200.10-192.168.200.99, '2001:db8:200::10-2001:db8:200::99']
  chassis: [hv1, hv2, hv3]
  routablePrefixes: [10.110.0.0/16, '2001:db8:110::/48']
  vpcs: [erp]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: dmz
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 500
  mtu: 1500
  cidrs: [192.0.2.64/26]
  gatewayAddresses: [192.0.2.65]
  pools: [192.0.2.70-192.0.2.120]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: internet
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 60
  mtu: 1500
  cidrs: [198.51.100.0/24]
  gatewayAddresses: [198.51.100.1]
  pools: [198.51.100.10-198.51.100.200]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: isp
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 400
  mtu: 1500
  cidrs: [198.51.100.0/29]
  gatewayAddresses: [198.51.100.1]
  pools: [198.51.100.2-198.51.100.3]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: public
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  mtu: 1500
  cidrs: [203.0.113.0/24]
  gatewayAddresses: [203.0.113.1]
  dnsServers: [203.0.113.1]
  pools: [203.0.113.10-203.0.113.200]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata:
  name: transit
  managers:
    creator: cli
spec:
  mode: bridged
  physicalNetwork: physnet1
  vlan: 300
  mtu: 1500
  cidrs: [192.0.2.128/25]
  gatewayAddresses: [192.0.2.129]
  pools: [192.0.2.140-192.0.2.250]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.110.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: allocated
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.200.0.0/16, 'fd00:200::/48']
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.201.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: billing
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.140.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.80.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: bronze
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.0.0/16]
  distributedRouting: false
  chassis: h3
  offering: small
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.150.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: classic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.40.0.0/16]
  distributedRouting: false
  chassis: h3
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.20.0.0/16, 'fd00:20::/48']
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: edge
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.0.0/16, 'fd00:60::/48']
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.110.0.0/16, '2001:db8:110::/48']
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: fleet
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.50.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.130.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: gold
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.0.0/16]
  distributedRouting: true
  offering: large
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: library
  managers:
    creator: cli
    listedBy: [cli]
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
kind: VPC
metadata:
  name: media
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.80.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: monitoring
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.141.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.30.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.190.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.160.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.10.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.100.0.0/16]
  distributedRouting: true
  mtu: 1442
  dns:
    enabled: true
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.120.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: teams
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.202.0.0/16]
  distributedRouting: true
  mtu: 1442
---
apiVersion: ovn-vpc/v1
kind: AddressGroup
metadata:
  name: offices
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [198.51.100.0/24, 192.0.2.7/32]
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: servers
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [25, 443]
    - number: 20
      action: allow
      direction: ingress
      protocol: udp
      ports: [51820]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: api
  vpc: billing
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [9100]
      cidrs: [10.141.1.0/24]
      description: metrics
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: edge
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 1
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: records
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [5432]
      tiers: [web]
  defaults:
    ingress: deny
    egress: deny
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: web
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
    - number: 20
      action: allow
      direction: ingress
      protocol: tcp
      ports: [22]
      cidrs: [192.0.2.0/24]
      description: SSH for operators
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: api
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [8080]
      tiers: [web]
    - number: 20
      action: allow
      direction: ingress
      protocol: icmpv6
      icmp:
        type: 128
        code: -1
      tiers: [web]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: web
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [80, 443]
      description: HTTP and HTTPS from anywhere
    - number: 20
      action: allow
      direction: ingress
      protocol: tcp
      ports: [22]
      cidrs: [192.0.2.0/24, '2001:db8::/32']
      description: SSH from the office
    - number: 30
      action: allow
      direction: ingress
      protocol: icmp
      icmp:
        type: 8
        code: -1
    - number: 31
      action: allow
      direction: ingress
      protocol: icmpv6
      icmp:
        type: 128
        code: -1
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: app
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
      cidrs: [172.20.0.0/16, '2001:db8:20::/48']
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: db
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [5432]
      tiers: [app]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: outbound
  vpc: monitoring
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules: []
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: internal
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: reject
      direction: ingress
      protocol: tcp
      ports: [445]
      tiers: [lab]
      log: warning
    - number: 100
      action: allow
      direction: ingress
      protocol: tcp
      ports: [445, 8000-8099]
      cidrs: [10.30.0.0/16]
      description: files and services
    - number: 101
      action: allow
      direction: ingress
      protocol: icmp
      icmp:
        type: 8
        code: -1
      cidrs: [10.30.0.0/16]
      description: ping, number 101
    - number: 5000
      action: deny
      direction: egress
      protocol: tcp
      ports: [25]
      description: no outgoing mail
    - number: 1000000
      action: reject
      direction: ingress
      protocol: udp
      description: avoid client timeouts
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: db
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [5432]
      tiers: [web]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: firewall
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
      description: clients of the web server
    - number: 20
      action: allow
      direction: ingress
      protocol: all
      tiers: [web]
      description: everything that web sends to the internet
    - number: 30
      action: deny
      direction: egress
      protocol: all
      tiers: [db]
      description: a firewall could pose as web
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: web
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: proxies
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: app
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [8080]
      tiers: [web]
    - number: 20
      action: allow
      direction: ingress
      protocol: icmp
      icmp:
        type: 8
        code: -1
      tiers: [web, db]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: db
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [5432]
      tiers: [app]
    - number: 20
      action: reject
      direction: ingress
      protocol: tcp
      ports: [5432]
      tiers: [web]
  defaults:
    ingress: deny
    egress: deny
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: web
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [80, 443]
      description: HTTP and HTTPS
    - number: 20
      action: allow
      direction: ingress
      protocol: icmp
      icmp:
        type: 8
        code: -1
      description: ping
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: api
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [80]
      tiers: [www]
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: www
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [80]
    - number: 20
      action: allow
      direction: ingress
      protocol: tcp
      ports: [22]
      cidrs: [198.51.100.0/24]
      description: administrators
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: app
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
      cidrs: [172.24.0.0/16]
      description: the office
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata:
  name: edge
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - number: 10
      action: allow
      direction: ingress
      protocol: udp
      ports: [51820]
      cidrs: [198.51.100.7/32]
      description: the tunnel
    - number: 20
      action: allow
      direction: ingress
      protocol: tcp
      ports: [443]
      tiers: [app]
      description: traffic for the office
  defaults:
    ingress: deny
    egress: allow
  stateless: false
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: servers
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.110.1.0/24]
  gatewayAddresses: [10.110.1.1]
  acl: servers
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.200.1.0/24, 'fd00:200:0:1::/64']
  gatewayAddresses: [10.200.1.1, 'fd00:200:0:1::1']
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
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.200.2.0/24]
  gatewayAddresses: [10.200.2.1]
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.201.1.0/24]
  gatewayAddresses: [10.201.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: api
  vpc: billing
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.140.1.0/24]
  gatewayAddresses: [10.140.1.1]
  acl: api
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: ledger
  vpc: billing
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.140.2.0/24]
  gatewayAddresses: [10.140.2.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.80.1.0/24]
  gatewayAddresses: [10.80.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: edge
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.80.9.0/24]
  gatewayAddresses: [10.80.9.1]
  acl: edge
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: only
  vpc: bronze
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.1.0/24]
  gatewayAddresses: [10.60.1.1]
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: clients
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.150.1.0/24]
  gatewayAddresses: [10.150.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: edge
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.150.9.0/24]
  gatewayAddresses: [10.150.9.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: back
  vpc: classic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.40.2.0/24]
  gatewayAddresses: [10.40.2.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: front
  vpc: classic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.40.1.0/24]
  gatewayAddresses: [10.40.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: records
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.2.0/24]
  gatewayAddresses: [10.60.2.1]
  acl: records
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: web
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.1.0/24]
  gatewayAddresses: [10.60.1.1]
  acl: web
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: api
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: ['fd00:20:0:2::/64']
  gatewayAddresses: ['fd00:20:0:2::1']
  acl: api
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: web
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.20.1.0/24, 10.20.2.0/24, 'fd00:20:0:1::/64']
  gatewayAddresses: [10.20.1.1, 10.20.2.254, 'fd00:20:0:1::1']
  reserved: [10.20.1.2-10.20.1.9]
  acl: web
  dhcp:
    enabled: true
    leaseTime: 3600
    dnsServers: [10.20.1.2, 'fd00:20:0:1::53']
    domain: dual.example.org
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: machines
  vpc: edge
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.2.0/24]
  gatewayAddresses: [10.60.2.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: services
  vpc: edge
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.1.0/24, 'fd00:60:0:1::/64']
  gatewayAddresses: [10.60.1.1, 'fd00:60:0:1::1']
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
    dnsServers: [10.60.1.53]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.110.1.0/24, '2001:db8:110:1::/64']
  gatewayAddresses: [10.110.1.1, '2001:db8:110:1::1']
  acl: app
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: db
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.110.2.0/24]
  gatewayAddresses: [10.110.2.1]
  acl: db
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: fleet
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.50.1.0/24]
  gatewayAddresses: [10.50.1.1]
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: servers
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.130.1.0/24]
  gatewayAddresses: [10.130.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: only
  vpc: gold
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.60.1.0/24]
  gatewayAddresses: [10.60.1.1]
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
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.70.1.0/24]
  gatewayAddresses: [10.70.1.1]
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
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.70.2.0/24]
  gatewayAddresses: [10.70.2.1]
  acl: default-deny
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: servers
  vpc: media
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.80.1.0/24]
  gatewayAddresses: [10.80.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: collectors
  vpc: monitoring
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.141.1.0/24]
  gatewayAddresses: [10.141.1.1]
  acl: outbound
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: lab
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.30.3.0/24]
  gatewayAddresses: [10.30.3.1]
  acl: internal
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: sales
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.30.1.0/24]
  gatewayAddresses: [10.30.1.1]
  acl: internal
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: support
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.30.2.0/24]
  gatewayAddresses: [10.30.2.1]
  acl: internal
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: db
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.190.2.0/24]
  gatewayAddresses: [10.190.2.1]
  acl: db
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: firewall
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.190.9.0/24]
  gatewayAddresses: [10.190.9.1]
  acl: firewall
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: web
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.190.1.0/24]
  gatewayAddresses: [10.190.1.1]
  acl: web
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: proxies
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.160.1.0/24]
  gatewayAddresses: [10.160.1.1]
  acl: proxies
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.10.2.0/24]
  gatewayAddresses: [10.10.2.1]
  acl: app
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: db
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.10.3.0/24]
  gatewayAddresses: [10.10.3.1]
  acl: db
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: web
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.10.1.0/24]
  gatewayAddresses: [10.10.1.1]
  acl: web
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: api
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.100.2.0/24]
  gatewayAddresses: [10.100.2.1]
  acl: api
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: www
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.100.1.0/24]
  gatewayAddresses: [10.100.1.1]
  acl: www
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.120.1.0/24]
  gatewayAddresses: [10.120.1.1]
  acl: app
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: edge
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.120.9.0/24]
  gatewayAddresses: [10.120.9.1]
  acl: edge
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: app
  vpc: teams
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.202.1.0/24]
  gatewayAddresses: [10.202.1.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata:
  name: small
  vpc: teams
  managers:
    creator: cli
    listedBy: [cli]
spec:
  cidrs: [10.202.2.0/29]
  gatewayAddresses: [10.202.2.1]
  acl: default-allow
  dhcp:
    enabled: true
    leaseTime: 3600
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata:
  name: web
  vpc: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - direction: ingress
      protocol: tcp
      ports: [443]
      cidrs: [0.0.0.0/0]
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata:
  name: db
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - direction: ingress
      protocol: tcp
      ports: [5432]
      securityGroups: [web, db]
    - direction: egress
      protocol: tcp
      ports: [5432]
      securityGroups: [db]
      description: replication
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata:
  name: web
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  rules:
    - direction: ingress
      protocol: tcp
      ports: [443]
    - direction: ingress
      protocol: tcp
      ports: [22]
      addressGroups: [offices]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: server-1
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.110.1.87]
  mac: 0a:58:0a:6e:01:57
  interfaceID: agency/server-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: server-2
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.110.1.168]
  mac: 0a:58:0a:6e:01:a8
  interfaceID: agency/server-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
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
  managers:
    creator: cli
    listedBy: [cli]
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
  managers:
    creator: cli
    listedBy: [cli]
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
  vpc: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.201.1.232]
  mac: 0a:58:0a:c9:01:e8
  interfaceID: allocated-routed/app-1
  portSecurity: true
  securityGroups: [web]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: api-1
  vpc: billing
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: api
  addresses: [10.140.1.11]
  mac: 0a:58:0a:8c:01:0b
  interfaceID: billing/api-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.80.1.77]
  mac: 0a:58:0a:50:01:4d
  interfaceID: branch/app-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: vpn-1
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: edge
  addresses: [10.80.9.38]
  mac: 0a:58:0a:50:09:26
  interfaceID: branch/vpn-1
  portSecurity: true
  allowedAddresses: [172.16.0.0/16]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: vpn-2
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: edge
  addresses: [10.80.9.48]
  mac: 0a:58:0a:50:09:30
  interfaceID: branch/vpn-2
  portSecurity: true
  allowedAddresses: [172.16.0.0/16]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: client-1
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: clients
  addresses: [10.150.1.11]
  mac: 0a:58:0a:96:01:0b
  interfaceID: campus/client-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: router-1
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: edge
  addresses: [10.150.9.11]
  mac: 0a:58:0a:96:09:0b
  interfaceID: campus/router-1
  portSecurity: true
  allowedAddresses: [172.25.0.0/16]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: router-2
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: edge
  addresses: [10.150.9.12]
  mac: 0a:58:0a:96:09:0c
  interfaceID: campus/router-2
  portSecurity: true
  allowedAddresses: [172.25.0.0/16]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: back-1
  vpc: classic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: back
  addresses: [10.40.2.132]
  mac: 0a:58:0a:28:02:84
  interfaceID: classic/back-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: front-1
  vpc: classic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: front
  addresses: [10.40.1.65]
  mac: 0a:58:0a:28:01:41
  interfaceID: classic/front-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-1
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: web
  addresses: [10.60.1.225]
  mac: 0a:58:0a:3c:01:e1
  interfaceID: clinic/web-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: api-1
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: api
  addresses: ['fd00:20:0:2::4ee5:a09e']
  mac: 0a:59:cc:13:ac:e8
  interfaceID: dual/api-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-1
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: web
  addresses: [10.20.1.10, 'fd00:20:0:1::a14:10a']
  mac: 0a:58:0a:14:01:0a
  interfaceID: dual/web-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-2
  vpc: dual
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: web
  addresses: [10.20.2.10, 'fd00:20:0:1::10']
  mac: 0a:58:0a:14:02:0a
  interfaceID: dual/web-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: machine
  vpc: edge
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: machines
  addresses: [10.60.2.183]
  mac: 0a:58:0a:3c:02:b7
  interfaceID: edge/machine
  chassis: h1
  portSecurity: true
  enabled: true
  plug:
    type: tap
    name: tap-machine
    postCreateExec: [/usr/local/bin/guest-up, '${ifname}', '${mac}', '${address}']
    postDeleteExec: [/usr/local/bin/guest-down, '${ifname}']
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: monitor
  vpc: edge
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: services
  addresses: [10.60.1.143, 'fd00:60:0:1::a3c:18f']
  mac: 0a:58:0a:3c:01:8f
  interfaceID: edge/monitor
  chassis: h1
  portSecurity: true
  enabled: true
  plug:
    type: internal
    name: vpc-monitor
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: service
  vpc: edge
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: services
  addresses: [10.60.1.157, 'fd00:60:0:1::a3c:19d']
  mac: 0a:58:0a:3c:01:9d
  interfaceID: edge/service
  chassis: h1
  portSecurity: true
  enabled: true
  plug:
    type: netns
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.110.1.11, '2001:db8:110:1::11']
  mac: 0a:58:0a:6e:01:0b
  interfaceID: erp/app-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: db-1
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: db
  addresses: [10.110.2.79]
  mac: 0a:58:0a:6e:02:4f
  interfaceID: erp/db-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: mover
  vpc: fleet
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
spec:
  tier: app
  addresses: [10.50.1.67]
  mac: 0a:58:0a:32:01:43
  interfaceID: fleet/mover
  chassis: h1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: watcher
  vpc: fleet
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.50.1.190]
  mac: 0a:58:0a:32:01:be
  interfaceID: fleet/watcher
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: db-1
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.130.1.21]
  mac: 0a:58:0a:82:01:15
  interfaceID: forum/db-1
  portSecurity: true
  securityGroups: [db]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: db-2
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.130.1.22]
  mac: 0a:58:0a:82:01:16
  interfaceID: forum/db-2
  portSecurity: true
  securityGroups: [db]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-1
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.130.1.11]
  mac: 0a:58:0a:82:01:0b
  interfaceID: forum/web-1
  portSecurity: true
  securityGroups: [web]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-2
  vpc: forum
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.130.1.12]
  mac: 0a:58:0a:82:01:0c
  interfaceID: forum/web-2
  portSecurity: true
  securityGroups: [web]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: library
  managers:
    creator: cli
    listedBy: [cli]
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
  managers:
    creator: cli
    listedBy: [cli]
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
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: vault
  addresses: [10.70.2.244]
  mac: 0a:58:0a:46:02:f4
  interfaceID: library/vault-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: backup
  vpc: media
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.80.1.228]
  mac: 0a:58:0a:50:01:e4
  interfaceID: media/backup
  portSecurity: true
  bandwidth:
    egress: 50Mbps
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: stream
  vpc: media
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: servers
  addresses: [10.80.1.97]
  mac: 0a:58:0a:50:01:61
  interfaceID: media/stream
  portSecurity: true
  bandwidth:
    ingress: 100Mbps
    egress: 2.5Gbps
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: prometheus
  vpc: monitoring
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: collectors
  addresses: [10.141.1.11]
  mac: 0a:58:0a:8d:01:0b
  interfaceID: monitoring/prometheus
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: lab-1
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: lab
  addresses: [10.30.3.251]
  mac: 0a:58:0a:1e:03:fb
  interfaceID: office/lab-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: sales-1
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: sales
  addresses: [10.30.1.215]
  mac: 0a:58:0a:1e:01:d7
  interfaceID: office/sales-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: support-1
  vpc: office
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: support
  addresses: [10.30.2.151]
  mac: 0a:58:0a:1e:02:97
  interfaceID: office/support-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: db-1
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: db
  addresses: [10.190.2.11]
  mac: 0a:58:0a:be:02:0b
  interfaceID: payments/db-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: fw-1
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: firewall
  addresses: [10.190.9.11]
  mac: 0a:58:0a:be:09:0b
  interfaceID: payments/fw-1
  portSecurity: true
  allowedAddresses: [0.0.0.0/0]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: fw-2
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: firewall
  addresses: [10.190.9.12]
  mac: 0a:58:0a:be:09:0c
  interfaceID: payments/fw-2
  portSecurity: true
  allowedAddresses: [0.0.0.0/0]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-1
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: web
  addresses: [10.190.1.11]
  mac: 0a:58:0a:be:01:0b
  interfaceID: payments/web-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: proxy-1
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: proxies
  addresses: [10.160.1.11]
  mac: 0a:58:0a:a0:01:0b
  interfaceID: portal/proxy-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: proxy-2
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: proxies
  addresses: [10.160.1.12]
  mac: 0a:58:0a:a0:01:0c
  interfaceID: portal/proxy-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.10.2.161]
  mac: 0a:58:0a:0a:02:a1
  interfaceID: shop/app-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-2
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.10.2.80]
  mac: 0a:58:0a:0a:02:50
  interfaceID: shop/app-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: db-1
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: db
  addresses: [10.10.3.10]
  mac: 0a:58:0a:0a:03:0a
  interfaceID: shop/db-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-1
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: web
  addresses: [10.10.1.195]
  mac: 0a:58:0a:0a:01:c3
  interfaceID: shop/web-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: web-2
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: web
  addresses: [10.10.1.23]
  mac: 0a:58:0a:0a:01:17
  interfaceID: shop/web-2
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: api-1
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: api
  addresses: [10.100.2.11]
  mac: 0a:58:0a:64:02:0b
  interfaceID: site/api-1
  chassis: hv1
  portSecurity: true
  enabled: true
  plug:
    type: netns
    name: api-1
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: api-2
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: api
  addresses: [10.100.2.12]
  mac: 0a:58:0a:64:02:0c
  interfaceID: site/api-2
  chassis: hv2
  portSecurity: true
  enabled: true
  plug:
    type: netns
    name: api-2
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: www-1
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: www
  addresses: [10.100.1.11]
  mac: 0a:58:0a:64:01:0b
  interfaceID: site/www-1
  chassis: hv1
  portSecurity: true
  enabled: true
  plug:
    type: netns
    name: www-1
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: www-2
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
      - name: plug
        manager: cli
spec:
  tier: www
  addresses: [10.100.1.12]
  mac: 0a:58:0a:64:01:0c
  interfaceID: site/www-2
  chassis: hv2
  portSecurity: true
  enabled: true
  plug:
    type: netns
    name: www-2
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: app-1
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.120.1.11]
  mac: 0a:58:0a:78:01:0b
  interfaceID: studio/app-1
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: vpn
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: edge
  addresses: [10.120.9.72]
  mac: 0a:58:0a:78:09:48
  interfaceID: studio/vpn
  portSecurity: true
  allowedAddresses: [172.24.0.0/16]
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: applied
  vpc: teams
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.202.1.82]
  mac: 0a:58:0a:ca:01:52
  interfaceID: teams/applied
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: applied-by-b
  vpc: teams
  managers:
    creator: team-b
    listedBy: [team-b]
spec:
  tier: app
  addresses: [10.202.1.66]
  mac: 0a:58:0a:ca:01:42
  interfaceID: teams/applied-by-b
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: applied-by-rest
  vpc: teams
  managers:
    creator: server
    listedBy: [server]
spec:
  tier: app
  addresses: [10.202.1.250]
  mac: 0a:58:0a:ca:01:fa
  interfaceID: teams/applied-by-rest
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: created
  vpc: teams
  managers:
    creator: cli-create
spec:
  tier: app
  addresses: [10.202.1.228]
  mac: 0a:58:0a:ca:01:e4
  interfaceID: teams/created
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: orchestrated
  vpc: teams
  managers:
    creator: orchestrator
spec:
  tier: app
  addresses: [10.202.1.207]
  mac: 0a:58:0a:ca:01:cf
  interfaceID: teams/orchestrated
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: posted
  vpc: teams
  managers:
    creator: server
spec:
  tier: app
  addresses: [10.202.1.12]
  mac: 0a:58:0a:ca:01:0c
  interfaceID: teams/posted
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata:
  name: put
  vpc: teams
  managers:
    creator: server
spec:
  tier: app
  addresses: [10.202.1.165]
  mac: 0a:58:0a:ca:01:a5
  interfaceID: teams/put
  portSecurity: true
  enabled: true
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata:
  name: app
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: app
  addresses: [10.200.1.233, 'fd00:200:0:1::8d58:1470']
  attachments: [app-1, app-2]
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata:
  name: router
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: edge
  addresses: [10.150.9.10]
  attachments: [router-1, router-2]
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata:
  name: firewall
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: firewall
  addresses: [10.190.9.10]
  attachments: [fw-1, fw-2]
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata:
  name: proxy
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  tier: proxies
  addresses: [10.160.1.10]
  attachments: [proxy-1, proxy-2]
---
apiVersion: ovn-vpc/v1
kind: Route
metadata:
  name: office
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  destination: 172.16.0.0/16
  nextHops:
    - attachment: vpn-1
    - attachment: vpn-2
---
apiVersion: ovn-vpc/v1
kind: Route
metadata:
  name: quarantine
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  destination: 172.16.66.0/24
  blackhole: true
---
apiVersion: ovn-vpc/v1
kind: Route
metadata:
  name: datacenter
  vpc: campus
  managers:
    creator: cli
    listedBy: [cli]
spec:
  destination: 172.25.0.0/16
  nextHops:
    - virtualIP: router
---
apiVersion: ovn-vpc/v1
kind: Route
metadata:
  name: inspect
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  destination: 0.0.0.0/0
  tiers: [web]
  nextHops:
    - virtualIP: firewall
---
apiVersion: ovn-vpc/v1
kind: Route
metadata:
  name: private
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  destination: 0.0.0.0/0
  tiers: [db]
  blackhole: true
---
apiVersion: ovn-vpc/v1
kind: Route
metadata:
  name: office
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  destination: 172.24.0.0/16
  nextHops:
    - attachment: vpn
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata:
  name: monitoring
  vpc: billing
  managers:
    creator: cli
    listedBy: [cli]
spec:
  peer: monitoring
  cidrs: [10.140.1.0/24]
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata:
  name: billing
  vpc: monitoring
  managers:
    creator: cli
    listedBy: [cli]
spec:
  peer: billing
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: isp
  type: public
  addresses: [198.51.100.2]
  mac: 0e:5a:c6:33:64:02
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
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
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: allocated-v6
  type: private
  addresses: ['2001:db8:906::a132:879d']
  mac: 0e:5b:85:52:71:c7
  snat: false
  routes:
    - destination: 2001:db8:2::/48
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: allocated-routed
  type: public
  addresses: [198.18.1.246, '2001:db8:908::688a:85f6']
  mac: 0e:5a:c6:12:01:f6
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: internet
  type: public
  addresses: [198.51.100.10]
  mac: 0e:5a:c6:33:64:0a
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: corporate
  vpc: erp
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: corporate
  type: private
  addresses: [192.168.200.10, '2001:db8:200::10']
  mac: 0e:5a:c0:a8:c8:0a
  snat: false
  routedTiers: [app]
  routes:
    - destination: 172.20.0.0/16
    - destination: 2001:db8:20::/48
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: library
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: campus
  type: public
  addresses: [192.0.2.47]
  mac: 0e:5a:c0:00:02:2f
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: carrier
  type: public
  addresses: [192.0.2.200]
  mac: 0e:5a:c0:00:02:c8
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: dmz
  type: public
  addresses: [192.0.2.79]
  mac: 0e:5a:c0:00:02:4f
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
    fields:
      - name: chassis
        manager: cli
spec:
  network: public
  type: public
  addresses: [203.0.113.10]
  mac: 0e:5a:cb:00:71:0a
  snat: true
  chassis: [hv3, hv2, hv1]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: transit
  type: public
  addresses: [192.0.2.237]
  mac: 0e:5a:c0:00:02:ed
  snat: true
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata:
  name: internet
  vpc: teams
  managers:
    creator: cli
    listedBy: [cli]
spec:
  network: allocated
  type: public
  addresses: [198.18.0.115, '2001:db8:900::de']
  mac: 0e:5a:c6:12:00:73
  snat: true
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: mail
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.51.100.3
  gateway: internet
  network: isp
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: distributed
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.18.0.64
  attachment: app-3
  distributed: true
  mac: 0e:5a:c6:12:00:40
  gateway: internet
  network: allocated
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: held
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.18.0.30
  gateway: internet
  network: allocated
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: app-1
  vpc: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.18.1.184
  attachment: app-1
  gateway: internet
  network: allocated-routed
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: site
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.51.100.80
  attachment: web-1
  gateway: internet
  network: internet
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: www
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 192.0.2.210
  attachment: web-1
  gateway: internet
  network: carrier
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: proxy
  vpc: portal
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 192.0.2.80
  virtualIP: proxy
  gateway: internet
  network: dmz
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: www-1
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 203.0.113.21
  attachment: www-1
  gateway: internet
  network: public
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: vpn
  vpc: studio
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 192.0.2.200
  attachment: vpn
  gateway: internet
  network: transit
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata:
  name: orchestrated
  vpc: teams
  managers:
    creator: orchestrator
spec:
  address: 198.18.0.38
  attachment: orchestrated
  gateway: internet
  network: allocated
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata:
  name: smtp
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.51.100.3
  floatingIP: mail
  protocol: tcp
  ports: [25]
  attachment: server-2
  gateway: internet
  network: isp
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata:
  name: wireguard
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 198.51.100.2
  protocol: udp
  ports: [51820]
  attachment: server-1
  gateway: internet
  network: isp
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata:
  name: ssh
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  address: 203.0.113.10
  protocol: tcp
  ports: [2222]
  attachment: www-2
  targetPorts: [22]
  gateway: internet
  network: public
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: webmail
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  scheme: public
  address: 198.51.100.3
  floatingIP: mail
  listeners:
    - protocol: tcp
      port: 443
      targetPort: 443
  backends: [server-2]
  gateway: internet
  network: isp
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: www
  vpc: agency
  managers:
    creator: cli
    listedBy: [cli]
spec:
  scheme: public
  address: 198.51.100.2
  listeners:
    - protocol: tcp
      port: 443
      targetPort: 443
  backends: [server-1, server-2]
  sessionAffinity: client-ip
  gateway: internet
  network: isp
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: ntp
  vpc: allocated
  managers:
    creator: cli
    listedBy: [cli]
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
  managers:
    creator: cli
    listedBy: [cli]
spec:
  scheme: internal
  tier: apps
  address: 10.70.1.188
  listeners:
    - protocol: tcp
      port: 80
      targetPort: 80
  backends: [app-1, app-2]
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: api
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  scheme: internal
  tier: api
  address: 10.100.2.100
  listeners:
    - protocol: tcp
      port: 8080
      targetPort: 80
  backends: [api-1, api-2]
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata:
  name: www
  vpc: site
  managers:
    creator: cli
    listedBy: [cli]
spec:
  scheme: public
  address: 203.0.113.50
  listeners:
    - protocol: tcp
      port: 80
      targetPort: 80
  backends: [www-1, www-2]
  healthCheck:
    interval: 1
    timeout: 1
    healthyThreshold: 2
    unhealthyThreshold: 2
    sources:
      - tier: www
        address: 10.100.1.121
  gateway: internet
  network: public
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: no-ssh
  vpc: allocated-routed
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: outside
  to: group/web
  traffic: tcp 22
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: office-https
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: app
  to: 172.16.0.5
  traffic: tcp 443
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: quarantined
  vpc: branch
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: app
  to: 172.16.66.5
  traffic: all
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: operators-have-ssh
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: 192.0.2.7
  to: 198.51.100.80
  traffic: tcp 22
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: others-have-not
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: 203.0.113.7
  to: web
  traffic: tcp 22; udp
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: patients-reach-the-site
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: outside
  to: 198.51.100.80
  traffic: tcp 443
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: records-are-private
  vpc: clinic
  description: no external access to records
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: outside
  to: records
  traffic: all
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: records-send-nothing
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: records
  to: outside
  traffic: all
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: site-reads-records
  vpc: clinic
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: web
  to: records
  traffic: tcp 5432
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: clients-reach-the-site
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: 198.51.100.7
  to: 192.0.2.210
  traffic: tcp 443
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: db-is-private
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: db
  to: 198.51.100.7
  traffic: all
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: firewall-cannot-reach-db
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: firewall
  to: db
  traffic: all
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: web-reaches-db
  vpc: payments
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: web
  to: db
  traffic: tcp 5432
  expect: allow
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: db-calls-nobody
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: db
  to: outside
  traffic: all
  expect: deny
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata:
  name: db-is-private
  vpc: shop
  managers:
    creator: cli
    listedBy: [cli]
spec:
  from: outside
  to: db
  traffic: all
  expect: deny
