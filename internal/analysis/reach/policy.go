package reach

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// MissingError reports a reference to a resource that does not exist.
type MissingError struct {
	Referrer model.ID // the resource that has the reference
	ID       model.ID // the missing resource
}

func (e *MissingError) Error() string { return fmt.Sprintf("%s: %s not found", e.Referrer, e.ID) }

// TooComplexError reports an ACL, security group or VPC whose analysis would take too much time and memory.
type TooComplexError struct {
	ID      model.ID
	classes bool // maxClasses is exceeded
}

func (e *TooComplexError) Error() string { return fmt.Sprintf("%s: %s", e.ID, e.Problem()) }

// Field returns the field of the resource that causes the error. It is empty for a VPC.
func (e *TooComplexError) Field() string {
	if e.classes {
		return ""
	}
	return "spec.rules"
}

// Problem returns the error message without the ID.
func (e *TooComplexError) Problem() string {
	if e.classes {
		return fmt.Sprintf("too complex to analyze: the attachments have more than %d combinations of tier and security groups", maxClasses)
	}
	return "too complex to analyze: too many combinations of address and port ranges"
}

// Fix returns a hint on how to resolve the error.
func (e *TooComplexError) Fix() string {
	if e.classes {
		return "give more attachments of a tier the same set of security groups, or split the VPC"
	}
	return "merge or remove rules"
}

// Policy is the model of one VPC: its endpoints, the rules that apply to them, and its routes. It is
// immutable and safe for concurrent use. If the context of a query ends, the query returns its error
// before the next pair of endpoints. The work for one pair is limited by maxCost.
type Policy struct {
	vpc       string
	resources *model.Graph

	tierAddresses *netipx.IPSet // the prefixes of all tiers

	tiers       []*endpoint             // sorted by name
	attachments []*endpoint             // enabled attachments, sorted by name
	guests      map[string]*guest       // all attachments, by name
	borrowers   []*guest                // the attachments that can send from addresses other than their own
	holders     map[netip.Addr][]string // the attachments that may have a virtual IP, or an address with security groups
	virtualIPs  map[string]*model.VirtualIPSpec

	table    *model.RoutingTable
	spoofed  map[string]*netipx.IPSet // by tier: the sources that the router does not accept from it
	outside  *endpoint
	acls     map[string]*compiledACL
	notes    []string   // caveats to include in reports
	peerings []*peering // active ones, sorted by peer

	gateways  []*gateway
	public    *gateway                   // nil if there is none
	frontends map[netip.Addr]*frontend   // addresses such as floating IPs and those of load balancers; see nat.go
	targets   map[api.Endpoint][]*target // by class and by attachment: the NAT from frontends to enabled attachments

	tierRoutes map[tierFamily]*tierRoute
	transits   []transit // the routed prefixes whose inbound packets go to a next hop; see tier_route.go

	hasResolver bool
	forwarders  []netip.Addr // the DNS servers to which the resolver forwards queries

	announcedRouters map[string][]announcedRouter // by tier

	world model.View    // knows who holds an address; see WithHolders
	focus *netipx.IPSet // the changed addresses that Verify concentrates on, or nil; see FocusOn
}

// New is a shortcut of NewWithPeers for tests. It finds the peers among the resources, and has no work limit.
func New(vpc string, resources []*model.Resource) (*Policy, error) {
	load := func(peer string) (*Policy, error) { return New(peer, resources) }
	p, err := NewWithPeers(context.Background(), vpc, resources, Peers{Load: load})
	if err != nil {
		return nil, err
	}
	return p.WithHolders(model.NewGraph(resources...)), nil
}

