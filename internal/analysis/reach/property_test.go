package reach_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

type object = map[string]any

// smallVPC is a VPC with two small tiers, a and b. acls holds the ACL of each tier.
type smallVPC struct{ acls map[string]*model.ACLSpec }

func tierPrefixes() map[string][]string {
	return map[string][]string{"a": {"10.0.0.0/29", "fd00::/125"}, "b": {"10.0.0.8/29"}}
}

func marshalDocument(kind, vpc, name string, spec any) string {
	meta := object{"name": name}
	if vpc != "" {
		meta["vpc"] = vpc
	}
	text, err := json.Marshal(object{"apiVersion": model.APIVersion, "kind": kind, "metadata": meta, "spec": spec})
	if err != nil {
		panic(err)
	}
	return string(text)
}

func (s smallVPC) buildPolicy(t require.TestingT, extra ...string) *reach.Policy {
	input := marshalDocument("VPC", "", "v", object{"cidrs": []string{"10.0.0.0/8", "fd00::/64"}})
	for _, tier := range []string{"a", "b"} {
		acl := "acl-" + tier
		if s.acls["a"] == s.acls["b"] {
			acl = "acl-a"
		}
		input += "\n---\n" + marshalDocument("Tier", "v", tier, object{"cidrs": tierPrefixes()[tier], "acl": acl})
		if acl == "acl-"+tier {
			input += "\n---\n" + marshalDocument("ACL", "v", acl, s.acls[tier])
		}
	}
	for _, document := range extra {
		input += "\n---\n" + document
	}
	return loadPolicy(t, manifest.Input{Name: "small", Data: []byte(input)})
}

func genSmallVPC(t *rapid.T) smallVPC {
	s := smallVPC{map[string]*model.ACLSpec{}}
	for _, tier := range []string{"a", "b"} {
		spec := &model.ACLSpec{Stateless: rapid.IntRange(0, 2).Draw(t, "stateless") == 0, Rules: []model.Rule{},
			Defaults: model.ACLDefaults{Ingress: genAction(t), Egress: genAction(t)}}
		for i := range rapid.IntRange(0, 6).Draw(t, "rules") {
			spec.Rules = append(spec.Rules, genRule(t, 10*i+10))
		}
		s.acls[tier] = spec
	}
	if rapid.IntRange(0, 3).Draw(t, "shared") == 0 {
		s.acls["b"] = s.acls["a"]
	}
	return s
}

func genAction(t *rapid.T) model.Action {
	return rapid.SampledFrom([]model.Action{model.Allow, model.Allow, model.Deny, model.Reject}).Draw(t, "action")
}

func genRule(t *rapid.T, number int) model.Rule {
	r := model.Rule{Number: number, Action: genAction(t),
		Direction: rapid.SampledFrom([]model.Direction{model.Ingress, model.Egress}).Draw(t, "direction"),
		Protocol: rapid.SampledFrom([]model.Protocol{
			model.ProtoAll, model.ProtoTCP, model.ProtoTCP, model.ProtoUDP, model.ProtoICMP, "47",
		}).Draw(t, "protocol")}
	remotes := []string{"10.0.0.0/29", "10.0.0.8/29", "10.0.0.8/30", "10.0.0.2/31", "10.0.0.10/32", "0.0.0.0/0", "10.0.0.0/28", "192.0.2.0/24",
		"fd00::/126", "::/0"}
	if r.Protocol == model.ProtoICMP {
		remotes = remotes[:8]
		if rapid.Bool().Draw(t, "typed") {
			r.ICMP = model.NewICMP(rapid.SampledFrom([]int{0, 8}).Draw(t, "type"), rapid.SampledFrom([]int{-1, 0}).Draw(t, "code"))
		}
	}
	if r.Protocol.HasPorts() {
		for range rapid.IntRange(0, 2).Draw(t, "ranges") {
			first := rapid.Uint16Range(1, 7).Draw(t, "first")
			r.Ports = append(r.Ports, model.PortRange{First: first, Last: rapid.Uint16Range(first, 7).Draw(t, "last")})
		}
	}
	for _, p := range rapid.SliceOfNDistinct(rapid.SampledFrom(remotes), 0, 3, rapid.ID).Draw(t, "cidrs") {
		r.CIDRs = append(r.CIDRs, netip.MustParsePrefix(p))
	}
	if rapid.IntRange(0, 4).Draw(t, "tiers") == 0 {
		r.Tiers = []string{rapid.SampledFrom([]string{"a", "b"}).Draw(t, "tier")}
	}
	return r
}

// hostAddresses returns the host addresses of each tier. The key "" holds external addresses.
func hostAddresses() map[string][]netip.Addr {
	out := map[string][]netip.Addr{"": {netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("10.0.0.16"), netip.MustParseAddr("fd00::9")}}
	for i := range 5 {
		out["a"] = append(out["a"], netip.AddrFrom4([4]byte{10, 0, 0, byte(2 + i)}), netip.MustParseAddr(fmt.Sprintf("fd00::%d", 2+i)))
		out["b"] = append(out["b"], netip.AddrFrom4([4]byte{10, 0, 0, byte(10 + i)}))
	}
	return out
}

