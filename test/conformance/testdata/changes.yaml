# The changes of TestAllWaysToWriteAgree, in order. Each kind needs a creation, an update, a deletion and a rejection.
#
#   put, spec, labels   create or replace a resource
#   delete              delete a resource
#   running             start the guest of the attachment afterwards
#   command, request    make the same change with a specialized command or REST request
#   traffic, warning,   a part of the reported traffic, of a warning or of an error;
#   error               without the field, there must be none

# The platform.
- put: VPCOffering small
  spec: {limits: {tiers: 1}}
- put: VPCOffering small
  spec: {limits: {tiers: 3, vpcs: 2}}
- put: VPCOffering small
  spec: {limits: {tiers: -1, vpcs: 2}}
  error: must not be negative
- put: ExternalNetwork public
  spec: {physicalNetwork: public, cidrs: [203.0.113.0/24], chassis: [gw1, gw2, gw3]}
- put: ExternalNetwork public
  spec: {physicalNetwork: public, cidrs: [203.0.113.0/24], chassis: [gw1, gw2, gw3], pools: [198.51.100.1]}
  error: outside the network

# The modes of a network.
- put: ExternalNetwork fabric
  spec: {physicalNetwork: fabric, cidrs: [198.51.100.0/24], chassis: [gw1, gw2, gw3]}
- put: ExternalNetwork fabric
  spec: {physicalNetwork: fabric, cidrs: [198.51.100.0/24], chassis: [gw1, gw2, gw3], mode: routed}
  error: is required on a routed network
- put: ExternalNetwork fabric
  spec: {physicalNetwork: fabric, cidrs: [198.51.100.0/24], chassis: [gw1, gw2, gw3], mode: routed, blockedPrefixes: []}
- put: ExternalNetwork public
  spec: {physicalNetwork: public, cidrs: [203.0.113.0/24], chassis: [gw1, gw2, gw3], mode: routed, blockedPrefixes: []}
  error: only one routed network
- put: ExternalNetwork fabric
  spec: {physicalNetwork: fabric, cidrs: [198.51.100.0/24], chassis: [gw1, gw2, gw3], mode: bridged, blockedPrefixes: [192.0.2.0/24]}
- delete: ExternalNetwork fabric

# A VPC with two tiers.
- put: VPC shop
  spec: {cidrs: [10.0.0.0/16], offering: large}
  error: VPCOffering large not found
- put: VPC shop
  spec: {cidrs: [10.0.0.0/16], offering: small}
- put: AddressGroup shop/office
  spec: {cidrs: [192.0.2.0/24]}
- put: AddressGroup shop/office
  spec: {cidrs: [192.0.2.1/24]}
  error: has host bits set
- put: ACL shop/web
  spec: {rules: [{number: 10, protocol: tcp, ports: [80]}, {number: 20, protocol: tcp, ports: [22], addressGroups: [office]}]}
- put: ACL shop/db
  spec: {rules: [{protocol: tcp, ports: [5432], tiers: [app]}]}
  error: Tier shop/app not found
- put: ACL shop/db
  spec: {rules: [{protocol: TCP, ports: [5432]}]}
  error: unknown protocol
- put: ACL shop/db
  spec: {rules: [{protocol: tcp, cidrs: [], tiers: []}]}
  error: must not be empty
- put: ACL shop/db
  spec: {rules: [{protocol: tcp, cidrs: [192.0.2.0/24], tiers: []}]}
- put: Tier shop/web
  spec: {cidrs: [10.0.1.0/24], acl: web}
  traffic: "+ shop: outside -> web tcp 80"
- put: Tier shop/wide
  spec: {cidrs: [10.0.0.0/23]}
  error: overlaps 10.0.1.0/24
- put: Tier shop/db
  spec: {cidrs: [10.0.2.0/24], acl: default-deny}
- put: Tier shop/db
  spec: {cidrs: [10.0.2.0/24], acl: default-allow}
  traffic: "+ shop: web -> db all"
- put: VPCOffering small
  spec: {limits: {tiers: 2, vpcs: 2}}
