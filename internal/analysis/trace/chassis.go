package trace

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// placement holds the chassis of a VPC's resources. Unknown chassis are empty.
type placement struct {
	router      string            // empty if it is distributed
	attachments map[string]string // by name
	gateways    map[string]string // by name
}

func newPlacement(in Input) placement {
	vpc := in.Graph.Get(model.VPCID(in.VPC)).Spec.(*model.VPCSpec)
	p := placement{router: vpc.Chassis, attachments: map[string]string{}, gateways: map[string]string{}}
	for _, r := range in.Stored.InScope(in.VPC) {
		switch r.Kind {
		case model.KindAttachment:
			p.attachments[r.Metadata.Name] = in.Health.Locate(r)
		case model.KindGateway:
			p.gateways[r.Metadata.Name] = in.Health.Locate(r)
		}
	}
	return p
}

// setChassis fills in the chassis of a walk's endpoints.
func (p placement) setChassis(w *walk) {
	w.From.Chassis = p.attachments[w.From.Attachment]
	w.To.Chassis = p.attachments[w.To.Attachment]
	if w.Target != nil {
		w.Target.Chassis = p.attachments[w.Target.Attachment]
	}
}

// locateRouter returns the chassis that routes a packet after the given hops.
func (p placement) locateRouter(previous []api.TraceHop) string {
	if p.router == "" && len(previous) > 0 {
		return previous[len(previous)-1].Chassis // a distributed router runs where the packet is
	}
	return p.router
}

// locateGateway returns the chassis that does a gateway's work for a packet with the given
// translations. For a distributed floating IP, the guest's hypervisor takes the gateway's place.
func (f *hopFormatter) locateGateway(g *gateway, translations []*simulate.TranslationStep) string {
	for _, s := range translations {
		if !isDistributed(s) {
			continue
		}
		if s.Source {
			return f.chassis.attachments[f.src.guest.attachment]
		}
		return f.chassis.attachments[f.receiver.guest.attachment]
	}
	return f.chassis.gateways[g.name]
}

// isDistributed reports whether a translation is that of a distributed floating IP.
func isDistributed(s *simulate.TranslationStep) bool {
	nat, ok := s.Row.(*nbdb.NAT)
	return ok && nat.LogicalPort != nil
}

// locateDenial moves the hops in the receiver's tier to the sender's chassis, if the ingress rules deny the packet there.
// That is where the agent reports the packet; see docs/design/opening-packets.md. w may cross a peering.
func (w *walk) locateDenial() {
	parts := w.listParts()
	sending := parts[0]
	receiving := parts[len(parts)-1]
	if receiving.tracer == nil || !receiving.isDeniedOnArrival() || !sending.isJudgedAtSender(receiving) {
		return
	}

	receiver := receiving.findReceiver()
	for i, hop := range slices.Backward(w.Hops) {
		if hop.Location != tierLabel(receiver.Tier) && hop.Location != attachmentPrefix+receiver.Attachment {
			break
		}
		w.Hops[i].Chassis = w.From.Chassis // empty for a peer that the caller may not view
	}
}

// findReceiver returns the endpoint that gets the packet after NAT.
func (w *walk) findReceiver() api.TraceEndpoint {
	if w.Target != nil {
		return *w.Target
	}
	return w.To
}

// isDeniedOnArrival reports whether the ingress rules of a stateful tier or of security groups stop a packet other than ICMP.
func (w *walk) isDeniedOnArrival() bool {
	t := w.tracer
	tier := w.findReceiver().Tier
	isICMP := w.packet.Proto == traffic.ICMP || w.packet.Proto == traffic.ICMPv6
	if w.Passes || isICMP || !t.canMark || !t.isStateful(tier) {
		return false
	}

	step := t.findTierStep(w.verdict, tier, toPort)
	if step == nil || step.Action != nbdb.ACLActionDrop && step.Action != nbdb.ACLActionReject {
		return false
	}
	_, isRule := translate.ParseRuleKey(step.Key)
	return isRule || translate.IsMemberDefault(step.Key)
}

// isJudgedAtSender reports whether the sender's chassis applies the ingress rules. Both walks are parts of one path.
func (w *walk) isJudgedAtSender(receiving *walk) bool {
	t := w.tracer
	if t == nil {
		return true // the sender is in a hidden peer, and the receiver's chassis would be wrong for most packets
	}

	sender := t.graph.Get(t.makeID(model.KindAttachment, w.From.Attachment))
	if sender == nil || !t.isStateful(w.From.Tier) {
		return false
	}
	if !receiving.verdict.Routed {
		return true // inside a tier, the security groups need no mark
	}

	spec := attachmentSpec(sender)
	hidesPeerMark := receiving != w && spec.Bandwidth.Egress != ""
	isOwnSource := slices.Contains(spec.Addresses, w.packet.Src)
	return isOwnSource && !hidesPeerMark && t.marksAddress(w.packet.Src) && receiving.tracer.marksAddress(w.packet.Dst)
}

// isStateful returns false if there is no such tier.
func (t *tracer) isStateful(name string) bool {
	tier := t.graph.Get(t.makeID(model.KindTier, name))
	return tier != nil && !model.ACLOf(t.graph, tier).Stateless
}

// marksAddress reports whether the VPC's opening packets are marked from and to an address.
func (t *tracer) marksAddress(a netip.Addr) bool {
	family := model.IPv4
	if a.Is6() {
		family = model.IPv6
	}

	set, _ := t.rows[rowName{nbdb.AddressSetTable, translate.TierSetName(t.vpc, family)}].(*nbdb.AddressSet)
	return set != nil && slices.ContainsFunc(set.Addresses, func(text string) bool {
		prefix, err := netip.ParsePrefix(text)
		return err == nil && prefix.Contains(a)
	})
}
