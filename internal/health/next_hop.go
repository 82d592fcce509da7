package health

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// RouteSurvey is the state of a Route with next hops. OVN does not check them, so it also uses those that are down.
type RouteSurvey struct {
	ID model.ID
	// NextHops are in the order of the spec.
	NextHops []NextHopSurvey
}

// NextHopSurvey is the state of an attachment or a virtual IP that a Route forwards to.
type NextHopSurvey struct {
	ID model.ID
	// Failure says why it gets no packets. It is empty if nothing is known.
	Failure string
	// IsCutOff is set if the cause is its chassis, for example because all its tunnels have failed.
	IsCutOff bool
}

// listNextHops returns the readable attachments and virtual IPs that a Route names.
func listNextHops(v model.View, r *model.Resource) (hops []*model.Resource) {
	for _, hop := range r.Spec.(*model.RouteSpec).NextHops {
		if target := v.Get(hop.ID(r.Scope())); target != nil {
			hops = append(hops, target)
		}
	}
	return hops
}

func (s *Snapshot) evaluateNextHop(r *model.Resource) NextHopSurvey {
	hop := NextHopSurvey{ID: r.ID()}
	state := s.evaluatePort(translate.BindingName(r))
	attachment, isAttachment := r.Spec.(*model.AttachmentSpec)

	switch {
	case isAttachment && !attachment.IsEnabled():
		hop.Failure = "is " + attachment.DescribeDisabled()
	case isAttachment && state.Chassis == "":
		hop.Failure = "has no running guest"
	case state.Chassis == "":
		hop.Failure = "has no holder"
	case state.Unresponsive || state.Fault == model.FaultTotal || s.isCauseOfCutOff(state.Chassis):
		hop.Failure = fmt.Sprintf("is on chassis %q, and %s", state.Chassis, state.Reason)
		hop.IsCutOff = true
	}
	return hop
}
