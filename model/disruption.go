package model

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A valid change can still hurt running guests. For example, a guest whose attachment gets another address keeps
// using the old one until its lease ends. The planner therefore builds a Transition for each resource that a
// plan changes, calls Disruptions, and shows the results as warnings.
//
// This file has the common parts. The hooks of the kinds are in the other disruption_*.go files.

// Transition is the effect of a plan on one resource. Unlike a Validator, which sees only the input, it
// also describes deletions, and resources whose rows follow another resource.
type Transition struct {
	// Old and New are the versions of the resource. Old is nil for a creation, and New for a deletion.
	Old, New *Resource
	// Before and After are the states around the whole plan.
	Before, After View

	// Released returns the recently released addresses of a tier or an external network.
	// It omits those that the plan itself releases.
	Released func(within ID) Releases
	// Now is the time of the plan.
	Now time.Time
	// SchemaVersion is the version of the northbound schema, or "" if unknown.
	SchemaVersion string
	// IsPortUp reports whether an attachment's port is up in OVN. Call isRunning, which also allows for migrations.
	IsPortUp PortStates
}

// PortStates reports whether the port of an attachment is up before a plan.
//
// The planner looks for disruptions twice. The first time, it answers "up" for every port, and notes which ports
// it was asked about. It then reads only those from the database, and looks again. So ask only about the
// attachments that a warning depends on, and do not stop at the first port that is up: that port may turn out to
// be down, and the others would not have been read.
type PortStates func(attachment *Resource) bool

// isRunning reports whether the guest of an attachment can have traffic before the plan.
func (t Transition) isRunning(attachment *Resource) bool {
	spec := attachment.Spec.(*AttachmentSpec)
	// A port is down from the move of its guest until the last step of the migration.
	return spec.IsEnabled() && (spec.MigratingTo != "" || t.IsPortUp(attachment))
}

// hasRunningGuest reports whether isRunning is true for one of the attachments.
func (t Transition) hasRunningGuest(attachments ...*Resource) (found bool) {
	for _, r := range attachments {
		if t.isRunning(r) {
			found = true // no early return: see PortStates
		}
	}
	return found
}

// keepIfRunning returns the disruptions if one of the attachments has a running guest, and otherwise nothing.
func (t Transition) keepIfRunning(found []Disruption, attachments ...*Resource) []Disruption {
	if len(found) == 0 || !t.hasRunningGuest(attachments...) {
		return nil
	}
	return found
}

// findAttachments returns the attachments of the resource's VPC that have these names before the plan.
func (t Transition) findAttachments(names ...string) (attachments []*Resource) {
	for _, name := range names {
		if r := t.Before.Get(t.subject().siblingID(KindAttachment, name)); r != nil {
			attachments = append(attachments, r)
		}
	}
	return attachments
}

// listAttachments returns the attachments of the resource's VPC before the plan.
func (t Transition) listAttachments() []*Resource {
	return List(t.Before, t.subject().Scope(), KindAttachment)
}

// Disruption is a warning that a change interrupts traffic, or that connections or cached flows outlive it.
type Disruption struct {
	warning diag.Diagnostic
	id      ID
	cause   string // equal for the disruptions that one warning can summarize
	guests  int    // the number of running guests, if the warning states it
}

// disrupter is a Spec whose changes can affect running traffic in a way that OVN does not handle.
type disrupter interface {
	// disruptions is called on the spec of t.New, or of t.Old for a deletion.
	disruptions(t Transition) []Disruption
}

var (
	_ disrupter = (*VPCSpec)(nil)
	_ disrupter = (*TierSpec)(nil)
	_ disrupter = (*AttachmentSpec)(nil)
	_ disrupter = (*RouteSpec)(nil)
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

// subject returns the resource that the warnings are about: its new version, or the old one for a deletion.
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
	guests := map[string]int{}
	for _, d := range disruptions {
		names[d.cause] = append(names[d.cause], d.id.String())
		guests[d.cause] += d.guests
	}

	summarized := map[string]bool{}
	for _, d := range disruptions {
		if summarized[d.cause] {
			continue
		}
		if similar := names[d.cause]; len(similar) > maxSimilarDisruptions {
			summarized[d.cause] = true
			d.warning.Problem += "; likewise for " + diag.Abbreviate(similar[1:])
			if d.guests > 0 {
				d.warning.Problem += "; " + formatGuestCount(guests[d.cause]) + " in all"
			}
		}
		warnings = append(warnings, d.warning)
	}
	return warnings
}
