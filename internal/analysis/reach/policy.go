package reach

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// MissingError reports a reference to a resource that does not exist.
type MissingError struct {
	Referrer model.ID // the resource that has the reference
	ID       model.ID // the missing resource
}

func (e *MissingError) Error() string { return fmt.Sprintf("%s: %s not found", e.Referrer, e.ID) }

// TooComplexError reports an ACL whose analysis would take too much time and memory.
type TooComplexError struct{ ID model.ID }

func (e *TooComplexError) Error() string { return fmt.Sprintf("%s: %s", e.ID, e.Problem()) }

// Problem returns the error message without the ACL's ID.
func (e *TooComplexError) Problem() string {
	return "too complex to analyze: too many combinations of address and port ranges"
}

// Fix returns a hint on how to resolve the error.
func (e *TooComplexError) Fix() string { return "merge or remove rules" }

// Policy is the model of one VPC: its endpoints, the ACLs that apply to them, and its routes. It is
// immutable and safe for concurrent use.
type Policy struct {
	vpc         string
	tiers       []*endpoint       // sorted by name
	attachments []*endpoint       // enabled attachments, sorted by name
	disabled    []string          // names of disabled attachments
	routes      []*model.Resource // longest prefix first
	outside     *endpoint
	acls        map[string]*compiledACL
	notes       []string // caveats to include in reports

	gateways  []*gateway
	public    *gateway       // nil if there is none
	discarded []netip.Prefix // the VPC's prefixes, if it has a gateway and thus discard routes
	frontends map[netip.Addr]*frontend
	targets   map[api.Endpoint][]*target // of enabled attachments, by tier and by attachment
}

// endpoint is a source or destination of traffic, with its addresses and its ACL.
type endpoint struct {
	api.Endpoint
	tier     string       // empty for outside
	acl      *compiledACL // nil for outside
	srcAddrs addrSpace    // addresses that the endpoint can send from
	dstAddrs addrSpace    // addresses that are delivered to the endpoint

	// Samples use the subset of dstAddrs that attachments have (assigned) or could have
	// (assignable). For outside, both are all unicast addresses.
	assigned, assignable *netipx.IPSet

	routed  *endpoint // the addresses that static routes forward to this endpoint, or nil
	nextHop string    // name of the next hop, if the endpoint is a single routed address

	address  netip.Addr // valid if a query names the endpoint by its address
	floating *endpoint  // the floating IPs that lead to this endpoint, or nil
	owner    *endpoint  // the inverse of floating
}

