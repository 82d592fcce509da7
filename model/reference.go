package model

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// Index selects some of the resources that refer to a resource, its referrers. For example, v.Referrers(tier,
// IndexOf(KindAttachment)) returns the attachments of a tier.
type Index string

// IndexAll selects every referrer.
const IndexAll Index = "all"

// indexNone selects no referrer.
const indexNone Index = "none"

// IndexOf selects the referrers of one kind.
func IndexOf(kind Kind) Index { return Index(kind) }

// CanSelect reports whether the index can select resources of a kind.
func (i Index) CanSelect(kind Kind) bool {
	_, isIndexOfKind := Kind(i).Info()
	return !isIndexOfKind || i == IndexOf(kind)
}

// Ref is a reference from one resource to another. References drive existence
// checks, in-use errors, cascading deletion and dependent updates.
type Ref struct {
	To    ID
	Field string
	// Index lists the referrer in an index other than that of its kind.
	Index Index

	// Optional is set if the target need not exist.
	Optional bool
	// Weak is set if deleting the target removes the reference instead of being rejected. The spec must be a detacher.
	Weak bool
	// AffectsTarget is set if the target's rows depend on the referrer.
	AffectsTarget bool
	// ShadowedBy makes the reference inactive while that resource exists. For example, "web" in an expectation
	// means the attachment only if no tier has that name.
	ShadowedBy ID
}

// Refs returns the resource's references, including that to its VPC. Each has an Index.
func (r *Resource) Refs() []Ref {
	refs := r.Spec.refs(r)
	if !r.Kind.Global() {
		refs = append(refs, Ref{To: VPCID(r.Metadata.VPC), Field: "metadata.vpc"})
	}

	for i := range refs {
		if refs[i].Index == "" {
			refs[i].Index = IndexOf(r.Kind)
		}
	}
	return refs
}

func (ref Ref) isActive(v View) bool { return ref.ShadowedBy == ID{} || v.Get(ref.ShadowedBy) == nil }

// AffectsIndex reports whether a write of the referrer, or of something that it depends on, matters to the plans
// that have read the reference's index. Within a VPC, it always does.
//
// Two indexes are read by other tenants, who only check that there is room: the VPCs of an offering, and the
// routed gateways of a network. If "shop" has counted the VPCs of an offering, it must plan again when "bank"
// joins that offering, but not when "bank" changes its MTU or leaves.
func (ref Ref) AffectsIndex(before, after View, referrer ID) bool {
	switch {
	case ref.Index == indexRoutedGateways:
		return routesNewPrefix(before, after, referrer)
	case ref.To.Kind == KindVPCOffering:
		uses := func(v View) bool {
			vpc := v.Get(referrer)
			return vpc != nil && vpc.Spec.(*VPCSpec).offeringID() == ref.To
		}
		return uses(after) && !uses(before)
	}
	return true
}

// MissingRef returns a resource that r requires and the view lacks, if there is one.
func (r *Resource) MissingRef(v View) (ID, bool) {
	for _, ref := range r.Refs() {
		// The VPC is deleted only together with r. A precondition on the VPC would only add conflicts with edits of the VPC.
		view := v
		if ref.To.Kind == KindVPC {
			view = WithoutPreconditions(v)
		}
		if !ref.Optional && ref.isActive(v) && view.Get(ref.To) == nil {
			return ref.To, true
		}
	}
	return ID{}, false
}

// siblingID returns the ID of another resource in r's VPC.
func (r *Resource) siblingID(kind Kind, name string) ID {
	return ID{Kind: kind, VPC: r.Metadata.VPC, Name: name}
}

// refsTo returns the references in a field that lists other resources of r's VPC.
func (r *Resource) refsTo(kind Kind, field string, names []string) (refs []Ref) {
	for i, name := range names {
		refs = append(refs, Ref{To: r.siblingID(kind, name), Field: fieldpath.Index(field, i)})
	}
	return refs
}

// Users returns the resources that refer to id. They prevent its deletion, unless RefersWeakly is true.
func Users(v View, id ID) []*Resource {
	return slices.DeleteFunc(v.Referrers(id, IndexAll), func(user *Resource) bool {
		return !slices.ContainsFunc(user.Refs(), func(ref Ref) bool { return ref.To == id && ref.isActive(v) })
	})
}

