package drift_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const resolverRow = "<vpc/v/resolver/agent>"

func vpcWithDNS(fields string) string {
	return document("VPC v", resources["VPC v"]+", dns: {enabled: true, "+fields+"}")
}

func newDNSFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.NoError(f.apply(vpcWithDNS("")))
	return f
}

// readPortIDs returns the external_ids of a switch port, or nil if there is no such port.
func (f *fixture) readPortIDs(name string) map[string]string {
	for _, row := range f.readRows(nbdb.LogicalSwitchPortTable) {
		if nbdb.NameOf(row) == name {
			return row.IDs()
		}
	}
	return nil
}

func (f *fixture) readDNSConfig() (config translate.DNSConfig) {
	f.NoError(json.Unmarshal([]byte(f.readPortIDs(translate.ResolverPortName("v"))[translate.KeyDNS]), &config))
	return config
}

func TestResolverRowsAndLimitsAreRepaired(t *testing.T) {
	f := newDNSFixture(t)
	f.NoError(f.apply(document("Attachment v/d", "tier: db, bandwidth: {egress: 1Mbps}")))
	intact := f.dumpOVN()
	for command, want := range map[string]string{
		"remove Logical_Switch_Port " + resolverRow + ` external_ids "ovn-vpc:dns"`: "changed VPC v: the row was changed",
		"lsp-del v/service.local/agent":                                             "missing VPC v: the row is missing",
		"lr-policy-del v 32002":                                                     "missing VPC v: the row is missing",
		"clear QoS <attachment/v/d/bandwidth/egress> bandwidth":                     "changed Attachment v/d: the row was changed",
	} {
		f.nbctl(command)
		f.Equal(want+"\n", f.findings())
		f.True(f.repair())
		f.Equal(intact, f.dumpOVN(), command)
	}

	f.restore()
	f.True(f.repair())
	f.Equal(intact, f.dumpOVN(), "after a restore")
}

func TestDNSChangesLeaveNoDrift(t *testing.T) {
	f := newDNSFixture(t)
	for _, step := range []struct{ documents, want string }{
		{vpcWithDNS("domain: lan, records: [{name: x, addresses: [192.0.2.1]}]"), "map[] map[x.lan:[192.0.2.1]]"},
		{vpcWithDNS("domain: lan") + document("VirtualIP v/x", "tier: web, addresses: [10.0.1.3]"), "map[x.lan:[10.0.1.3]] map[]"},
		{document("LoadBalancer v/api", "scheme: internal, tier: web, address: 10.0.1.9, listeners: [{port: 80}]"),
			"map[api.lan:[10.0.1.9] x.lan:[10.0.1.3]] map[]"},
	} {
		f.NoError(f.apply(step.documents))
		config := f.readDNSConfig()
		f.Equal(step.want, fmt.Sprint(config.Hosts, config.Records))
		f.Empty(f.findings())
	}
	f.NoError(f.apply(document("VPC v", resources["VPC v"])))
	f.Nil(f.readPortIDs(translate.ResolverPortName("v")))
	f.Empty(f.findings())
	f.NoError(f.apply(vpcWithDNS("")))
	f.NoError(f.cascade("VPC v"))
	f.Nil(f.readPortIDs(translate.ResolverPortName("v")))
}

func networkWithDNS(servers string) string {
	return document("ExternalNetwork public", "physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a, b], dnsServers: ["+servers+"]")
}

// newUpstreamFixture has a VPC v with a resolver, and a VPC other whose guests use the network's servers themselves.
func newUpstreamFixture(t *testing.T) *fixture {
	f := newDNSFixture(t)
	f.NoError(f.apply(networkWithDNS("192.0.2.1") + pluggedGuest("a")))
	f.NoError(f.apply(document("Gateway v/gw", "network: public") + document("Gateway other/gw", "network: public")))
	return f
}

func pluggedGuest(name string) string {
	return document("Attachment other/"+name, "tier: web, chassis: a, interfaceID: "+name+", plug: {type: netns}")
}

