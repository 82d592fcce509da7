package oracle

import (
	"cmp"
	"iter"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Options selects how the oracle treats the addresses of a tier at which no guest listens.
type Options struct {
	// AssumeGuests puts a guest without security groups at each free address, as reach and verify do. They
	// do not tell the address of another such guest from a free one, so it replaces those guests too.
	// Without the option, the oracle describes the network as it is, as trace does.
	AssumeGuests bool
}

// Network holds VPCs by name.
type Network map[string]*VPC

// VPC is a router with everything that is connected to it.
type VPC struct {
	Name     string
	Tiers    []*Tier
	Guests   []*Guest
	Gateways []*Gateway
	Peers    []*VPC // of active peerings

	options        Options
	prefixes       []netip.Prefix
	centralized    bool
	hasResolver    bool
	offers         map[string][]netip.Prefix // by the name of the peer, also for pending peerings
	routes         []route                   // without those that list tiers
	table          []entry
	virtualIPs     []virtualIP
	floatingIPs    []floatingIP
	services       []service
	addressGroups  map[string][]netip.Prefix
	securityGroups map[string]*model.SecurityGroupSpec
}

// Tier is a switch with its ACL.
type Tier struct {
	VPC      *VPC
	Name     string
	Prefixes []netip.Prefix
	Routers  []netip.Addr // the router's addresses in the tier
	// LinkLocal is the router's link-local address. The specs do not determine it, so a test that sends
	// packets to this address must set the field.
	LinkLocal netip.Addr
	ACLName   string
	ACL       *model.ACLSpec
	// Assumed is the guest that Options.AssumeGuests puts at the tier's free addresses. It has no name.
	Assumed *Guest

	routes []*route // those that list the tier
}

// Guest is an attachment.
type Guest struct {
	Tier         *Tier
	Name         string
	Port         string // the interface ID
	MAC          [6]byte
	Addresses    []netip.Addr
	Allowed      []netip.Prefix
	Groups       []string // sorted
	Enabled      bool
	PortSecurity bool
}

// Gateway connects a VPC to an external network.
type Gateway struct {
	VPC       *VPC
	Name      string
	Network   string
	Public    bool
	IsBridged bool // the gateway shares a link with the hosts of its subnets
	Addresses []netip.Addr
	// SNATAddresses are the addresses of its SNAT rows, which depend on the OVN version. OVN accepts them as sources
	// from the external network. Only a test that sends such packets must set the field: trace refuses these sources.
	SNATAddresses []netip.Addr

	snat         bool
	blocked      []netip.Prefix // of its network
	routable     []netip.Prefix // of its network
	subnets      []netip.Prefix // those of its network in which it has an address
	allSubnets   []netip.Prefix // of its network
	destinations []netip.Prefix // of its routes
	routed       []netip.Prefix // of the tiers that are reached without NAT
}

// route is a Route. A blackhole has no next hops.
type route struct {
	destination netip.Prefix
	nextHops    []netip.Addr
}

type virtualIP struct {
	addresses []netip.Addr
	holders   []*Guest
}

// floatingIP is a FloatingIP. The private address is invalid if the public one is only held.
type floatingIP struct{ public, private netip.Addr }

// service is a LoadBalancer or a PortForward.
type service struct {
	address   netip.Addr
	listeners []model.Listener
	backends  []netip.Addr
}

// New builds a network from valid resources as they are stored, with all addresses allocated.
func New(resources []*model.Resource, options Options) Network {
	network := Network{}
	for name, spec := range listSpecs[*model.VPCSpec](resources, noVPC) {
		network[name] = newVPC(name, spec, resources, options)
	}
	for name := range listSpecs[*model.VPCSpec](resources, noVPC) {
		for _, peering := range listSpecs[*model.PeeringSpec](resources, name) {
			if peer := network[peering.Peer]; peer != nil && peer.offers[name] != nil {
				network[name].Peers = append(network[name].Peers, peer)
			}
		}
		network[name].table = network[name].listEntries()
	}
	return network
}

// noVPC is the value of metadata.vpc for VPCs and external networks.
const noVPC = ""

// listSpecs returns the names and specs of a VPC's resources of one kind.
func listSpecs[S model.Spec](resources []*model.Resource, vpc string) iter.Seq2[string, S] {
	return func(yield func(string, S) bool) {
		for _, r := range resources {
			spec, ok := r.Spec.(S)
			if ok && r.Metadata.VPC == vpc && !yield(r.Metadata.Name, spec) {
				return
			}
		}
	}
}

func newVPC(name string, spec *model.VPCSpec, resources []*model.Resource, options Options) *VPC {
	v := &VPC{
		Name:           name,
		options:        options,
		prefixes:       spec.CIDRs,
		centralized:    !*spec.DistributedRouting,
		hasResolver:    spec.DNS.Enabled,
		offers:         map[string][]netip.Prefix{},
		addressGroups:  map[string][]netip.Prefix{},
		securityGroups: maps.Collect(listSpecs[*model.SecurityGroupSpec](resources, name)),
	}
	for group, spec := range listSpecs[*model.AddressGroupSpec](resources, name) {
		v.addressGroups[group] = spec.CIDRs
	}
	for _, peering := range listSpecs[*model.PeeringSpec](resources, name) {
		v.offers[peering.Peer] = peering.CIDRs
		if peering.CIDRs == nil {
			v.offers[peering.Peer] = v.prefixes
		}
	}
	v.addTiers(resources)
	v.addGuests(resources)
	v.addRoutes(resources)
	v.addGateways(resources)
	v.addFloatingIPs(resources)
	v.addServices(resources)
	return v
}

func (v *VPC) addTiers(resources []*model.Resource) {
	acls := maps.Collect(listSpecs[*model.ACLSpec](resources, v.Name))
	acls["default-allow"] = &model.ACLSpec{Defaults: model.ACLDefaults{Ingress: model.Allow, Egress: model.Allow}}
	acls["default-deny"] = &model.ACLSpec{Defaults: model.ACLDefaults{Ingress: model.Deny, Egress: model.Deny}}
	for name, spec := range listSpecs[*model.TierSpec](resources, v.Name) {
		tier := &Tier{VPC: v, Name: name, Prefixes: spec.CIDRs, Routers: spec.GatewayAddresses, ACLName: spec.ACL, ACL: acls[spec.ACL]}
		tier.Assumed = &Guest{Tier: tier, Allowed: spec.CIDRs, Enabled: true, PortSecurity: true}
		v.Tiers = append(v.Tiers, tier)
	}
}

func (v *VPC) addGuests(resources []*model.Resource) {
	for name, spec := range listSpecs[*model.AttachmentSpec](resources, v.Name) {
		g := &Guest{
			Tier:         v.Tier(spec.Tier),
			Name:         name,
			Port:         spec.InterfaceID,
			Addresses:    spec.Addresses,
			Groups:       slices.Sorted(slices.Values(spec.SecurityGroups)),
			Enabled:      spec.IsEnabled(),
			PortSecurity: spec.HasPortSecurity(),
		}
		if mac, err := net.ParseMAC(string(spec.MAC)); err == nil {
			g.MAC = [6]byte(mac)
		}
		for _, allowed := range spec.AllowedAddresses {
			g.Allowed = append(g.Allowed, allowed.Prefix)
		}
		v.Guests = append(v.Guests, g)
	}
	for _, spec := range listSpecs[*model.VirtualIPSpec](resources, v.Name) {
		vip := virtualIP{addresses: spec.Addresses}
		for _, name := range spec.Attachments {
			vip.holders = append(vip.holders, v.Guest(name))
		}
		if len(vip.holders) == 0 { // the addresses behave like those of a disabled guest
			vip.holders = []*Guest{{Tier: v.Tier(spec.Tier), Addresses: spec.Addresses}}
		}
		v.virtualIPs = append(v.virtualIPs, vip)
	}
}

func (v *VPC) addRoutes(resources []*model.Resource) {
	virtualIPs := maps.Collect(listSpecs[*model.VirtualIPSpec](resources, v.Name))
	for _, spec := range listSpecs[*model.RouteSpec](resources, v.Name) {
		r := route{destination: spec.Destination}
		for _, hop := range spec.NextHops {
			var addresses []netip.Addr
			if hop.VirtualIP != "" {
				addresses = virtualIPs[hop.VirtualIP].Addresses
			} else {
				addresses = v.Guest(hop.Attachment).Addresses
			}
			r.nextHops = append(r.nextHops, findInFamily(addresses, spec.Destination.Addr()))
		}
		for _, name := range spec.Tiers {
			tier := v.Tier(name)
			tier.routes = append(tier.routes, &r)
		}
		if len(spec.Tiers) == 0 {
			v.routes = append(v.routes, r)
		}
	}
}

func (v *VPC) addGateways(resources []*model.Resource) {
	networks := maps.Collect(listSpecs[*model.ExternalNetworkSpec](resources, noVPC))
	for name, spec := range listSpecs[*model.GatewaySpec](resources, v.Name) {
		network := networks[spec.Network]
		g := &Gateway{VPC: v, Name: name, Network: spec.Network, Public: spec.Type == model.GatewayPublic, Addresses: spec.Addresses}
		g.snat = *spec.SNAT && findInFamily(g.Addresses, netip.IPv4Unspecified()).IsValid()
		g.IsBridged = network.Mode == model.NetworkBridged
		g.blocked = network.BlockedPrefixes
		g.routable = network.RoutablePrefixes
		g.allSubnets = network.CIDRs
		for _, subnet := range network.CIDRs {
			if slices.ContainsFunc(g.Addresses, subnet.Contains) {
				g.subnets = append(g.subnets, subnet)
			}
		}
		for _, r := range spec.Routes {
			g.destinations = append(g.destinations, r.Destination)
		}
		if g.Public {
			for _, a := range g.Addresses {
				// No wider route takes the network's other subnets.
				subnets := filter(network.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() })
				g.destinations = slices.Concat(g.destinations, subnets, []netip.Prefix{netip.PrefixFrom(a, 0).Masked()})
			}
		}
		routesAllTiers := spec.RoutedTiers == nil && !g.Public && !*spec.SNAT
		for _, tier := range v.Tiers {
			if routesAllTiers || slices.Contains(spec.RoutedTiers, tier.Name) {
				g.addRoutedTier(tier, network.RoutablePrefixes)
			}
		}
		v.Gateways = append(v.Gateways, g)
	}
}

