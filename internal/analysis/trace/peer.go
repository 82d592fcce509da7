package trace

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A packet that crosses a peering is traced in two halves, each by the tracer of its own VPC. For a query in
// the VPC "shop", tracePacket calls traceAcrossPeering, which joins these halves:
//
//	web-1 --> router shop --> | --> router bank --> db-1
//	   the local half, by t   |   the remote half, by t.peer
//
// The local half never sees the peer's rows. If the caller may not view "bank", it is therefore enough to
// replace the remote half by "allowed by VPC bank" or "denied by VPC bank".

// findPeer returns the VPC to which an address is routed, or "".
func (t *tracer) findPeer(destination netip.Addr) string {
	entry, _ := t.table.Lookup(destination)
	return model.PeerOf(entry.Owner)
}

// loadPeer sets t.peer if the destination is an address of a peer, or else if a peer can send from the source.
func (t *tracer) loadPeer(ctx context.Context, in Input, source, destination string) error {
	// A name parses to the zero address, which has no route.
	from, _ := netip.ParseAddr(source)
	to, _ := netip.ParseAddr(destination)
	name := t.findPeer(to.Unmap())
	for _, entry := range t.table.Senders(from.Unmap()).Entries {
		name = cmp.Or(name, model.PeerOf(entry.Owner))
	}
	if name == "" {
		return nil
	}

	t.hidesPeer = in.CanView != nil && !in.CanView(name)
	remote, err := in.LoadVPC(name)
	if err == nil {
		t.peer, err = newTracer(remote)
	}
	if err == nil {
		err = cmp.Or(t.checkPeeringRows(t.peer), t.peer.checkPeeringRows(t))
	}
	return cmp.Or(ctx.Err(), t.redactError(name, err))
}

// redactError replaces an error that may name the resources of a hidden peer.
func (t *tracer) redactError(peer string, err error) error {
	if err != nil && t.hidesPeer {
		return reject.Query("cannot trace across the peering with VPC "+peer, "ask an administrator to run the trace")
	}
	return err
}

// checkPeeringRows is like checkRows for the VPC's side of a peering. Either VPC may own the transit switch.
func (t *tracer) checkPeeringRows(peer *tracer) error {
	id := model.VPCID(t.vpc)
	port := translate.PeeringSwitchPortName(t.vpc, peer.vpc)
	localErr := t.checkRow(id, nbdb.LogicalSwitchPortTable, port)
	if localErr != nil && peer.checkRow(id, nbdb.LogicalSwitchPortTable, port) != nil {
		return localErr
	}
	return t.checkRow(id, nbdb.LogicalRouterPortTable, translate.PeeringPortName(t.vpc, peer.vpc))
}

// traceAcrossPeering returns the paths of a packet from or to t.peer.
func (t *tracer) traceAcrossPeering(src, dst host, h traffic.Packet) ([]*walk, error) {
	local, err := t.traceInVPC(src, dst, h)
	if err != nil {
		return nil, err
	}

	inbound := src.kind == hostPeer
	var remote []*walk
	if inbound {
		remote, err = t.peer.traceToPeer(t.vpc, src.addr, dst.addr, h)
	} else {
		remote, err = t.peer.traceFromPeer(t.vpc, src.addr, dst.addr, h)
	}
	if err != nil {
		return nil, t.redactError(t.peer.vpc, err)
	}

	// If the address has another regular user, it is no failure that no guest of the peer sends from it.
	if src.peer.optional {
		remote = slices.DeleteFunc(remote, func(w *walk) bool { return w.noSender })
	}
	if t.hidesPeer {
		remote = t.peer.redactWalks(remote)
	}

	var walks []*walk
	for _, half := range remote {
		half.setVPC(t.peer.vpc)
		walks = append(walks, joinHalves(local[0], half, inbound))
	}
	return walks, nil
}

// traceFromPeer returns the second halves of a packet's paths. Like traceToPeer, it runs on the remote tracer.
func (t *tracer) traceFromPeer(peer string, src, dst netip.Addr, h traffic.Packet) (walks []*walk, err error) {
	receivers, err := t.resolveDestination(dst)
	for _, receiver := range receivers {
		paths, err := t.traceInVPC(newPeerHost(peer, src), receiver, h)
		if err != nil {
			return nil, err
		}
		walks = append(walks, paths...)
	}
	return walks, err
}

