package model

import (
	"fmt"
	"net/netip"
	"path"
	"reflect"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Size limits of an external network.
const (
	maxNetworkPrefixes = 16  // per address family
	maxNetworkEntries  = 256 // in pools, chassis, routablePrefixes, blockedPrefixes and vpcs
	maxVLAN            = 4094
)

// NetworkMode says how the packets of an external network leave a chassis.
type NetworkMode string

// The network modes.
const (
	NetworkBridged NetworkMode = "bridged" // the chassis share a layer 2 network with the upstream routers
	NetworkRouted  NetworkMode = "routed"  // each chassis is the upstream router for the addresses that it serves
)

// Parse implements [Enum].
func (m *NetworkMode) Parse(text string) (err error) {
	*m, err = parseEnum(text, "mode", NetworkBridged, NetworkRouted)
	return err
}

// ExternalNetworkSpec is the spec of an ExternalNetwork: a physical network to which gateways connect VPCs.
// After normalization, GatewayAddresses[i] is the upstream router of CIDRs[i]. A routed network has no
// GatewayAddresses.
type ExternalNetworkSpec struct {
	Mode                   NetworkMode    `json:"mode,omitempty" output:"always" doc:"bridged if the chassis share a layer 2 network that has the addresses, or routed if the addresses are routed to the chassis. A routed network needs the agent. Immutable while the network has gateways. Default: bridged."`
	PhysicalNetwork        string         `json:"physicalNetwork" doc:"Name of the network in ovn-bridge-mappings on the gateway chassis. Required."`
	VLAN                   int            `json:"vlan,omitempty" minimum:"0" maximum:"4094" doc:"VLAN ID, 1 to 4094. Default: untagged."`
	MTU                    int            `json:"mtu,omitzero" output:"always" minimum:"576" maximum:"9000" doc:"Largest IP packet that the network carries, in bytes: 576 (1280 with IPv6) to 9000. A gateway uses the smaller of this and its VPC's MTU. Default: 1500."`
	CIDRs                  []netip.Prefix `json:"cidrs" doc:"IPv4 and IPv6 subnets of the network. On a routed network, a subnet can be a single address. Required."`
	GatewayAddresses       []netip.Addr   `json:"gatewayAddresses,omitempty" computed:"derived" dependsOn:"cidrs,mode" doc:"Addresses of the upstream routers, at most one per subnet. Not allowed on a routed network. Default: the first host address of each subnet."`
	DNSServers             []netip.Addr   `json:"dnsServers,omitempty" doc:"Up to three resolvers per IP family, for the VPCs with a public gateway on the network. The agent forwards to them if the VPC has DNS enabled, so every hypervisor must reach them. Otherwise DHCP announces them to guests. Default: none."`
	Pools                  []AddrRange    `json:"pools,omitzero" absent:"all host addresses" doc:"Addresses or ranges (FIRST-LAST) that VPCs may use. Default: all host addresses except the upstream routers, or all addresses of a routed network."`
	Chassis                []string       `json:"chassis" doc:"System IDs of the chassis that are connected to the network and can host gateways. For failover, list three: a chassis that reaches no other chassis gives up its gateways. Required."`
	RoutablePrefixes       []netip.Prefix `json:"routablePrefixes,omitempty" doc:"Address space in which tiers may be routed to the network without NAT. Default: none."`
	BlockedPrefixes        []netip.Prefix `json:"blockedPrefixes,omitzero" absent:"that no destination is blocked, and is an error on a routed network" minItems:"0" doc:"Destinations that no guest can reach through the network, whatever its ACLs allow, such as the tunnel and management networks. A routed network must have this field, and only a routed network may set it to []. Default: none."`
	DistributedFloatingIPs bool           `json:"distributedFloatingIPs,omitempty" doc:"Whether floating IPs may be distributed. Set it only if every hypervisor is connected to the network. Default: false."`
	VPCs                   []string       `json:"vpcs,omitzero" absent:"all VPCs, unless the network has private addresses" doc:"Glob patterns for the names of the VPCs that may use the network. Default: all VPCs; but if cidrs has private addresses, only an admin of all VPCs sees the network and can connect a VPC to it."`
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
//	nextState (drain.go)                  Resource.UpdateState
//	affectedReferrers                     Dependents
//	listIndirectDependents                Dependents
//	disruptions (disruption_external.go)  Transition.Disruptions
//	status                                Resource.Status
var (
	_ claimer          = (*ExternalNetworkSpec)(nil)
	_ dependencyFilter = (*ExternalNetworkSpec)(nil)
	_ stateKeeper      = (*ExternalNetworkSpec)(nil)
	_ statusReporter   = (*ExternalNetworkSpec)(nil)
)

// NetworkID returns the ID of the named external network.
func NetworkID(name string) ID { return ID{Kind: KindExternalNetwork, Name: name} }

// Admits reports whether a VPC may use the network.
func (s *ExternalNetworkSpec) Admits(vpc string) bool {
	return s.VPCs == nil || slices.ContainsFunc(s.VPCs, func(pattern string) bool {
		matches, _ := path.Match(pattern, vpc) // checkFields rejects invalid patterns
		return matches
	})
}

// IsClosed reports whether the network has private addresses, and does not say which VPCs may use it. Such a
// network may lead to one customer's office, so only an admin may connect a VPC. It still Admits every VPC.
func (s *ExternalNetworkSpec) IsClosed() bool {
	return s.VPCs == nil && slices.ContainsFunc(s.CIDRs, overlapsPrivateSpace)
}

// overlapsPrivateSpace reports whether a prefix has private addresses, including the shared address space of RFC 6598.
func overlapsPrivateSpace(p netip.Prefix) bool {
	private := append(iputil.PrivatePrefixes(), netip.MustParsePrefix("100.64.0.0/10"))
	return slices.ContainsFunc(private, p.Overlaps)
}

// MayLeadTo reports whether a default route to the network can lead to an address. The internet does not route private
// addresses, so those need a sign in the spec: a private subnet in their IP family, a routable prefix, or a DNS server.
func (s *ExternalNetworkSpec) MayLeadTo(addr netip.Addr) bool {
	if !overlapsPrivateSpace(iputil.HostPrefix(addr)) {
		return true
	}

	hasPrivateSubnet := slices.ContainsFunc(s.CIDRs, func(subnet netip.Prefix) bool {
		return subnet.Addr().Is4() == addr.Is4() && overlapsPrivateSpace(subnet)
	})
	return hasPrivateSubnet || iputil.ContainsAddr(s.RoutablePrefixes, addr) || slices.Contains(s.DNSServers, addr)
}

// IsRouted reports whether each chassis is the network's upstream router.
func (s *ExternalNetworkSpec) IsRouted() bool { return s.Mode == NetworkRouted }

// PrepareForMode returns the resource to which a patch applies if it sets spec.mode. A stored network has
// values that the other mode rejects, such as its default upstream routers. Other kinds stay as they are.
func (r *Resource) PrepareForMode(mode NetworkMode) *Resource {
	stored, isNetwork := r.Spec.(*ExternalNetworkSpec)
	if !isNetwork {
		return r
	}

	spec := *stored
	switch mode {
	case NetworkRouted:
		spec.GatewayAddresses = nil
	case NetworkBridged:
		spec.BlockedPrefixes = nilIfEmpty(spec.BlockedPrefixes)
	}
	return r.WithSpec(&spec)
}

func (s *ExternalNetworkSpec) setDefaults() {
	s.Mode = NetworkBridged
	s.MTU = DefaultExternalMTU
}

func (s *ExternalNetworkSpec) normalize(r *Resource) {
	if s.IsRouted() {
		s.GatewayAddresses = nilIfEmpty(s.GatewayAddresses)
	} else {
		s.GatewayAddresses = normalizeGateways(r, s.CIDRs, s.GatewayAddresses)
	}
	if len(s.DNSServers) == 0 {
		s.DNSServers = nil
	}
}

func (s *ExternalNetworkSpec) refs(*Resource) []Ref { return nil }

// affectedReferrers selects as few of the network's users as possible. A plan that lists all users fails
// whenever a tenant allocates an address, and an operator extends the pools just when many tenants do that.
//
// It copies the harmless changes into the old spec, and then looks whether any difference is left.
func (s *ExternalNetworkSpec) affectedReferrers(old Spec) Index {
	previous := *old.(*ExternalNetworkSpec)

	// Changes that only permit more affect nobody.
	keepsAddresses := s.keepsAddressesOf(&previous)
	if keepsAddresses {
		previous.Pools = s.Pools
	}
	if s.keepsPatternsOf(&previous) {
		previous.VPCs = s.VPCs
	}
	if s.DistributedFloatingIPs {
		previous.DistributedFloatingIPs = true
	}
	if reflect.DeepEqual(&previous, s) {
		return indexNone
	}

	// These changes affect only the gateways.
	if keepsAddresses && s.keepsSubnetsOf(&previous) {
		previous.CIDRs = s.CIDRs
		previous.GatewayAddresses = s.GatewayAddresses
	}
	previous.RoutablePrefixes = s.RoutablePrefixes
	previous.BlockedPrefixes = s.BlockedPrefixes
	previous.Chassis = s.Chassis
	previous.MTU = s.MTU
	previous.DNSServers = s.DNSServers
	if reflect.DeepEqual(&previous, s) {
		return IndexOf(KindGateway)
	}

	return IndexAll
}

func (s *ExternalNetworkSpec) listIndirectDependents(v View, before, after *Resource) (dependents []*Resource) {
	if before == nil || after == nil {
		return nil
	}

	previous := before.Spec.(*ExternalNetworkSpec)
	if !slices.Equal(previous.DNSServers, s.DNSServers) {
		dependents = listDNSServerUsers(v, after.ID())
	}

	// A new or resized subnet can hide another part of a route's destination: see RoutingTable.AddressesBehind.
	if !slices.Equal(previous.CIDRs, s.CIDRs) || previous.MTU != s.MTU {
		for _, gateway := range v.Referrers(after.ID(), IndexOf(KindGateway)) {
			dependents = append(dependents, listTierRouteDependents(v, gateway.Scope())...)
		}
	}

	// A public gateway is on the VPC's router, whose row names the IPv4 upstream router.
	if !slices.Equal(previous.GatewayAddresses, s.GatewayAddresses) {
		for _, gateway := range v.Referrers(after.ID(), IndexOf(KindGateway)) {
			spec := gateway.Spec.(*GatewaySpec)
			_, oldUpstream := (&Uplink{Spec: spec, Network: previous}).Subnet(IPv4)
			_, newUpstream := (&Uplink{Spec: spec, Network: s}).Subnet(IPv4)
			if vpc := v.Get(VPCID(gateway.Scope())); vpc != nil && spec.Type == GatewayPublic && oldUpstream != newUpstream {
				dependents = append(dependents, vpc)
			}
		}
	}
	return dependents
}

// keepsAddressesOf reports whether VPCs may still hold every address that they could hold before.
func (s *ExternalNetworkSpec) keepsAddressesOf(previous *ExternalNetworkSpec) bool {
	var lost netipx.IPSetBuilder
	for _, subnet := range previous.CIDRs {
		lost.AddSet(previous.usableAddresses(subnet))
		lost.RemoveSet(s.usableAddresses(subnet))
	}
	return iputil.IsEmpty(iputil.BuildSet(&lost))
}

// keepsSubnetsOf reports whether the network still has every subnet that it had before.
func (s *ExternalNetworkSpec) keepsSubnetsOf(previous *ExternalNetworkSpec) bool {
	isRemoved := func(subnet netip.Prefix) bool { return !slices.Contains(s.CIDRs, subnet) }
	return !slices.ContainsFunc(previous.CIDRs, isRemoved)
}

// keepsPatternsOf reports whether the network certainly admits every VPC that it admitted before.
func (s *ExternalNetworkSpec) keepsPatternsOf(previous *ExternalNetworkSpec) bool {
	if s.VPCs == nil || slices.Contains(s.VPCs, "*") {
		return true
	}
	isRemoved := func(pattern string) bool { return !slices.Contains(s.VPCs, pattern) }
	return previous.VPCs != nil && !slices.ContainsFunc(previous.VPCs, isRemoved)
}

func (s *ExternalNetworkSpec) checkFields(c *checker) {
	c.checkRequired("spec.physicalNetwork", s.PhysicalNetwork, checkPhysicalNetwork)
	if s.VLAN != 0 {
		c.checkRange("spec.vlan", s.VLAN, 1, maxVLAN)
	}
	c.checkMTU(s.MTU, "a network", s.CIDRs)

	if len(s.CIDRs) == 0 {
		c.reject("spec.cidrs", "is required", "add at least one prefix, such as 203.0.113.0/24")
	}
	if c.checkSizePerFamily("spec.cidrs", "prefixes", iputil.NetworkAddrs(s.CIDRs), maxNetworkPrefixes, maxNetworkPrefixes) {
		c.checkCIDRs(s.CIDRs, s.prefixLengths(c))
	}
	if c.decodedWithoutError("spec.mode") {
		s.checkFieldsOfMode(c)
	}
	c.checkUpstreamDNSServers(s.DNSServers)

	c.checkSize("spec.pools", len(s.Pools), maxNetworkEntries, "entries")
	for i, pool := range s.Pools {
		c.checkAddrRange(fieldpath.Index("spec.pools", i), "network", s.CIDRs, pool)
	}

	c.checkNames("spec.chassis", s.Chassis, maxNetworkEntries, syntax.ChassisName)
	if len(s.Chassis) == 0 {
		c.reject("spec.chassis", "is required", "list the chassis that are connected to the network")
	}

	c.checkSize("spec.routablePrefixes", len(s.RoutablePrefixes), maxNetworkEntries, "prefixes")
	c.checkSize("spec.blockedPrefixes", len(s.BlockedPrefixes), maxNetworkEntries, "prefixes")
	checkUnique(c, "spec.blockedPrefixes", s.BlockedPrefixes)
	c.checkNames("spec.vpcs", s.VPCs, maxNetworkEntries, checkNamePattern)
}

// prefixLengths returns the limits for spec.cidrs. A routed network needs no room for an upstream router.
func (s *ExternalNetworkSpec) prefixLengths(c *checker) prefixLengths {
	if s.IsRouted() || !c.decodedWithoutError("spec.mode") {
		return prefixLengths{maxV4: 32, maxV6: 128}
	}
	return subnetLengths(minTierBitsV4, minTierBitsV6)
}

// checkFieldsOfMode checks the fields that only one of the modes needs.
func (s *ExternalNetworkSpec) checkFieldsOfMode(c *checker) {
	if !s.IsRouted() {
		c.checkGateways("network", s.CIDRs, s.GatewayAddresses)
		if s.BlockedPrefixes != nil && len(s.BlockedPrefixes) == 0 { // [] may be a template's mistake: see Restriction
			c.reject("spec.blockedPrefixes", "must not be empty", "set a value; to block nothing on a bridged network, remove the field")
		}
		return
	}

	if len(s.GatewayAddresses) > 0 {
		c.reject("spec.gatewayAddresses", "is not allowed on a routed network, where each chassis is the upstream router",
			"remove the field")
	}
	if s.BlockedPrefixes == nil {
		c.reject("spec.blockedPrefixes", "is required on a routed network",
			"list the tunnel and management networks, so that guests cannot reach them; [] blocks nothing")
	}
}

// checkPhysicalNetwork excludes the separators of ovn-bridge-mappings.
func checkPhysicalNetwork(name string) error {
	if !syntax.IsAlphanumericOr(name, "-_.") {
		return diag.NewError("invalid physical network name "+diag.Quote(name), "use letters, digits, '-', '_' and '.'")
	}
	return syntax.OVNIdentifier(name, "physical network name")
}

func checkNamePattern(pattern string) error {
	if _, err := path.Match(pattern, ""); err != nil || !syntax.IsAlphanumericOr(pattern, "-*?[]^") {
		return diag.NewError("invalid pattern "+diag.Quote(pattern), "use a VPC name or a glob pattern, such as team-*")
	}
	return syntax.Description(pattern)
}

// claims reserves the segment, because two networks on it could allocate the same address.
func (s *ExternalNetworkSpec) claims(*Resource) []Claim {
	return []Claim{{Type: "segment", Value: s.segment().String(), Field: "spec.physicalNetwork",
		problem: "%s is already used by", fix: "use another VLAN, or add the subnets to that network"}}
}

func (s *ExternalNetworkSpec) validateRelations(v *Validator, r *Resource) {
	for i, chassis := range s.Chassis {
		v.checkChassis(fieldRef{r, fieldpath.Index("spec.chassis", i)}, chassis)
	}
	if isInput(r) && isValid(r, "spec") {
		s.checkStandby(v, r)
		s.warnAboutBlockedPools(v, r)
		s.checkDrains(v, r)
		s.checkTransition(v, r)
		s.checkOtherRoutedNetworks(v, r)
	}
	v.checkBridgeMappings(r, s.PhysicalNetwork, s.Chassis, s.Chassis)
}

// Two chassis that have no other tunnel with BFD cannot tell a dead peer from their own isolation.
const (
	twoChassisProblem = "gateways may not fail over with only two chassis, because a chassis that reaches no other gives up its gateways"
	twoChassisFix     = "list three chassis; two are enough only while a third hypervisor runs a guest of a VPC with a gateway"
)

// checkStandby warns when a network gets two chassis, and about a single one if OVN has a second to add.
func (s *ExternalNetworkSpec) checkStandby(v *Validator, r *Resource) {
	at := fieldRef{r, "spec.chassis"}
	previous := v.Previous(r.ID())
	isNewList := previous == nil || !slices.Equal(NetworkChassisOf(previous).Chassis, s.Chassis)
	if len(s.Chassis) == 2 && isNewList {
		v.warn(at, twoChassisProblem, twoChassisFix)
	}

	if len(s.Chassis) != 1 || s.IsRouted() || v.ReadChassis == nil { // a block is often routed to a single server
		return
	}
	if registered, _ := v.ReadChassis(); len(registered) > 1 {
		v.warn(at, "gateways cannot fail over with only one chassis", twoChassisFix)
	}
}

// warnAboutBlockedPools warns about the blockedPrefixes that cover addresses which VPCs may get.
func (s *ExternalNetworkSpec) warnAboutBlockedPools(v *Validator, r *Resource) {
	for _, subnet := range s.CIDRs {
		if i := slices.IndexFunc(s.BlockedPrefixes, s.usableAddresses(subnet).OverlapsPrefix); i >= 0 {
			v.warn(fieldRef{r, fieldpath.Index("spec.blockedPrefixes", i)},
				fmt.Sprintf("%s covers addresses in %s that VPCs may get, so other VPCs cannot reach them there", s.BlockedPrefixes[i], subnet),
				"block a narrower prefix, or keep spec.pools outside it")
		}
	}
}

// checkTransition checks the network against its stored version.
func (s *ExternalNetworkSpec) checkTransition(v *Validator, r *Resource) {
	stored := v.Previous(r.ID())
	if stored == nil {
		return
	}

	previous := stored.Spec.(*ExternalNetworkSpec)
	if s.IsRouted() && len(s.BlockedPrefixes) == 0 && len(previous.BlockedPrefixes) > 0 {
		v.warn(fieldRef{r, "spec.blockedPrefixes"}, "becomes empty, so guests can reach all networks of the chassis",
			"list the tunnel and management networks")
	}

	if s.IsRouted() == previous.IsRouted() {
		return
	}

	// The mode changes. Only gateways that exist already prevent that.
	var gateways []string
	for _, gateway := range v.view.Referrers(r.ID(), IndexOf(KindGateway)) {
		if v.Previous(gateway.ID()) != nil {
			gateways = append(gateways, gateway.ID().String())
		}
	}
	if len(gateways) > 0 {
		v.reject(fieldRef{r, "spec.mode"}, diag.CodeImmutable,
			fmt.Sprintf("is immutable while the network has gateways: it is %s, and used by %s", previous.Mode, diag.Abbreviate(gateways)),
			"keep the mode, or delete the gateways first")
	}
}

// checkOtherRoutedNetworks rejects two routed networks on one chassis. They would share its routing table,
// so the guests of a public network could reach a private one.
func (s *ExternalNetworkSpec) checkOtherRoutedNetworks(v *Validator, r *Resource) {
	if !s.IsRouted() || !v.isChanged(r) {
		return
	}

	// If Alice and Bob each add a routed network at the same moment, neither sees the other's. Both therefore
	// replace the token of the list of networks, so that the second commit fails and is planned again.
	v.Invalidated = append(v.Invalidated, Ref{Index: IndexOf(KindExternalNetwork)})

	for _, network := range List(v.view, SharedScope, KindExternalNetwork) {
		other := network.Spec.(*ExternalNetworkSpec)
		// Of two changed networks, the later one reports the conflict. This also skips r itself.
		isCheckedLater := v.position[network.ID()] >= v.position[r.ID()] && v.isChanged(network)
		if !other.IsRouted() || isCheckedLater || !isValid(network, "spec") {
			continue
		}

		const rule = "a chassis can have only one routed network"
		shared := slices.IndexFunc(s.Chassis, func(chassis string) bool { return slices.Contains(other.Chassis, chassis) })
		switch {
		case shared >= 0:
			v.reject(fieldRef{r, fieldpath.Index("spec.chassis", shared)}, diag.CodeTaken,
				fmt.Sprintf("chassis %q already has the routed %s, and %s", s.Chassis[shared], network.ID(), rule),
				"use other chassis, or add the subnets to that network")
		case s.DistributedFloatingIPs:
			v.reject(fieldRef{r, "spec.distributedFloatingIPs"}, diag.CodeTaken,
				fmt.Sprintf("puts the network on every chassis, but %s is routed too, and %s", network.ID(), rule),
				"remove the field, or add the subnets to that network")
		case other.DistributedFloatingIPs:
			v.reject(fieldRef{r, "spec.mode"}, diag.CodeTaken,
				fmt.Sprintf("the routed %s is on every chassis because of its distributedFloatingIPs, and %s", network.ID(), rule),
				"add the subnets to that network, or remove its distributedFloatingIPs")
		}
	}
}

// usableAddresses returns the addresses of one subnet that VPCs may hold.
func (s *ExternalNetworkSpec) usableAddresses(subnet netip.Prefix) *netipx.IPSet {
	var b netipx.IPSetBuilder
	if s.Pools == nil {
		b.AddPrefix(subnet)
	}
	for _, pool := range s.Pools {
		if subnet.Contains(pool.First) {
			b.AddRange(netipx.IPRangeFrom(pool.First, pool.Last))
		}
	}

	if s.IsRouted() { // no link, and so no address for a router or for broadcasts
		return iputil.BuildSet(&b)
	}

	b.Remove(subnet.Addr())
	if subnet.Addr().Is4() {
		b.Remove(netipx.PrefixLastIP(subnet))
	}
	for _, router := range s.GatewayAddresses {
		b.Remove(router)
	}
	return iputil.BuildSet(&b)
}

// poolsOf returns the non-empty pools of a family, one for each subnet.
func (s *ExternalNetworkSpec) poolsOf(family IPFamily) (pools []*ipam.Pool) {
	for _, subnet := range s.CIDRs {
		if pool := ipam.NewPoolOf(subnet, s.usableAddresses(subnet)); family.contains(subnet.Addr()) && pool.Size() > 0 {
			pools = append(pools, pool)
		}
	}
	return pools
}

// ExternalNetworkStatus is the status of an ExternalNetwork.
type ExternalNetworkStatus struct {
	Gateways int            `json:"gateways" doc:"Number of gateways on the network."`
	Prefixes []PrefixStatus `json:"prefixes" doc:"Address usage of each subnet."`
	Drains   []Drain        `json:"drains,omitempty" doc:"Chassis that gateways avoid, with the reasons."`
	Uplinks  []UplinkStatus `json:"uplinks,omitempty" doc:"State of the network on each chassis. It needs the southbound database, and the role viewer in all VPCs."`
}

func (s *ExternalNetworkSpec) status(r *Resource, v View, state OVNState) any {
	return &ExternalNetworkStatus{
		Gateways: v.Count(r.ID(), IndexOf(KindGateway)),
		Prefixes: PrefixUsage(r, v.Referrers(r.ID(), IndexAll)),
		Drains:   r.State.Drains,
		Uplinks:  state.Uplinks,
	}
}