// addRoutedTier adds the prefixes that the network can route. The others stay behind SNAT.
func (g *Gateway) addRoutedTier(tier *Tier, routable []netip.Prefix) {
	for _, p := range tier.Prefixes {
		if findInFamily(g.Addresses, p.Addr()).IsValid() && contains(routable, p.Addr()) {
			g.routed = append(g.routed, p)
		}
	}
}

func (v *VPC) addFloatingIPs(resources []*model.Resource) {
	virtualIPs := maps.Collect(listSpecs[*model.VirtualIPSpec](resources, v.Name))
	for _, spec := range listSpecs[*model.FloatingIPSpec](resources, v.Name) {
		f := floatingIP{public: spec.Address}
		if spec.Attachment != "" {
			f.private = cmp.Or(spec.TargetAddress, findInFamily(v.Guest(spec.Attachment).Addresses, spec.Address))
		}
		if spec.VirtualIP != "" {
			f.private = cmp.Or(spec.TargetAddress, findInFamily(virtualIPs[spec.VirtualIP].Addresses, spec.Address))
		}
		v.floatingIPs = append(v.floatingIPs, f)
	}
}

func (v *VPC) addServices(resources []*model.Resource) {
	for _, spec := range listSpecs[*model.LoadBalancerSpec](resources, v.Name) {
		names := slices.Clone(spec.Backends)
		for _, g := range v.Guests {
			if slices.Contains(g.Groups, spec.BackendGroup) && !slices.Contains(names, g.Name) {
				names = append(names, g.Name)
			}
		}
		s := service{address: spec.Address, listeners: spec.Listeners, backends: v.listBackends(spec.Address, names...)}
		v.services = append(v.services, s)
	}
	for _, spec := range listSpecs[*model.PortForwardSpec](resources, v.Name) {
		s := service{address: spec.Address, backends: v.listBackends(spec.Address, spec.Attachment)}
		ports := listPorts(spec.Ports)
		targets := ports
		if spec.TargetPorts != nil {
			targets = listPorts(spec.TargetPorts)
		}
		for i, port := range ports {
			s.listeners = append(s.listeners, model.Listener{Protocol: spec.Protocol, Port: port, TargetPort: targets[i]})
		}
		v.services = append(v.services, s)
	}
}

