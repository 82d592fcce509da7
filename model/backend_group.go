package model

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// With spec.backendGroup, the members of a security group are backends of a load balancer. Neither side names the other:
//
//	LoadBalancer www --backendGroup--> SecurityGroup web <--securityGroups-- Attachment web-1
//
// listBackends follows the arrows from the left, and ListGroupBalancers from the right. Each reads one index of
// the group. So a plan that uses the backends fails if a guest joins or leaves meanwhile, and an attach fails if a
// load balancer starts to use one of its groups. See View.

const backendGroupField = "spec.backendGroup"

// listBackends returns the attachments behind a load balancer: those of spec.backends in their order, and then
// the other members of spec.backendGroup by name. It omits the attachments that the view lacks.
func (s *LoadBalancerSpec) listBackends(v View, r *Resource) (backends []*Resource) {
	for _, name := range s.Backends {
		if attachment := v.Get(r.siblingID(KindAttachment, name)); attachment != nil {
			backends = append(backends, attachment)
		}
	}
	if s.BackendGroup == "" {
		return backends
	}

	for _, member := range v.Referrers(r.siblingID(KindSecurityGroup, s.BackendGroup), IndexOf(KindAttachment)) {
		if !slices.Contains(s.Backends, member.Metadata.Name) {
			backends = append(backends, member)
		}
	}
	return backends
}

// HasBackend reports whether the load balancer lists an attachment of its VPC, or has it through its group.
func (s *LoadBalancerSpec) HasBackend(attachment *Resource) bool {
	return slices.Contains(s.Backends, attachment.Metadata.Name) || s.hasInGroup(attachment)
}

// hasInGroup reports whether an attachment, which may be nil, is a member of the backend group.
func (s *LoadBalancerSpec) hasInGroup(attachment *Resource) bool {
	if attachment == nil || s.BackendGroup == "" {
		return false
	}
	return slices.Contains(attachment.Spec.(*AttachmentSpec).SecurityGroups, s.BackendGroup)
}

// HasBackendGroup reports whether a resource is a load balancer with a backend group. r may be nil.
func HasBackendGroup(r *Resource) bool {
	return r != nil && r.Kind == KindLoadBalancer && r.Spec.(*LoadBalancerSpec).BackendGroup != ""
}

// ListGroupBalancers returns the load balancers whose backend group has one of the resources as a member, sorted
// by ID. The resources may be nil, and of any kind.
func ListGroupBalancers(v View, resources ...*Resource) (balancers []*Resource) {
	isListed := map[ID]bool{}
	for _, r := range resources {
		if r == nil || r.Kind != KindAttachment {
			continue
		}
		for _, name := range r.Spec.(*AttachmentSpec).SecurityGroups {
			if group := r.siblingID(KindSecurityGroup, name); !isListed[group] {
				isListed[group] = true
				balancers = append(balancers, v.Referrers(group, IndexOf(KindLoadBalancer))...)
			}
		}
	}
	return Sort(balancers)
}

// ListTrafficUsers returns the resources that refer to a resource, and the load balancers that have it through a group.
func ListTrafficUsers(v View, r *Resource) []*Resource {
	return SortUnique(slices.Concat(v.Referrers(r.ID(), IndexAll), ListGroupBalancers(v, r)))
}

// ExpandBackendGroup returns a copy of a load balancer that lists all of its backends in place of its group, and those
// backends. The copy keeps its meaning among other resources than those of the view.
func ExpandBackendGroup(v View, r *Resource) (expanded *Resource, backends []*Resource) {
	spec := *r.Spec.(*LoadBalancerSpec)
	backends = spec.listBackends(v, r)
	spec.Backends = slices.Clone(spec.Backends)
	for _, name := range namesOf(backends) {
		if !slices.Contains(spec.Backends, name) {
			spec.Backends = append(spec.Backends, name)
		}
	}
	spec.BackendGroup = ""
	return r.WithSpec(&spec), backends
}

// listIndirectDependents returns the load balancers whose group the attachment joins, leaves or stays in.
func (s *AttachmentSpec) listIndirectDependents(v View, before, after *Resource) []*Resource {
	return ListGroupBalancers(v, before, after)
}

// findBackendField returns the field of a service that makes an attachment its backend.
func findBackendField(service *Resource, attachment ID) fieldRef {
	if field := service.findRefField(attachment); field != "" {
		return fieldRef{service, field}
	}
	return fieldRef{service, backendGroupField}
}

// joinsGroup reports whether the input adds an attachment to the backend group of a service, or moves a member to
// another tier. The load balancer need not be part of the input, so the attachment gets the errors and warnings.
func (v *Validator) joinsGroup(service, attachment *Resource) bool {
	if !HasBackendGroup(service) || !isInput(attachment) {
		return false
	}

	spec := service.Spec.(*LoadBalancerSpec)
	old := v.Previous(attachment.ID())
	staysInPlace := spec.hasInGroup(old) && !ChangesTier(old, attachment)
	return spec.hasInGroup(attachment) && !staysInPlace
}

