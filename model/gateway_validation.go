package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// maxBridgedGateways is the number of gateways on one bridged network above which a broadcast exceeds Open vSwitch's
// limit of 4,096 resubmits. A chassis passes it to every gateway, also to those that are active elsewhere.
const maxBridgedGateways = 150

// gatewayValidator checks one gateway against other resources.
type gatewayValidator struct {
	*Uplink
	v            *Validator
	vpc, network *Resource
}

// validateRelations checks a gateway against its VPC, its network and the other VPCs on that network.
// Validator.Validate calls this hook, and the rest of this file has its steps.
func (s *GatewaySpec) validateRelations(v *Validator, r *Resource) {
	if !isValid(r, "spec") || !s.checkImmutableFields(v, r) {
		return
	}

	vpc := v.view.Get(VPCID(r.Scope()))
	if !isValid(vpc, "spec") {
		return
	}
	if !vpc.Spec.(*VPCSpec).IsDistributed() {
		v.rejectFirstInput(fmt.Sprintf("%s requires distributed routing", r.ID()), "set spec.distributedRouting of the VPC to true",
			fieldRef{r, "metadata.vpc"}, fieldRef{vpc, "spec.distributedRouting"})
	}

	uplink := UplinkOf(v.view, r)
	if uplink == nil {
		return
	}
	g := gatewayValidator{Uplink: uplink, v: v, vpc: vpc, network: v.view.Get(NetworkID(s.Network))}
	if !g.Network.Admits(r.Scope()) {
		rejectNotAdmitted(v, r, g.network)
		return
	}

	for i, addr := range s.Addresses {
		validateExternalAddress(v, fieldRef{r, fieldpath.Index("spec.addresses", i)}, addr, g.network)
	}
	g.checkChassis()
	g.checkNetworkOverlaps()
	g.checkRoutesLeaveVPC()
	g.checkRoutes()
	g.checkRoutedTiers()
	g.warnAboutMTU()
}

func (s *GatewaySpec) checkImmutableFields(v *Validator, r *Resource) (ok bool) {
	const fix = "delete the gateway and create another"
	previous := cmp.Or(v.Previous(r.ID()), r).Spec.(*GatewaySpec)
	if s.Network != previous.Network {
		v.reject(fieldRef{r, "spec.network"}, diag.CodeImmutable, "is immutable: the gateway is on network "+previous.Network, fix)
	}
	if s.Type != previous.Type {
		v.reject(fieldRef{r, "spec.type"}, diag.CodeImmutable, "is immutable: the gateway is "+string(previous.Type), fix)
	}
	return s.Network == previous.Network && s.Type == previous.Type
}

func (g gatewayValidator) checkChassis() {
	for i, name := range g.Spec.Chassis {
		if !slices.Contains(g.Network.Chassis, name) {
			g.v.rejectFirstInput(fmt.Sprintf("chassis %q of %s is not a chassis of %s", name, g.Gateway.ID(), g.network.ID()),
				"remove it from the gateway, or add it to the network",
				fieldRef{g.Gateway, fieldpath.Index("spec.chassis", i)}, fieldRef{g.network, "spec.chassis"})
		}
	}
	g.v.checkBridgeMappings(g.Gateway, g.Network.PhysicalNetwork, g.Chassis(), g.Spec.Chassis)

	previous := g.v.Previous(g.Gateway.ID())
	if previous == nil {
		g.warnAboutOverload()
	}
	isNewList := previous == nil || !slices.Equal(previous.Spec.(*GatewaySpec).Chassis, g.Spec.Chassis)
	if isNewList && len(g.Spec.Chassis) == 2 && len(g.Network.Chassis) > 2 {
		g.v.warn(fieldRef{g.Gateway, "spec.chassis"}, twoChassisProblem, twoChassisFix)
	}
}

