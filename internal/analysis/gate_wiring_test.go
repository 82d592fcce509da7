package analysis_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// syslogCall is a recorded connection from app-1 to log-1 in gapSpecs.
var syslogCall = api.Connection{
	Client:  api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.2.11"), Attachment: "app-1", Tier: "app"},
	Server:  api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.1.11"), Attachment: "log-1", Tier: "log"},
	Service: api.Service{Protocol: model.ProtoUDP, Port: 514},
}

func TestCheckGapsRefusesNewWiringWithoutAnyGap(t *testing.T) {
	const network, guest, resolver = "all traffic through the network", "connections of the guest", "the VPC's resolver"
	add := func(after, fields string) []string { return []string{after, after + fields + ", "} }
	const dns = "dns: {enabled: true}, mtu"

	for name, c := range map[string]struct {
		prepare, change []string
		affects         string
	}{
		"VLAN":               {change: add("Network net: ", "vlan: 7"), affects: network},
		"physical network":   {change: []string{"physnet1", "physnet2"}, affects: network},
		"upstream router":    {change: add("Network net: ", "gatewayAddresses: [203.0.113.254]"), affects: network},
		"further subnet":     {change: []string{"113.0/24]", "113.0/24, 198.51.100.0/24]"}},
		"further chassis":    {change: []string{"[hv1]", "[hv1, hv2]"}},
		"MAC":                {change: add("v/app-1: ", `mac: "0a:00:00:00:00:99"`), affects: guest},
		"interface":          {change: add("v/log-1: ", "interfaceID: other"), affects: guest},
		"chassis":            {change: add("v/log-1: ", "chassis: hv2"), affects: guest},
		"start of migration": {change: add("v/log-1: ", "chassis: hv1, migratingTo: hv2")},
		"end of migration":   {prepare: add("v/log-1: ", "chassis: hv1, migratingTo: hv2"), change: []string{"hv1, migratingTo: ", ""}},
		"MAC of idle guest":  {change: add("v/log-2: ", `mac: "0a:00:00:00:00:99"`)},
		"resolver on":        {change: []string{"mtu", dns}},
		"resolver off":       {prepare: []string{"mtu", dns}, change: []string{dns, "mtu"}, affects: resolver},
		"forwarding loses its gateway": {
			prepare: append(add("Network net: ", "dnsServers: [9.9.9.9]"), "mtu", "dns: {enabled: true, forward: true}, mtu"),
			change:  []string{"Gateway v/", "#Gateway v/"},
			affects: resolver,
		},
	} {
		t.Run(name, func(t *testing.T) {
			specs := strings.NewReplacer(slices.Concat(gapSetups["none"], c.prepare)...).Replace(gapSpecs)
			changed := strings.NewReplacer(c.change...).Replace(specs)
			require.NotEqual(t, specs, changed)
			before := loadGapSpecs(t, specs)
			after := loadGapSpecs(t, changed)

			problems := checkGaps(t, before, after, listIDs(before, after), syslogCall)
			require.Equal(t, c.affects != "", problems != "", problems)
			require.Contains(t, problems, c.affects)

			change := analysis.Change{VPC: "v", Before: before, After: after, Changed: listIDs(before, after)}
			require.Equal(t, c.affects == network, change.RewiresNetwork())
		})
	}
}

func TestCheckGapsDoesNotBlamePrivateGatewayForTheResolver(t *testing.T) {
	forwarding := []string{
		"Network net: ", "Network net: dnsServers: [9.9.9.9], routablePrefixes: [10.0.0.0/16], ",
		"mtu", "dns: {enabled: true}, mtu",
	}
	specs := strings.NewReplacer(slices.Concat(gapSetups["none"], forwarding)...).Replace(gapSpecs)
	before := loadGapSpecs(t, specs)
	after := loadGapSpecs(t, strings.Replace(specs, "Gateway v/", "Gateway v/office: type: private, network: net\n#Gateway v/", 1))

	problems := checkGaps(t, before, after, listIDs(before, after), syslogCall)
	require.Equal(t, 1, strings.Count(problems, "the VPC's resolver"), problems)
}

func TestPredictDenialsChecksTheRepliesToEveryClientPort(t *testing.T) {
	specs := strings.NewReplacer(gapSetups["stateless"]...).Replace(gapSpecs)
	recorded := &api.ConnectionList{Items: []api.Connection{syslogCall}}

	for ports, isDenied := range map[string]bool{"32768-60999": false, "49152-65535": true, "1024-60998": true, "1024-40000, 40002-65535": true} {
		after := loadGapSpecs(t, strings.Replace(specs, "1024-65535", ports, 1))
		predicted := analysis.PredictDenials(t.Context(), analysis.Change{VPC: "v", Before: loadGapSpecs(t, specs), After: after}, recorded)
		require.Equal(t, isDenied, len(predicted.Denied) > 0, ports)
	}
}
