package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// widerCorpNetwork leads more addresses to every gateway on corpNetwork.
var widerCorpNetwork = strings.Replace(corpNetwork, "192.168.0.0/24", "192.168.0.0/23", 1)

func corpTenant(name string) string {
	return vpc(name, "10.1.0.0/16") + tier(name+"/app", "10.1.1.0/24", "acl: default-allow") + privateGateway(name+"/g", "snat: true")
}

// expensiveTenant has an expectation whose analysis needs more work than a change of the network allows.
// The cause is an ACL with many overlapping ranges of ports.
func expensiveTenant(name string) string {
	var rules []string
	for i := range 900 {
		rules = append(rules, fmt.Sprintf("number: %d, protocol: tcp, ports: [%d-%d]", i+1, 1000+i, 2000+i))
	}
	return corpTenant(name) + acl(name+"/db", rules...) + tier(name+"/db", "10.1.2.0/24", "acl: db") +
		expectation(name+"/no-dns", "app", "db", "udp/53", "deny")
}

func corpTenants(count int) string {
	var text strings.Builder
	for i := range count {
		text.WriteString(corpTenant(fmt.Sprint("v", i)))
	}
	return text.String()
}

// listSkipped returns the VPCs whose traffic was not compared, and the number of the others.
func listSkipped(impacts []api.Impact) (skipped []string, compared int) {
	for _, impact := range impacts {
		if impact.ReachSkipped != "" {
			skipped = append(skipped, impact.VPC)
		} else if impact.Reach != nil {
			compared++
		}
	}
	return skipped, compared
}

func TestExpensiveTenantNeitherStopsANetworkChangeNorHidesOthers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, corpNetwork+expensiveTenant("big")+corpTenants(9))
	requireUnchecked := func(found diag.Diagnostics) {
		t.Helper()
		require.Len(t, found, 1)
		require.Equal(t, "VPC big", found[0].Resource)
		require.Equal(t, diag.LevelWarning, found[0].Severity)
		require.Contains(t, found[0].Problem, "its expectations were not checked (no-dns)")
	}

	// The VPC that comes after the expensive one still has its share.
	f.apply(expectation("v0/closed", "app", "192.168.1.5", "all", "deny"))
	invalid := f.requireRejected(widerCorpNetwork, "Expectation v0/closed", "will not hold")
	require.Len(t, invalid.Diagnostics.Errors(), 1)
	f.with(engine.Options{OverrideExpectations: true}).apply(widerCorpNetwork)

	// An expectation that already fails does not block a change that keeps its violation.
	widest := strings.Replace(corpNetwork, "192.168.0.0/24", "192.168.0.0/22", 1)
	for _, dryRun := range []bool{true, false} {
		result := f.with(engine.Options{ChangeOptions: api.ChangeOptions{Report: true, DryRun: dryRun}}).apply(widest)
		requireUnchecked(result.Diagnostics)
		skipped, compared := listSkipped(result.Impacts())
		require.Equal(t, []string{"big"}, skipped)
		require.Equal(t, 9, compared)
	}
	requireUnchecked(f.plan(widerCorpNetwork).Diagnostics)
	f.apply(widerCorpNetwork)

	f.requireRejected(tier("big/db", "10.1.2.0/24", "acl: default-allow"), "will not hold") // its own changes have no limit
}

func TestNewSubnetOrRoutablePrefixConflictsWithNoPolicyOrAddress(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicNetwork(10, 29)+gateway("g")+securityGroup("s")+member("a", "app", "s")+expectClosed)
	f.storeEachKind()
	tenant := f.newPeer()
	network := publicNetwork(10, 29)
	for i, edit := range [][2]string{{"cidrs: [", "cidrs: [198.51.100.0/24, "}, {"10.0.0.0/16", "10.0.0.0/8"}} {
		network = strings.Replace(network, edit[0], edit[1], 1)
		f.intercept(func(commit func() error) error {
			tenant.apply(floatingIP(fmt.Sprint("f", i)) + member(fmt.Sprint("m", i), "app", "s"))
			return commit()
		})
		sent := f.db.sent.Load()
		require.Empty(t, f.apply(network).Impacts())
		require.EqualValues(t, 1, f.db.sent.Load()-sent, "the first attempt must succeed")
	}
}
