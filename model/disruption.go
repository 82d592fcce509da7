package model

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Transition is the effect of a plan on one resource. Unlike a Validator, which sees only the input, it
// also describes deletions, and resources whose rows follow another resource.
type Transition struct {
	// Old and New are the versions of the resource. Old is nil for a creation, and New for a deletion.
	Old, New *Resource
	// Before and After are the states around the whole plan.
	Before, After View
	// Released is like Allocator.Released, without the values that the plan itself releases.
	Released func(within ID) map[string]int64
	// Now is the time of the plan.
	Now time.Time
	// LacksFlush is set if the stored rows lack the option that Service.EndsConnections relies on,
	// for example because an earlier version wrote them.
	LacksFlush bool
	// IsPortUp is set if OVN reports a stored switch port of the resource as up.
	IsPortUp bool
}

// Disruption is a warning that a change interrupts traffic, or that connections or cached flows outlive it.
type Disruption struct {
	warning diag.Diagnostic
	id      ID
	cause   string // equal for the disruptions that one warning can summarize
}

// disrupter is a Spec whose changes can affect running traffic in a way that OVN does not handle.
type disrupter interface {
	// disruptions is called on the spec of t.New, or of t.Old for a deletion.
	disruptions(t Transition) []Disruption
}

var (
	_ disrupter = (*VPCSpec)(nil)
	_ disrupter = (*AttachmentSpec)(nil)
	_ disrupter = (*ExternalNetworkSpec)(nil)
	_ disrupter = (*GatewaySpec)(nil)
	_ disrupter = (*FloatingIPSpec)(nil)
	_ disrupter = (*PortForwardSpec)(nil)
	_ disrupter = (*LoadBalancerSpec)(nil)
)

// Disruptions returns the effects of the transition on running traffic. It reads only the resource's
// own scope and the Shared resources, apart from the holders of the resource's claims.
func (t Transition) Disruptions() []Disruption {
	if t.subject() == nil { // only the rows of an unreadable record are deleted
		return nil
	}
	spec, ok := t.subject().Spec.(disrupter)
	if !ok {
		return nil
	}
	return append(spec.disruptions(t), t.listNeighborDisruptions()...)
}

func (t Transition) subject() *Resource { return cmp.Or(t.New, t.Old) }

// warn returns a disruption. The cause is the format of the problem, so that equal wording implies an equal cause.
func (t Transition) warn(field, fix, format string, args ...any) Disruption {
	if t.New == nil {
		field = ""
	}
	r := t.subject()
	return Disruption{
		warning: r.FieldWarning(field, fmt.Sprintf(format, args...), fix).WithCode(diag.CodeDisruption),
		id:      r.ID(),
		cause:   string(r.Kind) + ": " + format,
	}
}

// Warning returns the warning about this disruption alone.
func (d Disruption) Warning() diag.Diagnostic { return d.warning }

// maxSimilarDisruptions is the number of disruptions with one cause above which they share a warning.
const maxSimilarDisruptions = 3

// SummarizeDisruptions returns the warnings about some disruptions, in their order. If many have the
// same cause, the first one's warning names the others.
func SummarizeDisruptions(disruptions []Disruption) (warnings diag.Diagnostics) {
	names := map[string][]string{} // by cause
	for _, d := range disruptions {
		names[d.cause] = append(names[d.cause], d.id.String())
	}
	summarized := map[string]bool{}
	for _, d := range disruptions {
		if summarized[d.cause] {
			continue
		}
		if similar := names[d.cause]; len(similar) > maxSimilarDisruptions {
			summarized[d.cause] = true
			d.warning.Problem += "; likewise for " + diag.Abbreviate(similar[1:])
		}
		warnings = append(warnings, d.warning)
	}
	return warnings
}
