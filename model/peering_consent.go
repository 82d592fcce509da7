package model

import (
	"fmt"
	"maps"
	"time"
)

// A Peering is consent to one VPC, not to its name. Suppose that "shop" has a Peering that names "bank", that
// "bank" is deleted, and that a stranger creates another VPC "bank". The deletion marks the Peering of "shop"
// in State.DeletedPeer, and a marked Peering stays pending.
//
// Only new consent removes the mark: a new Peering, or one apply that has the Peerings of both VPCs. So that
// nothing else does, the mark is unlike other state: Equal compares it, and revisions and exports include it.

// DeletedPeerAnnotation carries the mark in an exported document. Its value is the peer. It is never stored.
const DeletedPeerAnnotation = "ovn-vpc/deleted-peer"

// HasDeletedPeer reports whether r is a Peering whose peer VPC was deleted. r may be nil.
func HasDeletedPeer(r *Resource) bool {
	// The deletion has no precondition on the Peering, so its mark can hit a new Peering with another peer.
	return r != nil && r.State.DeletedPeer != "" && r.State.DeletedPeer == PeerOf(r)
}

// ExplainPending says why a Peering is pending, and how to make it active. It does not look at the
// peer: a stranger who has taken the name of a deleted VPC must not learn which VPCs had peered with that one.
func ExplainPending(peering *Resource) (problem, fix string) {
	peer := PeerOf(peering)
	if HasDeletedPeer(peering) {
		return fmt.Sprintf("VPC %s was deleted, and a later VPC of that name needs new consent", peer),
			"apply both Peerings together, or delete this Peering and create it again"
	}
	return fmt.Sprintf("VPC %s has no Peering that agrees to this VPC", peer),
		"create that Peering; if it has agreed to an earlier VPC of this name, apply both Peerings together"
}

// WithDeletedPeer returns a copy of a Peering for which HasDeletedPeer returns isDeleted.
func WithDeletedPeer(peering *Resource, isDeleted bool) *Resource {
	if !isDeleted {
		return peering.WithState(State{})
	}
	return peering.WithState(State{DeletedPeer: PeerOf(peering)})
}

// ExportDeletedPeer returns r for an export. If it HasDeletedPeer, the result has an annotation that says so.
func ExportDeletedPeer(r *Resource) *Resource {
	if !HasDeletedPeer(r) {
		return r
	}

	exported := *r
	exported.Metadata.Annotations = map[string]string{}
	maps.Copy(exported.Metadata.Annotations, r.Metadata.Annotations)
	exported.Metadata.Annotations[DeletedPeerAnnotation] = PeerOf(r)
	return &exported
}

// ImportDeletedPeer returns a Peering without the annotation of ExportDeletedPeer, and whether it had one.
func ImportDeletedPeer(peering *Resource) (*Resource, bool) {
	if _, isAnnotated := peering.Metadata.Annotations[DeletedPeerAnnotation]; !isAnnotated {
		return peering, false
	}

	imported := *peering
	imported.Metadata.Annotations = maps.Clone(peering.Metadata.Annotations)
	delete(imported.Metadata.Annotations, DeletedPeerAnnotation)
	if len(imported.Metadata.Annotations) == 0 {
		imported.Metadata.Annotations = nil
	}
	return &imported, true
}

// FormerConsent identifies the VPC to which a Peering had agreed when it was updated or deleted.
// A deleted Peering gets no mark, so a rollback that restores it must find out whether the peer is still the same.
type FormerConsent struct {
	HadDeletedPeer bool `json:"hadDeletedPeer,omitempty"`
	// PeerCreated is the CreationTime of the peer VPC. It is zero if there was none, and in storage format 3.
	PeerCreated time.Time `json:"peerCreated,omitzero"`
	// Replaced is the time of the revision, in whole seconds.
	Replaced time.Time `json:"-"`
}

// WithFormerConsent returns a stored resource as the history keeps it. It adds no preconditions.
func WithFormerConsent(v View, r *Resource) *Resource {
	if PeerOf(r) == "" {
		return r
	}

	former := FormerConsent{HadDeletedPeer: HasDeletedPeer(r)}
	if peer := WithoutPreconditions(v).Get(VPCID(PeerOf(r))); peer != nil {
		former.PeerCreated = peer.CreationTime
	}
	return r.WithState(State{Former: former})
}

// RestoreFormerConsent returns a version from the history with the state that it had.
func RestoreFormerConsent(r *Resource, former FormerConsent) *Resource {
	if PeerOf(r) == "" {
		return r
	}
	restored := WithDeletedPeer(r, former.HadDeletedPeer)
	restored.State.Former = former
	return restored
}

// HasDeletedPeerInRollback reports whether a result of RestoreFormerConsent must have the mark once a rollback
// has restored it. stored is the state before the rollback.
func HasDeletedPeerInRollback(stored View, restored *Resource) bool {
	if HasDeletedPeer(restored) {
		return true
	}
	if current := FindPeering(stored, restored.Scope(), PeerOf(restored)); current != nil {
		return HasDeletedPeer(current)
	}

	former := restored.State.Former
	peer := stored.Get(VPCID(PeerOf(restored)))
	if !former.PeerCreated.IsZero() {
		return peer == nil || !peer.CreationTime.Equal(former.PeerCreated)
	}
	return peer != nil && peer.CreationTime.Truncate(time.Second).After(former.Replaced)
}