// NewWithPeers builds the policy of a VPC. Of each peer, only the VPC and the Peering must be among the resources.
// Gateways count only if the VPC and their networks are among the resources.
//
// It returns a *MissingError if a referenced resource is not among the resources, a *TooComplexError if the
// rules are too expensive to analyze, and worklimit.ErrExceeded if it exceeds the limit of the context.
func NewWithPeers(ctx context.Context, vpc string, resources []*model.Resource, peers Peers) (*Policy, error) {
	meter := worklimit.MeterOf(ctx)
	if !meter.Spend(len(resources) * resourceSteps) {
		return nil, worklimit.ErrExceeded
	}

	p := &Policy{
		vpc:        vpc,
		acls:       map[string]*compiledACL{},
		guests:     map[string]*guest{},
		holders:    map[netip.Addr][]string{},
		virtualIPs: map[string]*model.VirtualIPSpec{},

		announcedRouters: map[string][]announcedRouter{},
	}

	// Keep the resources of this VPC, the global ones, and all Peerings: a peering has one half in each VPC.
	relevant := slices.DeleteFunc(slices.Clone(resources), func(r *model.Resource) bool {
		return r.Metadata.VPC != vpc && !r.Kind.Global() && r.Kind != model.KindPeering
	})
	p.resources = model.NewGraph(relevant...)
	p.world = p.resources

	b := &policyBuilder{
		policy:        p,
		meter:         meter,
		view:          p.resources,
		groupPrefixes: map[model.ID][]netip.Prefix{},
		groupRules:    map[string][]compiledRule{},
		guests:        map[*endpoint][]*guest{},
	}
	b.indexGroups()
	p.table = model.RoutingTableOf(b.view, vpc)
	p.hasResolver = model.DNSDomain(b.view.Get(model.VPCID(vpc))) != ""
	p.forwarders = model.DNSForwarders(b.view, vpc)
	b.addPeerings(peers)

	// The order matters: attachments need their tiers, tier routes the gateways, and NAT the tier routes.
	steps := []func() error{b.addTiers, b.addVirtualIPs, b.addAttachments, b.addGateways, b.addTierRoutes, b.addNAT, b.addRoutes}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, fmt.Errorf("analyzing VPC %s: %w", vpc, err)
		}
	}
	b.addGuestsWithoutPortSecurity()
	b.addSourceValidation()

	slices.Sort(p.notes)
	return p, nil
}

// CloneResources returns the resources from which the policy was built. Unlike model.NewGraph, it takes constant time.
func (p *Policy) CloneResources() *model.Graph { return p.resources.Clone() }

// policyBuilder holds the indexes that are needed while a Policy is built.
type policyBuilder struct {
	policy *Policy
	meter  *worklimit.Meter
	view   model.View

	tierPrefixes  []netip.Prefix
	groupPrefixes map[model.ID][]netip.Prefix // content of address groups and security groups
	groupRules    map[string][]compiledRule   // by security group, so that each is compiled once
	guests        map[*endpoint][]*guest      // by class

	classes int // the combinations of tier and security groups so far; limited by maxClasses
	work    int // the rules and prefixes processed so far; limited by maxGroupWork
}

func (b *policyBuilder) list(kind model.Kind) []*model.Resource {
	return model.List(b.view, b.policy.vpc, kind)
}

func (b *policyBuilder) newID(kind model.Kind, name string) model.ID {
	return model.ID{Kind: kind, VPC: b.policy.vpc, Name: name}
}

// indexGroups finds the addresses that a rule means when it names an address group or a security group.
func (b *policyBuilder) indexGroups() {
	for _, r := range b.list(model.KindAddressGroup) {
		b.groupPrefixes[r.ID()] = r.Spec.(*model.AddressGroupSpec).CIDRs
	}
	for _, r := range b.list(model.KindSecurityGroup) {
		var addrs []netip.Addr
		for _, member := range b.view.Referrers(r.ID(), model.IndexOf(model.KindAttachment)) {
			addrs = append(addrs, member.Spec.(*model.AttachmentSpec).Addresses...)
		}
		b.groupPrefixes[r.ID()] = newHostSpace(addrs...).prefixes
	}
}

// addTiers compiles the ACLs, and adds the endpoints for the tiers and outside.
func (b *policyBuilder) addTiers() error {
	for _, r := range slices.Concat(b.list(model.KindACL), model.Builtins(b.policy.vpc)) {
		if err := b.addACL(r); err != nil {
			return err
		}
	}

	for _, r := range b.list(model.KindTier) {
		name := r.Metadata.Name
		spec := r.Spec.(*model.TierSpec)
		tier := &endpoint{
			kind:  kindGuest,
			label: api.Endpoint{Kind: api.EndpointTier, Name: name},
			acl:   b.policy.acls[spec.ACL],
			guest: guestEndpoint{tier: name},
		}
		if tier.acl == nil {
			return &MissingError{r.ID(), b.newID(model.KindACL, spec.ACL)}
		}

		usable, err := newAddrSpace(spec.CIDRs, reservedAddresses(spec)...)
		if err != nil {
			return fmt.Errorf("tier %s: %w", name, err)
		}
		tier.dstAddrs = usable
		tier.classes = []*endpoint{tier} // the tier itself is the class without security groups
		b.policy.tiers = append(b.policy.tiers, tier)
		b.tierPrefixes = append(b.tierPrefixes, spec.CIDRs...)
		b.addAnnouncedRouters(name, spec)
	}
	b.policy.tierAddresses = iputil.SetOf(b.tierPrefixes)

	// No host has an unused address of the VPC, so a rule for the VPC's own prefix admits nobody from outside.
	internal := iputil.Union(b.policy.tierAddresses, b.policy.table.UnusedAddresses())
	external := newExactSpace(iputil.SetOf(defaultPrefixes())).without(internal)
	b.policy.outside = &endpoint{
		kind:     kindOutside,
		label:    api.Endpoint{Kind: api.EndpointOutside},
		srcAddrs: external,
		dstAddrs: external,
	}
	return nil
}

