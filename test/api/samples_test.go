package api_test

import "maps"

// sampleNames returns a few names for a kind, so that requests often concern the same resource.
func sampleNames(kind string) []string {
	if known := knownNames(kind); known != nil {
		return known
	}
	return []string{"x1", "x2"}
}

// knownNames returns nil for a kind that sampleValues does not cover. Such a kind gets random
// requests too, but they need not succeed.
func knownNames(kind string) []string {
	return map[string][]string{
		"VPC": {"v1", "v2"}, "VPCOffering": {"gold", "small"}, "Tier": {"web", "app", "db"},
		"ACL":         {"open", "closed", "default-allow", "default-deny"},
		"Attachment":  {"n1", "n2", "n3", "n4", "n5", "n6"},
		"Expectation": {"e1", "e2"},
		"Route":       {"r1", "r2"}, "ExternalNetwork": {"public", "office"}, "Gateway": {"g1", "g2"},
		"FloatingIP": {"f1", "f2"}, "PortForward": {"p1", "p2"}, "LoadBalancer": {"b1", "b2"},
		"SecurityGroup": {"sg1", "sg2"}, "AddressGroup": {"ag1", "ag2"}, "VirtualIP": {"vip1", "vip2"}, "Peering": {"peer1", "peer2"},
	}[kind]
}

// sampleValues returns plausible values for fields and parameters whose schema is too general to
// derive them. The keys are "Component.field" or just the name.
func sampleValues() map[string][]any {
	values := specSamples()
	maps.Copy(values, routingSamples())
	maps.Copy(values, groupSamples())
	maps.Copy(values, parameterSamples())
	return values
}

func specSamples() map[string][]any {
	tiers, acls := anyStrings(sampleNames("Tier")...), anyStrings(sampleNames("ACL")...)
	tierCIDRs := anyStrings("10.10.1.0/24", "10.10.2.0/24", "10.10.3.0/28", "10.10.4.0/24", "10.10.5.0/24", "10.10.6.0/25", "10.10.6.128/25",
		"fd00:10:0:1::/64", "fd00:10:0:2::/64")
	return map[string][]any{
		"VPCSpec.cidrs":             anyStrings("10.10.0.0/16", "10.10.0.0/16", "10.10.0.0/16", "fd00:10::/48"),
		"VPCSpec.chassis":           anyStrings("hv1"),
		"VPCSpec.mtu":               {1442, 1500, 9000},
		"ExternalNetworkSpec.mtu":   {1400, 1500, 9000},
		"VPCSpec.offering":          anyStrings(sampleNames("VPCOffering")...),
		"distributedRouting":        {true, true, true, false},
		"TierSpec.cidrs":            tierCIDRs,
		"deletionProtection":        {false}, // the fuzzer starts over by deleting the VPCs
		"TierSpec.gatewayAddresses": anyStrings("10.10.1.1", "10.10.2.254"),
		"TierSpec.reserved":         anyStrings("10.10.1.10", "10.10.1.20-10.10.1.30"),
		"acl":                       acls,
		"leaseTime":                 {60, 3600},
		"ipv6Mode":                  anyStrings("dhcpv6", "dhcpv6", "slaac"),
		"DHCPRoute.destination":     anyStrings("172.16.0.0/16", "192.0.2.0/24"),
		"DHCPRoute.nextHop":         anyStrings("10.10.1.9"),
		"dnsServers":                anyStrings("9.9.9.9", "2620:fe::fe"),
		"domain":                    anyStrings("example.com"),
		"options":                   {map[string]any{"ntp_server": "192.0.2.1"}, map[string]any{}},
		"labels":                    {map[string]any{"a": "b"}, map[string]any{"a": "c", "example.com/x": ""}, map[string]any{}},
		"number":                    {1, 2, 3, 10, 100, 1000000},
		"action":                    anyStrings("allow", "deny", "reject"),
		"direction":                 anyStrings("ingress", "egress"),
		"protocol":                  anyStrings("tcp", "tcp", "udp", "all"),
		"ports":                     {80, 443, "8000-9000"},
		"Rule.cidrs":                anyStrings("10.0.0.0/8", "0.0.0.0/0", "192.0.2.7/32", "2001:db8::/32"),
		"tiers":                     tiers,
		"Limits.tiers":              {1, 3, 100},
		"attachments":               {3, 1000},
		"aclRules":                  {5, 1000},
		"log":                       {true, false, "info"},
		"description":               anyStrings("non-ASCII: \u00e4"),
		"ingress":                   anyStrings("allow", "deny", "reject"),
		"egress":                    anyStrings("allow", "deny"),
		"tier":                      tiers,
		"addresses":                 anyStrings("10.10.1.5", "10.10.1.6", "10.10.2.5", "10.10.3.5", "10.10.4.9"),
		"allowedAddresses":          anyStrings("10.10.1.77", "10.99.0.0/24"),
		"ipFamilies":                anyStrings("IPv4", "IPv6"),
		"mac":                       anyStrings("02:00:00:00:00:01", "02:00:00:00:00:02"),
		"interfaceID":               anyStrings("if-1", "if-2", "if-3"),
		"chassis":                   anyStrings("hv1", "hv2"),
		"migratingTo":               anyStrings("hv3"),
		"Bandwidth.ingress":         anyStrings("100Mbps"),
		"Bandwidth.egress":          anyStrings("1Gbps"),
		"hostname":                  anyStrings("host-1"),
		"PlugSpec.type":             anyStrings("none", "tap", "netns"),
		"PlugSpec.name":             anyStrings("tap1"),
		"ExpectationSpec.from":      anyStrings("web", "outside", "192.0.2.7", "attachment/n1"),
		"ExpectationSpec.to":        anyStrings("tier/web", "db", "10.10.1.5"),
		"ExpectationSpec.traffic":   anyStrings("all", "tcp/443", "tcp 80, 443; icmp echo"),
		"expect":                    anyStrings("deny", "allow"),
	}
}