- put: Tier shop/wide
  spec: {cidrs: [10.0.3.0/24]}
  error: quota exceeded
- put: SecurityGroup shop/db
  spec: {rules: []}
  error: would allow all egress
- put: SecurityGroup shop/db
  spec: {rules: [{protocol: tcp, ports: [5432], tiers: [web]}]}
  traffic: security group db has no enabled members yet
- put: SecurityGroup shop/db
  spec: {rules: [{protocol: tcp, ports: [5432], securityGroups: [app]}]}
  error: SecurityGroup shop/app not found

# Guests.
- put: Attachment shop/web-1
  spec: {tier: web}
  running: true
  traffic: "+ shop: outside -> web tcp 80"
- put: Attachment shop/web-2
  spec: {tier: web, addresses: [10.0.1.12]}
  running: true
- put: Attachment shop/web-3
  spec: {tier: web, addresses: [10.0.1.12]}
  error: already used by Attachment shop/web-2
- put: Attachment shop/db-1
  spec: {tier: db, addresses: [10.0.2.11], securityGroups: [db]}
  running: true
  traffic: "+ shop: web -> group/db tcp 5432"
- put: Attachment shop/db-2
  spec: {tier: db, addresses: [10.0.2.12]}
  traffic: "+ shop: web -> db[no groups] all"
  warning: no group filters db-2
- delete: Attachment shop/db-2
- put: SecurityGroup shop/db
  spec: {rules: [{protocol: tcp, ports: [5432, 6379], tiers: [web]}]}
  traffic: "+ shop: web -> group/db tcp 6379"
- put: Attachment shop/db-1
  spec: {tier: db, addresses: [10.0.2.11]}
  request: {method: PUT, path: /v1/vpcs/shop/attachments/db-1, body: {spec: {tier: db}}} # a merge patch cannot lift a restriction
  traffic: "+ shop: web -> db all except"
  warning: no group filters db-1
- put: Attachment shop/db-1
  spec: {tier: db, addresses: [10.0.2.21]}
  warning: giving up 10.0.2.11 cuts off 1 running guest
  running: true # on a new port
- put: Attachment shop/vpn
  spec: {tier: db, allowedAddresses: [172.16.0.0/16]}
  traffic: "+ shop: db -> web tcp 80 from 172.16.0.0/16"
- put: Attachment shop/vpn
  spec: {tier: db, portSecurity: false}
  traffic: "+ shop: vpn -> outside ipv6 (vpn can forge any address: port security is off)"
- put: Attachment shop/vpn
  spec: {tier: db, allowedAddresses: [172.16.0.0/16]}
  labels: {role: vpn}
  traffic: "- shop: db -> outside ipv6"
- put: VirtualIP shop/www
  spec: {tier: web, attachments: [db-1]}
  error: is in tier db
- put: VirtualIP shop/www
  spec: {tier: web, attachments: [web-1]}
- put: VirtualIP shop/www
  spec: {tier: web, attachments: [web-1, web-2]}
- put: VPC shop
  spec: {cidrs: [10.0.0.0/16], offering: small, mtu: 1300}
  warning: can cut off 3 running guests
- put: VPC shop
  spec: {cidrs: [10.0.0.0/16], offering: small, mtu: 1300, logConnections: true}
- put: VPC shop
  spec: {cidrs: [10.0.0.0/16], offering: small, mtu: 1300}
  warning: deletes the recorded connections

# Access from and to the internet.
- put: FloatingIP shop/web-1
  spec: {attachment: web-1}
  error: has no public gateway
- put: Gateway shop/internet
  spec: {network: public, addresses: [198.51.100.1]}
  error: outside the pools
- put: Gateway shop/internet
  spec: {network: public}
  traffic: "+ shop: web -> outside all to 0.0.0.0/0"
- put: FloatingIP shop/web-1
  spec: {attachment: web-1}
  traffic: "+ shop: outside -> web tcp 22 from 192.0.2.0/24 via FloatingIP web-1"
  warning: keep the SNAT address