// findBackendCause returns the field of the input that can have made an attachment a backend of a service.
func (v *Validator) findBackendCause(service, attachment *Resource) (cause fieldRef, found bool) {
	if isInput(service) {
		return findBackendField(service, attachment.ID()), true
	}
	return fieldRef{attachment, "spec.securityGroups"}, v.joinsGroup(service, attachment)
}

// findJoiningBackend returns the last attachment of a VPC's input that joins a backend group, or nil.
func (v *Validator) findJoiningBackend(vpc string) *Resource {
	for _, r := range slices.Backward(v.input[vpc]) {
		if slices.ContainsFunc(ListGroupBalancers(v.view, r), func(balancer *Resource) bool { return v.joinsGroup(balancer, r) }) {
			return r
		}
	}
	return nil
}

// checkBackendCount checks a load balancer with a backend group against MaxBackends. It returns false if it has too many.
func (s *LoadBalancerSpec) checkBackendCount(v *Validator, r *Resource) bool {
	backends := s.listBackends(v.view, r)
	if len(backends) <= MaxBackends {
		return true
	}

	at := fieldRef{r, backendGroupField}
	for _, attachment := range backends {
		if !v.isChanged(r) && v.joinsGroup(r, attachment) {
			at = fieldRef{attachment, "spec.securityGroups"}
		}
	}
	v.reject(at, diag.CodeLimit, fmt.Sprintf("%s would have %d backends, but the limit is %d", r.ID(), len(backends), MaxBackends),
		fmt.Sprintf("use fewer members in security group %s", s.BackendGroup))
	return false
}

// A health check needs a source address in each tier with backends, so the sources follow the members of the
// group. The source of a tier goes with the tier's last backend, unless the user has chosen its address. A stored
// spec does not tell those from allocated addresses, so State.FixedSources lists them.

// FollowMembers returns a load balancer that the operation does not write, with the probe sources that its backends need now.
// Without a health check, and for other kinds, it returns r itself.
func (a *Allocator) FollowMembers(r *Resource) (*Resource, diag.Diagnostics) {
	if !hasHealthCheck(r) {
		return r, nil
	}

	spec := *r.Spec.(*LoadBalancerSpec)
	fixed := r.WithoutAllocatedSources().Spec.(*LoadBalancerSpec).HealthCheck
	var diags diag.Diagnostics
	spec.HealthCheck, diags = allocateProbeSources(a, r, fixed)
	return r.WithSpec(&spec), diags
}

// recordFixedSources returns an allocated resource with its State.FixedSources. written is the resource as the user wrote it.
//
// A patch repeats the allocated sources of the stored spec. So a written source counts only if it is new or has no backends.
func (a *Allocator) recordFixedSources(r, written *Resource) *Resource {
	if !HasBackendGroup(r) || !isValid(r, "spec") {
		return r
	}

	var stored []ProbeSource
	if old := a.Previous(r.ID()); old != nil {
		stored = old.Spec.(*LoadBalancerSpec).HealthCheck.listSources()
	}

	service := ServiceOf(a.View, r)
	state := r.State
	state.FixedSources = nil
	for _, source := range written.Spec.(*LoadBalancerSpec).HealthCheck.listSources() {
		isRepeated := slices.Contains(stored, source) && service.hasBackendIn(source.Tier)
		if !isRepeated || slices.Contains(r.State.FixedSources, source) {
			state.FixedSources = append(state.FixedSources, source)
		}
	}
	return r.WithState(state)
}

// withoutUnusedSources returns an earlier version of a load balancer without the allocated sources of the tiers that the
// members of its group have left since. Those addresses may have gone to guests. current is the present version, or nil.
//
// It also drops a source that has followed a backend into the new part of an enlarged tier.
func withoutUnusedSources(v View, r, current *Resource) *Resource {
	if !hasHealthCheck(r) {
		return r
	}

	service := ServiceOf(v, r)
	spec := *r.Spec.(*LoadBalancerSpec)
	spec.HealthCheck = spec.HealthCheck.withoutSources(func(source ProbeSource) bool {
		tier := v.Get(r.siblingID(KindTier, source.Tier))
		if tier != nil && !tier.Spec.(*TierSpec).hasHostAddress(source.Address) {
			return true
		}

		isStillHeld := current != nil && slices.Contains(current.Spec.(*LoadBalancerSpec).HealthCheck.listSources(), source)
		return HasBackendGroup(r) && !service.hasBackendIn(source.Tier) && !isStillHeld
	})
	return r.WithSpec(&spec)
}

// WithoutGroupSources returns a resource without the probe sources that can follow the members of a backend group.
func WithoutGroupSources(r *Resource) *Resource {
	if !HasBackendGroup(r) || r.Spec.(*LoadBalancerSpec).HealthCheck == nil {
		return r
	}
	spec := *r.Spec.(*LoadBalancerSpec)
	spec.HealthCheck = spec.HealthCheck.withoutSources(func(ProbeSource) bool { return true })
	return r.WithSpec(&spec)
}