// warnAboutOverload warns, once for each network, if the input alone puts too many gateways on it.
func (g gatewayValidator) warnAboutOverload() {
	if g.v.warned[g.network.ID()] {
		return
	}
	g.v.warned[g.network.ID()] = true

	// Counting the stored gateways would make each new gateway read all VPCs.
	count := 0
	for _, resources := range g.v.input {
		for _, r := range resources {
			if spec, isGateway := r.Spec.(*GatewaySpec); isGateway && spec.Network == g.Spec.Network {
				count++
			}
		}
	}

	if problem := DescribeGatewayOverload(g.network, count); problem != "" {
		g.v.warn(fieldRef{g.Gateway, "spec.network"}, problem, GatewayOverloadFix)
	}
}

// GatewayOverloadFix resolves the problem that DescribeGatewayOverload returns.
const GatewayOverloadFix = "give the upstream router a virtual MAC, add a network on a second VLAN, or use a routed network"

// DescribeGatewayOverload returns the problem of an external network with so many gateways, or "".
// A routed network has no such limit, because the next hop of its gateways is the host, whose MAC does not change.
func DescribeGatewayOverload(network *Resource, gateways int) string {
	if gateways <= maxBridgedGateways || NetworkChassisOf(network).IsRouted() {
		return ""
	}
	return fmt.Sprintf("%s has %d gateways; with more than %d, some miss ARP broadcasts, "+
		"and lose their traffic if the upstream router gets a new MAC", network.ID(), gateways, maxBridgedGateways)
}

// checkNetworkOverlaps rejects everything in the VPC's routing table that would hide the network.
func (g gatewayValidator) checkNetworkOverlaps() {
	table := g.v.routingTable(g.vpc.Scope())
	for _, entry := range g.listNetworkEntries() {
		for _, other := range table.findConflicts(entry) {
			cause := other.cause()
			switch other.Type {
			case RoutePeer:
				if !isInput(g.network) {
					continue // the peering reports the conflict
				}
			case RouteExternalNetwork:
				network := g.view.Get(NetworkID(other.Owner.Spec.(*GatewaySpec).Network))
				if network.ID() == g.network.ID() || !isUsableBy(network, g.vpc.Scope()) {
					continue // the other gateway is rejected for that reason
				}
				cause = fieldRef{network, "spec.cidrs"}
			}

			g.v.rejectFirstInput(
				fmt.Sprintf("%s of %s overlaps %s, the network of %s", other.Prefix, cause.r.ID(), g.network.ID(), g.Gateway.ID()),
				"use addresses outside "+joinValues(g.Network.CIDRs),
				cause, entry.cause(), fieldRef{g.network, "spec.cidrs"})
		}
	}
}

// checkRoutesLeaveVPC rejects the gateway's routes to addresses of its own VPC.
func (g gatewayValidator) checkRoutesLeaveVPC() {
	table := g.v.routingTable(g.vpc.Scope())
	for _, entry := range g.listStaticEntries() {
		for _, other := range table.findConflicts(entry) {
			if other.Type == RouteUnused { // a prefix in the VPC's spec.cidrs
				g.v.rejectFirstInput(fmt.Sprintf("destination %s of %s is inside %s", entry.Prefix, g.Gateway.ID(), g.vpc.ID()),
					"change one of the two prefixes", entry.cause(), other.cause())
			}
		}
	}
}

func (g gatewayValidator) checkRoutes() {
	for i, route := range g.Spec.Routes {
		field := fieldpath.Index("spec.routes", i)
		family := familyOf(route.Destination.Addr())
		if !g.hasFamily(family) {
			g.v.reject(fieldRef{g.Gateway, field + ".destination"}, "", fmt.Sprintf("the gateway has no %s address", family),
				"add an address of that family, or remove the route")
		}

		if route.NextHop.IsValid() && g.Network.IsRouted() {
			g.v.rejectFirstInput(fmt.Sprintf("%s has the next hop %s, but %s is routed", g.Gateway.ID(), route.NextHop, g.network.ID()),
				"remove nextHop; the routing table of the chassis selects the next hop",
				fieldRef{g.Gateway, field + ".nextHop"}, fieldRef{g.network, "spec.mode"})
			continue
		}

		subnet, _ := g.Subnet(family)
		if hop := route.NextHop; hop.IsValid() && subnet.IsValid() {
			isNeighbor := subnet.Contains(hop) && iputil.CheckHostAddr(subnet, hop) == nil && hop != g.Spec.Address(family)
			if !isNeighbor {
				g.v.rejectFirstInput(fmt.Sprintf("next hop %s is not a neighbor of %s", hop, g.Gateway.ID()),
					"use the address of a router in "+subnet.String(), fieldRef{g.Gateway, field + ".nextHop"}, fieldRef{g.network, "spec.cidrs"})
			}
		}

		g.checkNextHopIsNotBlocked(fieldRef{g.Gateway, field + ".nextHop"}, route.NextHop)
	}
}