func (b *policyBuilder) addACL(r *model.Resource) error {
	acl, err := b.compileACL(r.ID())
	if err != nil {
		return err
	}
	acl.stateless = r.Spec.(*model.ACLSpec).Stateless
	b.policy.acls[r.Metadata.Name] = acl
	return nil
}

func (b *policyBuilder) addVirtualIPs() error {
	for _, r := range b.list(model.KindVirtualIP) {
		for _, ref := range r.Refs() {
			if ref.To.Kind != model.KindVPC && b.view.Get(ref.To) == nil {
				return &MissingError{r.ID(), ref.To}
			}
		}

		spec := r.Spec.(*model.VirtualIPSpec)
		b.policy.virtualIPs[r.Metadata.Name] = spec
		for _, addr := range spec.Addresses {
			b.policy.holders[addr] = spec.Attachments
		}
	}
	return nil
}

// addAttachments records each attachment as a guest, and puts it in its class: the part of its tier with the same
// security groups. An enabled attachment also gets an endpoint of its own.
func (b *policyBuilder) addAttachments() error {
	p := b.policy
	for _, r := range b.list(model.KindAttachment) {
		g := &guest{
			AttachmentSpec: r.Spec.(*model.AttachmentSpec),
			name:           r.Metadata.Name,
			virtual:        model.VirtualAddressesOf(b.view, r.ID()),
		}

		tier := findEndpoint(p.tiers, g.Tier)
		if tier == nil {
			return &MissingError{r.ID(), b.newID(model.KindTier, g.Tier)}
		}
		class, err := b.ensureClass(r, tier)
		if err != nil {
			return err
		}

		g.class = class
		p.guests[g.name] = g
		if len(g.ExtraSources()) > 0 {
			p.borrowers = append(p.borrowers, g)
		}
		b.guests[g.class] = append(b.guests[g.class], g)
		if g.class != tier { // it has security groups
			for _, addr := range g.Addresses {
				p.holders[addr] = []string{g.name}
			}
		}

		if err := p.addAttachment(g, tier); err != nil {
			return fmt.Errorf("attachment %s: %w", g.name, err)
		}
	}

	for _, tier := range p.tiers {
		b.fillClasses(tier)
	}
	return nil
}

// addAttachment adds the endpoint of an attachment. An attachment that has no address yet is
// assumed to have any address of its tier.
func (p *Policy) addAttachment(g *guest, tier *endpoint) error {
	if !g.IsEnabled() {
		p.addNote("%s", describeDisabled(g.name, g.AttachmentSpec))
		return nil
	}
	if !g.HasPortSecurity() {
		p.addNote("attachment %s has portSecurity false, so it and tier %s can send from any address", g.name, g.Tier)
	}

	sources, err := newPrefixSet(g.listSources())
	if err != nil {
		return err
	}
	e := &endpoint{
		kind:     kindGuest,
		label:    api.Endpoint{Kind: api.EndpointAttachment, Name: g.name},
		acl:      g.class.acl,
		srcAddrs: tier.dstAddrs,
		dstAddrs: tier.dstAddrs,
		guest:    guestEndpoint{tier: g.Tier, attachment: g.name},
	}
	if len(g.Addresses) > 0 {
		e.srcAddrs = newExactSpace(sources)
		// The guest can answer for each address of its tier that it may send from.
		e.dstAddrs = newExactSpace(iputil.Intersect(sources, tier.dstAddrs.addrs))
	} else {
		e.srcAddrs = e.srcAddrs.union(newExactSpace(sources))
	}

	p.attachments = append(p.attachments, e)
	return nil
}

func (p *Policy) addNote(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// findEndpoint returns the endpoint with the given name in a sorted list, or nil.
func findEndpoint(endpoints []*endpoint, name string) *endpoint {
	i, found := slices.BinarySearchFunc(endpoints, name, func(e *endpoint, name string) int { return strings.Compare(e.label.Name, name) })
	if !found {
		return nil
	}
	return endpoints[i]
}

// listEndpoints returns all endpoints of a kind, followed by the peers and outside. p may be nil.
func (p *Policy) listEndpoints(by api.EndpointKind) []*endpoint {
	if p == nil {
		return nil
	}

	// Clip makes append copy the slice, which concurrent queries share.
	endpoints := slices.Clip(p.tiers)
	if by == api.EndpointAttachment {
		endpoints = slices.Clip(p.attachments)
	}
	for _, link := range p.peerings {
		endpoints = append(endpoints, link.load())
	}
	return append(endpoints, p.outside)
}
