# The resources that TestRandomChangesNeedNoRecompute creates, changes and deletes. Each kind needs an entry.
#
#   names     Each name is a resource, in each of the two VPCs unless the kind is global.
#   spec      The spec with which the resource is created.
#   patches   The possible changes. A patch replaces whole fields of the spec, and null removes a field.
#
# $N stands for the number of the VPC, and $PEER for that of the other VPC.
# A patch need not be valid in every state, because the test skips a change that is rejected.

- kind: VPCOffering
  names: [standard]
  spec: {capabilities: {distributedRouting: true}}
  patches:
    - {limits: {logRate: 10}}
    - {limits: {logRate: 20}}
    - {limits: null}

- kind: ExternalNetwork
  names: [public]
  spec:
    physicalNetwork: public
    cidrs: [203.0.113.0/24, "2001:db8::/64"]
    chassis: [hv1, hv2]
    routablePrefixes: [10.0.0.0/8, "fd00::/16"]
    distributedFloatingIPs: true
  patches: &networkPatches
    - {chassis: [hv1, hv2, hv3]}
    - {chassis: [hv2, hv1]}
    - {blockedPrefixes: [192.0.2.0/24]}
    - {blockedPrefixes: [192.0.2.0/25, "2001:db8:bad::/48"]}
    - {blockedPrefixes: null}
    - {mtu: 1400}
    - {mtu: null}
    - {vlan: 7}
    - {vlan: null}
    - {dnsServers: [198.18.0.53]}

- kind: ExternalNetwork
  names: [fabric]
  spec:
    mode: routed
    physicalNetwork: fabric
    cidrs: [198.51.100.0/24, "2001:db8:1::/64"]
    chassis: [hv1, hv2]
    routablePrefixes: [10.0.0.0/8, "fd00::/16"]
    blockedPrefixes: [192.0.2.0/24]
    distributedFloatingIPs: true
  patches: *networkPatches

- kind: VPC
  names: [v$N]
  spec: {cidrs: [10.$N.0.0/16, "fd00:$N::/48"]}
  patches:
    - {dns: {enabled: true}}
    - {dns: {enabled: true, domain: example.test, records: [{name: www, addresses: [10.$N.1.99]}]}}
    - {dns: null}
    - {logDenied: true}
    - {logDenied: false}
    - {logConnections: true}
    - {logConnections: false}
    - {mtu: 1300}
    - {mtu: null}
    - {offering: standard}
    - {offering: null}
    - {distributedRouting: false, chassis: hv1}
    - {distributedRouting: true, chassis: null}
    - {cidrs: [10.$N.0.0/16, "fd00:$N::/48", 10.1$N.0.0/16]}

- kind: AddressGroup
  names: [office]
  spec: {cidrs: [192.0.2.0/24]}
  patches:
    - {cidrs: [192.0.2.0/25, "2001:db8:f::/48"]}
    - {cidrs: ["2001:db8:f::/48"]}
    - {cidrs: null}

- kind: ACL
  names: [first, second]
  spec: {rules: [{protocol: tcp, ports: [80]}]}
  patches:
    - {rules: [{protocol: tcp, ports: [81]}, {protocol: udp, ports: [53], action: deny, log: true}]}
    - {rules: [{protocol: tcp, addressGroups: [office]}, {direction: egress, action: reject, tiers: [db]}]}
    - {rules: []}
    - {defaults: {ingress: allow, egress: allow}}
    - {defaults: {ingress: reject, egress: deny}}
    - {stateless: true}
    - {stateless: false}

- kind: Tier
  names: [web]
  spec: {cidrs: [10.$N.1.0/24, "fd00:$N:0:1::/64"], acl: default-allow}
  patches: &tierPatches
    - {acl: first}
    - {acl: second}
    - {acl: default-allow}
    - {acl: default-deny}
    - {dhcp: {enabled: false}}
    - {dhcp: {leaseTime: 600, dnsServers: [192.0.2.53, "2001:db8::53"]}}
    - {dhcp: {guard: false, options: {ntp_server: 192.0.2.123}}}
    - {dhcp: {ipv6Mode: stateless}}
    - {dhcp: null}
    - {cidrs: [10.$N.1.0/24, "fd00:$N:0:1::/64", 10.$N.11.0/24], gatewayAddresses: null}