// checkNextHopIsNotBlocked rejects a blocked host as a next hop. The rows of blockedPrefixes see only the
// destination of a packet, so guests would reach the host at its other addresses.
func (g gatewayValidator) checkNextHopIsNotBlocked(at fieldRef, hop netip.Addr) {
	i := slices.IndexFunc(g.Network.BlockedPrefixes, func(p netip.Prefix) bool { return p.Contains(hop) })
	if i < 0 || slices.Contains(g.Network.GatewayAddresses, hop) {
		return
	}
	g.v.rejectFirstInput(fmt.Sprintf("next hop %s of %s is in the blockedPrefixes of %s", hop, g.Gateway.ID(), g.network.ID()),
		"use another router, or block a narrower prefix", at, fieldRef{g.network, fieldpath.Index("spec.blockedPrefixes", i)})
}

// checkRoutedTiers checks the tiers that the gateway routes without NAT. The network must permit their prefixes,
// and no other VPC may route them.
func (g gatewayValidator) checkRoutedTiers() {
	at := fieldRef{g.Gateway, "spec.routedTiers"}
	changed := g.mayRouteMore()
	takenByOthers := sync.OnceValue(g.collectPrefixesOfOtherVPCs)

	for _, tier := range g.routedTiers() {
		prefixes := g.routedPrefixesOf(tier)
		cidrs := fieldRef{tier, "spec.cidrs"}

		// A plan that reads other VPCs or floating IPs fails if someone writes those meanwhile. So read them
		// only if the gateway may route a new prefix.
		previous := g.v.Previous(tier.ID())
		renumbered := previous == nil || !slices.Equal(previous.Spec.(*TierSpec).CIDRs, tier.Spec.(*TierSpec).CIDRs)
		mayBeNew := changed || renumbered

		if len(prefixes) == 0 && !g.Spec.routesAllTiers() {
			g.v.rejectFirstInput(fmt.Sprintf("%s and %s have no IP family in common", tier.ID(), g.Gateway.ID()),
				"add an address to the gateway, or remove the tier from spec.routedTiers", at, cidrs)
		}

		for _, p := range prefixes {
			g.checkNotBlocked(tier, p)
			if !g.isRoutable(p) {
				g.v.rejectFirstInput(fmt.Sprintf("%s routes %s of %s, which is outside the routablePrefixes of %s",
					g.Gateway.ID(), p, tier.ID(), g.network.ID()), "add the prefix to the network, or list only routable tiers in spec.routedTiers",
					at, cidrs, fieldRef{g.network, "spec.routablePrefixes"})
			} else if mayBeNew && takenByOthers().OverlapsPrefix(p) {
				g.v.rejectFirstInput(fmt.Sprintf("%s of %s overlaps a prefix that another VPC routes on %s", p, tier.ID(), g.network.ID()),
					"use another prefix, or do not route the tier", at, cidrs)
			}
		}

		g.checkNATIsKept(tier)

		// The target of a floating IP must not be routed. Floating IPs do not refer to their tier, so a change
		// of the tier does not validate them by itself.
		if renumbered && previous != nil {
			for _, fip := range g.view.Referrers(g.Gateway.ID(), IndexOf(KindFloatingIP)) {
				fip.Spec.validateRelations(g.v, fip)
			}
		}
	}
}

