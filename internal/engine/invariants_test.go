package engine_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// requireConsistent checks the records, and that the rows equal their translation.
func (f *fixture) requireConsistent() {
	f.t.Helper()
	f.requireValidRecords()
	report, err := f.Drift(f.ctx, "", false, api.WaitNone)
	require.NoError(f.t, err)
	require.Empty(f.t, report.Findings, "drift")
}

// requireValidRecords checks what must hold after every transaction. It reads the
// specs itself, because Refs, Claims and the validator are under test.
func (f *fixture) requireValidRecords() {
	f.t.Helper()
	c := &invariants{t: f.t, stored: map[model.ID]*model.Resource{}, holders: map[string]model.ID{},
		usage: map[string]int{}, subnets: map[string][]netip.Prefix{}}
	resources := f.export()
	for _, r := range resources {
		c.stored[r.ID()] = r
	}
	for _, r := range resources {
		c.check(r)
	}
}

func (f *fixture) requireExpectationsHold() {
	f.t.Helper()
	report, err := f.Analyzer().Verify(f.ctx, nil, "")
	require.NoError(f.t, err)
	for _, verdict := range report.Expectations {
		require.True(f.t, verdict.Holds, "broken expectation %s", verdict.Name)
	}
}

type invariants struct {
	t       rapid.TB
	stored  map[model.ID]*model.Resource
	holders map[string]model.ID
	usage   map[string]int
	subnets map[string][]netip.Prefix // by VPC or external network
}

func (c *invariants) check(r *model.Resource) {
	if r.Scope() == "" {
		return
	}
	vpc := c.resolve(r, model.KindVPC, r.Scope()).(*model.VPCSpec)
	var limits model.Limits
	if vpc.Offering != "" {
		limits = c.resolve(r, model.KindVPCOffering, vpc.Offering).(*model.VPCOfferingSpec).Limits
	}
	switch spec := r.Spec.(type) {
	case *model.VPCSpec:
		c.count("VPCs of "+vpc.Offering, limits.VPCs)
	case *model.TierSpec:
		c.count("tiers of "+r.Scope(), limits.Tiers)
		c.checkTier(r, spec, vpc)
	case *model.AttachmentSpec:
		c.count("attachments of "+r.Scope(), limits.Attachments)
		c.checkAttachment(r, spec)
	case *model.ACLSpec:
		for _, rule := range spec.Rules {
			c.count("rules of "+r.Scope(), limits.ACLRules)
			c.resolveAll(r, model.KindTier, rule.Tiers)
			c.resolveAll(r, model.KindAddressGroup, rule.AddressGroups)
		}
	case *model.AddressGroupSpec:
	case *model.SecurityGroupSpec:
		for _, rule := range spec.Rules {
			c.resolveAll(r, model.KindTier, rule.Tiers)
			c.resolveAll(r, model.KindAddressGroup, rule.AddressGroups)
			c.resolveAll(r, model.KindSecurityGroup, rule.SecurityGroups)
		}
	case *model.VirtualIPSpec:
		c.checkAddresses(r, spec.Addresses, c.resolve(r, model.KindTier, spec.Tier).(*model.TierSpec))
		for _, name := range spec.Attachments {
			require.Equal(c.t, spec.Tier, c.resolve(r, model.KindAttachment, name).(*model.AttachmentSpec).Tier)
		}
	case *model.PeeringSpec:
		c.checkPeering(r, spec, vpc)
	case *model.ExpectationSpec:
		for _, endpoint := range []string{spec.From, spec.To} {
			word, name, _ := strings.Cut(endpoint, "/")
			if kind, ok := model.ParseKind(word); ok {
				c.resolve(r, kind, name)
			}
		}
	case *model.RouteSpec:
		if len(spec.Tiers) == 0 {
			c.claim(r, fmt.Sprintf("destination %s in %s", spec.Destination, r.Scope()))
		}
		for _, tier := range spec.Tiers {
			c.resolve(r, model.KindTier, tier)
			c.claim(r, fmt.Sprintf("destination %s of tier %s in %s", spec.Destination, tier, r.Scope()))
		}
		for _, hop := range spec.NextHops {
			c.checkNextHop(r, spec.Destination, hop)
		}
	default:
		c.checkExternal(r, limits)
	}
}

