package reach_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const applications = 40

// loadApplications returns a VPC with a bastion and many applications. Each application has one guest with a
// floating IP, which is in the application's own group and in the group "base".
func loadApplications(t *testing.T, baseRules string) *reach.Policy {
	var text strings.Builder
	addGlobal := func(kind, name, spec string) {
		fmt.Fprintf(&text, "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n", kind, name, spec)
	}
	add := func(kind, name, spec string) { addGlobal(kind, name+", vpc: v", spec) }

	addGlobal("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1]")
	addGlobal("VPC", "v", "cidrs: [10.0.0.0/16]")
	add("Gateway", "internet", "network: public, addresses: [203.0.113.2]")
	add("Tier", "ops", "cidrs: [10.0.0.0/24], acl: default-allow")
	add("Tier", "app", "cidrs: [10.0.1.0/24], acl: default-allow")
	add("SecurityGroup", "base", "defaults: {egress: allow}, rules: ["+baseRules+"]")
	add("SecurityGroup", "bastion", "defaults: {egress: allow}")
	add("Attachment", "bastion", "tier: ops, addresses: [10.0.0.10], securityGroups: [bastion]")

	for i := range applications {
		name := fmt.Sprint("a", i)
		add("SecurityGroup", name, fmt.Sprintf("rules: [{protocol: tcp, ports: [%d]}]", 8000+i))
		add("Attachment", name, fmt.Sprintf("tier: app, addresses: [10.0.1.%d], securityGroups: [base, %s]", 10+i, name))
		add("FloatingIP", name, fmt.Sprintf("gateway: internet, address: 203.0.113.%d, attachment: %s", 10+i, name))
	}
	return loadPolicy(t, manifest.Input{Name: "vpc.yaml", Data: []byte(text.String())})
}

// A rule in the group of all guests changes every class, but only the pairs whose source the rule names.
func TestDiffSkipsPairsThatAChangedRuleCannotMatch(t *testing.T) {
	before := loadApplications(t, "")
	after := loadApplications(t, "{protocol: tcp, ports: [22], securityGroups: [bastion]}")

	t.Run("between classes", func(t *testing.T) {
		ctx, cancel := worklimit.WithLimit(t.Context(), 500_000) // tables for all pairs take over 8,000,000 steps
		defer cancel()

		d, err := reach.Diff(ctx, before, after, api.EndpointTier)
		require.NoError(t, err)
		require.Len(t, d.Opens, applications)
		require.Empty(t, d.Closes)
	})

	t.Run("from external networks", func(t *testing.T) {
		ctx, cancel := worklimit.WithLimit(t.Context(), 5000) // tables for all floating IPs take over 70,000 steps
		defer cancel()

		d, err := reach.DiffExposure(ctx, before, after)
		require.NoError(t, err)
		require.Empty(t, d.Opens)
		require.Empty(t, d.Closes)
	})
}

// In a new VPC every pair changes, but most pairs meet the same rules, or equal rules of different owners.
func TestDiffBuildsTablesOnceForEqualPairs(t *testing.T) {
	const count = 40
	const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n"
	for name, format := range map[string]string{
		"tiers": fmt.Sprintf(document, "ACL", "l%[1]d, vpc: v", "rules: [{protocol: tcp, ports: [8%[1]d]}]") +
			fmt.Sprintf(document, "Tier", "t%[1]d, vpc: v", "cidrs: [10.1.%[1]d.0/24], acl: l%[1]d"),
		"tiers with a prefix": fmt.Sprintf(document, "ACL", "l%[1]d, vpc: v", "rules: [{protocol: tcp, cidrs: [10.0.0.0/8]}]") +
			fmt.Sprintf(document, "Tier", "t%[1]d, vpc: v", "cidrs: [10.1.%[1]d.0/24], acl: l%[1]d"),
		"groups": fmt.Sprintf(document, "SecurityGroup", "g%[1]d, vpc: v", "rules: [{protocol: tcp, ports: [8%[1]d]}]") +
			fmt.Sprintf(document, "Attachment", "a%[1]d, vpc: v", "tier: all, addresses: [10.0.0.1%[1]d], securityGroups: [g%[1]d]"),
	} {
		text := fmt.Sprintf(document, "VPC", "v", "cidrs: [10.0.0.0/8]") + fmt.Sprintf(document, "Tier", "all, vpc: v", "cidrs: [10.0.0.0/24]")
		for i := range count {
			text += fmt.Sprintf(format, i)
		}
		after := loadPolicy(t, manifest.Input{Name: "vpc.yaml", Data: []byte(text)})

		var d *api.Difference
		allocations := testing.AllocsPerRun(1, func() { d = must(reach.Diff(t.Context(), nil, after, api.EndpointTier)) })
		require.GreaterOrEqual(t, len(d.Opens), count*(count-1), name)
		require.Less(t, allocations/count/count, 50.0, "%s: tables for each pair take over 100 allocations", name)
	}
}
