package reach_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	manyTiers = 200
	manyRules = 5000
)

// buildLargeVPC returns a VPC with manyTiers tiers and a total of manyRules rules.
func buildLargeVPC(tiersPerACL int) []*model.Resource {
	random := rand.New(rand.NewPCG(1, 0))
	name := func(i int) string { return fmt.Sprintf("t%03d", i) }
	prefix := func(i int) netip.Prefix { return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i), 0}), 24) }
	prefix6 := func(i int) netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 7: byte(i)}), 64)
	}
	var all []*model.Resource
	acls := manyTiers / tiersPerACL
	for i := range manyTiers {
		spec := &model.TierSpec{CIDRs: []netip.Prefix{prefix(i), prefix6(i)}, ACL: fmt.Sprintf("l%03d", i%acls)}
		for _, p := range spec.CIDRs {
			spec.GatewayAddresses = append(spec.GatewayAddresses, model.FirstUsable(p))
		}
		all = append(all, &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{Name: name(i), VPC: "v"}, Spec: spec})
	}
	for i := range acls {
		spec := &model.ACLSpec{Defaults: model.ACLDefaults{Ingress: model.Deny, Egress: model.Allow}}
		for k := range manyRules / acls {
			r := model.Rule{Number: k + 1, Action: model.Allow, Direction: model.Ingress, Protocol: model.ProtoTCP}
			first := uint16(1 + random.IntN(60000))
			r.Ports = []model.PortRange{{First: first, Last: first + uint16(random.IntN(3))}}
			if random.IntN(4) == 0 {
				r.Action = model.Deny
			}
			if random.IntN(4) == 0 {
				r.Direction = model.Egress
			}
			remote := random.IntN(manyTiers)
			switch random.IntN(4) {
			case 0:
				r.Tiers = []string{name(remote), name((remote + 1) % manyTiers)}
			case 1:
				r.CIDRs = []netip.Prefix{netip.PrefixFrom(prefix(remote).Addr(), 20+random.IntN(13)).Masked()}
			case 2:
				r.CIDRs = []netip.Prefix{prefix6(remote), netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(remote)}), 32)}
			}
			spec.Rules = append(spec.Rules, r)
		}
		all = append(all, &model.Resource{Kind: model.KindACL, Metadata: model.Metadata{Name: fmt.Sprintf("l%03d", i), VPC: "v"}, Spec: spec})
	}
	return all
}

func reachLarge(t require.TestingT, resources []*model.Resource) *api.ReachResult {
	p, err := reach.New("v", resources)
	require.NoError(t, err)
	r, err := p.Reach(context.Background(), reach.Options{})
	require.NoError(t, err)
	return r
}

func TestReachHandlesLargeVPC(t *testing.T) {
	testflag.LongOnly(t)
	r := reachLarge(t, buildLargeVPC(1))
	require.Greater(t, len(r.Paths), manyTiers)
	require.NotEmpty(t, view.FormatReachTable(r))
}

// runWithSharedACLs runs a benchmark with different numbers of tiers per ACL.
func runWithSharedACLs(b *testing.B, run func(b *testing.B, tiersPerACL int)) {
	for _, tiersPerACL := range []int{1, 10, 20, manyTiers} {
		b.Run(fmt.Sprintf("%d-tiers-%d-rules-%d-acls", manyTiers, manyRules, manyTiers/tiersPerACL), func(b *testing.B) {
			b.ReportAllocs()
			run(b, tiersPerACL)
		})
	}
}

func BenchmarkReach(b *testing.B) {
	runWithSharedACLs(b, func(b *testing.B, tiersPerACL int) {
		resources := buildLargeVPC(tiersPerACL)
		for b.Loop() {
			reachLarge(b, resources)
		}
	})
}

// BenchmarkDiff removes a fifth of the rules of one ACL.
func BenchmarkDiff(b *testing.B) {
	runWithSharedACLs(b, func(b *testing.B, tiersPerACL int) {
		before, err := reach.New("v", buildLargeVPC(tiersPerACL))
		require.NoError(b, err)
		changed := buildLargeVPC(tiersPerACL)
		for _, r := range changed {
			if spec, ok := r.Spec.(*model.ACLSpec); ok && r.Metadata.Name == "l000" {
				spec.Rules = spec.Rules[:len(spec.Rules)*4/5]
			}
		}
		after, err := reach.New("v", changed)
		require.NoError(b, err)
		for b.Loop() {
			must(reach.Diff(context.Background(), before, after, api.EndpointTier))
		}
	})
}

// BenchmarkVerify verifies one expectation for each tier, with another tier or outside as the
// source.
func BenchmarkVerify(b *testing.B) {
	runWithSharedACLs(b, func(b *testing.B, tiersPerACL int) {
		p, err := reach.New("v", buildLargeVPC(tiersPerACL))
		require.NoError(b, err)
		var expectations []*model.Resource
		for i := range manyTiers {
			spec := &model.ExpectationSpec{From: "outside", To: fmt.Sprintf("t%03d", i), Traffic: traffic.Protocol(traffic.UDP), Expect: model.Deny}
			if i%2 == 0 {
				spec.From, spec.Traffic = "t001", traffic.Ports(traffic.TCP, 1, 1023)
			}
			meta := model.Metadata{Name: fmt.Sprintf("e%d", i), VPC: "v"}
			expectations = append(expectations, &model.Resource{Kind: model.KindExpectation, Metadata: meta, Spec: spec})
		}
		for b.Loop() {
			must(p.Verify(context.Background(), expectations))
		}
	})
}