func (c *invariants) checkExternal(r *model.Resource, limits model.Limits) {
	switch spec := r.Spec.(type) {
	case *model.GatewaySpec:
		c.count("gateways of "+r.Scope(), limits.Gateways)
		c.checkGateway(r, spec)
	case *model.FloatingIPSpec:
		c.count("floating IPs of "+r.Scope(), limits.FloatingIPs)
		c.checkPublicAddress(r, spec.Gateway, spec.Address)
		if spec.Attachment != "" {
			target := c.resolve(r, model.KindAttachment, spec.Attachment).(*model.AttachmentSpec)
			c.claim(r, fmt.Sprintf("target %s in %s", cmp.Or(spec.TargetAddress, target.Addresses[0]), r.Scope()))
			require.NotContains(c.t, c.resolve(r, model.KindGateway, spec.Gateway).(*model.GatewaySpec).RoutedTiers, target.Tier)
		}
	case *model.PortForwardSpec:
		c.count("port forwards of "+r.Scope(), limits.PortForwards)
		c.checkPublicAddress(r, spec.Gateway, spec.Address)
		c.resolve(r, model.KindAttachment, spec.Attachment)
		c.claim(r, fmt.Sprint("port ", spec.Address, spec.Protocol, spec.Ports[0]))
	case *model.LoadBalancerSpec:
		c.count("load balancers of "+r.Scope(), limits.LoadBalancers)
		c.checkLoadBalancer(r, spec)
	default:
		c.t.Fatalf("no invariants for %s", r.Kind)
	}
}

// checkGateway supports only IPv4.
func (c *invariants) checkGateway(r *model.Resource, spec *model.GatewaySpec) {
	network := c.resolve(r, model.KindExternalNetwork, spec.Network).(*model.ExternalNetworkSpec)
	c.checkPublicAddress(r, r.Metadata.Name, spec.Addresses[0])
	c.claim(r, "network "+spec.Network+" in "+r.Scope())
	if spec.Type == model.GatewayPublic {
		c.claim(r, "destination 0.0.0.0/0 in "+r.Scope())
	}
	routed := spec.RoutedTiers
	for id := range c.stored {
		if id.Kind == model.KindTier && id.VPC == r.Scope() && spec.RoutedTiers == nil && spec.Type == model.GatewayPrivate && !*spec.SNAT {
			routed = append(routed, id.Name)
		}
	}
	for _, name := range routed {
		for _, prefix := range c.resolve(r, model.KindTier, name).(*model.TierSpec).CIDRs {
			if !slices.ContainsFunc(spec.Addresses, func(a netip.Addr) bool { return a.Is4() == prefix.Addr().Is4() }) {
				continue // a gateway routes only the IP families in which it has an address
			}
			key := "network " + spec.Network
			require.False(c.t, slices.ContainsFunc(c.subnets[key], prefix.Overlaps), "%s routes another VPC's %s", r.ID(), prefix)
			c.subnets[key] = append(c.subnets[key], prefix)
			c.requireInside(r, prefix, network.RoutablePrefixes)
		}
	}
}

func (c *invariants) checkPublicAddress(r *model.Resource, gateway string, addr netip.Addr) {
	name := c.resolve(r, model.KindGateway, gateway).(*model.GatewaySpec).Network
	pools := c.resolve(r, model.KindExternalNetwork, name).(*model.ExternalNetworkSpec).Pools
	require.True(c.t, pools == nil || pools[0].Contains(addr), "%s of %s is outside the pool", addr, r.ID())
	for _, ref := range r.Refs() {
		if ref.To.Kind == model.KindFloatingIP {
			floating := c.resolve(r, ref.To.Kind, ref.To.Name).(*model.FloatingIPSpec)
			require.True(c.t, floating.IsHeld() && floating.Address == addr, "%s does not hold %s for %s", ref.To, addr, r.ID())
			return
		}
	}
	if value := fmt.Sprintf("address %s on %s", addr, name); r.Kind != model.KindFloatingIP {
		c.share(r, value)
	} else {
		c.claim(r, value)
	}
}

