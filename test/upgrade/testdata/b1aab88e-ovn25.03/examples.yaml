--- # examples/bandwidth/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: media}
spec: {cidrs: [10.80.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: servers, vpc: media}
spec: {cidrs: [10.80.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: stream, vpc: media}
spec:
  tier: servers
  bandwidth: {ingress: 100Mbps, egress: 2.5Gbps}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: backup, vpc: media}
spec:
  tier: servers
  bandwidth: {egress: 50Mbps}
--- # examples/centralized/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: classic}
spec:
  cidrs: [10.40.0.0/16]
  distributedRouting: false
  chassis: h3
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: front, vpc: classic}
spec: {cidrs: [10.40.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: back, vpc: classic}
spec: {cidrs: [10.40.2.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: front-1, vpc: classic}
spec: {tier: front}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: back-1, vpc: classic}
spec: {tier: back}
--- # examples/dns/gateway.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: campus}
spec:
  physicalNetwork: physnet1
  vlan: 700
  cidrs: [192.0.2.32/27]
  pools: [192.0.2.40-192.0.2.60]
  dnsServers: [198.51.100.53] # every hypervisor must reach them
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: library}
spec: {network: campus}
--- # examples/dns/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: library}
spec:
  cidrs: [10.70.0.0/16]
  dns:
    enabled: true # needs the agent on the hypervisors
    records:
      - {name: printer, addresses: [192.0.2.20]}
      - {name: git.example.com, addresses: [10.70.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: apps, vpc: library}
spec: {cidrs: [10.70.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: vault, vpc: library}
spec: {cidrs: [10.70.2.0/24], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: library}
spec: {tier: apps, addresses: [10.70.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: library}
spec: {tier: apps}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vault-1, vpc: library}
spec: {tier: vault}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: wiki, vpc: library}
spec: {scheme: internal, tier: apps, listeners: [{port: 80}], backends: [app-1, app-2]}
--- # examples/dual-stack/acls.yaml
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
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: api, vpc: dual}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [8080], tiers: [web]}
    - {number: 20, protocol: icmpv6, icmp: {type: 128}, tiers: [web]}
--- # examples/dual-stack/attachments.yaml
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: dual}
spec: {tier: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: dual}
spec:
  tier: web
  addresses: [10.20.2.10, "fd00:20:0:1::10"]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-1, vpc: dual}
spec: {tier: api}
--- # examples/dual-stack/network.yaml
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
--- # examples/expectations/expectations.yaml
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: patients-reach-the-site, vpc: clinic}
spec: {from: outside, to: 198.51.100.80, traffic: tcp/443, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: site-reads-records, vpc: clinic}
spec: {from: web, to: records, traffic: tcp/5432, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: records-are-private, vpc: clinic, description: no external access to records}
spec: {from: outside, to: records, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: records-send-nothing, vpc: clinic}
spec: {from: records, to: outside, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: operators-have-ssh, vpc: clinic}
spec: {from: 192.0.2.7, to: 198.51.100.80, traffic: tcp/22, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: others-have-not, vpc: clinic}
spec: {from: 203.0.113.7, to: web, traffic: "tcp 22; udp", expect: deny}
--- # examples/expectations/gateway.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: internet}
spec:
  physicalNetwork: physnet1
  vlan: 60
  cidrs: [198.51.100.0/24]
  pools: [198.51.100.10-198.51.100.200]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: clinic}
spec: {network: internet, addresses: [198.51.100.10]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: site, vpc: clinic}
spec: {address: 198.51.100.80, attachment: web-1}
--- # examples/expectations/network.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: clinic}
spec: {cidrs: [10.60.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: clinic}
spec: {cidrs: [10.60.1.0/24], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: records, vpc: clinic}
spec: {cidrs: [10.60.2.0/24], acl: records}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: clinic}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
    - {number: 20, protocol: tcp, ports: [22], cidrs: [192.0.2.0/24], description: SSH for operators}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: records, vpc: clinic}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [web]}
  defaults: {ingress: deny, egress: deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: clinic}
spec: {tier: web}
--- # examples/firewall/expectations.yaml
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-is-private, vpc: payments}
spec: {from: db, to: 198.51.100.7, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: clients-reach-the-site, vpc: payments}
spec: {from: 198.51.100.7, to: 192.0.2.210, traffic: tcp/443, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: web-reaches-db, vpc: payments}
spec: {from: web, to: db, traffic: tcp/5432, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: firewall-cannot-reach-db, vpc: payments}
spec: {from: firewall, to: db, expect: deny}
--- # examples/firewall/firewall.yaml
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: firewall, vpc: payments}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443], description: clients of the web server}
    - {number: 20, tiers: [web], description: everything that web sends to the internet}
    - {number: 30, direction: egress, action: deny, tiers: [db], description: a firewall could pose as web}
  defaults: {ingress: deny, egress: allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: firewall, vpc: payments}