// New builds the policy of a VPC. It ignores resources of other VPCs. It returns a *MissingError if
// a referenced ACL, tier or next hop is not among the resources, and a *TooComplexError if an ACL
// is too expensive to analyze. Gateways count only if the VPC and their networks are among the resources.
func New(vpc string, resources []*model.Resource) (*Policy, error) {
	p := &Policy{vpc: vpc, acls: map[string]*compiledACL{}}
	b := &policyBuilder{
		policy:   p,
		tiers:    map[string]*model.TierSpec{},
		acls:     map[string]*model.Resource{},
		allowed:  map[string][]netip.Prefix{},
		assigned: map[string][]netip.Prefix{},
		disabled: map[string][]netip.Prefix{},
	}
	var attachments []*model.Resource
	for _, r := range resources {
		if r.Metadata.VPC != vpc {
			continue
		}
		switch spec := r.Spec.(type) {
		case *model.TierSpec:
			b.tiers[r.Metadata.Name] = spec
		case *model.ACLSpec:
			b.acls[r.Metadata.Name] = r
		case *model.RouteSpec:
			p.routes = append(p.routes, r)
		case *model.AttachmentSpec:
			attachments = append(attachments, r)
			if spec.Enabled {
				b.allowed[spec.Tier] = append(b.allowed[spec.Tier], spec.AllowedPrefixes()...)
			}
		}
	}
	if err := b.addResources(resources, attachments); err != nil {
		return nil, fmt.Errorf("analyzing VPC %s: %w", vpc, err)
	}
	slices.SortFunc(p.tiers, func(a, b *endpoint) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(p.attachments, func(a, b *endpoint) int { return strings.Compare(a.Name, b.Name) })
	slices.Sort(p.notes)
	return p, nil
}

// policyBuilder holds the indexes that are needed while a Policy is built.
type policyBuilder struct {
	policy *Policy
	tiers  map[string]*model.TierSpec
	acls   map[string]*model.Resource

	// The following maps are keyed by tier name.
	allowed  map[string][]netip.Prefix // allowedAddresses of enabled attachments
	assigned map[string][]netip.Prefix // addresses of enabled attachments
	disabled map[string][]netip.Prefix // addresses of disabled attachments
}

// addResources compiles the ACLs and creates all endpoints.
func (b *policyBuilder) addResources(resources, attachments []*model.Resource) error {
	p := b.policy
	var tierPrefixes []netip.Prefix
	for _, name := range slices.Sorted(maps.Keys(b.tiers)) {
		tierPrefixes = append(tierPrefixes, b.tiers[name].CIDRs...)
		if err := b.addTier(name, b.tiers[name]); err != nil {
			return err
		}
	}
	for name := range b.acls {
		if _, err := b.ensureACL(name); err != nil {
			return err
		}
	}
	external, err := newAddrSpace(defaultPrefixes(), tierPrefixes...)
	if err != nil {
		return err
	}
	unicast := subtractAddrs(external.addrs, mustPrefixSet(NonUnicastPrefixes()))
	p.outside = &endpoint{
		Endpoint: api.Endpoint{Kind: api.EndpointOutside},
		srcAddrs: external, dstAddrs: external,
		assigned: unicast, assignable: unicast,
	}
	for _, r := range attachments {
		if err := b.addAttachment(r); err != nil {
			return err
		}
	}
	for _, tier := range p.tiers {
		tier.assigned = mustPrefixSet(b.assigned[tier.Name])
		tier.assignable = subtractAddrs(tier.assignable, mustPrefixSet(b.disabled[tier.Name]))
	}
	if err := b.addNAT(resources); err != nil {
		return err
	}
	return b.addRoutes(tierPrefixes)
}

func (b *policyBuilder) tierPrefixes(tier string) []netip.Prefix {
	if spec := b.tiers[tier]; spec != nil {
		return spec.CIDRs
	}
	return nil
}

// ensureACL returns the named ACL, compiling it on first use.
func (b *policyBuilder) ensureACL(name string) (*compiledACL, error) {
	if acl := b.policy.acls[name]; acl != nil {
		return acl, nil
	}
	r := b.acls[name]
	spec := model.BuiltinACL(name)
	if spec == nil {
		spec = r.Spec.(*model.ACLSpec)
	}
	acl, err := compileACL(name, spec, r, b.tierPrefixes)
	if err != nil {
		return nil, fmt.Errorf("ACL %s: %w", name, err)
	}
	if acl.estimateCost() > maxCost {
		return nil, &TooComplexError{r.ID()}
	}
	b.policy.acls[name] = acl
	return acl, nil
}

func (b *policyBuilder) newMissingError(referrer model.Kind, name string, kind model.Kind, missing string) error {
	vpc := b.policy.vpc
	return &MissingError{model.ID{Kind: referrer, VPC: vpc, Name: name}, model.ID{Kind: kind, VPC: vpc, Name: missing}}
}

func (b *policyBuilder) addTier(name string, spec *model.TierSpec) error {
	if b.acls[spec.ACL] == nil && model.BuiltinACL(spec.ACL) == nil {
		return b.newMissingError(model.KindTier, name, model.KindACL, spec.ACL)
	}
	acl, err := b.ensureACL(spec.ACL)
	if err != nil {
		return fmt.Errorf("tier %s: %w", name, err)
	}
	reserved := reservedAddresses(spec)
	tier := &endpoint{Endpoint: api.Endpoint{Kind: api.EndpointTier, Name: name}, tier: name, acl: acl, assigned: &netipx.IPSet{}}
	if tier.dstAddrs, err = newAddrSpace(spec.CIDRs, reserved...); err != nil {
		return fmt.Errorf("tier %s: %w", name, err)
	}
	tier.srcAddrs, tier.assignable = tier.dstAddrs, tier.dstAddrs.addrs
	if allowed := b.allowed[name]; len(allowed) > 0 {
		if tier.srcAddrs, err = newAddrSpace(append(slices.Clone(spec.CIDRs), allowed...), reserved...); err != nil {
			return fmt.Errorf("tier %s: %w", name, err)
		}
	}
	b.policy.tiers = append(b.policy.tiers, tier)
	return nil
}

// addAttachment adds the endpoint of an attachment. An attachment that has no address yet is
// assumed to have any address of its tier.
func (b *policyBuilder) addAttachment(r *model.Resource) error {
	name, spec := r.Metadata.Name, r.Spec.(*model.AttachmentSpec)
	tier := findEndpoint(b.policy.tiers, spec.Tier)
	if tier == nil {
		return b.newMissingError(model.KindAttachment, name, model.KindTier, spec.Tier)
	}
	var own []netip.Prefix
	for _, a := range spec.Addresses {
		own = append(own, netip.PrefixFrom(a, a.BitLen()))
	}
	if !spec.Enabled {
		b.disabled[spec.Tier] = append(b.disabled[spec.Tier], own...)
		b.policy.disabled = append(b.policy.disabled, name)
		b.policy.addNote("attachment %s is disabled and cannot send or receive traffic", name)
		return nil
	}
	if !spec.PortSecurity {
		b.policy.addNote("attachment %s has portSecurity false: it can spoof any address and bypass the egress rules of ACL %s",
			name, tier.acl.name)
	}
	e := &endpoint{
		Endpoint: api.Endpoint{Kind: api.EndpointAttachment, Name: name},
		tier:     spec.Tier, acl: tier.acl,
		srcAddrs: tier.dstAddrs, dstAddrs: tier.dstAddrs,
		assigned: &netipx.IPSet{}, assignable: &netipx.IPSet{},
	}
	if len(spec.Addresses) == 0 {
		b.policy.attachments = append(b.policy.attachments, e)
		return nil
	}
	e.assigned = mustPrefixSet(own)
	e.assignable, b.assigned[spec.Tier] = e.assigned, append(b.assigned[spec.Tier], own...)
	var err error
	if e.srcAddrs, err = newAddrSpace(append(own, spec.AllowedPrefixes()...)); err != nil {
		return fmt.Errorf("attachment %s: %w", name, err)
	}
	if e.dstAddrs, err = newAddrSpace(intersectAddrs(e.srcAddrs.addrs, tier.dstAddrs.addrs).Prefixes()); err != nil {
		return fmt.Errorf("attachment %s: %w", name, err)
	}
	b.policy.attachments = append(b.policy.attachments, e)
	return nil
}

func (p *Policy) addNote(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// findEndpoint returns the endpoint with the given name, or nil.
func findEndpoint(endpoints []*endpoint, name string) *endpoint {
	i := slices.IndexFunc(endpoints, func(e *endpoint) bool { return e.Name == name })
	if i < 0 {
		return nil
	}
	return endpoints[i]
}

// listEndpoints returns all endpoints of a kind, followed by outside. p may be nil.
func (p *Policy) listEndpoints(by api.EndpointKind) []*endpoint {
	switch {
	case p == nil:
		return nil
	case by == api.EndpointAttachment:
		return append(slices.Clip(p.attachments), p.outside)
	}
	return append(slices.Clip(p.tiers), p.outside)
}
