package trace

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// A packet that leaves a gateway has not arrived yet if another VPC, the neighbor, has its destination as a public
// address or in a routed tier. As across a peering, such a packet is traced in two halves:
//
//	web-1 --> router shop --> gateway --> | --> gateway --> router bank --> db-1
//	        the local half, by t          |   the remote half, by t.neighbor.tracer
//
// A peer has agreed to the peering, so the caller learns its name and its verdict. A neighbor has agreed to
// nothing. If the caller may not view the neighbor, its rows are not read, and the outcome is unknown.

// neighbor is the other VPC that has the destination of a query.
type neighbor struct {
	kind   neighborKind
	tracer *tracer  // set for neighborVisible
	entry  *gateway // set for neighborVisible: the neighbor's gateway at which the packets arrive
	reason string   // set for neighborAbsent: why nobody has the address
}

type neighborKind int

const (
	neighborVisible neighborKind = iota
	neighborHidden               // the caller may not view the VPC
	neighborAbsent               // the address is free in the pools of an external network, or is private but sent to the internet
)

// loadNeighbor sets t.neighbor if the destination is behind a gateway, and only another VPC can have it.
func (t *tracer) loadNeighbor(in Input, destination string) error {
	to, _ := netip.ParseAddr(destination) // a name parses to the zero address, which no gateway leads to
	to = to.Unmap()
	exit := t.findGatewayTo(to)
	if _, isOwn := t.frontends[to]; isOwn || exit == nil {
		return nil
	}

	if reason := t.table.ExplainDeadEnd(to); reason != "" {
		t.neighbor = &neighbor{kind: neighborAbsent, reason: reason}
		return nil
	}

	found, err := in.FindNeighbor(exit.Gateway, to)
	if err != nil {
		return err
	}
	if found == (model.Neighbor{}) {
		if _, isInPool := model.FindPoolClaim(t.graph, t.vpc, to); isInPool {
			t.neighbor = &neighbor{kind: neighborAbsent, reason: reach.DescribeFreePoolAddress(to)}
		}
		return nil
	}
	if in.CanView != nil && !in.CanView(found.VPC) {
		t.neighbor = &neighbor{kind: neighborHidden}
		return nil
	}

	remoteInput, err := in.LoadVPC(found.VPC)
	if err != nil {
		return err
	}
	remote, err := newTracer(remoteInput)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(remote.gateways, func(g *gateway) bool { return g.Spec.Network == found.Network })
	if i < 0 {
		return reject.Query(fmt.Sprintf("cannot trace: VPC %s has the address %s, but no gateway on its network", found.VPC, to),
			"check that VPC with ovn-vpc drift")
	}
	t.neighbor = &neighbor{kind: neighborVisible, tracer: remote, entry: remote.gateways[i]}
	return nil
}

// hasVisibleNeighbor reports whether the paths go on in a neighbor.
func (t *tracer) hasVisibleNeighbor() bool {
	return t.neighbor != nil && t.neighbor.kind == neighborVisible
}

// traceToNeighbor returns the paths of a packet to t.neighbor.
func (t *tracer) traceToNeighbor(src, dst host, h traffic.Packet) ([]*walk, error) {
	halves, err := t.traceInVPC(src, dst, h)
	if err != nil {
		return nil, err
	}

	var walks []*walk
	for _, local := range halves {
		leavesGateway := local.Outcome == api.OutcomeForwarded && !local.IsForwardedToNextHop()
		switch {
		case !leavesGateway:
			walks = append(walks, local)
		case t.neighbor.kind == neighborHidden:
			walks = append(walks, endOutside(local, api.OutcomeUnknown, "the address belongs to a VPC that you may not view"))
		case t.neighbor.kind == neighborAbsent:
			walks = append(walks, endOutside(local, api.OutcomeNoHost, t.neighbor.reason))
		default:
			joined, err := t.neighbor.continueWalk(local, h)
			if err != nil {
				return nil, err
			}
			walks = append(walks, joined...)
		}
	}
	return walks, nil
}

// endOutside returns the path of a packet that leaves a gateway, but is not known to arrive.
func endOutside(local *walk, outcome api.Outcome, reason string) *walk {
	w := &walk{TracePath: local.TracePath, packet: local.packet, halves: []*walk{local}, choices: local.choices}
	w.Passes = false
	w.Outcome = outcome
	w.Reply = nil
	w.Hops = append(slices.Clone(local.Hops), api.TraceHop{
		Location: string(api.EndpointOutside),
		Verdict:  string(outcome),
		Text:     reason,
	})
	return w
}

// continueWalk returns the whole paths of a packet that has left the sender's VPC: one for each backend or holder.
func (n *neighbor) continueWalk(local *walk, h traffic.Packet) ([]*walk, error) {
	sent := local.verdict.Packet // after source NAT
	receivers, err := n.tracer.resolveDestination(sent.Dst)
	if err != nil {
		return nil, err
	}

	var walks []*walk
	client := host{kind: hostExternal, addr: sent.Src, gateway: n.entry}
	for _, receiver := range receivers {
		halves, err := n.tracer.traceInVPC(client, n.tracer.selectService(receiver, h), h)
		if err != nil {
			return nil, err
		}

		for _, remote := range halves {
			remote.setVPC(n.tracer.vpc)
			w := joinHalves(local, remote, false)
			w.Target = remote.Target
			w.backends = remote.backends
			walks = append(walks, w)
		}
	}
	return walks, nil
}

// countBackends returns the number of backends of the service that a destination has in this VPC or in the neighbor.
func (t *tracer) countBackends(dst host) int {
	if t.hasVisibleNeighbor() {
		return t.neighbor.tracer.frontends[dst.addr].frontend.backends
	}
	return dst.frontend.backends
}
