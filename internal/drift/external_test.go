package drift_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// externalResources connect both VPCs of a fixture to one external network.
var externalResources = map[string]string{
	"ExternalNetwork net":  `physicalNetwork: p, vlan: 7, cidrs: [203.0.113.0/24], chassis: [a, b]`,
	"ExternalNetwork corp": `physicalNetwork: p, cidrs: [192.168.0.0/24], chassis: [a, b]`,
	"Gateway v/g":          `network: net`,
	"Gateway v/corp":       `network: corp, type: private, snat: true, routes: [{destination: 172.16.0.0/16}]`,
	"FloatingIP v/f":       `attachment: w`,
	"PortForward v/p":      `ports: [22], attachment: w`,
	"PortForward v/dns":    `protocol: udp, ports: [53], attachment: w`,
	"LoadBalancer v/b":     `scheme: public, listeners: [{port: 80}], backends: [w], healthCheck: {}`,
	"Gateway other/g":      `network: net`,
	"LoadBalancer other/b": `scheme: internal, tier: web, listeners: [{port: 80}]`,
}

func newExternalFixture(t *testing.T, o sandbox.Options) *fixture {
	f := startFixture(t, o)
	var documents []string
	for id, spec := range externalResources {
		documents = append(documents, document(id, spec))
	}
	slices.Sort(documents)
	f.NoError(f.apply(strings.Join(documents, "")))
	return f
}

// countGuards returns, for each gateway port, the number of ACL rows on its switch that name it.
func (f *fixture) countGuards() map[string]int {
	counts, rows := map[string]int{}, nbdb.NewState(f.readRows(nbdb.LogicalSwitchTable, nbdb.LogicalSwitchPortTable, nbdb.ACLTable)...)
	for _, sw := range nbdb.All[*nbdb.LogicalSwitch](rows) {
		for _, uuid := range sw.Ports {
			if port := nbdb.NameOf(rows.Get(nbdb.LogicalSwitchPortTable, uuid)); strings.Contains(port, "/gateway.") {
				counts[port] = len(slices.DeleteFunc(slices.Clone(sw.ACLs), func(acl string) bool {
					return !strings.Contains(rows.Get(nbdb.ACLTable, acl).(*nbdb.ACL).Match, port)
				}))
			}
		}
	}
	return counts
}

func TestRepairRestoresTheExternalSwitch(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	good := f.dumpOVN()
	for _, command := range []string{
		"ls-del external.net", "acl-del external.net", "clear Logical_Switch external.net ports", "lr-del v", "lr-del v/gateway.corp",
		"clear Logical_Switch external.net external_ids", "add Logical_Switch external.corp ports <gateway/other/g/switch-port>",
	} {
		f.nbctl(command)
		f.True(f.repair(), command)
		f.Equal(good, f.dumpOVN(), command)
	}
}

// Only an empty address set keeps these NAT rows from forwarding every port of the gateway's address.
func TestRepairRestoresTheRowsForFragmentedReplies(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	good := f.dumpOVN()

	const set, nat = "<portforward/v/dns/reassembly/g>", "<portforward/v/dns/reassembly/g/w>"
	for _, command := range []string{
		"add Address_Set " + set + " addresses 192.0.2.7",
		"clear NAT " + nat + " allowed_ext_ips",
		"lr-nat-del v dnat",
		"clear NAT " + nat + " allowed_ext_ips -- destroy Address_Set " + set,
	} {
		f.nbctl(command)
		found, err := f.TrafficDrift(f.ctx, []string{"v"})
		f.NoError(err)
		f.NotEmpty(found["v"], command)

		f.True(f.repair(), command)
		f.Equal(good, f.dumpOVN(), command)
	}
}

// An address in this set passes the gateway's guard in both directions.
func TestRepairRestoresTheSetOfFloatingIPs(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	good := f.dumpOVN()

	const set = "Address_Set <gateway/v/g/floating-ips>"
	for command, finding := range map[string]string{
		"add " + set + " addresses 10.0.0.0/8": "column addresses has the unexpected value 10.0.0.0/8",
		"clear " + set + " addresses":          "column addresses is missing 203.0.113.",
		"destroy " + set:                       "the row is missing",

		"clear " + set + " external_ids -- add " + set + " addresses 0.0.0.0/0": "has the unexpected value 0.0.0.0/0",
	} {
		f.nbctl(command)
		f.Contains(f.trafficDrift("v", "v"), finding, command)

		f.True(f.repair(), command)
		f.Equal(good, f.dumpOVN(), command)
	}

	// The apply of a gateway restores the set with the addresses of floating IPs that it does not name.
	f.nbctl("destroy " + set)
	f.NoError(f.apply(document("Gateway v/g", externalResources["Gateway v/g"])))
	f.Equal(good, f.dumpOVN())
}

func TestRepairKeepsTheAddressOfANewFloatingIP(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	f.nbctl("add Address_Set <gateway/v/g/floating-ips> addresses 203.0.113.99")

	create := sync.OnceValue(func() error { return f.apply(document("FloatingIP v/new", "address: 203.0.113.99")) })
	f.beforeEachCommit(func(txn.Transaction) error { return create() }).repair()

	f.Contains(f.nbctl("get Address_Set <gateway/v/g/floating-ips> addresses"), "203.0.113.99")
	f.Empty(f.findings())
}

