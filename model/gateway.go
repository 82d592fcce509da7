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
	MaxGateways       = 8  // per VPC
	MaxGatewayRoutes  = 64 // per gateway
	MaxGatewayChassis = 5  // per gateway; every hypervisor monitors each of them with BFD
)

// GatewayType determines which traffic a gateway carries.
type GatewayType string

// The gateway types.
const (
	GatewayPublic  GatewayType = "public"  // has the VPC's default route and public addresses
	GatewayPrivate GatewayType = "private" // leads only to its subnet and its routes
)

// Parse implements [Enum].
func (t *GatewayType) Parse(text string) (err error) {
	*t, err = parseEnum(text, "gateway type", GatewayPublic, GatewayPrivate)
	return err
}

// GatewaySpec is the spec of a Gateway, which connects a VPC to an external network. After
// normalization, SNAT is not nil. See [Uplink] for the values that follow from the spec.
type GatewaySpec struct {
	Network     string         `json:"network" immutable:"true" doc:"Name of the ExternalNetwork. Required and immutable."`
	Type        GatewayType    `json:"type,omitempty" immutable:"true" doc:"public for the VPC's default route and public addresses, or private for specific routes. A VPC can have one public gateway. Immutable. Default: public."`
	Addresses   []netip.Addr   `json:"addresses,omitempty" computed:"allocated" doc:"The gateway's addresses in the network's pools, at most one per IP family. Default: one allocated address for each family that has a pool."`
	MAC         MAC            `json:"mac,omitempty" computed:"allocated" doc:"MAC address on the network, starting with 0e:5a or 0e:5b. It stays when the addresses change. Default: allocated."`
	SNAT        *bool          `json:"snat,omitempty" absent:"SNAT on a public gateway, and routing without NAT on a private gateway" doc:"If true, outgoing IPv4 connections of tiers that are not routed use the gateway's address. Default: true for public, false for private."`
	RoutedTiers []string       `json:"routedTiers,omitzero" absent:"all tiers on a private gateway without SNAT" doc:"Tiers that are reached without NAT. Their prefixes must be in the network's routablePrefixes. Default: all tiers for a private gateway without SNAT, otherwise none."`
	Routes      []GatewayRoute `json:"routes,omitempty" doc:"Remote networks behind a private gateway. Default: none."`
	Chassis     []string       `json:"chassis,omitzero" kept:"unlessOwned" doc:"Up to five of the network's chassis, in order of preference. Default: a selection that spreads gateways across the chassis."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                                       CALLED BY
//	setDefaults                                NewSpec
//	normalize                                  Resource.FinishDecoding, ParseStored
//	checkFields                                Resource.FinishDecoding, Resource.Check
//	refs                                       Resource.Refs
//	validateRelations (gateway_validation.go)  Validator.Validate
//	claims                                     Resource.Claims
//	inherit                                    Resource.Inherit
//	allocate                                   Allocator.Allocate
//	isAllocated                                ParseRecord
//	withoutRef                                 Resource.Detach
//	nextState (gateway_chassis.go)             Resource.UpdateState
//	listIndirectDependents (dns_resolver.go)   Dependents
//	routeEntries                               RoutingTableOf
//	frontends                                  RoutingTable.Frontends
//	externalPort                               externalPortOf
//	disruptions (disruption_external.go)       Transition.Disruptions
//	status                                     Resource.Status
var (
	_ claimer        = (*GatewaySpec)(nil)
	_ detacher       = (*GatewaySpec)(nil)
	_ allocatable    = (*GatewaySpec)(nil)
	_ stateKeeper    = (*GatewaySpec)(nil)
	_ statusReporter = (*GatewaySpec)(nil)
)

// GatewayRoute is a static route between a VPC and an external network.
type GatewayRoute struct {
	Destination netip.Prefix `json:"destination" doc:"IPv4 or IPv6 prefix to route. Required."`
	NextHop     netip.Addr   `json:"nextHop,omitzero" doc:"Router in the gateway's subnet. Not allowed on a routed network. Default: the subnet's upstream router."`
}

// indexRoutedGateways selects the gateways of a network that route tiers without NAT.
const indexRoutedGateways Index = "routedGateways"

// Address returns the gateway's address in a family. The result is invalid if there is none.
func (s *GatewaySpec) Address(family IPFamily) netip.Addr { return family.findFirst(s.Addresses) }

func (s *GatewaySpec) routesAllTiers() bool {
	return s.RoutedTiers == nil && s.Type == GatewayPrivate && !s.usesSNAT()
}

func (s *GatewaySpec) usesSNAT() bool { return *cmp.Or(s.SNAT, new(s.Type == GatewayPublic)) }

func (s *GatewaySpec) setDefaults() { s.Type = GatewayPublic }

func (s *GatewaySpec) normalize(*Resource) { s.SNAT = new(s.usesSNAT()) }

func (s *GatewaySpec) checkFields(c *checker) {
	c.checkRequired("spec.network", s.Network, syntax.DNSLabel)
	c.checkSizePerFamily("spec.addresses", "addresses", s.Addresses, 1, 1)
	checkExternalMAC(c, s.MAC)
	c.checkNames("spec.routedTiers", s.RoutedTiers, MaxTiers, syntax.DNSLabel)

	if s.Chassis != nil && len(s.Chassis) == 0 {
		c.reject("spec.chassis", "must not be empty", "add an entry, or remove the field to use its default")
	}
	c.checkNames("spec.chassis", s.Chassis, MaxGatewayChassis, syntax.ChassisName)

	if s.Type == GatewayPublic && len(s.Routes) > 0 && c.decodedWithoutError("spec.type") {
		c.reject("spec.routes", "is not allowed on a public gateway, which has the default route",
			"remove the field, or set spec.type to private")
	}
	c.checkSize("spec.routes", len(s.Routes), MaxGatewayRoutes, "routes")
	var destinations []netip.Prefix
	for i, route := range s.Routes {
		c.checkDestination(fieldpath.Index("spec.routes", i)+".destination", route.Destination)
		destinations = append(destinations, route.Destination)
	}
	checkUnique(c, "spec.routes", destinations)
}

func (s *GatewaySpec) refs(r *Resource) []Ref {
	refs := []Ref{{To: NetworkID(s.Network), Field: "spec.network"}}
	if len(s.RoutedTiers) > 0 || s.routesAllTiers() {
		// This second reference only lists the gateway in an index, where other VPCs look for overlapping prefixes.
		refs = append(refs, Ref{To: NetworkID(s.Network), Field: "spec.network", Index: indexRoutedGateways, Optional: true})
	}
	for i, tier := range s.RoutedTiers {
		refs = append(refs, Ref{To: r.siblingID(KindTier, tier), Field: fieldpath.Index("spec.routedTiers", i)})
	}
	return refs
}

// withoutRef lets a gateway outlive a routed tier, unless it would then route all other tiers.
func (s *GatewaySpec) withoutRef(target ID) Spec {
	spec := *s
	spec.RoutedTiers = removeName(s.RoutedTiers, target.Name)
	if target.Kind != KindTier || spec.routesAllTiers() {
		return nil
	}
	return &spec
}

func (s *GatewaySpec) routeEntries(v View, r *Resource) []RouteEntry {
	uplink := UplinkOf(v, r)
	if uplink == nil {
		return nil
	}
	return append(uplink.listNetworkEntries(), uplink.listStaticEntries()...)
}

func (s *GatewaySpec) frontends(r *Resource) []Frontend {
	var frontends []Frontend
	for _, addr := range s.Addresses {
		frontends = append(frontends, Frontend{Address: addr, Owner: r, Gateway: r.Metadata.Name})
	}
	return frontends
}

func (s *GatewaySpec) claims(r *Resource) []Claim {
	vpc := VPCID(r.Scope())
	claims := []Claim{{Within: vpc, Type: "gateway-network", Value: s.Network, Field: "spec.network",
		problem: "the VPC is already connected to %q by", fix: "use one gateway for each network"}}

	public := Claim{Within: vpc, Type: "gateway-type", Value: string(s.Type), Field: "spec.type",
		problem: "the VPC already has a %s gateway,", fix: "set spec.type to private, or delete the other gateway"}
	if s.Type == GatewayPublic {
		claims = append(claims, public)
	}

	for i, addr := range s.Addresses {
		address := externalAddressClaim(r, s.Network, addr, fieldpath.Index("spec.addresses", i))
		address.Shareable = true // with port forwards and load balancers
		claims = append(claims, address)

		// A public gateway has the default route of each of its IP families, so no ordinary Route can have it.
		if s.Type == GatewayPublic && addr.IsValid() {
			route := destinationClaim(r, defaultRoute(addr), "spec.type")
			route.derivedFrom = &public
			claims = append(claims, route)
		}
	}

	for i, route := range s.Routes {
		claims = append(claims, destinationClaim(r, route.Destination, fieldpath.Index("spec.routes", i)+".destination"))
	}
	return append(claims, s.externalPort().claims()...)
}

func (s *GatewaySpec) externalPort() externalPort {
	return externalPort{network: s.Network, address: cmp.Or(s.Address(IPv4), s.Address(IPv6)), mac: s.MAC}
}

func (s *GatewaySpec) withMAC(mac MAC) Spec {
	spec := *s
	spec.MAC = mac
	return &spec
}

// defaultRoute returns the prefix of length 0 in the family of an address.
func defaultRoute(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, 0).Masked() }

func (s *GatewaySpec) isAllocated() bool { return len(s.Addresses) > 0 }

func (s *GatewaySpec) inherit(old *Resource) Spec {
	spec := *s
	spec.MAC = cmp.Or(s.MAC, ExternalMACOf(old))
	if len(s.Addresses) == 0 {
		spec.Addresses = old.Spec.(*GatewaySpec).Addresses
	}
	return &spec
}

func (s *GatewaySpec) allocate(a *Allocator, r *Resource, written Spec) (Spec, diag.Diagnostics) {
	network := getNetwork(a.View, s.Network)
	if network == nil || !isUsableBy(network, r.Scope()) {
		return s, nil // validation reports the network
	}

	// A user who writes addresses gets no others, even if the network has a second IP family.
	if len(written.(*GatewaySpec).Addresses) > 0 {
		return s.withMAC(a.allocateExternalMAC(r, s.externalPort())), nil
	}

	spec := *s
	for _, family := range []IPFamily{IPv4, IPv6} {
		hasPool := len(network.Spec.(*ExternalNetworkSpec).poolsOf(family)) > 0
		if hasPool && !s.Address(family).IsValid() {
			addr, diags := a.allocateExternalAddress(r, "spec.addresses", s.Network, family)
			if diags != nil {
				return s, diags
			}
			spec.Addresses = append(slices.Clone(spec.Addresses), addr)
		}
	}
	if !spec.isAllocated() {
		d := r.FieldError("spec.addresses", fmt.Sprintf("%s has no usable address", network.ID()), "extend the network's pools")
		return s, diag.Diagnostics{d.WithCode(diag.CodeLimit)}
	}

	spec.MAC = a.allocateExternalMAC(r, spec.externalPort())
	return &spec, nil
}

// GatewayStatus is the status of a Gateway.
type GatewayStatus struct {
	MAC                 MAC            `json:"mac" doc:"The gateway's MAC address on the external network."`
	MTU                 int            `json:"mtu,omitempty" doc:"Largest IP packet that passes, in bytes: the smaller of the MTUs of the VPC and the network."`
	Addresses           []netip.Addr   `json:"addresses" doc:"The gateway's addresses on the external network."`
	Chassis             []string       `json:"chassis,omitempty" doc:"Chassis that can host the gateway, in order of preference."`
	Drains              []Drain        `json:"drains,omitempty" doc:"Those of the chassis that are drained, and so come last."`
	ActiveChassis       string         `json:"activeChassis,omitempty" doc:"Chassis that hosts the gateway, if the southbound database is available."`
	ChassisUnresponsive bool           `json:"chassisUnresponsive,omitempty" doc:"True if the active chassis has stopped applying changes."`
	ChassisUnverified   bool           `json:"chassisUnverified,omitempty" doc:"True if no recent probe shows that the active chassis is alive."`
	State               PathState      `json:"state" doc:"up if the active chassis is alive, and neither its uplink nor its Open vSwitch is known to be down. On a routed network, its agent must also report."`
	UplinkFailure       UplinkCause    `json:"uplinkFailure,omitempty" enum:"no-mapping,no-carrier,no-answer,no-route,no-forwarding,no-filter" doc:"Set if the uplink of the active chassis is down."`
	HasStandby          *bool          `json:"hasStandby,omitempty" doc:"Whether another of the chassis could take over. Absent if the southbound database is not available."`
	Reason              string         `json:"reason,omitempty" doc:"Why the state is down or unknown, or why a gateway that is up may lose some traffic."`
	SNATPorts           PortRange      `json:"snatPorts,omitzero" doc:"Source ports for the outgoing connections whose own port belongs to a service on the SNAT address; before OVN 24.09, for all. Absent without such a service."`
	UpstreamRoutes      []GatewayRoute `json:"upstreamRoutes,omitempty" doc:"Routes that the upstream router needs to reach the routed tiers. Absent on a routed network."`
}

func (s *GatewaySpec) status(r *Resource, v View, port OVNState) any {
	status := &GatewayStatus{
		MAC:                 ExternalMACOf(r),
		Addresses:           s.Addresses,
		ActiveChassis:       port.Chassis,
		ChassisUnresponsive: port.Unresponsive,
		ChassisUnverified:   port.Unverified,
		State:               port.Gateway.State,
		UplinkFailure:       port.Gateway.UplinkFailure,
		HasStandby:          port.Gateway.HasStandby,
		Reason:              port.Reason,
	}

	if uplink := UplinkOf(v, r); uplink != nil {
		status.MTU = uplink.MTU()
		status.Chassis = uplink.Chassis()
		status.Drains = uplink.Drains()
		if len(uplink.SNATPrefixes()) > 0 {
			status.SNATPorts, _ = SNATPorts(v, r)
		}
		status.UpstreamRoutes = uplink.upstreamRoutes()
	}
	return status
}