// requireUpstream checks the forwarders of v, and the DHCP options and the resolv.conf of other.
func (f *fixture) requireUpstream(server string) {
	f.t.Helper()
	f.Empty(f.findings())
	f.Equal("["+server+"]", fmt.Sprint(f.readDNSConfig().Forwarders))
	var guest translate.GuestNet
	f.NoError(json.Unmarshal([]byte(f.readPortIDs("a")[translate.KeyNet]), &guest))
	f.Equal("["+server+"]", fmt.Sprint(guest.DNSServers))
	for _, row := range f.readRows(nbdb.DHCPOptionsTable) {
		if translate.ScopeOf(row) == "other" {
			f.Equal(server, strings.Trim(row.(*nbdb.DHCPOptions).Options["dns_server"], "{}"))
		}
	}
}

func TestUpstreamServersFollowNetworkAndGateway(t *testing.T) {
	f := newUpstreamFixture(t)
	f.requireUpstream("192.0.2.1")
	for _, server := range []string{"192.0.2.2", "", "192.0.2.3"} {
		f.NoError(f.apply(networkWithDNS(server)))
		f.requireUpstream(server)
	}
	f.NoError(f.apply(networkWithDNS("192.0.2.4") + document("Tier other/new", "cidrs: [10.0.2.0/24]")))
	f.requireUpstream("192.0.2.4")

	f.NoError(f.cascade("Gateway v/gw"))
	f.NoError(f.cascade("Gateway other/gw"))
	f.requireUpstream("")
	f.NoError(f.apply(document("Gateway v/gw", "network: public") + document("Gateway other/gw", "network: public")))
	f.NoError(f.cascade("ExternalNetwork public"))
	f.requireUpstream("")
}

func TestNetworkChangeWarnsAboutUnreadableGateway(t *testing.T) {
	f := newUpstreamFixture(t)
	f.corruptRecord("Gateway other/gw")
	applyNetwork := func(server string) string {
		result, err := f.Apply(f.ctx, f.load(networkWithDNS(server)), false, api.WaitNone)
		f.NoError(err)
		return result.Diagnostics.String()
	}
	f.Empty(applyNetwork("192.0.2.1"), "the network is unchanged")
	f.Contains(applyNetwork("192.0.2.2"), "ExternalNetwork public: the change skips resources that may use it, "+
		"because their records are missing or corrupt: Gateway other/gw")
	f.Equal("[192.0.2.2]", fmt.Sprint(f.readDNSConfig().Forwarders))

	// Recovering the gateway brings its VPC up to date.
	f.OverwriteCorrupt = true
	f.NoError(f.apply(document("Gateway other/gw", "network: public")))
	f.requireUpstream("192.0.2.2")
}

func TestConcurrentWritersAgreeOnUpstreamServers(t *testing.T) {
	for name, c := range map[string]struct{ first, second string }{
		"tier":       {networkWithDNS("192.0.2.2"), document("Tier other/new", "cidrs: [10.0.2.0/24]")},
		"attachment": {networkWithDNS("192.0.2.2"), pluggedGuest("b")},
		"resolver":   {networkWithDNS("192.0.2.2"), document("VPC other", resources["VPC other"]+", dns: {enabled: true}")},
		"gateway":    {networkWithDNS("192.0.2.2"), document("Gateway third/gw", "network: public")},
		"guest":      {document("Gateway third/gw", "network: public"), document("Attachment third/a", "tier: t, chassis: a, plug: {type: netns}")},
	} {
		for order, pair := range [][2]string{{c.first, c.second}, {c.second, c.first}} {
			t.Run(fmt.Sprint(name, order), func(t *testing.T) {
				f := newUpstreamFixture(t)
				f.NoError(f.apply(document("VPC third", "cidrs: [10.0.0.0/16]") + document("Tier third/t", "cidrs: [10.0.1.0/24]")))
				f.NoError(f.beforeCommit(func() { f.NoError(f.apply(pair[0])) }).apply(pair[1]))
				f.Empty(f.findings())
			})
		}
	}
}