func (c *invariants) checkLoadBalancer(r *model.Resource, spec *model.LoadBalancerSpec) {
	describe := func(addr netip.Addr, tier string) string {
		c.requireInside(r, iputil.HostPrefix(addr), c.resolve(r, model.KindTier, tier).(*model.TierSpec).CIDRs)
		return fmt.Sprintf("address %s in %s", addr, r.Scope())
	}
	if spec.Scheme == model.SchemePublic {
		c.checkPublicAddress(r, spec.Gateway, spec.Address)
	} else {
		c.claim(r, describe(spec.Address, spec.Tier))
	}
	for _, name := range spec.Backends {
		if tier := c.resolve(r, model.KindAttachment, name).(*model.AttachmentSpec).Tier; spec.HealthCheck != nil {
			c.share(r, describe(spec.HealthCheck.Source(tier), tier))
		}
	}
}

// share claims a value for the resource's VPC.
func (c *invariants) share(r *model.Resource, value string) {
	if vpc := model.VPCID(r.Scope()); c.holders[value] != vpc {
		c.claim(c.stored[vpc], value)
	}
}

func (c *invariants) checkTier(r *model.Resource, spec *model.TierSpec, vpc *model.VPCSpec) {
	if !model.IsBuiltinACL(spec.ACL) {
		c.resolve(r, model.KindACL, spec.ACL)
	}
	for i, prefix := range spec.CIDRs {
		require.False(c.t, slices.ContainsFunc(c.subnets[r.Scope()], prefix.Overlaps), "%s overlaps another tier", r.ID())
		c.subnets[r.Scope()] = append(c.subnets[r.Scope()], prefix)
		c.requireInside(r, prefix, vpc.CIDRs)
		c.claim(r, fmt.Sprintf("address %s in %s", spec.GatewayAddresses[i], r.Scope()))
	}
}

func (c *invariants) checkAttachment(r *model.Resource, spec *model.AttachmentSpec) {
	tier := c.resolve(r, model.KindTier, spec.Tier).(*model.TierSpec)
	c.claim(r, "interface ID "+spec.InterfaceID)
	c.claim(r, fmt.Sprintf("MAC %s in %s/%s", spec.MAC, r.Scope(), spec.Tier))
	c.checkAddresses(r, spec.Addresses, tier)
	c.resolveAll(r, model.KindSecurityGroup, spec.SecurityGroups)
	if len(spec.SecurityGroups) > 0 && !model.IsBuiltinACL(tier.ACL) {
		require.False(c.t, c.resolve(r, model.KindACL, tier.ACL).(*model.ACLSpec).Stateless, "%s is in a stateless tier", r.ID())
	}
}

func (c *invariants) checkAddresses(r *model.Resource, addresses []netip.Addr, tier *model.TierSpec) {
	for _, addr := range addresses {
		c.claim(r, fmt.Sprintf("address %s in %s", addr, r.Scope()))
		c.requireInside(r, iputil.HostPrefix(addr), tier.CIDRs)
	}
}

func (c *invariants) checkNextHop(r *model.Resource, destination netip.Prefix, hop model.NextHop) {
	names := []string{hop.Attachment}
	if hop.VirtualIP != "" {
		names = c.resolve(r, model.KindVirtualIP, hop.VirtualIP).(*model.VirtualIPSpec).Attachments
	}
	for _, name := range names {
		c.requireInside(r, destination, c.resolve(r, model.KindAttachment, name).(*model.AttachmentSpec).AllowedPrefixes())
	}
}

func (c *invariants) resolveAll(from *model.Resource, kind model.Kind, names []string) {
	for _, name := range names {
		c.resolve(from, kind, name)
	}
}

func (c *invariants) resolve(from *model.Resource, kind model.Kind, name string) model.Spec {
	to := model.ID{Kind: kind, Name: name}
	if !kind.Global() {
		to.VPC = from.Scope()
	}
	require.NotNil(c.t, c.stored[to], "dangling reference from %s to %s", from.ID(), to)
	return c.stored[to].Spec
}

func (c *invariants) claim(r *model.Resource, value string) {
	require.Zero(c.t, c.holders[value], "%s has the duplicate %s", r.ID(), value)
	c.holders[value] = r.ID()
}

func (c *invariants) count(quota string, limit *int) {
	c.usage[quota]++
	if limit != nil {
		require.LessOrEqual(c.t, c.usage[quota], *limit, "exceeded quota: %s", quota)
	}
}

func (c *invariants) requireInside(r *model.Resource, inner netip.Prefix, outer []netip.Prefix) {
	covers := func(p netip.Prefix) bool { return p.Overlaps(inner) && p.Bits() <= inner.Bits() }
	require.True(c.t, slices.ContainsFunc(outer, covers), "%s of %s is outside %s", inner, r.ID(), outer)
}
