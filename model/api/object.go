package api

import (
	"fmt"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Object is a stored resource with its status.
type Object struct {
	Resource *model.Resource
	// Status is nil or has the type that the kind's model.KindInfo.NewStatus returns.
	Status any
	// Version is the metadata.version that a REST server has sent: an opaque value that changes with the metadata
	// and the spec. Unlike model.Version, it covers the fields that only the server knows. Only package client sets it.
	Version string
}

// Event is a change of one resource. Before is nil for a creation, After for a
// deletion. The objects are shared and must not be modified.
type Event struct {
	Before, After *Object
}

// Restrict returns the event as seen by a watcher of only some objects. A resource that starts to
// match appears to be created, and one that stops matching appears to be deleted. If the resource
// matches neither before nor after, the result is the zero Event.
func (e Event) Restrict(matches func(Object) bool) Event {
	if e.Before != nil && !matches(*e.Before) {
		e.Before = nil
	}
	if e.After != nil && !matches(*e.After) {
		e.After = nil
	}
	return e
}

// Filter selects resources. Empty fields match everything.
type Filter struct {
	Kind     model.Kind
	VPC      string
	Name     string
	Selector Selector
	Address  string // an IP or MAC address that the resource holds, as ParseAddress returns it

	// If one of the following fields is set, only attachments match.

	Tier    string
	Chassis string // matches spec.chassis, spec.migratingTo or status.chassis
	Up      *bool
}

// Matches reports whether the filter selects the object.
func (f Filter) Matches(o Object) bool {
	if !f.MatchesResource(o.Resource) {
		return false
	}

	spec, ok := o.Resource.Spec.(*model.AttachmentSpec)
	if !ok {
		return true
	}
	status, ok := o.Status.(*model.AttachmentStatus)
	if !ok {
		status = &model.AttachmentStatus{}
	}

	isOnChassis := f.Chassis == spec.Chassis || f.Chassis == spec.MigratingTo || f.Chassis == status.Chassis
	if f.Chassis != "" && !isOnChassis {
		return false
	}
	isUp := status.Up != nil && *status.Up
	return f.Up == nil || *f.Up == isUp
}

// MatchesResource is like Matches, but skips the comparisons that need a status.
func (f Filter) MatchesResource(r *model.Resource) bool {
	if f.Tier != "" || f.Chassis != "" || f.Up != nil {
		spec, ok := r.Spec.(*model.AttachmentSpec)
		if !ok {
			return false
		}
		if f.Tier != "" && f.Tier != spec.Tier {
			return false
		}
	}

	id := r.ID()
	switch {
	case f.Kind != "" && id.Kind != f.Kind:
		return false
	case f.Name != "" && id.Name != f.Name:
		return false
	case f.VPC != "" && id.Scope() != f.VPC:
		return false
	case !f.Selector.Matches(r.Metadata.Labels):
		return false
	}
	return f.Address == "" || r.HasAddress(f.Address)
}

// ParseAddress parses an IP or MAC address in any notation, and returns the form for Filter.Address.
func ParseAddress(text string) (string, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return ip.Unmap().WithZone("").String(), nil
	}
	if mac, err := model.ParseMAC(text); err == nil {
		return string(mac), nil
	}
	return "", fmt.Errorf("invalid address %q: expected an IP or MAC address", text)
}