- put: FloatingIP shop/web-1
  spec: {attachment: web-2}
  traffic: "+ shop: outside -> web tcp 80 via FloatingIP web-1 (203.0.113.195 tcp 80 to web-2)"
  warning: do not move to 10.0.1.12
- put: PortForward shop/ssh
  spec: {ports: [2222], attachment: web-1, targetPorts: [22]}
  traffic: "+ shop: outside -> web tcp 22 from 192.0.2.0/24 via PortForward ssh"
- put: PortForward shop/other
  spec: {ports: [2222], attachment: db-1, targetPorts: [22]}
  error: overlaps the ports
- put: PortForward shop/ssh
  spec: {ports: [2200], attachment: web-1, targetPorts: [22]}
  traffic: tcp 2200 to web-1
- put: LoadBalancer shop/www
  spec: {scheme: public, listeners: [{port: 80}], backends: [web-1]}
  traffic: "+ shop: outside -> web tcp 80 via LoadBalancer www"
- put: LoadBalancer shop/www
  spec: {scheme: public, listeners: [{port: 80}], backends: [web-1, web-9]}
  error: Attachment shop/web-9 not found
- put: LoadBalancer shop/www
  spec: {scheme: public, listeners: [{port: 80}], backends: [web-1, web-2]}
  traffic: tcp 80 to web-2
- put: AddressGroup shop/office
  spec: {cidrs: [192.0.2.0/24, 198.51.100.7/32]}
  traffic: "+ shop: outside -> web tcp 22 from 198.51.100.7"
- put: Gateway shop/internet
  spec: {network: public, snat: false}
  traffic: "- shop: db -> outside all"
  warning: the SNAT connections of these tiers break
- put: Gateway shop/internet
  spec: {network: public, snat: true}
  traffic: "+ shop: db -> outside all"
- put: ExternalNetwork public
  spec: {physicalNetwork: public, cidrs: [203.0.113.0/24], chassis: [gw1, gw2, gw3], routablePrefixes: [10.0.0.0/8]}
- put: ExternalNetwork public
  spec: {physicalNetwork: public, cidrs: [203.0.113.0/24], chassis: [gw1, gw2, gw3], routablePrefixes: [10.0.0.0/8], mode: routed, blockedPrefixes: []}
  error: is immutable while the network has gateways
- put: Route shop/office
  spec: {destination: 172.16.0.0/16, nextHops: [{attachment: web-1}]}
  error: do not cover 172.16.0.0/16
- put: Route shop/office
  spec: {destination: 172.16.0.0/16, nextHops: [{attachment: vpn}]}
  traffic: "+ shop: db -> db all to 172.16.0.0/16"
  warning: will stall
- put: Route shop/office
  spec: {destination: 172.16.0.0/16, blackhole: true}
  traffic: "- shop: db, web -> db all to 172.16.0.0/16"
- put: Route shop/private
  spec: {destination: 0.0.0.0/0, tiers: [], blackhole: true}
  error: must not be empty
- put: Route shop/private
  spec: {destination: 0.0.0.0/0, tiers: [db], blackhole: true}
  traffic: "- shop: db -> outside all"
  warning: between the public gateway and these tiers break
- put: Route shop/private
  spec: {destination: 0.0.0.0/0, tiers: [db, web], blackhole: true}
  error: would be a blackhole between tier web and the public gateway
- delete: Route shop/private
  traffic: "+ shop: db -> outside all"

# Single rules, and an expectation that checks them.
- put: Expectation shop/no-telnet
  spec: {from: db, to: web, traffic: tcp/80, expect: deny}
  error: will not hold
- put: Expectation shop/no-telnet
  spec: {from: db, to: web, traffic: tcp/23, expect: deny}
- put: Expectation shop/no-telnet
  spec: {from: outside, to: web, traffic: tcp/23, expect: deny}
- put: ACL shop/web
  spec: {rules: [{number: 10, protocol: tcp, ports: [80]}, {number: 20, protocol: tcp, ports: [22], addressGroups: [office]}, {number: 30, protocol: tcp, ports: [23]}]}
  command: [acl, rule, add, shop/web, --number=30, --protocol=tcp, --ports=23]
  request: {method: POST, path: /v1/vpcs/shop/acls/web/rules, body: {number: 30, protocol: tcp, ports: [23]}}
  error: will not hold