// traceToPeer returns the first halves of a packet's paths. It runs on the tracer of the remote VPC, so peer
// is the VPC of the query.
func (t *tracer) traceToPeer(peer string, src, dst netip.Addr, h traffic.Packet) ([]*walk, error) {
	senders, err := t.resolveSource(src)
	if err != nil {
		return nil, err
	}

	// Only guests send packets. An unheld address belongs to a virtual IP without attachments.
	hasUnheld := slices.ContainsFunc(senders, func(h host) bool { return h.kind == hostUnheld })
	senders = slices.DeleteFunc(senders, func(h host) bool { return h.kind != hostGuest })
	isRegular := func(h host) bool { return !h.isForged() }
	isActive := func(h host) bool { return isRegular(h) && t.isEnabled(h.guest.attachment) }

	if t.findPeer(dst) != peer {
		unsent := t.newUnsentWalk(host{addr: src}, host{}, h, fmt.Sprintf("%s is not routed across the peering", dst))
		unsent.noSender = !slices.ContainsFunc(senders, isActive)
		return []*walk{unsent}, nil
	}

	var walks []*walk
	if hasUnheld || !slices.ContainsFunc(senders, isRegular) {
		unsent := t.newUnsentWalk(host{addr: src}, host{}, h, fmt.Sprintf("no attachment has the source address %s", src))
		unsent.noSender = true
		walks = append(walks, unsent)
	}

	for _, sender := range senders {
		paths, err := t.traceInVPC(sender, newPeerHost(peer, dst), h)
		if err != nil {
			return nil, err
		}
		for _, w := range omitBlockedForgeries(paths) {
			w.noSender = !t.isEnabled(sender.guest.attachment)
			walks = append(walks, w)
		}
	}
	return walks, nil
}

// isEnabled reports whether an existing attachment is enabled.
func (t *tracer) isEnabled(attachment string) bool {
	return attachmentSpec(t.graph.Get(t.makeID(model.KindAttachment, attachment))).IsEnabled()
}

// redactWalks merges the alternative halves of one packet into at most two, which show only that
// some pass and some do not.
func (t *tracer) redactWalks(walks []*walk) []*walk {
	buildHops := func(passes bool) []api.TraceHop {
		if passes {
			return []api.TraceHop{{Location: vpcPrefix + t.vpc, Verdict: string(model.Allow), Text: "allowed by VPC " + t.vpc}}
		}
		return []api.TraceHop{{Location: vpcPrefix + t.vpc, Verdict: string(model.Deny), Text: "denied by VPC " + t.vpc}}
	}

	var redacted []*walk
	for _, passes := range []bool{false, true} {
		merged := slices.DeleteFunc(slices.Clone(walks), func(w *walk) bool { return w.Passes != passes })
		if len(merged) == 0 {
			continue
		}

		first := merged[0] // regular senders come first
		p := api.TracePath{
			From:    api.TraceEndpoint{Address: first.From.Address, Forged: first.From.Forged},
			To:      api.TraceEndpoint{Address: first.To.Address},
			Outcome: api.OutcomeDropped,
			Passes:  passes,
			Hops:    buildHops(passes),
		}
		if passes {
			// No reply returns to a forger. That must not hide that the regular sender gets its replies.
			repliesPass := !slices.ContainsFunc(merged, func(w *walk) bool {
				return w.From.Forged == first.From.Forged && w.Reply != nil && !w.Reply.Passes
			})
			p.Outcome = api.OutcomeDelivered
			p.Reply = &api.TraceReply{Passes: repliesPass, Hops: buildHops(repliesPass)}
		}
		redacted = append(redacted, &walk{TracePath: p})
	}
	return redacted
}

// setVPC marks the endpoints and hops of a remote half.
func (w *walk) setVPC(vpc string) {
	w.From.VPC = vpc
	w.To.VPC = vpc
	if w.Target != nil {
		w.Target.VPC = vpc
	}
	for _, hops := range [][]api.TraceHop{w.Hops, cmp.Or(w.Reply, &api.TraceReply{}).Hops} {
		for i := range hops {
			hops[i].VPC = vpc
		}
	}
}

// joinHalves returns the whole path of a packet between two VPCs.
func joinHalves(local, remote *walk, inbound bool) *walk {
	first := local
	second := remote
	if inbound {
		first = remote
		second = local
	}

	w := &walk{
		TracePath: first.TracePath,
		packet:    local.packet,
		halves:    []*walk{first},
		choices:   first.choices + second.choices,
	}
	w.To = second.To
	w.Packet = local.Packet
	w.Reply = nil
	if !first.Passes {
		return w
	}

	w.halves = append(w.halves, second)
	w.Hops = slices.Concat(first.Hops, second.Hops)
	w.Passes = second.Passes
	w.Outcome = second.Outcome
	w.Reason = second.Reason

	switch {
	case first.Reply == nil || second.Reply == nil:
		// The reply is known only if both halves have one.
	case second.Reply.Passes:
		w.Reply = &api.TraceReply{Passes: first.Reply.Passes, Hops: slices.Concat(second.Reply.Hops, first.Reply.Hops)}
	default: // the reply is dropped before it leaves the receiver's VPC
		w.Reply = new(*second.Reply) // a copy, because the paths of several senders share this half
	}
	return w
}
