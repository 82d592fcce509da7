package oracle_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// Each address must be in exactly one class, which maps each header to the first matching rule.
func TestRemoteClassesAgreeWithOracle(t *testing.T) {
	forEachVPC(t, 10, 100, func(f *fixture) {
		for _, tier := range f.actual.Tiers {
			f.checkRemoteClasses(tier, model.Ingress, model.Egress)
			f.checkRemoteClasses(tier, model.Egress, model.Ingress)
		}
	})
}

func (f *fixture) checkRemoteClasses(tier *oracle.Tier, direction, reverse model.Direction) {
	classes := f.policy.ClassifyRemotes(f.t.Context(), tier.ACLName, direction)
	findRule := func(d model.Direction, p oracle.Packet) int {
		number := tier.Decide(d, p).Rule
		return slices.IndexFunc(tier.ACL.Rules, func(r model.Rule) bool { return r.Number == number })
	}
	for _, remote := range f.boundaries {
		containing := slices.DeleteFunc(slices.Clone(classes), func(c reach.RemoteClass) bool { return !c.Addresses.Contains(remote) })
		require.Len(f.t, containing, 1, remote)
		class := containing[0]
		for range 10 {
			p := oracle.NewPacket(remote, remote, oracle.DrawHeader(f.rand, remote))
			isWrong := class.Family != p.Header.Family || class.Rules.At(p.Header.Point()) != findRule(direction, p)
			isWrongInReverse := tier.ACL.Stateless && class.ReverseRules.At(p.Header.Point()) != findRule(reverse, p)
			if isWrong || isWrongInReverse {
				f.t.Fatalf("%s: wrong %s rule of ACL %s", p, direction, tier.ACLName)
			}
		}
	}
}

func TestEquivalentRulesProduceSameOutput(t *testing.T) {
	forEachVPC(t, 10, 100, func(f *fixture) {
		resources := slices.Clone(f.graph.All())
		for i, r := range resources {
			if spec, ok := r.Spec.(*model.ACLSpec); ok {
				resources[i] = r.WithSpec(splitRules(spec))
			}
		}
		rewritten, err := reach.New(f.actual.Name, resources)
		require.NoError(f.t, err)
		want, err := f.policy.Reach(f.t.Context(), reach.Options{})
		require.NoError(f.t, err)
		got, err := rewritten.Reach(f.t.Context(), reach.Options{})
		require.NoError(f.t, err)
		require.Equal(f.t, view.FormatReachTable(want), view.FormatReachTable(got))
		diff, err := reach.Diff(f.t.Context(), f.policy, rewritten, api.EndpointTier)
		require.NoError(f.t, err)
		require.True(f.t, diff.Empty(), "%+v", diff)
	})
}

// splitRules returns an equivalent ACL in which each prefix has two rules of its own, in reverse order.
func splitRules(spec *model.ACLSpec) *model.ACLSpec {
	split := &model.ACLSpec{Rules: []model.Rule{}, Defaults: spec.Defaults, Stateless: spec.Stateless}
	for _, rule := range spec.Rules {
		if len(rule.CIDRs) == 0 {
			split.Rules = append(split.Rules, rule)
		}
		for _, p := range slices.Backward(rule.CIDRs) {
			rule.CIDRs = []netip.Prefix{p}
			split.Rules = append(split.Rules, rule, rule)
		}
	}
	for i := range split.Rules {
		split.Rules[i].Number = i + 1
	}
	return split
}