// newFloatingFixture has the floating IP "x" with 203.0.113.50, which leads to a virtual IP of the attachment "w".
// It returns a function that reads the set of addresses that pass the guard.
func newFloatingFixture(t *testing.T) (f *fixture, readSet func() string) {
	f = newExternalFixture(t, sandbox.Options{NoNorthd: true})
	f.NoError(f.cascade("Expectation v/e")) // it would block changes while a record is unreadable
	f.NoError(f.apply(document("VirtualIP v/vip", "tier: web, attachments: [w]") +
		document("FloatingIP v/x", "virtualIP: vip, address: 203.0.113.50")))
	return f, func() string { return f.nbctl("get Address_Set <gateway/v/g/floating-ips> addresses") }
}

func TestUnreadableRecordNeitherClosesNorOpensTheGuard(t *testing.T) {
	for _, id := range []string{"VirtualIP v/vip", "Attachment v/w", "FloatingIP v/x", "FloatingIP v/f", "Gateway v/g"} {
		for damage, command := range recordDamage {
			t.Run(id+" "+damage, func(t *testing.T) {
				f, readSet := newFloatingFixture(t)
				good := readSet()
				f.nbctl(fmt.Sprintf(command, recordRow(id)))
				f.repair()
				f.Equal(good, readSet())

				// Another VPC can now take the address.
				f.OverwriteCorrupt = true
				f.NoError(f.cascade("FloatingIP v/x"))
				f.NotContains(readSet(), "203.0.113.50")
				f.Contains(readSet(), "203.0.113.", "the other floating IP stays")
			})
		}
	}
}

func TestAllowedAddressDoesNotKeepTheGuardOpen(t *testing.T) {
	f, readSet := newFloatingFixture(t)
	f.NoError(f.apply(document("Attachment v/x", "tier: web, allowedAddresses: [203.0.113.50/32]") +
		document("FloatingIP v/x", "attachment: x, address: 203.0.113.50")))
	f.corruptRecord("Tier v/web") // so the plan keeps the attachment's rows
	f.corruptRecord("FloatingIP v/x")

	f.OverwriteCorrupt = true
	f.NoError(f.cascade("FloatingIP v/x"))
	f.NotContains(readSet(), "203.0.113.50")
}

func TestRecoveredFloatingIPLosesItsFormerAddress(t *testing.T) {
	f, readSet := newFloatingFixture(t)
	f.corruptRecord("FloatingIP v/x")
	f.OverwriteCorrupt = true
	f.NoError(f.apply(document("FloatingIP v/x", "address: 203.0.113.51")))

	f.NotContains(readSet(), "203.0.113.50")
	f.Empty(f.findings())
}

func TestRepairKeepsTheAddressOfFloatingIPWithoutRecordAndClaim(t *testing.T) {
	f, readSet := newFloatingFixture(t)
	f.NoError(f.apply(document("ExternalNetwork net", externalResources["ExternalNetwork net"]+", distributedFloatingIPs: true") +
		document("Attachment v/x", "tier: web") +
		document("FloatingIP v/x", "attachment: x, distributed: true"))) // the claim of its MAC remains
	good := readSet()
	f.nbctl("destroy Copp " + recordRow("FloatingIP v/x") + " <claim/external-address//net/203.0.113.50>")
	f.False(f.repair())
	f.Equal(good, readSet())
}

func TestRepairOfOneVPCIgnoresItsNeighbors(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	want := f.countGuards()
	want[translate.GatewaySwitchPortName("other", "g")] = 0
	for _, command := range []string{"lsp-add external.net appliance", "clear Logical_Switch external.net external_ids"} {
		f.nbctl(command + " -- acl-del external.net")
		report, err := f.Drift(f.ctx, "v", true, api.WaitNone)
		f.NoError(err)
		f.True(report.Repaired)
		f.NotRegexp("other/|appliance", fmt.Sprint(report))
		f.Equal(want, f.countGuards())
	}
	f.nbctl("ls-del external.net")
	_, err := f.Drift(f.ctx, "v", true, api.WaitNone)
	f.ErrorContains(err, "is missing: run ovn-vpc drift --repair")
}

func TestLostExternalRecordsKeepAllRows(t *testing.T) {
	testflag.FullOnly(t)
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	good := f.dumpOVN()
	for id, spec := range externalResources {
		f.nbctl("destroy Copp " + recordRow(id))
		f.False(f.repair(), id)
		f.Equal(good, f.dumpOVN(), "after losing %s", id)
		f.NoError(f.apply(document(id, spec)), id)
		f.Equal(good, f.dumpOVN(), "after recovering %s", id)
		f.Empty(f.findings(), id)
	}
	for _, id := range []string{"FloatingIP v/f", "Gateway other/g", "LoadBalancer other/b", "Gateway v/g", "ExternalNetwork corp"} {
		f.nbctl("destroy Copp " + recordRow(id))
		f.NoError(f.cascade(id), id)
		f.Empty(f.findings(), id)
	}
	f.Empty(f.countGuards())
}

func TestRecoveryKeepsGuardsOfGateways(t *testing.T) {
	testflag.FullOnly(t)
	f := newExternalFixture(t, sandbox.Options{})
	southbound, guards := f.readSouthbound(), f.countGuards()
	f.Len(guards, 3)
	f.restoreWithNorthd()
	f.True(f.beforeEachCommit(func(t txn.Transaction) error {
		f.Equal(guards, f.countGuards())
		current := f.readSouthbound()
		for _, line := range southbound {
			_, found := slices.BinarySearch(current, line)
			f.False(!found && strings.Contains(line, "table="), "lost the flow %s before moving %s", line, t.Rows[0].Table)
		}
		return nil
	}).repair())
	f.Equal(southbound, f.readSouthbound())
}