func sampleHeaders(f traffic.Family) (out []traffic.Packet) {
	for _, p := range []uint8{0, traffic.ICMP, traffic.TCP, traffic.UDP, 47, traffic.ICMPv6} {
		out = append(out, traffic.Packet{Family: f, Protocol: p, Fragment: true}, traffic.Packet{Family: f, Protocol: p})
		switch {
		case traffic.HasPorts(p):
			for port := range uint16(8) {
				out = append(out, traffic.Packet{Family: f, Protocol: p, Port: port})
			}
		case p == traffic.ICMP && f == traffic.IPv4:
			out = append(out, traffic.Packet{Family: f, Protocol: p, Type: 8}, traffic.Packet{Family: f, Protocol: p, Type: 8, Code: 1})
		}
	}
	return out
}

// allows is the reference implementation: it evaluates a tier's ACL rule by rule.
func (s smallVPC) allows(tier string, d model.Direction, remote netip.Addr, k traffic.Packet) bool {
	if tier == "" {
		return true
	}
	spec := s.acls[tier]
	for _, r := range spec.Rules {
		if r.Direction == d && matchesRemote(r, remote) && matchesHeader(r, k) {
			return r.Action == model.Allow
		}
	}
	if d == model.Egress {
		return spec.Defaults.Egress == model.Allow
	}
	return spec.Defaults.Ingress == model.Allow
}

func matchesRemote(r model.Rule, remote netip.Addr) bool {
	in := len(r.CIDRs) == 0 && len(r.Tiers) == 0
	for _, p := range r.CIDRs {
		in = in || p.Contains(remote)
	}
	for _, tier := range r.Tiers {
		for _, p := range tierPrefixes()[tier] {
			in = in || netip.MustParsePrefix(p).Contains(remote)
		}
	}
	return in
}

func matchesHeader(r model.Rule, k traffic.Packet) bool {
	number := map[model.Protocol]uint8{model.ProtoTCP: 6, model.ProtoUDP: 17, model.ProtoICMP: 1, "47": 47}[r.Protocol]
	switch {
	case r.Protocol == model.ProtoAll:
		return true
	case k.Protocol != number || r.Protocol == model.ProtoICMP && k.Family == traffic.IPv6:
		return false
	case len(r.Ports) == 0 && r.ICMP == nil:
		return true
	case k.Fragment:
		return r.Action != model.Allow
	case r.ICMP != nil:
		return r.ICMP.TypeOrAny() == int(k.Type) && (r.ICMP.CodeOrAny() < 0 || r.ICMP.CodeOrAny() == int(k.Code))
	}
	return slices.ContainsFunc(r.Ports, func(p model.PortRange) bool { return p.First <= k.Port && k.Port <= p.Last })
}

func tierEndpoint(tier string) api.Endpoint {
	if tier == "" {
		return api.Endpoint{Kind: api.EndpointOutside}
	}
	return api.Endpoint{Kind: api.EndpointTier, Name: tier}
}

// forEachPacket visits the sample headers between all hosts of different endpoints.
func forEachPacket(visit func(from, to string, src, dst netip.Addr, k traffic.Packet)) {
	all := hostAddresses()
	for _, from := range []string{"", "a", "b"} {
		for _, to := range []string{"", "a", "b"} {
			for _, src := range all[from] {
				for _, dst := range all[to] {
					if from == to || src.Is4() != dst.Is4() {
						continue
					}
					f := traffic.IPv4
					if src.Is6() {
						f = traffic.IPv6
					}
					for _, k := range sampleHeaders(f) {
						visit(from, to, src, dst, k)
					}
				}
			}
		}
	}
}

func TestReachAgainstBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := genSmallVPC(t)
		r, err := s.buildPolicy(t).Reach(context.Background(), reach.Options{})
		require.NoError(t, err)
		forEachPacket(func(from, to string, src, dst netip.Addr, k traffic.Packet) {
			want := s.allows(from, model.Egress, dst, k) && s.allows(to, model.Ingress, src, k)
			if _, got := r.Find(tierEndpoint(from), tierEndpoint(to)).Part(src, dst, k); got != want {
				t.Fatalf("%s -> %s, %s -> %s %+v: allowed = %v, want %v\n%s", from, to, src, dst, k, got, want, view.FormatReachRuleTable(r))
			}
		})
		// No part may appear twice.
		for _, p := range r.Paths {
			texts := map[string]bool{}
			for _, part := range p.Parts {
				text, err := json.Marshal(part)
				require.NoError(t, err)
				require.False(t, texts[string(text)], "duplicate part: %s", text)
				texts[string(text)] = true
			}
		}
	})
}