- kind: Tier
  names: [db]
  spec: {cidrs: [10.$N.2.0/24, "fd00:$N:0:2::/64"], acl: default-allow}
  patches: *tierPatches

- kind: SecurityGroup
  names: [front, back]
  spec: {rules: [{protocol: tcp, ports: [80]}]}
  patches:
    - {rules: [{protocol: tcp, ports: [81], securityGroups: [front]}]}
    - {rules: [{protocol: udp, addressGroups: [office]}, {direction: egress, protocol: tcp, tiers: [db]}]}
    - {rules: [{protocol: icmp}]}
    - {defaults: {egress: deny}}
    - {defaults: null}

- kind: Attachment
  names: [web-1, web-2, web-3]
  spec: {tier: web}
  patches: &attachmentPatches
    - {enabled: false}
    - {enabled: true}
    - {securityGroups: [front]}
    - {securityGroups: [front, back]}
    - {securityGroups: null}
    - {portSecurity: false}
    - {portSecurity: true}
    - {allowedAddresses: [172.16.0.0/16, "fd99::/48", 0.0.0.0/0]}
    - {allowedAddresses: [172.16.0.0/16, "fd99::/48", "00:00:5e:00:01:07 10.$N.1.200/32"]}
    - {allowedAddresses: null}
    - {bandwidth: {egress: 50Mbps}}
    - {bandwidth: null}
    - {chassis: hv1, migratingTo: null}
    - {chassis: hv1, migratingTo: hv2}
    - {chassis: hv2, migratingTo: null}
    - {chassis: null, migratingTo: null, plug: null}
    - {chassis: hv1, plug: {type: tap, name: tap$N}}
    - {tier: web, addresses: null}
    - {tier: db, addresses: null}
    - {hostname: guest}
    - {hostname: null}
    - {interfaceID: port-$N}
    - {mac: "02:00:00:00:0$N:01"}
    - {mac: "02:00:00:00:0$N:02"}
    - {addresses: [10.$N.1.50, "fd00:$N:0:1::50"], ipFamilies: null, mac: null}
    - {addresses: [10.$N.1.50, "fd00:$N:0:1::51"], ipFamilies: null}
    - {addresses: [10.$N.1.50], ipFamilies: null}
    - {addresses: ["fd00:$N:0:1::60"], ipFamilies: null}
    - {addresses: [10.$N.2.50, "fd00:$N:0:2::50"], ipFamilies: null, tier: db}
    - {addresses: [10.$N.2.50, "fd00:$N:0:2::51"], ipFamilies: null, tier: db}

- kind: Attachment
  names: [db-1, db-2]
  spec: {tier: db}
  patches: *attachmentPatches

- kind: Attachment
  names: [firewall]
  spec: {tier: db, allowedAddresses: [0.0.0.0/0, "::/0"]}
  patches: *attachmentPatches

# Nothing refers to this guest, so it can always come and go.
- kind: Attachment
  names: [visitor]
  spec: {tier: web}
  patches:
    - {securityGroups: [front]}

- kind: VirtualIP
  names: [shared]
  spec: {tier: web, attachments: [web-1]}
  patches:
    - {attachments: [web-1, web-2]}
    - {attachments: [web-3]}
    - {attachments: null}
    - {addresses: [10.$N.1.80, "fd00:$N:0:1::80"]}

- kind: Route
  names: [office]
  spec: {destination: 172.16.0.0/16, nextHops: [{attachment: firewall}]}
  patches: &routePatches
    - {blackhole: true, nextHops: null}
    - {blackhole: null, nextHops: [{attachment: firewall}]}
    - {blackhole: null, nextHops: [{attachment: firewall}, {attachment: db-1}]}
    - {blackhole: null, nextHops: [{virtualIP: shared}]}
    - {tiers: [web]}
    - {tiers: null}

