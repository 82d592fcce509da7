package oracle_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// Each VPC of a scenario calls the public addresses and the routed tiers of the other.
func TestTraceToNeighborAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 40, 200, func(f *fixture) {
		in := f.buildTraceInput()
		for _, p := range f.drawCallsToNeighbor() {
			paths := f.network.FollowToNeighbors(f.actual.Ask(p).Regular)
			i := slices.IndexFunc(paths, func(path oracle.Path) bool { return path.Neighbor != nil })
			if i < 0 {
				continue
			}

			f.checkTrace(in, p, seen)
			f.checkHiddenNeighbor(in, p, paths[i].Neighbor.Name)
			seen[fmt.Sprintf("arrives: %t, translated: %t", paths[i].Arrives(), paths[i].Translated)]++
		}
	})
	seen.require(t, "arrives: true, translated: true", "arrives: false, translated: true", "arrives: true, translated: false")
}

// drawCallsToNeighbor returns some packets from the VPC's guests to each frontend and each guest of the other VPC.
func (f *fixture) drawCallsToNeighbor() (packets []oracle.Packet) {
	const packetsPerAddress = 8
	other := f.otherVPC()
	for _, dst := range slices.Concat(other.ListFrontends(), other.ListHosts()) {
		for range packetsPerAddress {
			if src := oracle.PickInFamily(f.rand, f.actual.ListHosts(), dst); src.IsValid() {
				packets = append(packets, other.DrawPacket(f.rand, src, dst))
			}
		}
	}
	return packets
}

// otherVPC returns the scenario's second VPC, whether or not it is a peer.
func (f *fixture) otherVPC() *oracle.VPC {
	return f.network[f.scenario.VPCs[1-slices.Index(f.scenario.VPCs, f.actual.Name)]]
}

// checkHiddenNeighbor checks that a caller who may not view the neighbor gets no verdict, and nothing from that VPC.
func (f *fixture) checkHiddenNeighbor(in trace.Input, p oracle.Packet, neighbor string) {
	in.CanView = func(vpc string) bool { return vpc != neighbor }
	report, err := trace.Trace(f.t.Context(), in, api.TraceQuery{From: p.Src.String(), To: p.Dst.String(), Traffic: p.Traffic().String()})
	require.NoError(f.t, err, p)
	require.True(f.t, report.Unknown, p)
	require.False(f.t, report.Reachable, p)

	for _, path := range report.Paths {
		require.Equal(f.t, api.TraceEndpoint{Address: p.Dst.String()}, path.To, p)
	}
}

// checkReplyFromNeighbor describes how the reply of a trace differs from that of a path which arrives in a
// neighbor. It returns "" if it does not. p is the packet before any NAT.
func checkReplyFromNeighbor(path oracle.Path, p oracle.Packet, traced api.TracePath) string {
	received, hasReply := p.Reply()
	sent, _ := path.Packet.Reply()
	hasOwnAddresses := slices.Contains(path.Sender.Addresses, p.Src) && path.Diversion == oracle.NotDiverted
	if !hasReply || !hasOwnAddresses {
		return ""
	}

	passes := oracle.AllowsReply(nil, path.Receiver.Tier, sent) && oracle.AllowsReply(path.Sender.Tier, nil, received)
	if traced.Reply == nil || traced.Reply.Passes != passes {
		return fmt.Sprintf("want a reply from the neighbor that passes: %t", passes)
	}
	return ""
}
