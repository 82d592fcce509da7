package drift_test

import (
	"os/exec"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

const dnsRow = "<vpc/v/dns>"

func vpcWithDNS(fields string) string {
	return document("VPC v", resources["VPC v"]+", dns: {enabled: true, "+fields+"}")
}

// newDNSFixture converts the database to the newest schema, so that DNS is accepted with any installed OVN.
func newDNSFixture(t *testing.T) *fixture {
	f := newFixture(t)
	argv, err := f.sandbox.Binaries().Argv("ovsdb-client")
	f.NoError(err)
	out, err := exec.CommandContext(f.ctx, argv[0], append(argv[1:], "convert", f.sandbox.NB(), "../../nbdb/ovn-nb.ovsschema")...).CombinedOutput()
	f.NoError(err, "%s", out)
	nb, err := nbdb.Dial(f.ctx, nbdb.Options{Remotes: f.sandbox.NB()})
	f.NoError(err)
	t.Cleanup(nb.Close)
	f.Engine = engine.New(nb, "default", "test")
	f.NoError(f.apply(vpcWithDNS("")))
	return f
}

func (f *fixture) readNames() map[string]string {
	return f.readRows(nbdb.DNSTable)[0].(*nbdb.DNS).Records
}

func TestDNSRecordsAndLimitsAreRepaired(t *testing.T) {
	f := newDNSFixture(t)
	f.NoError(f.apply(document("Attachment v/d", "tier: db, bandwidth: {egress: 1Mbps}")))
	intact := f.dumpOVN()
	for command, want := range map[string]string{
		"remove DNS " + dnsRow + " records w.v.internal":        `missing Attachment v/w: column records is missing "w.v.internal"`,
		"set DNS " + dnsRow + " records:w.v.internal=192.0.2.1": `changed Attachment v/w: column records has a wrong value for "w.v.internal"`,
		"set DNS " + dnsRow + " records:bank.example=192.0.2.1": `orphan VPC v: column records has the unexpected key "bank.example"`,
		"destroy DNS " + dnsRow:                                 "missing VPC v: the row is missing",
		"clear Logical_Switch v/web dns_records":                "missing Tier v/web: column dns_records is missing vpc/v/dns",
		"clear QoS <attachment/v/d/bandwidth/egress> bandwidth": "changed Attachment v/d: the row was changed",
	} {
		f.nbctl(command)
		f.Equal(want+"\n", f.findings())
		f.True(f.repair())
		f.Equal(intact, f.dumpOVN(), command)
	}

	f.restore()
	f.True(f.repair())
	f.Equal(intact, f.dumpOVN(), "after a restore")

	f.nbctl("destroy DNS " + dnsRow)
	f.ErrorContains(f.apply(document("Attachment v/new", "tier: web")), "drift --repair")
	f.NoError(f.apply(vpcWithDNS("")))
	f.Equal(intact, f.dumpOVN(), "applying the VPC restores the names of its attachments")

	f.nbctl("set DNS " + dnsRow + " records:d.v.internal=192.0.2.1")
	f.NoError(f.cascade("Attachment v/d"))
	f.NotContains(f.readNames(), "d.v.internal")

	f.nbctl("destroy Copp " + recordRow("Attachment v/w"))
	f.False(f.repair())
	f.Contains(f.readNames(), "w.v.internal", "a lost record keeps its names")
	f.NoError(f.cascade("Attachment v/w"))
	f.Empty(f.readNames())
}

func TestDNSChangesLeaveNoDrift(t *testing.T) {
	f := newDNSFixture(t)
	for _, step := range []struct{ documents, name, want string }{
		{vpcWithDNS("domain: lan, records: [{name: x, addresses: [192.0.2.1]}]"), "w.lan", "10.0.1.2"},
		{vpcWithDNS("domain: lan") + document("Attachment v/x", "tier: web, addresses: [10.0.1.3]"), "x.lan", "10.0.1.3"},
		{document("Attachment v/w", "tier: web, addresses: [10.0.1.3]") + document("Attachment v/x", "tier: web, addresses: [10.0.1.2]"),
			"2.1.0.10.in-addr.arpa", "x.lan"},
		{document("LoadBalancer v/api", "scheme: internal, tier: web, address: 10.0.1.9, listeners: [{port: 80}]"), "api.lan", "10.0.1.9"},
	} {
		f.NoError(f.apply(step.documents))
		f.Equal(step.want, f.readNames()[step.name])
		f.Empty(f.findings())
	}
	f.NoError(f.apply(document("VPC v", resources["VPC v"])))
	f.Empty(f.readRows(nbdb.DNSTable, nbdb.QoSTable))
	f.Empty(f.findings())
	f.NoError(f.apply(vpcWithDNS("")))
	f.NoError(f.cascade("VPC v"))
	f.Empty(f.readRows(nbdb.DNSTable, nbdb.QoSTable))
}

func TestAttachmentsAddDNSNamesWithoutConflict(t *testing.T) {
	f := newDNSFixture(t)
	var written []map[string]string
	racing := f.beforeEachCommit(func(tx txn.Transaction) error {
		for _, entry := range tx.Entries {
			if entry.Table == nbdb.DNSTable {
				written = append(written, entry.Set)
			}
		}
		return f.apply(document("Attachment v/b", "tier: web, addresses: [10.0.1.8]"))
	})
	f.NoError(racing.apply(document("Attachment v/a", "tier: web, addresses: [10.0.1.7]")))
	f.Equal([]map[string]string{{"a.v.internal": "10.0.1.7", "7.1.0.10.in-addr.arpa": "a.v.internal"}}, written)
	f.Empty(f.findings())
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

// The lost record requires a full snapshot. Replacing a switch makes the plan compare the DNS row
// of the peer v, but not the attachments whose names are in that row.
func TestChangeWithFullSnapshotKeepsDNSNamesOfPeer(t *testing.T) {
	f := newPeeredDNSFixture(t)
	names := f.readNames()
	f.nbctl("destroy " + store.Table + " " + recordRow("Tier ops/a"))
	_, err := f.Apply(f.ctx, f.load(peerOps()+document("Tier ops/b", "cidrs: [10.1.2.0/24]")), true, api.WaitNone)
	f.NoError(err)
	f.Equal(names, f.readNames())
	f.Empty(f.findings())
}

func TestSplitChangeOfNamesMembersAndPeersLeavesNoDrift(t *testing.T) {
	f, commits := newPeeredDNSFixture(t), 0
	f.NoError(f.cascade("Attachment v/w"))
	f.NoError(f.apply(document("VirtualIP v/ip", "tier: web, addresses: [10.0.1.2]")))
	next := vpcWithDNS("domain: lan") + document("Peering v/renamed", "peer: ops") +
		document("Tier v/db", `cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"]`) + document("Tier v/new", "cidrs: [10.0.1.0/24]") +
		document("SecurityGroup v/h", "rules: [{protocol: tcp, tiers: [new]}]") +
		document("Attachment v/w", "tier: new, addresses: [10.0.1.2], securityGroups: [h]") +
		document("Attachment v/d", "tier: db, securityGroups: [h]") + document("VirtualIP v/ip", "tier: db, attachments: [d]")
	_, err := f.beforeEachCommit(func(t txn.Transaction) error {
		if !t.Empty() {
			commits++
			f.Empty(f.findings())
		}
		return nil
	}).Apply(f.ctx, f.load(next), true, api.WaitNone)
	f.NoError(err)
	f.Equal(2, commits)
	f.Equal("10.0.1.2", f.readNames()["w.lan"])
	f.Empty(f.findings())
}