// listBackends returns the addresses to which a service sends connections.
func (v *VPC) listBackends(vip netip.Addr, attachments ...string) (addresses []netip.Addr) {
	for _, name := range attachments {
		if g := v.Guest(name); g.Enabled {
			addresses = append(addresses, findInFamily(g.Addresses, vip))
		}
	}
	return addresses
}

func listPorts(ranges []model.PortRange) (ports []int) {
	for _, r := range ranges {
		for port := int(r.First); port <= int(r.Last); port++ {
			ports = append(ports, port)
		}
	}
	return ports
}

// Tier returns the tier with the given name, or nil.
func (v *VPC) Tier(name string) *Tier {
	return find(v.Tiers, func(t *Tier) bool { return t.Name == name })
}

// Guest returns the attachment with the given name, or nil.
func (v *VPC) Guest(name string) *Guest {
	return find(v.Guests, func(g *Guest) bool { return g.Name == name })
}

// Gateway returns the gateway with the given name, or nil.
func (v *VPC) Gateway(name string) *Gateway {
	return find(v.Gateways, func(g *Gateway) bool { return g.Name == name })
}

// FindTier returns the tier that contains an address, or nil.
func (v *VPC) FindTier(a netip.Addr) *Tier {
	return find(v.Tiers, func(t *Tier) bool { return contains(t.Prefixes, a) })
}