func TestNewGatewayDoesNotConflictWithUnpluggedAttachments(t *testing.T) {
	f := newFixture(t)
	f.NoError(f.apply(networkWithDNS("192.0.2.1")))
	attempts := 0
	racing := f.beforeEachCommit(func(txn.Transaction) error {
		attempts++
		return f.apply(document(fmt.Sprint("Attachment other/a", attempts), "tier: web"))
	})
	f.NoError(racing.apply(document("Gateway other/gw", "network: public")))
	f.Equal(1, attempts)
}

func TestRepairKeepsUpstreamServersOfUnreadableRecords(t *testing.T) {
	for _, id := range []string{"ExternalNetwork public", "Gateway v/gw", "Gateway other/gw"} {
		t.Run(id, func(t *testing.T) {
			f := newUpstreamFixture(t)
			intact := f.dumpOVN()
			f.nbctl("destroy " + store.Table + " " + recordRow(id))
			f.False(f.repair())
			f.Equal(intact, f.dumpOVN())
		})
	}
}

func TestConcurrentWritersCannotShareDNSName(t *testing.T) {
	f := newDNSFixture(t)
	f.NoError(f.cascade("Expectation v/e")) // its check would add preconditions of its own
	attachment := func(name string) string { return document("Attachment v/"+name, "tier: web") }
	virtualIP := func(name string) string { return document("VirtualIP v/"+name, "tier: db") }
	record := func(name string) string { return vpcWithDNS("records: [{name: " + name + ", addresses: [192.0.2.1]}]") }
	race := func(winner, loser string) {
		racing := f.beforeCommit(func() { f.NoError(f.apply(winner)) })
		f.ErrorContains(racing.apply(loser), "DNS name")
		f.Empty(f.findings())
	}
	race(attachment("n1"), virtualIP("n1"))
	race(virtualIP("n2"), attachment("n2"))
	race(attachment("n3"), record("n3"))
	race(record("n4"), attachment("n4"))
	f.NoError(f.apply(document("VPC v", resources["VPC v"])))
	race(attachment("n2"), vpcWithDNS(""))
}

// peerOps returns a VPC that can peer with v, and that owns their transit switch.
func peerOps() string {
	return document("VPC ops", "cidrs: [10.1.0.0/16]") + document("Tier ops/a", "cidrs: [10.1.1.0/24]")
}

func newPeeredDNSFixture(t *testing.T) *fixture {
	f := newDNSFixture(t)
	f.NoError(f.apply(peerOps() + document("Peering ops/v", "peer: v") + document("Peering v/ops", "peer: ops") +
		document("SecurityGroup v/g", "rules: [{protocol: tcp, tiers: [web]}]") +
		document("Attachment v/w", "tier: web, securityGroups: [g]") + document("Attachment v/d", "tier: db, securityGroups: [g]")))
	return f
}

func TestChangeOfNamesMembersAndPeersLeavesNoDrift(t *testing.T) {
	f, commits := newPeeredDNSFixture(t), 0
	f.NoError(f.cascade("Attachment v/w"))
	f.NoError(f.apply(document("VirtualIP v/ip", "tier: web, addresses: [10.0.1.2]")))
	next := vpcWithDNS("domain: lan") + document("Peering v/renamed", "peer: ops") +
		document("Tier v/db", `cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"]`) + document("Tier v/new", "cidrs: [10.0.1.0/24]") +
		document("SecurityGroup v/h", "rules: [{protocol: tcp, tiers: [new]}]") +
		document("Attachment v/w", "tier: new, addresses: [10.0.1.2], securityGroups: [h]") +
		document("Attachment v/d", "tier: db, securityGroups: [h]") + document("VirtualIP v/ip", "tier: db, attachments: [d]")
	set := f.load(next)
	set.PruneIn = set.VPCs()
	_, err := f.beforeEachCommit(func(t txn.Transaction) error {
		if !t.Empty() {
			commits++
			f.Empty(f.findings())
		}
		return nil
	}).Apply(f.ctx, set, true, api.WaitNone)
	f.NoError(err)
	f.Equal(1, commits)
	f.Contains(f.readDNSConfig().Hosts, "ip.lan")
	f.Empty(f.findings())
}