func routingSamples() map[string][]any {
	attachments := anyStrings(sampleNames("Attachment")[:4]...)
	public := anyStrings("203.0.113.10", "203.0.113.11", "203.0.113.12")
	return map[string][]any{
		"destination":                          anyStrings("172.16.0.0/16", "172.17.0.0/16", "172.18.0.0/16", "2001:db8:1::/48", "0.0.0.0/0"),
		"blackhole":                            {true},
		"attachment":                           attachments,
		"physicalNetwork":                      anyStrings("physnet1", "physnet2", "physnet3"),
		"vlan":                                 {100, 200, 300, 400},
		"ExternalNetworkSpec.cidrs":            anyStrings("203.0.113.0/24", "203.0.113.0/24", "198.51.100.0/24", "2001:db8:e::/64"),
		"ExternalNetworkSpec.gatewayAddresses": anyStrings("203.0.113.254"),
		"ExternalNetworkSpec.vpcs":             anyStrings("v*", "v1"),
		"pools":                                anyStrings("203.0.113.10-203.0.113.12", "203.0.113.2-203.0.113.254"),
		"routablePrefixes":                     anyStrings("10.0.0.0/8", "fd00::/8"),
		"blockedPrefixes":                      anyStrings("192.0.2.0/24", "2001:db8:ffff::/48"),
		"ExternalNetworkSpec.mode":             anyStrings("bridged", "bridged", "routed"),
		"network":                              anyStrings(sampleNames("ExternalNetwork")...),
		"gateway":                              anyStrings(sampleNames("Gateway")...),
		"GatewaySpec.type":                     anyStrings("public", "private"),
		"GatewaySpec.addresses":                public,
		"routedTiers":                          anyStrings(sampleNames("Tier")...),
		"nextHop":                              anyStrings("198.51.100.254"),
		"address":                              append(anyStrings("10.10.1.100"), public...),
		"targetAddress":                        anyStrings("10.10.1.5"),
		"targetPorts":                          {22},
		"scheme":                               anyStrings("public", "public", "internal"),
		"Listener.port":                        {53, 80, 443},
		"virtualIP":                            anyStrings(sampleNames("VirtualIP")...),
		"VirtualIPSpec.attachments":            attachments,
		"peer":                                 anyStrings("v1", "v2", "missing"),
		"PeeringSpec.acceptCIDRs":              anyStrings("198.51.100.0/24", "10.10.0.0/16"),
		"PeeringSpec.cidrs":                    anyStrings("10.10.1.0/24", "fd00:10::/48"),
		"backends":                             attachments,
	}
}

func groupSamples() map[string][]any {
	return map[string][]any{
		"securityGroups":         anyStrings(sampleNames("SecurityGroup")...),
		"addressGroups":          anyStrings(sampleNames("AddressGroup")...),
		"Limits.securityGroups":  {1, 100},
		"Limits.addressGroups":   {1, 100},
		"Limits.acls":            {5, 100},
		"Limits.expectations":    {5, 100},
		"logRate":                {0, 200},
		"securityGroupRules":     {5, 1000},
		"addressGroupPrefixes":   {1, 1000},
		"GroupRule.cidrs":        anyStrings("10.0.0.0/8", "::/0"),
		"AddressGroupSpec.cidrs": anyStrings("10.10.1.0/24", "192.0.2.7/32", "2001:db8::/32"),
	}
}

func parameterSamples() map[string][]any {
	return map[string][]any{
		"vpc":             anyStrings(sampleNames("VPC")...),
		"manager":         anyStrings("server", "cli", "ci@example"),
		"timeout":         anyStrings("0s", "1ms", "5ms"),
		"kind":            anyStrings("VPC", "Tier", "ACL", "Attachment", "tiers", "attachments", "offering", "floating-ip"),
		"name":            anyStrings("web", "open", "n1", "v1"),
		"continue":        anyStrings("VlBDLy92MQ"),
		"lastEventId":     anyStrings("0123456789abcdef-1", "x"),
		"Last-Event-ID":   anyStrings("0123456789abcdef-7.3.9"),
		"If-None-Match":   anyStrings("*"),
		"planDigest":      anyStrings("5d41402abc4b2a76b9719d911017c592"),
		"confirmWithin":   anyStrings("1s"),
		"If-Match":        anyStrings("*", `"0123456789abcdef"`),
		"Idempotency-Key": anyStrings("k1", "k2", "k3", "k4"),
		"from":            anyStrings("web", "n1", "outside", "10.10.1.5"),
		"to":              anyStrings("web", "n1", "outside", "10.10.1.5"),
		"traffic":         anyStrings("tcp/443", "udp/53", "icmp"),
	}
}

func anyStrings(values ...string) []any {
	var out []any
	for _, v := range values {
		out = append(out, v)
	}
	return out
}