spec: {cidrs: [10.190.9.0/24], acl: firewall}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: fw-1, vpc: payments}
spec: {tier: firewall, addresses: [10.190.9.11], allowedAddresses: [0.0.0.0/0]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: fw-2, vpc: payments}
spec: {tier: firewall, addresses: [10.190.9.12], allowedAddresses: [0.0.0.0/0]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: firewall, vpc: payments}
spec: {tier: firewall, addresses: [10.190.9.10], attachments: [fw-1, fw-2]}
--- # examples/firewall/inspect.yaml
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: inspect, vpc: payments}
spec: {destination: 0.0.0.0/0, tiers: [web], nextHops: [{virtualIP: firewall}]}
--- # examples/firewall/private.yaml
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: private, vpc: payments}
spec: {destination: 0.0.0.0/0, tiers: [db], blackhole: true}
--- # examples/firewall/vpc.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: carrier}
spec:
  physicalNetwork: physnet1 # as in ovn-bridge-mappings on the chassis
  vlan: 800
  cidrs: [192.0.2.192/26] # the upstream router has the first address
  pools: [192.0.2.200-192.0.2.250]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: payments}
spec: {cidrs: [10.190.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: payments}
spec: {network: carrier, addresses: [192.0.2.200]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: payments}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: payments}
spec: {cidrs: [10.190.1.0/24], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: payments}
spec: {tier: web, addresses: [10.190.1.11]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: www, vpc: payments}
spec: {address: 192.0.2.210, attachment: web-1}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: payments}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [web]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: payments}
spec: {cidrs: [10.190.2.0/24], acl: db}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: payments}
spec: {tier: db, addresses: [10.190.2.11]}
--- # examples/migration/1-before.yaml
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: mover, vpc: fleet}
spec:
  tier: app
  chassis: h1
--- # examples/migration/network.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: fleet}
spec:
  cidrs: [10.50.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: fleet}
spec: {cidrs: [10.50.1.0/24], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: watcher, vpc: fleet}
spec: {tier: app}
--- # examples/offering/offerings.yaml
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: small}
spec:
  capabilities: {distributedRouting: false}
  limits: {tiers: 2, attachments: 10, aclRules: 20}
---
apiVersion: ovn-vpc/v1
kind: VPCOffering
metadata: {name: large}
spec:
  capabilities: {distributedRouting: true}
--- # examples/offering/vpcs.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: bronze}
spec:
  cidrs: [10.60.0.0/16]
  offering: small
  distributedRouting: false
  chassis: h3
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: only, vpc: bronze}
spec: {cidrs: [10.60.1.0/24], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: gold}
spec:
  cidrs: [10.60.0.0/16]
  offering: large
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: only, vpc: gold}
spec: {cidrs: [10.60.1.0/24], acl: default-deny}
--- # examples/one-address/network.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: isp}
spec:
  physicalNetwork: physnet1
  vlan: 400
  cidrs: [198.51.100.0/29]
  pools: [198.51.100.2-198.51.100.3]
  chassis: [hv1, hv2, hv3]
---
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: agency}
spec: {cidrs: [10.110.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: servers, vpc: agency}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [25, 443]}
    - {number: 20, protocol: udp, ports: [51820]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: servers, vpc: agency}
spec: {cidrs: [10.110.1.0/24], acl: servers}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server-1, vpc: agency}
spec: {tier: servers}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: server-2, vpc: agency}
spec: {tier: servers}
--- # examples/one-address/services.yaml
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: agency}
spec: {network: isp, addresses: [198.51.100.2]}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: agency}
spec:
  scheme: public
  address: 198.51.100.2
  listeners: [{port: 443}]
  backends: [server-1, server-2]
  sessionAffinity: client-ip # each client stays with one backend
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: wireguard, vpc: agency}
spec: {protocol: udp, ports: [51820], attachment: server-1}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: mail, vpc: agency}
spec: {}
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: smtp, vpc: agency}
spec: {floatingIP: mail, ports: [25], attachment: server-2}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: webmail, vpc: agency}
spec:
  scheme: public
  floatingIP: mail
  listeners: [{port: 443}]
  backends: [server-2]