// findOwners returns the guest that has an address, or the guests that may hold it as a virtual IP.
func (v *VPC) findOwners(a netip.Addr) []*Guest {
	for _, vip := range v.virtualIPs {
		if slices.Contains(vip.addresses, a) {
			return vip.holders
		}
	}
	owner := find(v.Guests, func(g *Guest) bool { return slices.Contains(g.Addresses, a) })
	if owner != nil {
		return []*Guest{owner}
	}
	return nil
}

// ListFrontends returns the addresses of the gateways, floating IPs, load balancers and port forwards.
func (v *VPC) ListFrontends() (addresses []netip.Addr) {
	for _, g := range v.Gateways {
		addresses = append(addresses, g.Addresses...)
	}
	for _, f := range v.floatingIPs {
		addresses = append(addresses, f.public)
	}
	for _, s := range v.services {
		addresses = append(addresses, s.address)
	}
	return addresses
}

// IsFrontend reports whether ListFrontends includes an address.
func (v *VPC) IsFrontend(a netip.Addr) bool { return slices.Contains(v.ListFrontends(), a) }

// String returns VPC/NAME, or VPC/TIER/free for an assumed guest.
func (g *Guest) String() string {
	if g.IsAssumed() {
		return g.Tier.VPC.Name + "/" + g.Tier.Name + "/free"
	}
	return g.Tier.VPC.Name + "/" + g.Name
}

// IsAssumed reports whether the guest stands for the free addresses of its tier.
func (g *Guest) IsAssumed() bool { return g == g.Tier.Assumed }

// MayUse reports whether port security lets the guest send from an address, and receive packets for it.
func (g *Guest) MayUse(a netip.Addr) bool {
	if !g.PortSecurity || contains(g.Allowed, a) {
		return true
	}
	own := g.ListAddresses()
	if a == LinkLocal(g.MAC) {
		allowsIPv6 := slices.ContainsFunc(g.Allowed, func(p netip.Prefix) bool { return p.Addr().Is6() })
		return allowsIPv6 || slices.ContainsFunc(own, netip.Addr.Is6)
	}
	return slices.Contains(own, a)
}

// ListAddresses returns the guest's own addresses and the virtual IPs that it may hold.
func (g *Guest) ListAddresses() []netip.Addr {
	addresses := g.Addresses
	for _, vip := range g.Tier.VPC.virtualIPs {
		if slices.Contains(vip.holders, g) {
			addresses = slices.Concat(addresses, vip.addresses)
		}
	}
	return addresses
}

// LinkLocal returns the link-local address that is derived from a MAC (RFC 4291, appendix A).
func LinkLocal(mac [6]byte) netip.Addr {
	return netip.AddrFrom16([16]byte{0xfe, 0x80, 8: mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
}

func isLinkLocal(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() }

func contains(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// findInFamily returns the first address in the family of another. The result is invalid if there is none.
func findInFamily(addresses []netip.Addr, other netip.Addr) netip.Addr {
	return find(addresses, func(a netip.Addr) bool { return a.Is4() == other.Is4() })
}

// find returns the first item that matches, or the zero value.
func find[T any](items []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(items, matches); i >= 0 {
		return items[i]
	}
	return found
}
