package model

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"time"
)

// State is what the system has decided about a resource. It is stored beside the spec, and is not
// part of a document, a revision or a [Version]. No input sets it, so no apply or rollback can undo it.
// The fields of a Peering are an exception: see peering_consent.go. Most resources have the zero State.
type State struct {
	// Drains lists the drained chassis of an external network, sorted by chassis and reason.
	Drains []Drain `json:"drains,omitempty"`
	// Kept has the gateways that are exempt from a drain with the reason DrainUnresponsive, because the chassis
	// has claimed them and may still forward their packets. It maps the ID of each gateway to that chassis.
	Kept map[string]string `json:"kept,omitempty"`
	// Failures has the chassis of an external network that the server has drained, now or earlier.
	Failures map[string]Failures `json:"failures,omitempty"`
	// Joined has the generation in which each chassis joined an external network. Every change that adds
	// chassis starts a generation. The network's original chassis have generation 0, and are omitted.
	Joined map[string]int `json:"joined,omitempty"`

	// Generation is the latest generation of a gateway's network at the time when the gateway was created.
	Generation int `json:"generation,omitempty"`

	// DrainedBackends lists the sorted backends that a server has taken out of a load balancer, because its gateway cannot reach them.
	DrainedBackends []string `json:"drainedBackends,omitempty"`
	// FormerBackends has the addresses that may still have TCP connections of a load balancer, although it no
	// longer lists them with that port. The latest come first. See former_backend.go.
	FormerBackends []netip.Addr `json:"formerBackends,omitempty"`
	// FixedSources has the probe sources that the user has chosen for a load balancer with a backend group. See backend_group.go.
	FixedSources []ProbeSource `json:"fixedSources,omitempty"`

	// PickedIPv6 is the last IPv6 address that was allocated to an attachment without being derived. See move.go.
	// It stays when the attachment releases the address, because a rollback can bring the address back.
	PickedIPv6 netip.Addr `json:"pickedIPv6,omitzero"`

	// HasFormerMembers is set for good once a member of security groups has given up a MAC in a tier.
	HasFormerMembers bool `json:"hasFormerMembers,omitempty"`
	// MovedGateways has the gateways of a tier to which a document has moved the router of an existing subnet.
	MovedGateways []netip.Addr `json:"movedGateways,omitempty"`

	// StatefulSince is when a stateless ACL became stateful, or when a tier exchanged a stateless ACL for a stateful one.
	// It is noted only while the VPC records its connections.
	StatefulSince time.Time `json:"statefulSince,omitzero"`
	// RecordingSince is when a VPC's spec.logConnections became true. It also tells the recording from
	// that of an earlier VPC with the same name.
	RecordingSince time.Time `json:"recordingSince,omitzero"`
	// LoggingSince is when a VPC's spec.logDenied became true. It is zero if that was at its creation, or in storage format 3.
	LoggingSince time.Time `json:"loggingSince,omitzero"`

	// DeletedPeer is the peer of a Peering, if that VPC was deleted while the Peering named it. See HasDeletedPeer.
	DeletedPeer string `json:"deletedPeer,omitempty"`
	// Former is set only in a version of a Peering that the history keeps.
	Former FormerConsent `json:"-"`
}

// Marshal returns the stored form of the state, which is "" for the zero State.
func (s State) Marshal() string {
	if reflect.ValueOf(s).IsZero() {
		return ""
	}
	data, _ := json.Marshal(s) // a State holds only values that JSON can encode
	return string(data)
}

// ParseState parses the result of State.Marshal.
func ParseState(text string) (State, error) {
	var s State
	if text == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return State{}, fmt.Errorf("decode stored state: %w", err)
	}
	return s, nil
}

// WithState returns a copy of the resource that has another state.
func (r *Resource) WithState(state State) *Resource {
	changed := *r
	changed.State = state
	return &changed
}

// stateKeeper is a Spec whose kind has a State.
type stateKeeper interface {
	// nextState returns the state that r has once it is written. See Resource.UpdateState.
	nextState(r *Resource, before, after View, isNew bool, now time.Time) State
}

// UpdateState returns r with the state that follows from writing it. r must have its stored state, and after
// must have the updated resources of earlier kinds. isNew is false if r has a record, even an unreadable one.
func (r *Resource) UpdateState(before, after View, isNew bool, now time.Time) *Resource {
	if spec, ok := r.Spec.(stateKeeper); ok {
		return r.WithState(spec.nextState(r, before, after, isNew, now))
	}
	return r
}
