package lint_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// buildVPC returns a VPC in which tier a uses the rules and tier b allows everything.
func buildVPC(rules []model.Rule, stateless bool) []*model.Resource {
	meta := func(name string) model.Metadata { return model.Metadata{Name: name, VPC: "v"} }
	prefixes := func(texts ...string) (out []netip.Prefix) {
		for _, text := range texts {
			out = append(out, netip.MustParsePrefix(text))
		}
		return out
	}
	tier := func(name, acl string, cidrs []netip.Prefix) *model.Resource {
		spec := &model.TierSpec{CIDRs: cidrs, ACL: acl}
		for _, p := range cidrs {
			spec.GatewayAddresses = append(spec.GatewayAddresses, model.FirstUsable(p))
		}
		return &model.Resource{Kind: model.KindTier, Metadata: meta(name), Spec: spec}
	}
	return []*model.Resource{
		{Kind: model.KindVPC, Metadata: model.Metadata{Name: "v"}, Spec: &model.VPCSpec{CIDRs: prefixes("10.0.0.0/16", "fd00::/48")}},
		tier("a", "l", prefixes("10.0.1.0/24", "fd00:0:0:1::/64")),
		tier("b", model.ACLDefaultAllow, prefixes("10.0.2.0/24", "fd00:0:0:2::/64")),
		{Kind: model.KindACL, Metadata: meta("l"), Spec: &model.ACLSpec{Rules: rules, Stateless: stateless,
			Defaults: model.ACLDefaults{Ingress: model.Deny, Egress: model.Allow}}},
	}
}

func genRule(t *rapid.T, number int) model.Rule {
	r := model.Rule{Number: number,
		Action:    rapid.SampledFrom([]model.Action{model.Allow, model.Allow, model.Deny, model.Reject}).Draw(t, "action"),
		Direction: rapid.SampledFrom([]model.Direction{model.Ingress, model.Ingress, model.Egress}).Draw(t, "direction"),
		Protocol: rapid.SampledFrom([]model.Protocol{
			model.ProtoAll, model.ProtoTCP, model.ProtoTCP, model.ProtoTCP, model.ProtoICMP, "47",
		}).Draw(t, "protocol")}
	if r.Protocol == model.ProtoTCP && rapid.IntRange(0, 3).Draw(t, "with ports") > 0 {
		first := rapid.Uint16Range(1, 6).Draw(t, "first")
		r.Ports = []model.PortRange{{First: first, Last: rapid.Uint16Range(first, 6).Draw(t, "last")}}
	}
	remotes := []string{"0.0.0.0/0", "10.0.2.0/24", "10.0.2.0/25", "10.0.2.128/25", "10.0.0.0/8", "192.0.2.0/24",
		"::/0", "fd00:0:0:2::/64", "10.0.1.0/24", "10.0.9.0/24", "ff00::/8"}
	for _, p := range rapid.SliceOfNDistinct(rapid.SampledFrom(remotes), 0, 2, rapid.ID).Draw(t, "cidrs") {
		r.CIDRs = append(r.CIDRs, netip.MustParsePrefix(p))
	}
	if rapid.IntRange(0, 5).Draw(t, "by tier") == 0 {
		r.Tiers = []string{"b"}
	}
	return r
}

func TestRemovingReportedRulesPreservesReachability(t *testing.T) {
	testflag.SkipIfShort(t, "needs all its random cases")
	seen := map[string]int{}
	// With the usual 100 cases, one of the three warnings may not occur.
	testflag.Check(t, 500, 2000, func(t *rapid.T) { checkRandomACL(t, seen) })
	require.NotZero(t, seen["rule"])
	require.NotZero(t, seen["prefix"])
	require.NotZero(t, seen["fragments"])
}

