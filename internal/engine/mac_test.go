package engine_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The MACs that are derived from 203.0.113.10 and 203.0.113.12.
const (
	mac10 = "0e:5a:cb:00:71:0a"
	mac12 = "0e:5a:cb:00:71:0c"
)

// sharedNetwork has the gateways of shop and lab on one network, which allows distributed floating IPs.
var sharedNetwork = publicNetwork(10, 99, "distributedFloatingIPs: true") + labVPC + attachment("a", "app") +
	gatewayAt("g", 10) + gatewayAt("lab/g", 11)

func gatewayAt(name string, host int, fields ...string) string {
	return gateway(name, append(fields, fmt.Sprintf("addresses: [203.0.113.%d]", host))...)
}

func distributedIP(host int) string {
	return floatingIP("f", fmt.Sprintf("address: 203.0.113.%d", host), "attachment: a, distributed: true")
}

func macField(mac string) string { return fmt.Sprintf("mac: %q", mac) }

// gatewayMAC returns the MAC in the row of a VPC's gateway g.
func (f *fixture) gatewayMAC(vpc string) string {
	f.t.Helper()
	for _, row := range f.rows(nbdb.LogicalRouterPortTable) {
		if port := row.(*nbdb.LogicalRouterPort); port.Name == translate.GatewayPortName(vpc, "g") {
			return port.MAC
		}
	}
	require.Fail(f.t, "no gateway port", vpc)
	return ""
}

// floatingMAC returns the MAC in the row of the only distributed floating IP, or "".
func (f *fixture) floatingMAC() string {
	for _, row := range f.rows(nbdb.NATTable) {
		if mac := row.(*nbdb.NAT).ExternalMAC; mac != nil {
			return *mac
		}
	}
	return ""
}

func TestAttachmentKeepsMACWhenAddressChanges(t *testing.T) {
	t.Parallel()
	const first = "addresses: [10.0.1.10]"
	f := newFixture(t, shop)
	macs := map[model.MAC]bool{}
	for i := range 20 { // each one starts at the address that all earlier ones have left
		name := fmt.Sprint("a", i)
		f.edit(create(attachment(name, "app", first)))
		mac := f.attachment(name).MAC
		f.edit(put(attachment(name, "app", fmt.Sprintf("addresses: [10.0.1.%d]", 100+i))))
		require.Equal(t, mac, f.attachment(name).MAC)
		macs[mac] = true
	}
	require.Len(t, macs, 20)
	f.requireConsistent()
}

func TestAttachmentKeepsMACWhenFamilyChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("web", "10.0.0.0/24, fd00::/64")+attachment("a", "web", "ipFamilies: [IPv4]"))
	mac := f.attachment("a").MAC
	f.apply(attachment("a", "web", "ipFamilies: [IPv6]"))
	require.Equal(t, mac, f.attachment("a").MAC)
}

func TestAllocationUsesAnAddressWhoseMACIsKept(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("web", "10.0.0.0/30, 10.0.1.0/30, fd00::/64", "dhcp: {ipv6Mode: slaac}")+
		attachment("old", "web", "addresses: [10.0.0.2]"))
	f.apply(attachment("new", "web") + attachment("old", "web", "addresses: [10.0.1.2]"))
	require.Equal(t, "[10.0.1.2 fd00::858:aff:fe00:2]", f.addresses("old"))
	require.Regexp(t, `^\[10\.0\.0\.2 fd00::859:`, f.addresses("new"))
	f.requireConsistent()
}

func TestVirtualIPClaimsTheMACOfItsPort(t *testing.T) {
	t.Parallel()
	runRaces(t, map[string]race{"MAC": {attachment("a", "app"),
		attaching("b", "app", macField("0e:5a:0a:00:01:09")), applying(virtualIP("v", "app", "a", "addresses: [10.0.1.9]"))},
	}, rejectedWith("0e:5a:0a:00:01:09"))
}

func TestGatewayKeepsMACWhenAddressChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+sharedNetwork)
	for _, change := range []action{
		applying(gatewayAt("g", 20)),
		func(f *fixture) error { return f.tryRollback(api.RollbackOptions{}) },
		editing(put(gatewayAt("g", 21))),
	} {
		require.NoError(t, change(f))
		require.Equal(t, mac10, f.gatewayMAC("shop"))
		f.requireConsistent()
	}
	require.EqualValues(t, mac10, specOf[*model.GatewaySpec](f, "Gateway g").MAC)
}

