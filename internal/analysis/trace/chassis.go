package trace

import (
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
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