// Each address must be in exactly one class, which maps each header to the first matching rule.
func TestClassifyRemotesAgainstBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := genSmallVPC(t)
		p := s.buildPolicy(t)
		spec := s.acls["a"]
		firstMatch := func(d model.Direction, remote netip.Addr, k traffic.Packet) int {
			return slices.IndexFunc(spec.Rules, func(r model.Rule) bool { return r.Direction == d && matchesRemote(r, remote) && matchesHeader(r, k) })
		}
		for d, reverse := range map[model.Direction]model.Direction{model.Ingress: model.Egress, model.Egress: model.Ingress} {
			classes := p.ClassifyRemotes("acl-a", d)
			for _, remote := range slices.Concat(hostAddresses()[""], hostAddresses()["a"], hostAddresses()["b"]) {
				containing := slices.DeleteFunc(slices.Clone(classes), func(c reach.RemoteClass) bool { return !c.Addresses.Contains(remote) })
				require.Len(t, containing, 1)
				require.Equal(t, remote.Is6(), containing[0].Family == traffic.IPv6)
				for _, k := range sampleHeaders(containing[0].Family) {
					require.Equal(t, firstMatch(d, remote, k), containing[0].Rules.At(k.Point()), "%s %s %+v", d, remote, k)
					if spec.Stateless {
						require.Equal(t, firstMatch(reverse, remote, k), containing[0].ReverseRules.At(k.Point()), "reverse of %s %s %+v", d, remote, k)
					}
				}
			}
		}
	})
}

func TestDiffAgainstBruteForce(t *testing.T) {
	testflag.Check(t, 30, 100, func(t *rapid.T) {
		before, after := genSmallVPC(t), genSmallVPC(t)
		if rapid.Bool().Draw(t, "change only one ACL") {
			after.acls = map[string]*model.ACLSpec{"a": before.acls["a"], "b": after.acls["b"]}
		}
		d := must(reach.Diff(context.Background(), before.buildPolicy(t), after.buildPolicy(t), api.EndpointTier))
		old, err := before.buildPolicy(t).Reach(context.Background(), reach.Options{})
		require.NoError(t, err)
		now, err := after.buildPolicy(t).Reach(context.Background(), reach.Options{})
		require.NoError(t, err)
		passes := func(s smallVPC, from, to string, src, dst netip.Addr, k traffic.Packet) bool {
			return s.allows(from, model.Egress, dst, k) && s.allows(to, model.Ingress, src, k)
		}
		forEachPacket(func(from, to string, src, dst netip.Addr, k traffic.Packet) {
			was, is := passes(before, from, to, src, dst, k), passes(after, from, to, src, dst, k)
			countMatches := func(changes []api.ReachChange, wantRules bool) int {
				n := 0
				for _, c := range changes {
					if c.FromEndpoint == tierEndpoint(from) && c.ToEndpoint == tierEndpoint(to) && c.Packets.Contains(src, dst, k) {
						require.Equal(t, wantRules, len(c.By) > 0)
						require.Equal(t, from == "" || to == "", c.Outside)
						n++
					}
				}
				return n
			}
			opens, closes := countMatches(d.Opens, true), countMatches(d.Closes, true)
			require.Equal(t, !was && is, opens == 1, "%s -> %s: %s -> %s %+v\n%s", from, to, src, dst, k, d)
			require.Equal(t, was && !is, closes == 1, "%s -> %s: %s -> %s %+v\n%s", from, to, src, dst, k, d)
			require.LessOrEqual(t, opens+closes, 1)
			x, xPasses := old.Find(tierEndpoint(from), tierEndpoint(to)).Part(src, dst, k)
			y, yPasses := now.Find(tierEndpoint(from), tierEndpoint(to)).Part(src, dst, k)
			require.Equal(t, xPasses && yPasses && x.Replies != y.Replies, countMatches(d.Replies, false) == 1)
		})
	})
}

func TestEquivalentRulesProduceSameOutput(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := genSmallVPC(t)
		rewritten := smallVPC{map[string]*model.ACLSpec{}}
		for tier, spec := range s.acls {
			other := &model.ACLSpec{Rules: []model.Rule{}, Defaults: spec.Defaults, Stateless: spec.Stateless}
			for _, r := range spec.Rules {
				split := []model.Rule{r}
				if len(r.Tiers) == 0 && len(r.CIDRs) > 0 {
					split = nil
					for _, p := range slices.Backward(r.CIDRs) {
						single := r
						single.CIDRs = []netip.Prefix{p}
						split = append(split, single, single)
					}
				}
				other.Rules = append(other.Rules, split...)
			}
			for i := range other.Rules {
				other.Rules[i].Number = i + 1
			}
			rewritten.acls[tier] = other
		}
		want, err := s.buildPolicy(t).Reach(context.Background(), reach.Options{})
		require.NoError(t, err)
		got, err := rewritten.buildPolicy(t).Reach(context.Background(), reach.Options{})
		require.NoError(t, err)
		require.Equal(t, view.FormatReachTable(want), view.FormatReachTable(got))
		require.Empty(t, must(reach.Diff(context.Background(), s.buildPolicy(t), rewritten.buildPolicy(t), api.EndpointTier)).String())
	})
}