// checkNotBlocked rejects a routed prefix in the network's blockedPrefixes. Those addresses belong to
// other hosts, and the tier would attract their traffic.
func (g gatewayValidator) checkNotBlocked(tier *Resource, routed netip.Prefix) {
	i := slices.IndexFunc(g.Network.BlockedPrefixes, routed.Overlaps)
	if i < 0 {
		return
	}
	g.v.rejectFirstInput(fmt.Sprintf("%s routes %s of %s, which overlaps %s in the blockedPrefixes of %s",
		g.Gateway.ID(), routed, tier.ID(), g.Network.BlockedPrefixes[i], g.network.ID()),
		"give the tier another prefix, do not route it, or block a narrower prefix",
		fieldRef{g.Gateway, "spec.routedTiers"}, fieldRef{tier, "spec.cidrs"}, fieldRef{g.network, fieldpath.Index("spec.blockedPrefixes", i)})
}

// mayRouteMore reports whether the gateway is new, or changes a field that selects its routed prefixes.
func (g gatewayValidator) mayRouteMore() bool {
	stored := g.v.Previous(g.Gateway.ID())
	if stored == nil {
		return true
	}
	previous := stored.Spec.(*GatewaySpec)
	return !slices.Equal(previous.RoutedTiers, g.Spec.RoutedTiers) || !slices.Equal(previous.Addresses, g.Spec.Addresses) ||
		previous.usesSNAT() != g.Spec.usesSNAT()
}

// routesNewPrefix reports whether a change lets a gateway route addresses that it did not route before.
func routesNewPrefix(before, after View, gateway ID) bool {
	listRouted := func(v View) []netip.Prefix {
		if r := v.Get(gateway); r != nil {
			if uplink := UplinkOf(v, r); uplink != nil {
				return uplink.RoutedPrefixes()
			}
		}
		return nil
	}

	old := iputil.SetOf(listRouted(before))
	return slices.ContainsFunc(listRouted(after), func(p netip.Prefix) bool { return !old.ContainsPrefix(p) })
}

// collectPrefixesOfOtherVPCs returns the prefixes that other VPCs route on the network.
//
// It adds a precondition only on the list of routed gateways, so that the plan names no other VPC. That is enough.
// Suppose that "shop" has read the list, and "bank" then adds a prefix to a routed tier. That change updates the gateway of
// "bank", which replaces the token of the list. The commit of "shop" fails, and its next plan sees the prefix.
func (g gatewayValidator) collectPrefixesOfOtherVPCs() *netipx.IPSet {
	var prefixes []netip.Prefix
	for _, gateway := range g.view.Referrers(g.network.ID(), indexRoutedGateways) {
		if other := UplinkOf(WithoutPreconditions(g.view), gateway); other != nil && gateway.Scope() != g.Gateway.Scope() {
			prefixes = append(prefixes, other.RoutedPrefixes()...)
		}
	}
	return iputil.SetOf(prefixes)
}

// checkNATIsKept prevents a change of the network from moving a tier between SNAT and routing.
// That changes the VPC's exposure, so it must be a change of the VPC.
func (g gatewayValidator) checkNATIsKept(tier *Resource) {
	network := g.v.Previous(g.network.ID())
	gateway := g.v.Previous(g.Gateway.ID())
	if network == nil || gateway == nil || !slices.Contains(gateway.Spec.(*GatewaySpec).RoutedTiers, tier.Metadata.Name) {
		return
	}

	before := *g.Uplink
	before.Network = network.Spec.(*ExternalNetworkSpec)
	if !slices.Equal(before.routedPrefixesOf(tier), g.routedPrefixesOf(tier)) {
		g.v.reject(fieldRef{g.network, "spec.routablePrefixes"}, diag.CodeInUse,
			fmt.Sprintf("would change whether %s uses SNAT for %s", g.Gateway.ID(), tier.ID()),
			"remove the tier from the gateway's routedTiers first")
	}
}
