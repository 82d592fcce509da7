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

// FloatingIPSpec is the spec of a FloatingIP: a public IPv4 address with static NAT to one attachment.
type FloatingIPSpec struct {
	Address       netip.Addr `json:"address,omitzero" doc:"Public IPv4 address in the network's pools. Default: allocated."`
	Attachment    string     `json:"attachment,omitempty" doc:"Attachment that gets the address. Deleting the attachment clears this field. Default: none; the address is only held."`
	TargetAddress netip.Addr `json:"targetAddress,omitzero" doc:"The attachment's address to translate to. Default: its first IPv4 address."`
	Distributed   bool       `json:"distributed,omitempty" doc:"If true, the guest's hypervisor does the NAT instead of the gateway chassis. The network must allow it. Default: false."`
	MAC           MAC        `json:"mac,omitempty" doc:"MAC address of a distributed floating IP, starting with 0e:5a or 0e:5b. Removed if distributed is false. Default: allocated."`
	Gateway       string     `json:"gateway,omitempty" doc:"The VPC's public gateway. Set automatically."`
	Network       string     `json:"network,omitempty" doc:"The external network of that gateway. Set automatically."`
}

var (
	_ claimer        = (*FloatingIPSpec)(nil)
	_ refResolver    = (*FloatingIPSpec)(nil)
	_ detacher       = (*FloatingIPSpec)(nil)
	_ allocatable    = (*FloatingIPSpec)(nil)
	_ statusReporter = (*FloatingIPSpec)(nil)
)

// Target returns the private address that the floating IP translates to, given its attachment.
func (s *FloatingIPSpec) Target(attachment *AttachmentSpec) netip.Addr {
	return cmp.Or(s.TargetAddress, IPv4.findFirst(attachment.Addresses))
}

func (s *FloatingIPSpec) publicAddress() publicAddress {
	return publicAddress{s.Address, s.Gateway, s.Network}
}

func (s *FloatingIPSpec) externalPort() externalPort {
	if !s.Distributed {
		return externalPort{}
	}
	return externalPort{network: s.Network, address: s.Address, mac: s.MAC}
}

func (s *FloatingIPSpec) withMAC(mac MAC) Spec {
	spec := *s
	spec.MAC = mac
	return &spec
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
	if s.Address.Is6() {
		c.reject("spec.address", "must be an IPv4 address", fix)
	}
	if s.TargetAddress.Is6() {
		c.reject("spec.targetAddress", "must be an IPv4 address", fix)
	} else if s.TargetAddress.IsValid() && s.Attachment == "" {
		c.reject("spec.targetAddress", "requires spec.attachment", "name the attachment, or remove the field")
	}
}

func (s *FloatingIPSpec) refs(r *Resource) []Ref {
	refs := s.publicAddress().refs(r)
	if s.Attachment != "" {
		refs = append(refs, Ref{To: r.siblingID(KindAttachment, s.Attachment), Field: "spec.attachment", Weak: true})
	}
	return refs
}

func (s *FloatingIPSpec) withoutRef(target ID) Spec {
	if target.Kind != KindAttachment {
		return nil
	}
	spec := *s
	spec.Attachment, spec.TargetAddress = "", netip.Addr{}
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
	if network != nil {
		validateExternalMAC(v, r, network)
	}
	if network != nil && s.Distributed && !network.Spec.(*ExternalNetworkSpec).DistributedFloatingIPs {
		v.rejectFirstInput(fmt.Sprintf("%s is distributed, which %s does not allow", r.ID(), network.ID()),
			"remove spec.distributed, or set spec.distributedFloatingIPs on the network",
			fieldRef{r, "spec.distributed"}, fieldRef{network, "spec.distributedFloatingIPs"})
	}
	if s.Attachment == "" {
		return
	}
	if attachment := v.view.Get(r.siblingID(KindAttachment, s.Attachment)); isValid(attachment, "spec") {
		s.validateTarget(v, r, attachment, gateway)
		if s.Distributed {
			rejectDistributedBackend(v, attachment.ID())
		}
	}
}

// validateTarget checks the private address. gateway may be nil.
func (s *FloatingIPSpec) validateTarget(v *Validator, r, attachment, gateway *Resource) {
	spec := attachment.Spec.(*AttachmentSpec)
	at, addresses, target := fieldRef{r, "spec.attachment"}, fieldRef{attachment, "spec.addresses"}, s.Target(spec)
	if !requireAddress(v, at, attachment, IPv4) {
		return
	}
	if !slices.Contains(spec.Addresses, target) {
		v.rejectFirstInput(fmt.Sprintf("%s, the target of %s, is not an address of %s", target, r.ID(), attachment.ID()),
			"use one of the attachment's addresses", fieldRef{r, "spec.targetAddress"}, addresses)
	}
	for _, other := range v.view.Referrers(attachment.ID(), IndexOf(KindFloatingIP)) {
		if other.ID() != r.ID() && v.position[other.ID()] <= v.position[r.ID()] && other.Spec.(*FloatingIPSpec).Target(spec) == target {
			v.rejectEither(
				conflictSide{at, diag.CodeTaken, fmt.Sprintf("%s is already the target of %s", target, other.ID())},
				conflictSide{addresses, diag.CodeInUse, fmt.Sprintf("%s would be the target of %s and %s", target, r.ID(), other.ID())},
				"use one floating IP for each address")
		}
	}
	if gateway == nil {
		return
	}
	// Replies to direct connections would leave with the floating IP as their source.
	if uplink := UplinkOf(v.view, gateway); uplink != nil && iputil.ContainsAddr(uplink.RoutedPrefixes(), target) {
		tier := cmp.Or(v.view.Get(r.siblingID(KindTier, spec.Tier)), attachment)
		v.rejectFirstInput(fmt.Sprintf("%s is routed by %s, so it cannot be the target of %s", target, gateway.ID(), r.ID()),
			"use either the floating IP or routedTiers", at, fieldRef{gateway, "spec.routedTiers"}, addresses, fieldRef{tier, "spec.cidrs"})
	}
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
	for _, user := range v.view.Referrers(attachment, IndexAll) {
		if service := ServiceOf(v.view, user); service == nil || service.Tier != "" {
			continue
		}
		cause := fieldRef{user, user.findRefField(attachment)}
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
	State         string     `json:"state" enum:"assigned,held" doc:"assigned, or held if there is no attachment."`
	TargetAddress netip.Addr `json:"targetAddress,omitzero" doc:"The private address, if the floating IP is assigned."`
	Reason        string     `json:"reason,omitempty" doc:"Why a distributed floating IP does not work on its guest's hypervisor."`
}

func (s *FloatingIPSpec) status(r *Resource, v View, state OVNState) any {
	status := &FloatingIPStatus{Address: s.Address, State: "held", Reason: state.Reason}
	if attachment := v.Get(r.siblingID(KindAttachment, s.Attachment)); attachment != nil {
		status.State, status.TargetAddress = "assigned", s.Target(attachment.Spec.(*AttachmentSpec))
	}
	return status
}
