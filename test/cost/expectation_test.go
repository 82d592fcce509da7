package cost

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// preconditionView counts the reads that become preconditions.
type preconditionView struct{ countingView }

func (v *preconditionView) WithoutPreconditions() model.View { return v.Graph }
func (v *preconditionView) AddOfferPrecondition(_, _ string) {}

func formatResource(kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %s}, spec: {%s}}\n", kind, name, VPC, spec)
}

// formatMember returns a member of base and of some other groups. Its address depends on n.
func formatMember(name string, tier, n int, groups string, isEnabled bool) string {
	spec := fmt.Sprintf("tier: tier-%d, addresses: [10.%[1]d.%d.%d], securityGroups: [base, %s], enabled: %t",
		tier, 1+n/200, 1+n%200, groups, isEnabled)
	return formatResource("Attachment", name, spec)
}

func loadResources(t *testing.T, text string) []*model.Resource {
	set, diags := manifest.Load(manifest.Input{Name: "specs", Data: []byte(text)})
	require.False(t, diags.HasErrors(), diags.String())
	return set.Resources
}

// newApplicationGraph returns a VPC with some members in each of the groups web, db and other, and with expectations that hold.
func newApplicationGraph(t *testing.T, members int) *model.Graph {
	openTiers := strings.NewReplacer("acl: acl-0", "acl: default-allow", "acl: acl-1", "acl: default-allow")
	text := openTiers.Replace(Network{VPCs: 1, Tiers: 2}.YAML())
	text += "---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, " +
		"spec: {physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a]}}\n" +
		formatResource("Gateway", "g", "network: public, addresses: [203.0.113.9]") +
		formatResource("SecurityGroup", "base", "rules: [{protocol: tcp, ports: [22]}]") +
		formatResource("SecurityGroup", "db", "rules: [{protocol: tcp, ports: [5432], securityGroups: [web]}]") +
		formatResource("SecurityGroup", "web", "") + formatResource("SecurityGroup", "other", "") +
		formatMember("named", 1, 9000, "db", true) + formatMember("disabled", 0, 9001, "web", false)
	for n := range members {
		text += formatMember(fmt.Sprint("web-", n), 0, n, "web", true) + formatMember(fmt.Sprint("db-", n), 1, n, "db", true) +
			formatMember(fmt.Sprint("other-", n), 1, members+n, "other", true)
	}
	for i, spec := range []string{
		"from: group/web, to: group/db, traffic: tcp 5432, expect: allow",
		"from: group/web, to: group/db, traffic: tcp 23, expect: deny",
		"from: group/base, to: group/base, traffic: tcp 22, expect: allow",
		"from: group/web, to: tier-1, traffic: tcp 22, expect: allow",
		"from: tier-0, to: group/db, traffic: tcp 23, expect: deny",
		"from: group/web, to: named, traffic: tcp 5432, expect: allow",
		"from: outside, to: group/base, traffic: tcp 23, expect: deny",
	} {
		text += formatResource("Expectation", fmt.Sprint("e", i), spec)
	}
	return model.NewGraph(loadResources(t, text)...)
}

// The server's cache hides these reads from the proxy of the other tests.
func TestExpectationsDoNotMakeAChangeAnalyzeAllMembers(t *testing.T) {
	const enough = 10_000_000
	small := newApplicationGraph(t, 5)
	large := newApplicationGraph(t, 300)

	// measure returns the gate's reads that become preconditions, and the steps of its analysis. An empty put deletes web-0.
	measure := func(stored *model.Graph, put string) (reads, steps int) {
		desired := stored.Clone()
		id := model.ID{Kind: model.KindAttachment, VPC: VPC, Name: "web-0"}
		if put == "" {
			desired.Delete(id)
		} else {
			r := loadResources(t, put)[0].ResolveRefs(desired)
			desired.Put(r)
			id = r.ID()
		}

		before := &preconditionView{countingView{Graph: stored}}
		after := &preconditionView{countingView{Graph: desired}}
		ctx, cancel := worklimit.WithLimit(t.Context(), enough)
		defer cancel()
		require.Empty(t, analysis.CheckExpectations(ctx, analysis.Change{VPC: VPC, Before: before, After: after, Changed: []model.ID{id}}))
		require.NoError(t, ctx.Err())

		meter := worklimit.MeterOf(ctx)
		steps = enough
		for meter.Spend(1) {
			steps--
		}
		return before.reads + after.reads, steps
	}

	for name, test := range map[string]struct {
		put            string
		listsOtherEnds bool
	}{
		"attach":                  {put: formatMember("new", 0, 9002, "web", true)},
		"attach disabled":         {put: formatMember("new", 0, 9002, "web", false)},
		"enable":                  {put: formatMember("disabled", 0, 9001, "web", true)},
		"disable":                 {put: formatMember("web-0", 0, 0, "web", false)},
		"join":                    {put: formatMember("db-0", 1, 0, "other", true)},
		"detach":                  {},
		"first member of a class": {put: formatMember("new", 0, 9002, "web, other", true), listsOtherEnds: true},
		"unrelated floating IP":   {put: formatResource("FloatingIP", "f", "address: 203.0.113.21, attachment: other-0")},
		"floating IP":             {put: formatResource("FloatingIP", "f", "address: 203.0.113.21, attachment: db-0"), listsOtherEnds: true},
	} {
		t.Run(name, func(t *testing.T) {
			smallReads, smallSteps := measure(small, test.put)
			largeReads, largeSteps := measure(large, test.put)
			require.Equal(t, smallSteps, largeSteps)
			if !test.listsOtherEnds {
				require.Equal(t, smallReads, largeReads)
			}
		})
	}
}
