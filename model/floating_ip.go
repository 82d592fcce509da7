package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// FloatingIPSpec is the spec of a FloatingIP: a public IPv4 address with static NAT to an attachment or a virtual IP.
type FloatingIPSpec struct {
	Address       netip.Addr `json:"address,omitzero" computed:"allocated" doc:"Public IPv4 address in the network's pools. Default: allocated."`
	Attachment    string     `json:"attachment,omitempty" doc:"Attachment that gets the address. Deleting the attachment clears this field. Default: none; the address is only held."`
	VirtualIP     string     `json:"virtualIP,omitempty" doc:"VirtualIP that gets the address instead of an attachment. Traffic follows its holder. Deleting the virtual IP clears this field. Default: none."`
	TargetAddress netip.Addr `json:"targetAddress,omitzero" doc:"The address of the attachment or virtual IP to translate to. Default: its first IPv4 address."`
	Distributed   bool       `json:"distributed,omitempty" doc:"If true, the guest's hypervisor does the NAT instead of the gateway chassis, except while the attachment migrates. The network must allow it. Default: false."`
	MAC           MAC        `json:"mac,omitempty" computed:"allocated" dependsOn:"distributed" doc:"MAC address of a distributed floating IP, starting with 0e:5a or 0e:5b. Removed if distributed is false. Default: allocated."`
	Gateway       string     `json:"gateway,omitempty" computed:"resolved" doc:"The VPC's public gateway. Set automatically."`
	Network       string     `json:"network,omitempty" computed:"resolved" doc:"The external network of that gateway. Set automatically."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                                  CALLED BY
//	setDefaults                           NewSpec
//	normalize                             Resource.FinishDecoding, ParseStored
//	checkFields                           Resource.FinishDecoding, Resource.Check
//	refs                                  Resource.Refs
//	validateRelations                     Validator.Validate
//	claims                                Resource.Claims
//	inherit                               Resource.Inherit
//	allocate                              Allocator.Allocate
//	isAllocated                           ParseRecord
//	resolveRefs                           Resource.ResolveRefs
//	withoutRef                            Resource.Detach
//	frontends                             RoutingTable.Frontends
//	externalPort                          externalPortOf
//	disruptions (disruption_external.go)  Transition.Disruptions
//	status                                Resource.Status
var (
	_ claimer        = (*FloatingIPSpec)(nil)
	_ refResolver    = (*FloatingIPSpec)(nil)
	_ detacher       = (*FloatingIPSpec)(nil)
	_ allocatable    = (*FloatingIPSpec)(nil)
	_ statusReporter = (*FloatingIPSpec)(nil)
)

// IsHeld reports whether the floating IP only holds its address, and translates it to no target.
func (s *FloatingIPSpec) IsHeld() bool { return s.Attachment == "" && s.VirtualIP == "" }

// FloatingTarget is the attachment or virtual IP that a floating IP is assigned to.
type FloatingTarget struct {
	Resource *Resource
	Tier     string
	// Address is the private address. It is invalid if the resource has no IPv4 address yet.
	Address netip.Addr
	// Attachments names the attachment, or those that may hold the virtual IP.
	Attachments []string
	// Distributed is set if the target's hypervisor does the NAT. During the migration of an attachment
	// the gateway chassis does it instead, because OVN would keep it on the hypervisor that the guest leaves.
	Distributed bool

	addresses []netip.Addr // all addresses of the resource
}

// FloatingTargetOf returns the target of a FloatingIP. It returns nil if the floating IP is held, or
// the view lacks a valid target.
func FloatingTargetOf(v View, r *Resource) *FloatingTarget {
	s := r.Spec.(*FloatingIPSpec)
	if s.IsHeld() {
		return nil
	}

	t := &FloatingTarget{Resource: v.Get(s.targetRef(r).To)}
	if !isValid(t.Resource, "spec") {
		return nil
	}

	switch spec := t.Resource.Spec.(type) {
	case *AttachmentSpec:
		t.Tier = spec.Tier
		t.Attachments = []string{s.Attachment}
		t.Distributed = s.Distributed && spec.MigratingTo == ""
		t.addresses = spec.Addresses
	case *VirtualIPSpec:
		t.Tier = spec.Tier
		t.Attachments = spec.Attachments
		t.Distributed = s.Distributed
		t.addresses = spec.Addresses
	}
	t.Address = s.selectTargetAddress(t.addresses)
	return t
}

func (s *FloatingIPSpec) selectTargetAddress(addresses []netip.Addr) netip.Addr {
	return cmp.Or(s.TargetAddress, IPv4.findFirst(addresses))
}

// targetRef returns the reference to the target of a floating IP that is not held.
func (s *FloatingIPSpec) targetRef(r *Resource) Ref {
	if s.VirtualIP != "" {
		return Ref{To: r.siblingID(KindVirtualIP, s.VirtualIP), Field: "spec.virtualIP", Weak: true}
	}
	return Ref{To: r.siblingID(KindAttachment, s.Attachment), Field: "spec.attachment", Weak: true}
}

func (s *FloatingIPSpec) publicAddress() publicAddress {
	return publicAddress{s.Address, s.Gateway, s.Network}
}

// externalPort describes the floating IP's own MAC on the external network. Only a distributed one has such a MAC.
func (s *FloatingIPSpec) externalPort() externalPort {
	if !s.Distributed {
		return externalPort{}
	}
	return externalPort{network: s.Network, address: s.Address, mac: s.MAC}
}

func (s *FloatingIPSpec) setDefaults() {}

func (s *FloatingIPSpec) normalize(*Resource) {
	if !s.Distributed { // an edit that only turns off distributed still has the allocated MAC
		s.MAC = ""
	}
}

func (s *FloatingIPSpec) checkFields(c *checker) {
	const fix = "for IPv6, add the tier to the gateway's routedTiers"
	checkExternalMAC(c, s.MAC)
	s.publicAddress().checkFields(c)

	c.checkOptional("spec.attachment", s.Attachment, syntax.DNSLabel)
	c.checkOptional("spec.virtualIP", s.VirtualIP, syntax.DNSLabel)
	if s.Attachment != "" && s.VirtualIP != "" {
		c.reject("spec.virtualIP", "cannot be combined with spec.attachment: a floating IP has one target", "remove one of them")
	}

	if s.Address.Is6() {
		c.reject("spec.address", "must be an IPv4 address", fix)
	}
	if s.TargetAddress.Is6() {
		c.reject("spec.targetAddress", "must be an IPv4 address", fix)
	} else if s.TargetAddress.IsValid() && s.IsHeld() && c.decodedWithoutError("spec.attachment", "spec.virtualIP") {
		c.reject("spec.targetAddress", "requires spec.attachment or spec.virtualIP", "name the target, or remove the field")
	}
}

func (s *FloatingIPSpec) refs(r *Resource) []Ref {
	refs := s.publicAddress().refs(r)
	if !s.IsHeld() {
		refs = append(refs, s.targetRef(r))
	}
	return refs
}

func (s *FloatingIPSpec) withoutRef(target ID) Spec {
	if target.Kind != KindAttachment && target.Kind != KindVirtualIP {
		return nil
	}
	spec := *s
	spec.Attachment = ""
	spec.VirtualIP = ""
	spec.TargetAddress = netip.Addr{}
	return &spec
}

func (s *FloatingIPSpec) claims(r *Resource) []Claim {
	return append([]Claim{s.publicAddress().claim(r)}, s.externalPort().claims()...)
}

func (s *FloatingIPSpec) resolveRefs(v View, r *Resource) Spec {
	spec := *s
	spec.Gateway, spec.Network = s.publicAddress().resolveNames(v, r)
	return &spec
}

func (s *FloatingIPSpec) isAllocated() bool { return s.publicAddress().isAllocated() }

func (s *FloatingIPSpec) inherit(old *Resource) Spec {
	spec := *s
	spec.Address = cmp.Or(s.Address, old.Spec.(*FloatingIPSpec).Address)
	if s.Distributed {
		spec.MAC = cmp.Or(s.MAC, ExternalMACOf(old))
	}
	return &spec
}

func (s *FloatingIPSpec) allocate(a *Allocator, r *Resource, _ Spec) (Spec, diag.Diagnostics) {
	var diags diag.Diagnostics
	spec := *s
	if !s.Address.IsValid() {
		spec.Address, diags = a.allocateExternalAddress(r, "spec.address", s.Network, IPv4)
	}
	spec.MAC = a.allocateExternalMAC(r, spec.externalPort())
	return &spec, diags
}

func (s *FloatingIPSpec) frontends(r *Resource) []Frontend {
	return []Frontend{{Address: s.Address, Owner: r, Gateway: s.Gateway}}
}

func (s *FloatingIPSpec) validateRelations(v *Validator, r *Resource) {
	if !isValid(r, "spec") {
		return
	}

	gateway, network := s.publicAddress().validateRelations(v, r)
	if network != nil && s.Distributed && !network.Spec.(*ExternalNetworkSpec).DistributedFloatingIPs {
		v.rejectFirstInput(fmt.Sprintf("%s is distributed, which %s does not allow", r.ID(), network.ID()),
			"remove spec.distributed, or set spec.distributedFloatingIPs on the network",
			fieldRef{r, "spec.distributed"}, fieldRef{network, "spec.distributedFloatingIPs"})
	}

	if target := FloatingTargetOf(v.view, r); target != nil {
		s.validateTarget(v, r, target, gateway)
		s.validateTargetTier(v, r, target)
		if isInput(r) {
			warnAboutMissingDefaultRoute(v, fieldRef{r, s.targetRef(r).Field}, target.Tier)
		}
		if s.Distributed && s.Attachment != "" { // the address of a virtual IP is never a backend
			rejectDistributedBackend(v, target.Resource.ID())
		}
	}
}

// validateTarget checks the private address. gateway may be nil.
func (s *FloatingIPSpec) validateTarget(v *Validator, r *Resource, target *FloatingTarget, gateway *Resource) {
	id := target.Resource.ID()
	at := fieldRef{r, s.targetRef(r).Field}
	addresses := fieldRef{target.Resource, "spec.addresses"}

	if !target.requireIPv4(v, at) {
		return
	}
	if !slices.Contains(target.addresses, target.Address) {
		v.rejectFirstInput(fmt.Sprintf("%s, the target of %s, is not an address of %s", target.Address, r.ID(), id),
			"use one of the "+id.Kind.Noun()+"'s addresses", fieldRef{r, "spec.targetAddress"}, addresses)
	}

	// An address can have only one floating IP. The later one in the input gets the error.
	for _, other := range v.view.Referrers(id, IndexOf(KindFloatingIP)) {
		isEarlier := other.ID() != r.ID() && v.position[other.ID()] <= v.position[r.ID()]
		if isEarlier && other.Spec.(*FloatingIPSpec).selectTargetAddress(target.addresses) == target.Address {
			v.rejectEither(
				conflictSide{at, diag.CodeTaken, fmt.Sprintf("%s is already the target of %s", target.Address, other.ID())},
				conflictSide{addresses, diag.CodeInUse, fmt.Sprintf("%s would be the target of %s and %s", target.Address, r.ID(), other.ID())},
				"use one floating IP for each address")
		}
	}

	if gateway == nil {
		return
	}
	// Replies to direct connections would leave with the floating IP as their source.
	if uplink := UplinkOf(v.view, gateway); uplink != nil && iputil.ContainsAddr(uplink.RoutedPrefixes(), target.Address) {
		tier := cmp.Or(v.view.Get(r.siblingID(KindTier, target.Tier)), target.Resource)
		v.rejectFirstInput(fmt.Sprintf("%s is routed by %s, so it cannot be the target of %s", target.Address, gateway.ID(), r.ID()),
			"use either the floating IP or routedTiers", at, fieldRef{gateway, "spec.routedTiers"}, addresses, fieldRef{tier, "spec.cidrs"})
	}
}

// requireIPv4 rejects a target without an IPv4 address. It reports whether the target has such an address already.
func (t *FloatingTarget) requireIPv4(v *Validator, at fieldRef) bool {
	vip, isVirtual := t.Resource.Spec.(*VirtualIPSpec)
	if !isVirtual {
		return requireAddress(v, at, t.Resource, IPv4)
	}

	found := IPv4.findFirst(vip.Addresses).IsValid()
	if !found && vip.isAllocated() {
		v.rejectFirstInput(fmt.Sprintf("%s, the target of %s, has no IPv4 address", t.Resource.ID(), at.r.ID()),
			"add an IPv4 address to the virtual IP, or use another target", at, fieldRef{t.Resource, "spec.addresses"})
	}
	return found
}

// rejectDistributedBackend rejects an attachment that has a distributed floating IP and is behind
// a public service. Its replies would leave at its own hypervisor instead of the gateway chassis.
func rejectDistributedBackend(v *Validator, attachment ID) {
	fips := slices.DeleteFunc(v.view.Referrers(attachment, IndexOf(KindFloatingIP)), func(fip *Resource) bool {
		return !fip.Spec.(*FloatingIPSpec).Distributed
	})
	if len(fips) == 0 {
		return
	}

	backend := v.view.Get(attachment)
	for _, user := range ListTrafficUsers(v.view, backend) {
		if service := ServiceOf(v.view, user); service == nil || service.Tier != "" {
			continue // not a public service
		}

		cause, _ := v.findBackendCause(user, backend)
		for _, fip := range fips {
			if v.hasTooManyErrors() {
				return
			}
			v.rejectFirstInput(fmt.Sprintf("%s is a backend of %s, so %s cannot be distributed", attachment, user.ID(), fip.ID()),
				"remove spec.distributed from the floating IP", fieldRef{fip, "spec.distributed"}, cause)
		}
	}
}

// FloatingIPStatus is the status of a FloatingIP.
type FloatingIPStatus struct {
	Address       netip.Addr `json:"address" doc:"The public address."`
	State         string     `json:"state" enum:"assigned,held" doc:"assigned, or held if there is no target."`
	TargetAddress netip.Addr `json:"targetAddress,omitzero" doc:"The private address, if the floating IP is assigned."`
	Reason        string     `json:"reason,omitempty" doc:"Why a distributed floating IP does not work, or may not work, on its guest's hypervisor."`
	Holder        string     `json:"holder,omitempty" doc:"Attachment that holds the private address of a virtual IP. Absent if none does, or if the southbound database is not available."`
	UsedBy        []string   `json:"usedBy,omitempty" doc:"The port forwards and load balancers that share the address, such as PortForward/ssh."`
}

func (s *FloatingIPSpec) status(r *Resource, v View, state OVNState) any {
	status := &FloatingIPStatus{Address: s.Address, State: "held", Reason: state.Reason}
	for _, user := range v.Referrers(r.ID(), IndexAll) {
		status.UsedBy = append(status.UsedBy, string(user.Kind)+"/"+user.Metadata.Name)
	}

	if target := FloatingTargetOf(v, r); target != nil {
		status.State = "assigned"
		status.TargetAddress = target.Address
		if s.VirtualIP != "" {
			status.Holder = target.Resource.Status(v, state).(*VirtualIPStatus).Holder
		}
	}
	return status
}
