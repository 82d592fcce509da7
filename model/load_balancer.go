package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// Size limits that apply with or without an offering.
const (
	MaxLoadBalancers = 256 // per VPC
	MaxListeners     = 50  // per load balancer
	MaxBackends      = 256 // per load balancer
)

// Scheme determines where a load balancer has its address.
type Scheme string

// The schemes.
const (
	SchemePublic   Scheme = "public"   // on the network of the public gateway
	SchemeInternal Scheme = "internal" // in a tier
)

// Parse implements [Enum].
func (s *Scheme) Parse(text string) (err error) {
	*s, err = parseEnum(text, "scheme", SchemePublic, SchemeInternal)
	return err
}

// LoadBalancerSpec is the spec of a LoadBalancer, which spreads connections across attachments.
type LoadBalancerSpec struct {
	Scheme          Scheme          `json:"scheme" doc:"public for an address on the public gateway's network, or internal for an address in a tier. Required."`
	Tier            string          `json:"tier,omitempty" doc:"Tier that contains the address. Required for internal, and not allowed for public."`
	Address         netip.Addr      `json:"address,omitzero" computed:"allocated" dependsOn:"scheme,tier,floatingIP" doc:"Virtual IPv4 or IPv6 address. The VPC's public gateway, port forwards and public load balancers can share one. Default: the address of floatingIP, or else allocated, IPv4 if available."`
	FloatingIP      string          `json:"floatingIP,omitempty" doc:"Floating IP without a target, whose address to use. Not allowed for internal. Default: none."`
	Listeners       []Listener      `json:"listeners" doc:"Up to 50 ports to accept connections on. Required."`
	Backends        []string        `json:"backends,omitempty" doc:"Up to 256 attachments. A disabled attachment gets no connections. Deleting an attachment removes it from this list. Default: none. Without any backend, connections are refused."`
	BackendGroup    string          `json:"backendGroup,omitempty" doc:"Security group whose members are backends, in addition to those in backends. A guest gets connections as soon as it joins. The limit of 256 covers both. Default: none."`
	HealthCheck     *HealthCheck    `json:"healthCheck,omitempty" doc:"Probes the target ports, and sends new connections only to healthy backends. Write {} for the default settings. Default: off."`
	SessionAffinity SessionAffinity `json:"sessionAffinity,omitzero" default:"none" doc:"With client-ip, the load balancer sends all connections from one address to the same backend. With none, each connection can go to any backend. Default: none."`
	Gateway         string          `json:"gateway,omitempty" computed:"resolved" dependsOn:"scheme" doc:"The VPC's public gateway. Set automatically for public."`
	Network         string          `json:"network,omitempty" computed:"resolved" dependsOn:"scheme" doc:"The external network of that gateway. Set automatically for public."`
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
//	nextState (load_balancer_status.go)   Resource.UpdateState
//	frontends                             RoutingTable.Frontends
//	disruptions (disruption_external.go)  Transition.Disruptions
//	status (load_balancer_status.go)      Resource.Status
var (
	_ claimer        = (*LoadBalancerSpec)(nil)
	_ refResolver    = (*LoadBalancerSpec)(nil)
	_ detacher       = (*LoadBalancerSpec)(nil)
	_ allocatable    = (*LoadBalancerSpec)(nil)
	_ statusReporter = (*LoadBalancerSpec)(nil)
)

// Listener maps a port of a virtual IP address to a port of the backends.
type Listener struct {
	Protocol   Protocol `json:"protocol,omitempty" enum:"tcp,udp" default:"tcp" doc:"tcp or udp. Default: tcp."`
	Port       int      `json:"port" minimum:"1" maximum:"65535" doc:"Port that clients connect to. Required."`
	TargetPort int      `json:"targetPort,omitempty" minimum:"0" maximum:"65535" doc:"Port on the backends. ACLs see this port. Default: the same as port."`
}

// SyntaxHint returns the fix to suggest if a listener is not written as a mapping.
func (Listener) SyntaxHint() string { return "use {port: 80, targetPort: 8080}" }

// The next five methods implement serviceSpec, for the code that load balancers share with port forwards.

func (s *LoadBalancerSpec) publicAddress() publicAddress {
	return publicAddress{s.Address, s.Gateway, s.Network}
}

func (s *LoadBalancerSpec) floatingIP() string { return s.FloatingIP }

func (s *LoadBalancerSpec) withAddress(address netip.Addr) Spec {
	spec := *s
	spec.Address = address
	return &spec
}

func (s *LoadBalancerSpec) listPorts() (ports []servicePorts) {
	for i, l := range s.Listeners {
		port := PortRange{uint16(l.Port), uint16(l.Port)}
		ports = append(ports, servicePorts{port, l.Protocol, fieldpath.Index("spec.listeners", i) + ".port"})
	}
	return ports
}

func (s *LoadBalancerSpec) addressKey(r, _ *Resource) addressKey {
	switch {
	case s.FloatingIP != "":
		return addressKey{owner: r.siblingID(KindFloatingIP, s.FloatingIP)}
	case s.Address.IsValid():
		return addressKey{address: s.Address}
	}
	return addressKey{owner: r.ID()}
}

func (s *LoadBalancerSpec) setDefaults() { s.SessionAffinity = AffinityNone }

func (s *LoadBalancerSpec) normalize(*Resource) {
	for i, l := range s.Listeners {
		s.Listeners[i] = Listener{Protocol: cmp.Or(l.Protocol, ProtoTCP), Port: l.Port, TargetPort: cmp.Or(l.TargetPort, l.Port)}
	}
}

func (s *LoadBalancerSpec) checkFields(c *checker) {
	switch s.Scheme {
	case SchemeInternal:
		c.checkRequired("spec.tier", s.Tier, syntax.DNSLabel)
		if s.Gateway != "" || s.Network != "" {
			c.reject("spec.scheme", "an internal load balancer has no gateway or network", "remove spec.gateway and spec.network")
		}
		if s.FloatingIP != "" {
			c.reject("spec.floatingIP", "is not allowed on an internal load balancer", "remove the field, or set spec.scheme to public")
		}
	case SchemePublic:
		s.publicAddress().checkFields(c)
		c.checkOptional("spec.floatingIP", s.FloatingIP, syntax.DNSLabel)
		if s.Tier != "" {
			c.reject("spec.tier", "is not allowed on a public load balancer", "remove the field, or set spec.scheme to internal")
		}
	default:
		c.reject("spec.scheme", "is required", "use public or internal")
	}

	s.checkListeners(c)
	c.checkNames("spec.backends", s.Backends, MaxBackends, syntax.DNSLabel)
	c.checkOptional(backendGroupField, s.BackendGroup, syntax.DNSLabel)
	if s.HealthCheck != nil {
		s.HealthCheck.checkFields(c, s.Listeners)
	}
}

func (s *LoadBalancerSpec) checkListeners(c *checker) {
	if len(s.Listeners) == 0 {
		c.reject("spec.listeners", "is required", "add a listener, such as {port: 80}")
	}
	c.checkSize("spec.listeners", len(s.Listeners), MaxListeners, "listeners")

	ports := make([]string, len(s.Listeners))
	for i, l := range s.Listeners {
		field := fieldpath.Index("spec.listeners", i)
		c.checkServiceProtocol(field+".protocol", l.Protocol)
		c.checkRange(field+".port", l.Port, 1, 65535)
		if l.TargetPort != l.Port {
			c.checkRange(field+".targetPort", l.TargetPort, 1, 65535)
		}
		if c.decodedWithoutError(field+".protocol", field+".port") {
			ports[i] = fmt.Sprintf("%s/%d", l.Protocol, l.Port)
		}
	}
	checkUnique(c, "spec.listeners", ports)
}

func (s *LoadBalancerSpec) refs(r *Resource) []Ref {
	refs := listAddressRefs(r, s)
	if s.Tier != "" {
		refs = append(refs, Ref{To: r.siblingID(KindTier, s.Tier), Field: "spec.tier"})
	}
	for i, name := range s.Backends {
		refs = append(refs, Ref{To: r.siblingID(KindAttachment, name), Field: fieldpath.Index("spec.backends", i), Weak: true})
	}
	if s.BackendGroup != "" {
		refs = append(refs, Ref{To: r.siblingID(KindSecurityGroup, s.BackendGroup), Field: backendGroupField})
	}
	for i, source := range s.HealthCheck.listSources() {
		refs = append(refs, Ref{To: r.siblingID(KindTier, source.Tier), Field: probeSourceField(i) + ".tier", Weak: true})
	}
	return refs
}

func (s *LoadBalancerSpec) withoutRef(target ID) Spec {
	spec := *s
	switch {
	case target.Kind == KindAttachment:
		spec.Backends = removeName(s.Backends, target.Name)
	case target.Kind == KindSecurityGroup:
		spec.BackendGroup = ""
	case target.Kind == KindTier && target.Name != s.Tier:
		spec.HealthCheck = s.HealthCheck.withoutSources(func(source ProbeSource) bool { return source.Tier == target.Name })
	default:
		return nil
	}
	return &spec
}

func (s *LoadBalancerSpec) claims(r *Resource) []Claim {
	claims := listAddressClaims(r, s)
	if s.Scheme == SchemeInternal {
		vip := addressClaim(r.siblingID(KindTier, s.Tier), s.Address)
		vip.Field = "spec.address"
		claims = []Claim{vip}
	}

	for i, source := range s.HealthCheck.listSources() {
		c := addressClaim(r.siblingID(KindTier, source.Tier), source.Address)
		c.Field = probeSourceField(i) + ".address"
		c.Shareable = true // with the other load balancers that probe the tier
		c.role = roleProbe
		claims = append(claims, c)
	}
	return claims
}

func (s *LoadBalancerSpec) resolveRefs(v View, r *Resource) Spec {
	spec := *s
	if s.Scheme == SchemePublic {
		spec.Gateway, spec.Network = s.publicAddress().resolveNames(v, r)
	}
	return &spec
}

func (s *LoadBalancerSpec) isAllocated() bool {
	hasInternalAddress := s.Scheme == SchemeInternal && s.Address.IsValid()
	return hasInternalAddress || s.publicAddress().isAllocated()
}

func (s *LoadBalancerSpec) inherit(old *Resource) Spec {
	spec := *s
	previous := old.Spec.(*LoadBalancerSpec)
	ownsAddress := s.FloatingIP == "" && previous.FloatingIP == ""
	if s.Scheme == previous.Scheme && ownsAddress { // allocate replaces an address that another tier lacks
		spec.Address = cmp.Or(s.Address, previous.Address)
	}

	if s.HealthCheck != nil {
		spec.HealthCheck = s.HealthCheck.withDefaultSources(previous.HealthCheck.listSources()...)
	}
	return &spec
}

func (s *LoadBalancerSpec) allocate(a *Allocator, r *Resource, written Spec) (Spec, diag.Diagnostics) {
	var diags diag.Diagnostics
	spec := *s
	if !written.(*LoadBalancerSpec).Address.IsValid() && a.isLeftBehind(r, s.Tier, s.Address) {
		spec.Address = netip.Addr{}
	}

	switch {
	case spec.Address.IsValid():
		// The address is written or inherited.
	case s.FloatingIP != "":
		spec.Address = findFloatingAddress(a.View, r, s.FloatingIP)
	case s.Scheme == SchemePublic:
		spec.Address, diags = a.allocateExternalAddress(r, "spec.address", s.Network, IPv4, IPv6)
	default:
		spec.Address, diags = a.allocateVirtualAddress(r, "spec.address", s.Tier, roleOwn, IPv4, IPv6)
	}

	if s.HealthCheck != nil && spec.Address.IsValid() {
		spec.HealthCheck, diags = allocateProbeSources(a, r.WithSpec(&spec), written.(*LoadBalancerSpec).HealthCheck)
	}
	return &spec, diags
}

// allocateVirtualAddress returns a free address of the first of the families that a tier has. The
// address is invalid if the tier is missing or lacks the families, which validation reports.
func (a *Allocator) allocateVirtualAddress(r *Resource, field, name string, role valueRole,
	families ...IPFamily) (netip.Addr, diag.Diagnostics) {
	tier := a.View.Get(r.siblingID(KindTier, name))
	if tier == nil {
		return netip.Addr{}, nil
	}

	// isTaken ignores the claims of r itself, but a probe source must not get its load balancer's address.
	own := claimedAddresses(tier.ID(), []*Resource{r})
	taken := func(addr netip.Addr) bool {
		return slices.Contains(own, addr) || a.isTaken(r, addressClaim(tier.ID(), addr)) || a.isTaken(r, sharedAddressClaim(tier.ID(), addr))
	}

	for _, family := range families {
		if pools := tier.Spec.(*TierSpec).poolsOf(family); len(pools) > 0 {
			addr, err := a.pickAddress(r, addressRequest{within: tier.ID(), pools: pools, taken: taken, role: role})
			if err != nil {
				d := r.FieldError(field, err.Error(), "add a prefix to the tier's cidrs, or delete attachments")
				return addr, diag.Diagnostics{d.WithCode(diag.CodeLimit)}
			}
			return addr, nil
		}
	}
	return netip.Addr{}, nil
}

func (s *LoadBalancerSpec) frontends(r *Resource) []Frontend {
	return []Frontend{{Address: s.Address, Owner: r, Gateway: s.Gateway, Tier: s.Tier}}
}

func (s *LoadBalancerSpec) validateRelations(v *Validator, r *Resource) {
	if !isValid(r, "spec") {
		return
	}

	if s.Scheme == SchemePublic {
		s.publicAddress().validateRelations(v, r)
	} else {
		validateVirtualAddress(v, fieldRef{r, "spec.address"}, s.Address, s.Tier)
	}

	validateProbeSources(v, r, s)
	if s.BackendGroup != "" && !s.checkBackendCount(v, r) {
		return
	}
	warnAboutSharedProbes(v, r, s)
	validateService(v, r)
}

// validateVirtualAddress checks an address that belongs to no attachment against its tier.
func validateVirtualAddress(v *Validator, at fieldRef, addr netip.Addr, name string) {
	tier := v.view.Get(at.r.siblingID(KindTier, name))
	if !addr.IsValid() || !isValid(tier, "spec.cidrs") {
		return
	}

	if spec := tier.Spec.(*TierSpec); !spec.hasHostAddress(addr) {
		v.rejectFirstInput(fmt.Sprintf("%s of %s is not a host address of %s", addr, at.r.ID(), tier.ID()),
			"use an address in "+joinValues(spec.CIDRs), at, fieldRef{tier, "spec.cidrs"})
		return
	}
	validateAddress(v, at, addr, tier)
}