func TestNextHolderOfAnAddressGetsAnotherMAC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+sharedNetwork)
	f.delete("Gateway lab/g")
	f.apply(gatewayAt("lab/h", 10) + gatewayAt("g", 20))
	require.Equal(t, mac10, f.gatewayMAC("shop"))
	require.Regexp(t, "^0e:5b:", specOf[*model.GatewaySpec](f, "Gateway lab/h").MAC)

	f.delete("Gateway lab/h")
	f.edit(create(gatewayAt("lab/i", 10)))
	require.Regexp(t, "^0e:5b:", specOf[*model.GatewaySpec](f, "Gateway lab/i").MAC)

	f.delete("Gateway lab/i")
	f.edit(create(distributedIP(10)))
	require.Regexp(t, "^0e:5b:", f.floatingMAC())
	f.requireConsistent()
}

func TestTenantCannotTakeTheMACOfAnother(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+sharedNetwork+distributedIP(12))
	for _, mac := range []string{mac10, mac12} {
		text := gatewayAt("lab/g", 11, macField(mac))
		requireCode(t, f.requireRejected(text), diag.CodeTaken, "spec.mac", mac+" is already used")
		requireCode(t, editing(put(text))(f), diag.CodeTaken, "spec.mac")
		requireCode(t, f.requireRejected(text+gatewayAt("g", 10)+distributedIP(12)), diag.CodeTaken, "spec.mac")
	}
	f.requireConsistent()
}

func TestTenantCannotBlockAnotherByTakingItsMAC(t *testing.T) {
	t.Parallel()
	squat := applying(gatewayAt("lab/g", 11, macField(mac12)))
	f := newFixture(t, shop+sharedNetwork)
	f.storeEachKind()
	f.intercept(f.preempt(squat))
	f.edit(create(distributedIP(12)))
	require.Equal(t, mac12, f.gatewayMAC("lab"))
	require.Regexp(t, "^0e:5b:", f.floatingMAC())
	f.requireConsistent()
}

func TestRacesKeepExternalMACsUnique(t *testing.T) {
	t.Parallel()
	mac := macField("0e:5b:00:00:00:01")
	runRaces(t, map[string]race{
		"gateways": {sharedNetwork, applying(gatewayAt("g", 10, mac)), applying(gatewayAt("lab/g", 11, mac))},
	}, rejectedWith("is already used"))
}

func TestUnchangedApplyAndExportKeepMACs(t *testing.T) {
	t.Parallel()
	stored := sharedNetwork + distributedIP(12)
	f := newFixture(t, shop+stored)
	f.requireConsistent()
	require.False(t, f.apply(stored).Changed())
	exported := encode(t, f.export())
	require.Contains(t, exported, mac10)
	require.Contains(t, exported, mac12)
	require.False(t, f.apply(exported).Changed())

	f.apply(gatewayAt("g", 20) + distributedIP(10))
	exported = encode(t, f.export())
	f.clear()
	f.apply(exported)
	require.Equal(t, mac10, f.gatewayMAC("shop"))
	require.Equal(t, mac12, f.floatingMAC())
	f.requireConsistent()
}

func TestNewMACWarnsAndCanBeRolledBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+sharedNetwork)
	text := gatewayAt("g", 10, macField("0e:5b:00:00:00:01")) + attachment("a", "app", macField("02:00:00:00:00:01"))
	f.setPortsUp(true)
	warnings := f.plan(text).Diagnostics.String()
	require.Contains(t, warnings, "changes from "+mac10+" to 0e:5b:00:00:00:01")
	require.Contains(t, warnings, "to 02:00:00:00:00:01: the running guest is disconnected")
	f.apply(text)
	require.Equal(t, "0e:5b:00:00:00:01", f.gatewayMAC("shop"))
	require.Empty(t, f.plan(text).Diagnostics)
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, mac10, f.gatewayMAC("shop"))
	f.requireConsistent()
}

func TestFloatingIPHasAMACOnlyWhileDistributed(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+sharedNetwork+distributedIP(12))
	f.apply(floatingIP("f", address12, "attachment: a", macField(mac12)))
	require.Empty(t, f.floatingMAC())
	f.apply(gatewayAt("lab/g", 11, macField(mac12)))
	f.requireConsistent()
}

func TestLostRecordsGetTheirMACsAgain(t *testing.T) {
	t.Parallel()
	moved := gatewayAt("g", 20) + attachment("a", "app", "addresses: [10.0.1.20]")
	f := newFixture(t, shop+sharedNetwork)
	mac := f.attachment("a").MAC
	f.apply(moved)
	f.destroyEntry("record/Gateway/shop/g")
	f.destroyEntry("record/Attachment/shop/a")
	f.apply(moved)
	require.Equal(t, mac10, f.gatewayMAC("shop"))
	require.Equal(t, mac, f.attachment("a").MAC)
	f.requireConsistent()
}