--- # examples/peering/billing.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: billing}
spec: {cidrs: [10.140.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: monitoring, vpc: billing}
spec: {peer: monitoring, cidrs: [10.140.1.0/24]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: api, vpc: billing}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [9100], cidrs: [10.141.1.0/24], description: metrics}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: api, vpc: billing}
spec: {cidrs: [10.140.1.0/24], acl: api}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: ledger, vpc: billing}
spec: {cidrs: [10.140.2.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-1, vpc: billing}
spec: {tier: api, addresses: [10.140.1.11]}
--- # examples/peering/monitoring.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: monitoring}
spec: {cidrs: [10.141.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Peering
metadata: {name: billing, vpc: monitoring}
spec: {peer: billing}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: outbound, vpc: monitoring}
spec: {defaults: {ingress: deny, egress: allow}}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: collectors, vpc: monitoring}
spec: {cidrs: [10.141.1.0/24], acl: outbound}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: prometheus, vpc: monitoring}
spec: {tier: collectors, addresses: [10.141.1.11]}
--- # examples/plugged/attachments.yaml
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: service, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: netns}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: machine, vpc: edge}
spec:
  tier: machines
  chassis: h1
  plug:
    type: tap
    name: tap-machine
    postCreateExec: [/usr/local/bin/guest-up, "${ifname}", "${mac}", "${address}"]
    postDeleteExec: [/usr/local/bin/guest-down, "${ifname}"]
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: monitor, vpc: edge}
spec:
  tier: services
  chassis: h1
  plug: {type: internal, name: vpc-monitor}
--- # examples/plugged/network.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: edge}
spec:
  cidrs: [10.60.0.0/16, "fd00:60::/48"]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: services, vpc: edge}
spec:
  cidrs: [10.60.1.0/24, "fd00:60:0:1::/64"]
  acl: default-allow
  dhcp:
    dnsServers: [10.60.1.53]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: machines, vpc: edge}
spec:
  cidrs: [10.60.2.0/24]
  acl: default-allow
--- # examples/private-gateway/external-network.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: corporate}
spec:
  physicalNetwork: physnet1
  vlan: 200
  cidrs: [192.168.200.0/24, "2001:db8:200::/64"]
  pools: [192.168.200.10-192.168.200.99, "2001:db8:200::10-2001:db8:200::99"]
  chassis: [hv1, hv2, hv3]
  # VPCs can route only these addresses to the network without NAT.
  routablePrefixes: [10.110.0.0/16, "2001:db8:110::/48"]
  vpcs: [erp]
--- # examples/private-gateway/gateway.yaml
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: corporate, vpc: erp}
spec:
  network: corporate
  type: private
  addresses: [192.168.200.10, "2001:db8:200::10"]
  routedTiers: [app]
  # The offices. The default next hop is the network's upstream router.
  routes:
    - {destination: 172.20.0.0/16}
    - {destination: "2001:db8:20::/48"}
