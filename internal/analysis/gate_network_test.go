package analysis_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// twoSubnets is a network on which shopOnNetwork has an address in the first subnet.
const twoSubnets = "---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, " +
	"cidrs: [203.0.113.0/24, 198.51.100.0/24], chassis: [a, b], routablePrefixes: [10.0.0.0/16], dnsServers: [192.0.2.53]}}\n"

func shopOnNetwork() string {
	return twoSubnets + shopSpec() + document("Gateway", "shop", "g", "network: public, addresses: [203.0.113.10]") +
		expectation("shop", "no-ssh", "from: app, to: db, traffic: tcp 22, expect: deny")
}

func editNetwork(from, to string) string { return strings.Replace(twoSubnets, from, to, 1) }

// countPolicies runs all gates, and returns how often they have read the VPC's rules.
func countPolicies(t *testing.T, stored, put string) int {
	c, reads := newChange(t, stored, put)
	require.Empty(t, analysis.CheckExpectations(t.Context(), c))
	_, skipped := analysis.DiffReach(t.Context(), c)
	require.Empty(t, skipped)
	analysis.LintChange(t.Context(), c)
	return len(slices.DeleteFunc(*reads, func(read string) bool { return read != string(model.KindACL) }))
}

func TestNetworkChangeDoesNotAnalyzeAnUnaffectedVPC(t *testing.T) {
	for name, put := range map[string]string{
		"new subnet":       editNetwork("cidrs: [", "cidrs: [100.64.0.0/24, "),
		"removed subnet":   editNetwork(", 198.51.100.0/24", ""),
		"routablePrefixes": editNetwork("10.0.0.0/16", "10.0.0.0/8"),
		"chassis":          editNetwork("[a, b]", "[a, b, c]"),
		"blockedPrefixes":  editNetwork("spec: {", `spec: {blockedPrefixes: ["2001:db8::/32"], `),
		"label":            editNetwork("name: public", "name: public, labels: {a: b}"),
		"link":             editNetwork("physicalNetwork: p", "physicalNetwork: q, vlan: 5, mtu: 1400, gatewayAddresses: [203.0.113.254]"),
		"permissions":      editNetwork("spec: {", "spec: {pools: [203.0.113.10], vpcs: [shop], distributedFloatingIPs: true, "),
	} {
		require.Zero(t, countPolicies(t, shopOnNetwork(), put), name)
	}
}

func TestNetworkChangeAnalyzesAnAffectedVPC(t *testing.T) {
	require.Equal(t, 4, countPolicies(t, shopOnNetwork(), editNetwork("203.0.113.0/24", "203.0.112.0/23")),
		"one policy for the expectations, two for the report, and one for the DNS servers")
	require.Equal(t, 1, countPolicies(t, shopOnNetwork(), editNetwork("192.0.2.53", "192.0.2.54")), "only for the DNS servers")
}

func TestRemovedSubnetInvalidatesAnExpectationThatNamesIt(t *testing.T) {
	stored := shopOnNetwork() + expectation("shop", "unused", "from: outside, to: 198.51.100.7, expect: deny")
	c, _ := newChange(t, stored, editNetwork(", 198.51.100.0/24", ""))
	found := analysis.CheckExpectations(t.Context(), c).Errors()
	require.Len(t, found, 1)
	require.Equal(t, "Expectation shop/unused", found[0].Resource)
}

func TestNetworkChangeOnlyWarnsAboutAVPCThatCannotBeVerified(t *testing.T) {
	analysis.ForgetKind(t, model.KindACL)
	c, _ := newChange(t, shopOnNetwork(), editNetwork("203.0.113.0/24", "203.0.112.0/23"))
	found := analysis.CheckExpectations(t.Context(), c)
	require.Len(t, found, 1)
	require.Equal(t, diag.LevelWarning, found[0].Severity)
	require.Regexp(t, `not checked \(no-ssh\): .*cannot verify the effect of kind ACL`, found[0].Problem)
}

func TestNetworkChangeNamesAVPCForWhichNoTimeIsLeft(t *testing.T) {
	c, _ := newChange(t, shopOnNetwork(), editNetwork("203.0.113.0/24", "203.0.112.0/23"))
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	found := analysis.CheckExpectations(ctx, c)
	require.Len(t, found, 1)
	require.Equal(t, diag.LevelWarning, found[0].Severity)
	require.Equal(t, "its expectations were not checked (no-ssh): the analysis takes too long", found[0].Problem)
	_, skipped := analysis.DiffReach(ctx, c)
	require.Equal(t, "the analysis takes too long", skipped)
}

// An analysis that exceeds its limit continues with placeholders for a moment. They must never reach a result.
func TestLimitOnWorkNeverChangesAResult(t *testing.T) {
	stored := shopOnNetwork() + document("SecurityGroup", "shop", "web", "rules: [{protocol: tcp, ports: [22, 80]}]") +
		document("Attachment", "shop", "a", "tier: db, addresses: [10.0.2.10], securityGroups: [web]") +
		document("FloatingIP", "shop", "f", "gateway: g, network: public, address: 203.0.113.11, attachment: a")
	put := document("ACL", "shop", "db", "stateless: true, rules: [{number: 1, protocol: tcp, ports: [22], cidrs: [10.0.1.0/25, 192.0.2.0/24]}]")
	c, _ := newChange(t, stored, put)
	for name, analyze := range map[string]func(context.Context) (result any, isComplete bool){
		"report": func(ctx context.Context) (any, bool) {
			diff, skipped := analysis.DiffReach(ctx, c)
			return diff, skipped == ""
		},
		"expectations": func(ctx context.Context) (any, bool) {
			found := analysis.CheckExpectations(ctx, c).String()
			return found, !strings.Contains(found, "cannot verify")
		},
	} {
		want, isComplete := analyze(t.Context())
		require.True(t, isComplete, name)
		require.NotEmpty(t, want, name)
		for steps := 0; ; steps += 2500 {
			ctx, cancel := worklimit.WithLimit(t.Context(), steps)
			got, isComplete := analyze(ctx)
			cancel()
			if isComplete {
				require.Positive(t, steps, name)
				require.Equal(t, want, got, fmt.Sprint(name, " with ", steps, " steps"))
				break
			}
		}
	}
}

func TestNewSubnetOpensWhatAWiderRouteHasDropped(t *testing.T) {
	stored := shopOnNetwork() + route("hole", "destination: 100.0.0.0/8, blackhole: true")
	c, _ := newChange(t, stored, editNetwork("cidrs: [", "cidrs: [100.64.0.0/24, "))
	require.Contains(t, checkOpenings(t, c).String(), "-> outside all to 100.64.0.0/24 via gateway g")
}
