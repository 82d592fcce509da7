package reach_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// attachmentDocuments returns an attachment for each host address in a tier.
func attachmentDocuments() (out []string) {
	for _, tier := range []string{"a", "b"} {
		for i, a := range hostAddresses()[tier] {
			out = append(out, marshalDocument("Attachment", "v", fmt.Sprintf("%s-%d", tier, i), object{"tier": tier, "addresses": []netip.Addr{a}}))
		}
	}
	return out
}

func sampleExpectation(p *reach.Policy, from, to string, wanted traffic.Set, includeFree bool, limit int) ([]reach.Sample, int) {
	spec := &model.ExpectationSpec{From: from, To: to, Traffic: wanted, Expect: model.Allow}
	samples, total, err := p.Samples(context.Background(), &model.Resource{Kind: model.KindExpectation, Metadata: model.Metadata{Name: "e", VPC: "v"}, Spec: spec}, includeFree, limit)
	return must(samples, err), total
}

// Each sample must have the correct result, addresses and header, and each result that occurs
// between two endpoints must have a sample.
func TestSamplesAgainstBruteForce(t *testing.T) {
	wanted := traffic.All().Minus(traffic.Ports(traffic.TCP, 3, 4))
	testflag.Check(t, 30, 100, func(t *rapid.T) {
		s := genSmallVPC(t)
		includeFree := rapid.Bool().Draw(t, "free")
		p := s.buildPolicy(t, attachmentDocuments()...)
		passes := func(from, to string, src, dst netip.Addr, k traffic.Packet) bool {
			return s.allows(from, model.Egress, dst, k) && s.allows(to, model.Ingress, src, k)
		}
		type result struct {
			from, to string
			family   traffic.Family
			passes   bool
		}
		sampled := map[result]bool{}
		for _, from := range []string{"", "a", "b"} {
			for _, to := range []string{"", "a", "b"} {
				if from == to {
					continue
				}
				selected, total := sampleExpectation(p, tierEndpoint(from).String(), tierEndpoint(to).String(), wanted, includeFree, 1<<20)
				require.Len(t, selected, total)
				for _, x := range selected {
					require.Equal(t, passes(from, to, x.Src, x.Dst, x.Header), x.Passes, "%s -> %s %+v", from, to, x)
					require.True(t, includeFree || from == "" || slices.Contains(hostAddresses()[from], x.Src), "%+v", x)
					require.True(t, includeFree || to == "" || slices.Contains(hostAddresses()[to], x.Dst), "%+v", x)
					require.True(t, wanted.Contains(x.Header), "%+v", x)
					sampled[result{from, to, x.Header.Family, x.Passes}] = true
				}
				limited, limitedTotal := sampleExpectation(p, tierEndpoint(from).String(), tierEndpoint(to).String(), wanted, includeFree, 3)
				require.Equal(t, total, limitedTotal)
				require.Len(t, limited, min(3, total))
				for _, x := range limited {
					require.Contains(t, selected, x)
				}
			}
		}
		forEachPacket(func(from, to string, src, dst netip.Addr, k traffic.Packet) {
			if wanted.Contains(k) && (!k.Fragment || k.Family != traffic.IPv6) {
				require.True(t, sampled[result{from, to, k.Family, passes(from, to, src, dst, k)}], "%s -> %s %s -> %s %+v", from, to, src, dst, k)
			}
		})
	})
}

func TestSamplesWithinTierPassAndUseDistinctHosts(t *testing.T) {
	deny := &model.ACLSpec{Rules: []model.Rule{}, Defaults: model.ACLDefaults{Ingress: model.Deny, Egress: model.Deny}}
	p := smallVPC{map[string]*model.ACLSpec{"a": deny, "b": deny}}.buildPolicy(t, attachmentDocuments()...)
	selected, _ := sampleExpectation(p, "b", "b", traffic.All().Only(traffic.IPv4), false, 10)
	require.Equal(t, []reach.Sample{
		{Src: netip.MustParseAddr("10.0.0.10"), Dst: netip.MustParseAddr("10.0.0.14"), Header: traffic.Packet{}, Passes: true},
		{Src: netip.MustParseAddr("10.0.0.14"), Dst: netip.MustParseAddr("10.0.0.10"), Header: traffic.Packet{Protocol: 255, Fragment: true}, Passes: true},
	}, selected)
	for _, pair := range [][2]string{{"outside", "192.0.2.1"}, {"outside", "b2"}, {"10.0.0.9", "a"}, {"outside", "fd00::1"}} {
		selected, total := sampleExpectation(p, pair[0], pair[1], traffic.All(), false, 10)
		require.Zero(t, total, "%v: %v", pair, selected)
	}
	selected, total := sampleExpectation(p, "a", "outside", traffic.All(), true, 10)
	require.Len(t, selected, 4, "want two samples for each family: %v", selected)
	require.Equal(t, 4, total)
}