--- # examples/private-gateway/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: erp}
spec: {cidrs: [10.110.0.0/16, "2001:db8:110::/48"]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: erp}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443], cidrs: [172.20.0.0/16, "2001:db8:20::/48"]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: erp}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [app]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: erp}
spec: {cidrs: [10.110.1.0/24, "2001:db8:110:1::/64"], acl: app}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: erp}
spec: {cidrs: [10.110.2.0/24], acl: db}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: erp}
spec: {tier: app, addresses: [10.110.1.11, "2001:db8:110:1::11"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: erp}
spec: {tier: db}
--- # examples/public-failover/external-network.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: dmz}
spec:
  physicalNetwork: physnet1 # as in ovn-bridge-mappings on the chassis
  vlan: 500
  cidrs: [192.0.2.64/26] # the upstream router has the first address
  pools: [192.0.2.70-192.0.2.120]
  chassis: [hv1, hv2, hv3]
--- # examples/public-failover/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: portal}
spec: {cidrs: [10.160.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: proxies, vpc: portal}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: proxies, vpc: portal}
spec: {cidrs: [10.160.1.0/24], acl: proxies}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: portal}
spec: {network: dmz, addresses: [192.0.2.79]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: proxy-1, vpc: portal}
spec: {tier: proxies, addresses: [10.160.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: proxy-2, vpc: portal}
spec: {tier: proxies, addresses: [10.160.1.12]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: proxy, vpc: portal}
spec: {tier: proxies, addresses: [10.160.1.10], attachments: [proxy-1, proxy-2]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: proxy, vpc: portal}
spec: {address: 192.0.2.80, virtualIP: proxy}
--- # examples/public-web/attachments.yaml
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: www-1, vpc: site}
spec: {tier: www, addresses: [10.100.1.11], chassis: hv1, plug: {type: netns, name: www-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: www-2, vpc: site}
spec: {tier: www, addresses: [10.100.1.12], chassis: hv2, plug: {type: netns, name: www-2}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-1, vpc: site}
spec: {tier: api, addresses: [10.100.2.11], chassis: hv1, plug: {type: netns, name: api-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-2, vpc: site}
spec: {tier: api, addresses: [10.100.2.12], chassis: hv2, plug: {type: netns, name: api-2}}
--- # examples/public-web/external-network.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: public}
spec:
  physicalNetwork: physnet1 # as in ovn-bridge-mappings on the chassis
  cidrs: [203.0.113.0/24] # the upstream router has the first address
  pools: [203.0.113.10-203.0.113.200]
  dnsServers: [203.0.113.1] # every hypervisor must reach them
  chassis: [hv1, hv2, hv3]
--- # examples/public-web/services.yaml
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: site}
spec: {network: public, addresses: [203.0.113.10], chassis: [hv3, hv2, hv1]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: www-1, vpc: site}
spec: {address: 203.0.113.21, attachment: www-1}
---
apiVersion: ovn-vpc/v1
kind: PortForward
metadata: {name: ssh, vpc: site}
spec: {ports: [2222], attachment: www-2, targetPorts: [22]}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: www, vpc: site}
spec:
  scheme: public
  address: 203.0.113.50
  listeners: [{port: 80}]
  backends: [www-1, www-2]
  healthCheck: {interval: 1, timeout: 1, unhealthyThreshold: 2} # faster than the defaults
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: api, vpc: site}
spec:
  scheme: internal
  tier: api
  address: 10.100.2.100
  listeners: [{port: 8080, targetPort: 80}]
  backends: [api-1, api-2]
--- # examples/public-web/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: site}
spec:
  cidrs: [10.100.0.0/16]
  dns: {enabled: true} # needs the agent on the hypervisors
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: www, vpc: site}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80]}
    - {number: 20, protocol: tcp, ports: [22], cidrs: [198.51.100.0/24], description: administrators}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: api, vpc: site}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80], tiers: [www]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: www, vpc: site}
spec: {cidrs: [10.100.1.0/24], acl: www}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: api, vpc: site}
spec: {cidrs: [10.100.2.0/24], acl: api}
--- # examples/routes/network.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: branch}
spec: {cidrs: [10.80.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: branch}
spec: {cidrs: [10.80.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: edge, vpc: branch}
spec: {rules: [{protocol: tcp, ports: [443]}]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: edge, vpc: branch}
spec: {cidrs: [10.80.9.0/24], acl: edge}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: branch}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn-1, vpc: branch}
spec: {tier: edge, allowedAddresses: [172.16.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn-2, vpc: branch}
spec: {tier: edge, allowedAddresses: [172.16.0.0/16]}
--- # examples/routes/routes.yaml
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: office, vpc: branch}
spec: {destination: 172.16.0.0/16, nextHops: [{attachment: vpn-1}, {attachment: vpn-2}]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: quarantine, vpc: branch}
spec: {destination: 172.16.66.0/24, blackhole: true}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: office-https, vpc: branch}
spec: {from: app, to: 172.16.0.5, traffic: tcp/443, expect: allow}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: quarantined, vpc: branch}
spec: {from: app, to: 172.16.66.5, expect: deny}
--- # examples/security-groups/groups.yaml
apiVersion: ovn-vpc/v1
kind: AddressGroup
metadata: {name: offices, vpc: forum}
spec: {cidrs: [198.51.100.0/24, 192.0.2.7/32]}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: web, vpc: forum}
spec:
  rules:
    - {protocol: tcp, ports: [443]}
    - {protocol: tcp, ports: [22], addressGroups: [offices]}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: db, vpc: forum}
spec:
  rules:
    - {protocol: tcp, ports: [5432], securityGroups: [web, db]}
    - {direction: egress, protocol: tcp, ports: [5432], securityGroups: [db], description: replication}
