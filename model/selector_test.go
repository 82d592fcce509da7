package model_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// samplePacket has the fields that a selector can match.
type samplePacket struct {
	direction model.Direction
	protocol  model.Protocol
	port      uint16
	icmp      model.ICMP
	remote    netip.Addr
	groups    []model.ID // that contain remote
}

var sampleGroups = []model.ID{{Kind: model.KindAddressGroup, Name: "g"}, {Kind: model.KindSecurityGroup, Name: "g"}}

// listSamplePackets returns a packet of each class that the results of drawSelector distinguish.
func listSamplePackets() (packets []samplePacket) {
	for text, icmp := range map[string]model.Protocol{
		"10.0.0.1": model.ProtoICMP, "10.0.1.1": model.ProtoICMP, "192.0.2.1": model.ProtoICMP,
		"fd00::1": model.ProtoICMPv6, "fd01::1": model.ProtoICMPv6,
	} {
		for _, groups := range [][]model.ID{nil, sampleGroups[:1], sampleGroups[1:], sampleGroups} {
			for _, protocol := range []model.Protocol{model.ProtoTCP, model.ProtoUDP, icmp} {
				for i := range 12 {
					for _, direction := range []model.Direction{model.Ingress, model.Egress} {
						packets = append(packets,
							samplePacket{direction, protocol, uint16(i), *model.NewICMP(i/3, i%3), netip.MustParseAddr(text), groups})
					}
				}
			}
		}
	}
	return packets
}

func (p samplePacket) isSelectedBy(s model.Selector) bool {
	hasAddress := func(prefix netip.Prefix) bool { return prefix.Contains(p.remote) }
	hasMember := func(id model.ID) bool { return slices.Contains(p.groups, id) }
	for _, remote := range s.Remotes {
		if !slices.ContainsFunc(remote.Prefixes, hasAddress) && !slices.ContainsFunc(remote.Groups, hasMember) {
			return false
		}
	}
	hasPort := func(r model.PortRange) bool { return r.First <= p.port && p.port <= r.Last }
	return s.Direction == p.direction && (s.Protocol == model.ProtoAll || s.Protocol == p.protocol) &&
		(s.Ports == nil || slices.ContainsFunc(s.Ports, hasPort)) &&
		(s.ICMP == nil || s.ICMP.TypeOrAny() == p.icmp.TypeOrAny() && (s.ICMP.CodeOrAny() == -1 || s.ICMP.CodeOrAny() == p.icmp.CodeOrAny()))
}

// drawSelector prefers one protocol, so that two selectors often overlap.
func drawSelector(t *rapid.T, preferred model.Protocol) model.Selector {
	s := model.Selector{
		Direction: rapid.SampledFrom([]model.Direction{model.Ingress, model.Ingress, model.Ingress, model.Egress}).Draw(t, "direction"),
		Protocol:  rapid.SampledFrom([]model.Protocol{preferred, preferred, model.ProtoAll, model.ProtoUDP}).Draw(t, "protocol"),
	}
	bounds := slices.Sorted(slices.Values(rapid.SliceOfNDistinct(rapid.Uint16Range(1, 11), 0, 6, rapid.ID).Draw(t, "ports")))
	for i := 1; i < len(bounds) && s.Protocol.HasPorts(); i += 2 {
		s.Ports = append(s.Ports, model.PortRange{First: bounds[i-1], Last: bounds[i] - 1})
	}
	if s.Protocol.IsICMP() && rapid.Bool().Draw(t, "has type") {
		s.ICMP = model.NewICMP(rapid.IntRange(0, 1).Draw(t, "type"), rapid.IntRange(-1, 1).Draw(t, "code"))
	}
	prefixes := rapid.SampledFrom([]string{"10.0.0.0/24", "10.0.1.0/24", "10.0.0.0/23", "0.0.0.0/0", "fd00::/64", "::/0"})
	remote := model.Remote{
		Prefixes: rapid.SliceOfN(rapid.Map(prefixes, netip.MustParsePrefix), 0, 2).Draw(t, "prefixes"),
		Groups:   rapid.SliceOfN(rapid.SampledFrom(sampleGroups), 0, 1).Draw(t, "groups"),
	}
	if len(remote.Prefixes)+len(remote.Groups) > 0 {
		s.Remotes = []model.Remote{remote}
	}
	return s
}

func TestIntersectSelectsExactlyTheCommonPackets(t *testing.T) {
	packets := listSamplePackets()
	rapid.Check(t, func(t *rapid.T) {
		for _, protocol := range slices.Repeat([]model.Protocol{model.ProtoTCP, model.ProtoICMP, model.ProtoICMPv6}, 4) {
			a, b := drawSelector(t, protocol), drawSelector(t, protocol)
			both, overlap := a.Intersect(b)
			anyCommon := false
			for _, p := range packets {
				common := p.isSelectedBy(a) && p.isSelectedBy(b)
				if common != (overlap && p.isSelectedBy(both)) {
					t.Fatalf("%+v is wrong for %+v", both, p)
				}
				anyCommon = anyCommon || common
			}
			require.Equal(t, anyCommon, overlap)
		}
	})
}