// RefersWeakly reports whether all of the resource's references to target are weak.
func (r *Resource) RefersWeakly(target ID) bool {
	return !slices.ContainsFunc(r.Refs(), func(ref Ref) bool { return ref.To == target && !ref.Weak })
}

// findRefField returns the path of the field that refers to target.
func (r *Resource) findRefField(target ID) string {
	for _, ref := range r.Refs() {
		if ref.To == target {
			return ref.Field
		}
	}
	return ""
}

// refResolver is a Spec with references or other fields whose defaults depend on other resources.
type refResolver interface {
	resolveRefs(v View, r *Resource) Spec
}

// ResolveRefs returns r with the values of other resources that the user may omit, such as the gateway of a floating IP.
func (r *Resource) ResolveRefs(v View) *Resource {
	if spec, ok := r.Spec.(refResolver); ok {
		return r.WithSpec(spec.resolveRefs(v, r))
	}
	return r
}

// ResolveRefs replaces some of the graph's resources with the result of Resource.ResolveRefs.
func (g *Graph) ResolveRefs(resources []*Resource) (resolved []*Resource) {
	for i, r := range resources {
		resolved = append(resolved, r.ResolveRefs(g))
		if resolved[i] != r {
			g.Put(resolved[i])
		}
	}
	return resolved
}

// removeName returns a copy of the list without the name, or nil if nothing remains.
func removeName(names []string, name string) (rest []string) {
	for _, other := range names {
		if other != name {
			rest = append(rest, other)
		}
	}
	return rest
}

// detacher is a Spec that can outlive some of the resources it refers to.
type detacher interface {
	// withoutRef returns a copy that does not refer to target, or nil if that is impossible.
	withoutRef(target ID) Spec
}

// Detach returns a copy of r that no longer refers to target. It returns nil if
// a cascading deletion of target must delete r too.
func (r *Resource) Detach(target ID) *Resource {
	if d, ok := r.Spec.(detacher); ok {
		if spec := d.withoutRef(target); spec != nil {
			return r.WithSpec(spec)
		}
	}
	return nil
}

// dependencyFilter is a Spec that has many referrers. Without it, Dependents returns all of them for any change
// of the spec, and the planner validates and translates them again.
type dependencyFilter interface {
	// affectedReferrers selects the referrers to which a change from old can matter. It may
	// ignore the Structure of the resource's own VPC.
	affectedReferrers(old Spec) Index
}

// indirectDependency is a Spec on which resources depend that do not refer to it.
type indirectDependency interface {
	// listIndirectDependents has the arguments of Dependents. It is called on the spec of after, or of before for a deletion.
	listIndirectDependents(v View, before, after *Resource) []*Resource
}

var (
	_ indirectDependency = (*AttachmentSpec)(nil)
	_ indirectDependency = (*ExternalNetworkSpec)(nil)
	_ indirectDependency = (*GatewaySpec)(nil)
)

// Dependents returns the resources whose validity or rows may change with a resource. before is nil
// for a creation, and after for a deletion. The result may omit members of the Structure that the
// resource belongs to, and has no resources of the AffectedVPCs.
func Dependents(v View, before, after *Resource) []*Resource {
	dependents := slices.Concat(listAffectedTargets(v, before), listAffectedTargets(v, after))
	if subject := cmp.Or(after, before); subject != nil {
		if spec, ok := subject.Spec.(indirectDependency); ok {
			dependents = append(dependents, spec.listIndirectDependents(v, before, after)...)
		}
	}
	if before == nil || after == nil {
		return dependents
	}

	// An update also affects the referrers.
	affected := IndexAll
	if filter, ok := after.Spec.(dependencyFilter); ok {
		affected = filter.affectedReferrers(before.Spec)
	}
	if affected == indexNone || reflect.DeepEqual(before.Spec, after.Spec) {
		return nil
	}
	return append(dependents, v.Referrers(after.ID(), affected)...)
}

// listAffectedTargets returns the existing targets of the references with AffectsTarget. r may be nil.
func listAffectedTargets(v View, r *Resource) (targets []*Resource) {
	if r == nil {
		return nil
	}
	for _, ref := range r.Refs() {
		if ref.AffectsTarget && v.Get(ref.To) != nil {
			targets = append(targets, v.Get(ref.To))
		}
	}
	return targets
}
