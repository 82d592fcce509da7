// Package api defines the queries, results and errors that the engine, the REST
// server and the Go client share. JSON field names and values are part of the
// REST API.
package api

import (
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Object is a stored resource with its status.
type Object struct {
	Resource *model.Resource
	// Status is nil or has the type that the kind's model.KindInfo.NewStatus returns.
	Status any
}

// Event is a change of one resource. Before is nil for a creation, After for a
// deletion. The objects are shared and must not be modified.
type Event struct {
	Before, After *Object
}

// Filter selects resources. Empty fields match everything.
type Filter struct {
	Kind   model.Kind
	VPC    string
	Name   string
	Labels map[string]string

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
	return (f.Chassis == "" || f.Chassis == spec.Chassis || f.Chassis == spec.MigratingTo || f.Chassis == status.Chassis) &&
		(f.Up == nil || *f.Up == (status.Up != nil && *status.Up))
}

// MatchesResource is like Matches, but skips the comparisons that need a status.
func (f Filter) MatchesResource(r *model.Resource) bool {
	if f.Tier != "" || f.Chassis != "" || f.Up != nil {
		spec, ok := r.Spec.(*model.AttachmentSpec)
		if !ok || f.Tier != "" && f.Tier != spec.Tier {
			return false
		}
	}
	id := r.ID()
	if f.Kind != "" && id.Kind != f.Kind || f.Name != "" && id.Name != f.Name || f.VPC != "" && id.Scope() != f.VPC {
		return false
	}
	for k, v := range f.Labels {
		if got, ok := r.Metadata.Labels[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// ParseLabels parses a label selector such as "env=prod,tier=web".
func ParseLabels(selector string) (map[string]string, error) {
	labels := map[string]string{}
	for part := range strings.SplitSeq(selector, ",") {
		if part == "" {
			continue
		}
		k, v, ok := strings.Cut(part, "=")
		if !ok || k == "" || strings.HasSuffix(k, "!") {
			return nil, fmt.Errorf("invalid label selector %q: expected key=value,key=value", selector)
		}
		labels[k] = strings.TrimPrefix(v, "=")
	}
	return labels, nil
}
