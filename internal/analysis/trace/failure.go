package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// buildFailureNotes names the hops on the paths that are known to have failed. A path shows only what the rows
// allow, so a packet to a stopped guest is still "delivered". Trace adds these notes to warn about that.
func (t *tracer) buildFailureNotes(walks []*walk) (notes []string) {
	if t.health.IsLost {
		return []string{"the southbound database is not available, so it is unknown whether the guests and chassis on the path work"}
	}

	for _, w := range walks {
		for _, part := range w.listParts() {
			if part.tracer == nil { // it was not sent, or is in a peer that the caller may not view
				continue
			}
			for _, failure := range part.tracer.listFailures(part) {
				if part.tracer != t {
					failure = fmt.Sprintf("in VPC %s, %s", part.tracer.vpc, failure)
				}
				if !slices.Contains(notes, failure) {
					notes = append(notes, failure)
				}
			}
		}
	}
	return notes
}

// listFailures describes the failed hops of a path within the tracer's VPC.
func (t *tracer) listFailures(w *walk) (failures []string) {
	add := func(format, name, reason string) {
		if reason != "" {
			failures = append(failures, fmt.Sprintf(format+": %s", name, reason))
		}
	}

	add("attachment %s is down", w.From.Attachment, t.explainUnbound(w.From.Attachment))
	add("attachment %s may be down", w.From.Attachment, t.health.ExplainFailure(w.From.Chassis))
	if w.verdict.Routed {
		add("router %s may be down", t.vpc, t.health.ExplainFailure(t.chassis.router))
	}

	if ip := t.findDistributedIP(w); ip != nil { // it bypasses the gateway chassis
		add("floating IP %s is down", ip.Metadata.Name, t.health.StateOf(t.stored, ip).Reason)
	} else {
		for _, g := range t.gateways {
			if w.usesGateway(g) {
				failures = append(failures, t.describeGatewayFailure(g)...)
			}
		}
	}

	if w.Passes && w.To.Resource == api.ResolverResource {
		add("the resolver of VPC %s will not answer", t.vpc, t.explainMissingAgent(w))
		routingChassis := cmp.Or(t.chassis.router, w.From.Chassis)
		add("the resolver of VPC %s cannot forward", t.vpc, t.health.ExplainUpstreamFailure(routingChassis, t.vpc))
	}

	receiver := cmp.Or(w.Target, &w.To)
	if reason := t.explainBackendFailure(w, receiver.Attachment); reason != "" {
		add("backend %s cannot serve", receiver.Attachment, reason)
	} else {
		add("attachment %s is down", receiver.Attachment, t.explainUnbound(receiver.Attachment))
		add("attachment %s may be down", receiver.Attachment, t.health.ExplainFailure(receiver.Chassis))
	}

	return failures
}

// explainUnbound returns "" unless a stored, enabled attachment is known to have no running guest.
func (t *tracer) explainUnbound(attachment string) string {
	stored := t.stored.Get(t.makeID(model.KindAttachment, attachment))
	if stored == nil || !attachmentSpec(stored).IsEnabled() {
		return ""
	}
	if state := t.health.StateOf(t.stored, stored); state.SouthboundKnown && state.Chassis == "" {
		return "no guest is connected to its port"
	}
	return ""
}

// explainMissingAgent returns "" unless the chassis that routes a query to the resolver is known to have no agent.
func (t *tracer) explainMissingAgent(w *walk) string {
	if chassis := cmp.Or(t.chassis.router, w.From.Chassis); t.health.LacksDNSAgent(chassis) {
		return fmt.Sprintf("chassis %q has no agent with the service dns", chassis)
	}
	return ""
}

// usesGateway reports whether a packet passes a gateway. One that leaves without NAT has no hop there.
func (w *walk) usesGateway(g *gateway) bool {
	if slices.ContainsFunc(w.Hops, func(h api.TraceHop) bool { return h.Location == gatewayPrefix+g.name }) {
		return true
	}
	destination, _ := netip.ParseAddr(w.To.Address) // no gateway leads to the zero address
	return w.Outcome == api.OutcomeForwarded && !w.IsForwardedToNextHop() && g.remote.Contains(destination)
}

// describeGatewayFailure returns at most one note, and none for a gateway without an active chassis, which buildChassisNotes covers.
func (t *tracer) describeGatewayFailure(g *gateway) []string {
	stored := t.stored.Get(g.Gateway.ID())
	if stored == nil {
		return nil
	}

	switch state := t.health.StateOf(t.stored, stored); {
	case state.Chassis != "" && state.Gateway.State == model.PathDown:
		return []string{fmt.Sprintf("gateway %s is down: %s", g.name, state.Reason)}
	case state.Fault == model.FaultPartial:
		return []string{fmt.Sprintf("gateway %s may be down: %s", g.name, state.Reason)}
	}
	return nil
}

// findDistributedIP returns the stored floating IP that translates a packet on its guest's hypervisor, or nil.
func (t *tracer) findDistributedIP(w *walk) *model.Resource {
	for _, step := range simulate.StepsOf[*simulate.TranslationStep](w.verdict) {
		if isDistributed(step) {
			id, _ := translate.ResourceOf(step.Row) // the simulator ignores unmanaged rows
			return t.stored.Get(id)
		}
	}
	return nil
}

// explainBackendFailure returns why the backend that a load balancer has selected cannot serve, or "".
func (t *tracer) explainBackendFailure(w *walk, attachment string) string {
	if w.verdict.Balancer == nil {
		return ""
	}

	id, _ := translate.ResourceOf(w.verdict.Balancer) // the simulator ignores unmanaged rows
	stored := t.stored.Get(id)
	if stored == nil || id.Kind != model.KindLoadBalancer {
		return ""
	}

	service := model.ServiceOf(t.stored, stored)
	i := slices.IndexFunc(service.Backends, func(b model.Backend) bool { return b.Name == attachment })
	if i < 0 {
		return ""
	}

	if state := t.health.Backend(service, service.Backends[i]); state.HasFailed() {
		return state.Reason
	}
	return ""
}