--- # examples/security-groups/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: forum}
spec: {cidrs: [10.130.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: servers, vpc: forum}
spec: {cidrs: [10.130.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.11], securityGroups: [web]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.12], securityGroups: [web]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.21], securityGroups: [db]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-2, vpc: forum}
spec: {tier: servers, addresses: [10.130.1.22], securityGroups: [db]}
--- # examples/shared-acl/acl.yaml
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
--- # examples/shared-acl/attachments.yaml
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: sales-1, vpc: office}
spec: {tier: sales}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: support-1, vpc: office}
spec: {tier: support}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: lab-1, vpc: office}
spec: {tier: lab}
--- # examples/shared-acl/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: office}
spec:
  cidrs: [10.30.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: sales, vpc: office}
spec: {cidrs: [10.30.1.0/24], acl: internal}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: support, vpc: office}
spec: {cidrs: [10.30.2.0/24], acl: internal}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: lab, vpc: office}
spec: {cidrs: [10.30.3.0/24], acl: internal}
--- # examples/three-tier/acls.yaml
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443], description: HTTP and HTTPS}
    - {number: 20, protocol: icmp, icmp: {type: 8}, description: ping}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [8080], tiers: [web]}
    - {number: 20, protocol: icmp, icmp: {type: 8}, tiers: [web, db]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [app]}
    # Reject instead of deny, so that clients fail immediately rather than time out.
    - {number: 20, action: reject, protocol: tcp, ports: [5432], tiers: [web]}
  # The database can reply, but cannot open connections.
  defaults: {ingress: deny, egress: deny}
--- # examples/three-tier/attachments.yaml
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: shop}
spec: {tier: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-2, vpc: shop}
spec: {tier: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: shop}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: shop}
spec: {tier: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: shop}
spec:
  tier: db
  addresses: [10.10.3.10]
--- # examples/three-tier/expectations.yaml
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-calls-nobody, vpc: shop}
spec: {from: db, to: outside, expect: deny}
---
apiVersion: ovn-vpc/v1
kind: Expectation
metadata: {name: db-is-private, vpc: shop}
spec: {from: outside, to: db, expect: deny}
--- # examples/three-tier/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata:
  name: shop
spec:
  cidrs: [10.10.0.0/16]
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec:
  cidrs: [10.10.1.0/24]
  acl: web
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: shop}
spec:
  cidrs: [10.10.2.0/24]
  acl: app
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec:
  cidrs: [10.10.3.0/24]
  acl: db
--- # examples/virtual-ip/routers.yaml
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: edge, vpc: campus}
spec: {cidrs: [10.150.9.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: router-1, vpc: campus}
spec: {tier: edge, addresses: [10.150.9.11], allowedAddresses: [172.25.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: router-2, vpc: campus}
spec: {tier: edge, addresses: [10.150.9.12], allowedAddresses: [172.25.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: VirtualIP
metadata: {name: router, vpc: campus}
spec: {tier: edge, addresses: [10.150.9.10], attachments: [router-1, router-2]}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: datacenter, vpc: campus}
spec: {destination: 172.25.0.0/16, nextHops: [{virtualIP: router}]}
--- # examples/virtual-ip/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: campus}
spec: {cidrs: [10.150.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: clients, vpc: campus}
spec: {cidrs: [10.150.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: client-1, vpc: campus}
spec: {tier: clients, addresses: [10.150.1.11]}
--- # examples/vpn/external-network.yaml
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: transit}
spec:
  physicalNetwork: physnet1
  vlan: 300
  cidrs: [192.0.2.128/25]
  pools: [192.0.2.140-192.0.2.250]
  chassis: [hv1, hv2, hv3]
--- # examples/vpn/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: studio}
spec: {cidrs: [10.120.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: studio}
spec: {network: transit}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: studio}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443], cidrs: [172.24.0.0/16], description: the office}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: studio}
spec: {cidrs: [10.120.1.0/24], acl: app}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: studio}
spec: {tier: app, addresses: [10.120.1.11]}
--- # examples/vpn/vpn.yaml
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: edge, vpc: studio}
spec:
  rules:
    - {number: 10, protocol: udp, ports: [51820], cidrs: [198.51.100.7/32], description: the tunnel}
    - {number: 20, protocol: tcp, ports: [443], tiers: [app], description: traffic for the office}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: edge, vpc: studio}
spec: {cidrs: [10.120.9.0/24], acl: edge}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vpn, vpc: studio}
spec: {tier: edge, allowedAddresses: [172.24.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: FloatingIP
metadata: {name: vpn, vpc: studio}
spec: {address: 192.0.2.200, attachment: vpn}
---
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: office, vpc: studio}
spec: {destination: 172.24.0.0/16, nextHops: [{attachment: vpn}]}