- put: ACL shop/web
  spec: {rules: [{number: 10, protocol: tcp, ports: [80]}, {number: 20, protocol: tcp, ports: [22], addressGroups: [office]}, {number: 30, protocol: tcp, ports: [443]}]}
  command: [acl, rule, add, shop/web, --number=30, --protocol=tcp, --ports=443]
  request: {method: PUT, path: /v1/vpcs/shop/acls/web/rules/30, body: {protocol: tcp, ports: [443]}}
  traffic: "+ shop: outside -> web tcp 443"
- put: ACL shop/web
  spec: {rules: [{number: 10, protocol: tcp, ports: [80]}, {number: 30, protocol: tcp, ports: [443]}]}
  command: [acl, rule, remove, shop/web, "20"]
  request: {method: DELETE, path: /v1/vpcs/shop/acls/web/rules/20}
  traffic: "- shop: outside -> web tcp 22"
  warning: "no external client can connect: tcp 22 is blocked by ACL web"

# A peer.
- put: VPC zoo
  spec: {cidrs: [10.1.0.0/16]}
- put: Tier zoo/cage
  spec: {cidrs: [10.1.1.0/24], acl: default-allow}
  traffic: "+ zoo: outside -> cage all"
- put: Peering zoo/shop
  spec: {peer: shop}
  traffic: "+ zoo: peer/shop -> cage all"
- put: Peering shop/zoo
  spec: {peer: zoo, cidrs: [10.9.0.0/24]}
  error: is outside VPC shop
- put: Peering shop/zoo
  spec: {peer: zoo, cidrs: [10.0.1.0/24]}
  traffic: "+ shop: peer/zoo -> web tcp 443"
  warning: VPC shop has MTU 1300
- put: Peering shop/zoo
  spec: {peer: zoo, cidrs: [10.0.1.0/24, 10.0.2.0/24]}
  traffic: "+ shop: peer/zoo -> db all"

# Deletions.
- delete: ExternalNetwork public
  error: in use
- delete: Peering shop/zoo
  traffic: "- shop: peer/zoo -> db all"
- delete: Expectation shop/no-telnet
- delete: Route shop/office
  traffic: "+ shop: db -> outside all from 10.0.2.0/24 to 172.16.0.0/16"
- delete: LoadBalancer shop/www
  traffic: "- shop: outside -> web tcp 80 via LoadBalancer www"
  warning: may continue or stall
- delete: PortForward shop/ssh
- delete: FloatingIP shop/web-1
  traffic: "- shop: outside -> web tcp 80, 443 via FloatingIP web-1"
  warning: no longer leads to Attachment shop/web-2
- delete: Gateway shop/internet
  traffic: "- shop: web -> outside all to 0.0.0.0/0"
  warning: breaks all connections
- delete: ExternalNetwork public
- delete: VirtualIP shop/www
- delete: Attachment shop/vpn
  traffic: "- shop: db -> outside all from 172.16.0.0/16"
- put: Attachment shop/db-1
  spec: {tier: db, addresses: [10.0.2.21], securityGroups: [db]}
  traffic: "- shop: db[no groups] -> group/db all"
- delete: Attachment shop/db-1
  traffic: "- shop: group/db -> outside all"
  warning: the deletion disconnects the running guest
- delete: SecurityGroup shop/db
  traffic: the VPC loses its last security group
- delete: AddressGroup shop/office
- delete: Tier shop/db
  traffic: "- shop: db -> outside all"
- put: Tier shop/web
  spec: {cidrs: [10.0.1.0/24], acl: default-deny}
  traffic: "- shop: outside -> web tcp 80, 443"
  warning: ACL is not used by any tier
- delete: ACL shop/web
- delete: Peering zoo/shop
- delete: Tier zoo/cage
  traffic: "- zoo: outside -> cage all"
- delete: VPC zoo
- put: VPCOffering large
  spec: {limits: {tiers: 9}}
- delete: VPCOffering large