- kind: Route
  names: [office6]
  spec: {destination: "fd99::/48", nextHops: [{attachment: firewall}]}
  patches: *routePatches

- kind: Peering
  names: [link]
  spec: {peer: v$PEER}
  patches:
    - {cidrs: [10.$N.1.0/24]}
    - {cidrs: [10.$N.2.0/24, "fd00:$N::/48"]}
    - {cidrs: null}

- kind: Gateway
  names: [internet]
  spec: {network: public}
  patches:
    - {network: fabric, addresses: null, mac: null}
    - {network: public, addresses: null, mac: null}
    - {addresses: [203.0.113.1$N, "2001:db8::1$N"]}
    - {addresses: [203.0.113.2$N, "2001:db8::1$N"]}
    - {snat: false}
    - {snat: true}
    - {routedTiers: [db]}
    - {routedTiers: null}
    - {chassis: [hv2, hv1]}
    - {chassis: [hv1]}
    - {chassis: null}

- kind: Gateway
  names: [private]
  spec: {network: fabric, type: private}
  patches:
    - {network: public, addresses: null, mac: null}
    - {snat: true}
    - {snat: false}
    - {routedTiers: [web]}
    - {routes: [{destination: 172.20.0.0/16}]}
    - {routes: null}

- kind: FloatingIP
  names: [first, second]
  spec: {}
  patches:
    - {attachment: web-1, virtualIP: null, targetAddress: null}
    - {attachment: web-2, virtualIP: null, targetAddress: null}
    - {attachment: db-1, virtualIP: null, targetAddress: null}
    - {attachment: null, virtualIP: shared, targetAddress: null}
    - {attachment: null, virtualIP: null, targetAddress: null}
    - {distributed: true}
    - {distributed: false, mac: null}
    - {address: 203.0.113.3$N}

- kind: PortForward
  names: [ssh]
  spec: {ports: [2222], attachment: web-3}
  patches: &portForwardPatches
    - {attachment: db-2}
    - {attachment: web-3}
    - {protocol: udp}
    - {protocol: tcp}
    - {ports: [8000-8001], targetPorts: [22-23]}
    - {address: 203.0.113.4$N, floatingIP: null}
    - {address: "2001:db8::4$N", floatingIP: null}
    - {address: null, floatingIP: second}

- kind: PortForward
  names: [dns]
  spec: {protocol: udp, ports: [53], attachment: db-2}
  patches: *portForwardPatches

- kind: LoadBalancer
  names: [public]
  spec: {scheme: public, listeners: [{port: 80}], backends: [web-3]}
  patches: &loadBalancerPatches
    - {backends: [web-2, web-3]}
    - {backends: [web-3, db-2]}
    - {backends: [db-2]}
    - {backends: null}
    - {listeners: [{port: 80, targetPort: 8080}]}
    - {listeners: [{port: 80}, {protocol: udp, port: 443}]}
    - {healthCheck: {}}
    - {healthCheck: {interval: 10}}
    - {healthCheck: null}
    - {sessionAffinity: client-ip}
    - {sessionAffinity: none}
    - {address: 203.0.113.4$N}
    - {address: 203.0.113.5$N}
    - {address: "2001:db8::5$N"}
    - {address: 10.$N.1.90}
    - {address: 10.$N.1.91}
    - {address: "fd00:$N:0:1::90"}

- kind: LoadBalancer
  names: [internal]
  spec: {scheme: internal, tier: web, listeners: [{port: 80}], backends: [db-2]}
  patches: *loadBalancerPatches

- kind: Expectation
  names: [closed]
  spec: {from: outside, to: web, traffic: tcp/23, expect: deny}
  patches:
    - {traffic: tcp/24}
    - {traffic: tcp/23}