// checkRandomACL removes each rule or CIDR that is reported as useless, and counts the warnings in
// seen.
func checkRandomACL(t *rapid.T, seen map[string]int) {
	var rules []model.Rule
	for i := range rapid.IntRange(1, 10).Draw(t, "rules") {
		rules = append(rules, genRule(t, i+1))
	}
	stateless := rapid.Bool().Draw(t, "stateless")
	found, err := lint.Check(context.Background(), "v", buildVPC(rules, stateless), nil)
	require.NoError(t, err)
	for _, d := range found {
		changed := slices.Clone(rules)
		i, rest, ok := parseRuleField(d.Field)
		isShadowed := strings.Contains(d.Problem, "this rule has no effect")
		switch {
		case !ok:
			continue
		case isShadowed && rules[i].Action == model.Allow || strings.Contains(d.Problem, "duplicate of") ||
			strings.Contains(d.Problem, "rule never matches"):
			seen["rule"]++
			changed = slices.Delete(changed, i, i+1)
		case isShadowed:
			// Removing the rule must affect only fragments.
			seen["fragments"]++
			for _, c := range diffRules(t, rules, slices.Delete(changed, i, i+1), stateless) {
				require.Regexp(t, ` (ipv[46] )?(tcp|icmp) fragments `, c, d)
			}
			continue
		case strings.HasPrefix(rest, ".cidrs[") && len(rules[i].CIDRs)+len(rules[i].Tiers) > 1:
			seen["prefix"]++
			k, _, _ := parseRuleField("spec.rules" + strings.TrimPrefix(rest, ".cidrs"))
			changed[i].CIDRs = slices.Delete(slices.Clone(rules[i].CIDRs), k, k+1)
		default:
			continue
		}
		require.Empty(t, diffRules(t, rules, changed, stateless), d)
	}
}

// diffRules returns the changes in reachability. It omits unroutable addresses and unused parts of
// the VPC, which package reach treats as outside.
func diffRules(t require.TestingT, before, after []model.Rule, stateless bool) []string {
	a, err := reach.New("v", buildVPC(before, stateless))
	require.NoError(t, err)
	b, err := reach.New("v", buildVPC(after, stateless))
	require.NoError(t, err)
	d := must(reach.Diff(context.Background(), a, b, api.EndpointTier))
	var out []string
	for _, c := range slices.Concat(d.Opens, d.Closes) {
		remote := c.From
		if c.ToEndpoint.Kind == api.EndpointOutside {
			remote = c.To
		}
		if c.Outside && remote != nil && remote.Except == nil && !slices.ContainsFunc(remote.In, isExternal) {
			continue
		}
		out = append(out, c.String())
	}
	return out
}

func isExternal(p netip.Prefix) bool {
	return !netip.MustParsePrefix("10.0.0.0/16").Overlaps(p) && !netip.MustParsePrefix("fd00::/48").Overlaps(p) &&
		!netip.MustParsePrefix("ff00::/8").Overlaps(p)
}

// parseRuleField splits a path such as "spec.rules[3].cidrs" into the index and the rest.
func parseRuleField(field string) (i int, rest string, ok bool) {
	text, ok := strings.CutPrefix(field, "spec.rules[")
	digits, rest, _ := strings.Cut(text, "]")
	i, err := strconv.Atoi(digits)
	return i, rest, ok && err == nil
}

func TestCheckHandlesLargeACL(t *testing.T) {
	testflag.LongOnly(t)
	var rules []model.Rule
	for i := range 5000 {
		port := uint16(1 + i%3000)
		r := model.Rule{Number: i + 1, Action: model.Allow, Direction: model.Ingress, Protocol: model.ProtoTCP,
			Ports: []model.PortRange{{First: port, Last: port}}}
		if i%3 == 0 {
			r.CIDRs = []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.2.%d/32", i%256))}
		}
		if i%7 == 0 {
			r.Action = model.Deny
		}
		rules = append(rules, r)
	}
	found, err := lint.Check(context.Background(), "v", buildVPC(rules, false), nil)
	require.NoError(t, err)
	require.NotEmpty(t, found)
}

// must returns the result of a query that can fail only if its context ends.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
