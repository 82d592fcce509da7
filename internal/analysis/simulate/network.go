// Package simulate follows the path of a packet through northbound database rows, and reports the
// outcome and each [Step] on the way. It does not need a running OVN, so it also works on planned
// rows. [OVN] obtains the same result from ovn-trace(8) for comparison.
//
// The simulation follows ovn-northd(8) for switches, ACLs, routers, router policies, static routes,
// NAT and load balancers. It covers the first packet of a connection, and handles multicast frames
// as OVN 23.03 does. A packet that leaves through a gateway is followed only to the external switch.
// One that crosses a peering is followed to the peer's router, where another walk can start.
//
// It does not model the ARP, neighbor discovery and DHCP responders, health checks, learned MACs,
// dynamic addresses, unmanaged routes, reroutes, NAT and load balancers, or port types other than VIF,
// router, localnet, localport and virtual.
//
// # Reading order
//
// [NewNetwork] links the rows into switches, routers and ports (network.go, groups.go). [Network.Walk] then
// passes a packet from one pipeline to the next. Between guests in two tiers, the main calls are:
//
//	the sender's switch     receiveFromGuest, switchFrame, deliverToRouter   walk.go
//	the router              routePacket, forwardPacket, sendToNextHop        router.go
//	the receiver's switch   receiveFromRouter, deliverToGuest                walk.go
//
// Single stages are in nat.go, static_route.go and policy.go. packet.go builds the input of a walk, and
// step.go defines its output.
//
// The other files deal with ovn-trace: ovn_trace.go runs it, summary.go parses its output, and ovn_nat.go
// compares the result with that of a walk.
package simulate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Network is a logical topology built from northbound rows. It is immutable and safe for concurrent
// use.
type Network struct {
	switchPorts map[string]*switchPort // guest and localnet ports, by name
	routerPorts map[string]*routerPort
	routerNames map[string]string // by UUID

	balancers []*nbdb.LoadBalancer // of all switches and routers
	sets      match.Sets           // the address sets and port groups that matches refer to

	matches sync.Map // parsed expressions, by text
}

// logicalSwitch is a Logical_Switch with its ports and ACLs.
type logicalSwitch struct {
	name      string
	stateful  bool // has an allow-related ACL, so OVN tracks connections
	external  bool // has a localnet port
	balancers []*nbdb.LoadBalancer

	ports []*switchPort
	acls  map[string][]*nbdb.ACL // by stage, highest priority first
	// virtualParents holds the comma-separated ports that may hold each virtual IP.
	virtualParents map[string]string
}

// switchPort is a Logical_Switch_Port that connects to a guest, a router or a physical network.
type switchPort struct {
	row        *nbdb.LogicalSwitchPort
	sw         *logicalSwitch
	addresses  []addressEntry
	security   []addressEntry // empty if port security is off
	routerPort *routerPort    // nil for a guest port
}

// addressEntry is an element of the addresses or port_security column. In port_security, an entry
// without IP addresses allows all of them.
type addressEntry struct {
	mac   [6]byte
	addrs []netip.Prefix
}

// logicalRouter is a Logical_Router with its ports, routes and policies.
type logicalRouter struct {
	name       string
	disabled   bool
	hasGateway bool // the router, or one of its ports, is bound to a chassis

	nat       []natRule
	balancers []*nbdb.LoadBalancer
	policies  []*nbdb.LogicalRouterPolicy // highest priority first
	routes    []staticRoute
	ports     []*routerPort
}

// routerPort is a Logical_Router_Port.
type routerPort struct {
	name      string
	router    *logicalRouter
	disabled  bool
	mac       [6]byte
	networks  []netip.Prefix // the port's addresses, with their prefix lengths
	linkLocal netip.Addr
	peer      *switchPort // the switch's end of the connection, or nil; unrelated to peering
	link      string      // name of the directly connected port of another router
	peering   bool        // leads to another VPC
}

// NewNetwork builds a Network from the rows in state. It returns an error if a row contains an
// invalid address or a managed static route uses unsupported columns.
func NewNetwork(state *nbdb.State) (*Network, error) {
	n := &Network{switchPorts: map[string]*switchPort{}, routerPorts: map[string]*routerPort{}, routerNames: map[string]string{}}
	for _, row := range nbdb.All[*nbdb.LoadBalancer](state) {
		if isManaged(row) {
			n.balancers = append(n.balancers, row)
		}
	}

	// Switches refer to the ports of routers, and groups to those of switches.
	for _, row := range nbdb.All[*nbdb.LogicalRouter](state) {
		if err := n.addRouter(state, row); err != nil {
			return nil, fmt.Errorf("router %q: %w", row.Name, err)
		}
	}
	for _, row := range nbdb.All[*nbdb.LogicalSwitch](state) {
		if err := n.addSwitch(state, row); err != nil {
			return nil, fmt.Errorf("switch %q: %w", row.Name, err)
		}
	}

	if err := n.addGroups(state); err != nil {
		return nil, err
	}
	return n, nil
}

func (n *Network) addRouter(state *nbdb.State, row *nbdb.LogicalRouter) error {
	natRows := lookupManaged[*nbdb.NAT](state, nbdb.NATTable, row.Nat)
	nat, err := parseNATRules(slices.DeleteFunc(natRows, func(nat *nbdb.NAT) bool { return allowsNoSource(state, nat) }))
	if err != nil {
		return err
	}

	n.routerNames[row.UUID] = row.Name
	r := &logicalRouter{
		name:       row.Name,
		disabled:   isFalse(row.Enabled),
		hasGateway: row.Options["chassis"] != "",
		nat:        nat,
		balancers:  lookupManaged[*nbdb.LoadBalancer](state, nbdb.LoadBalancerTable, row.LoadBalancer),
	}

	for _, uuid := range row.Policies {
		if p := nbdb.Lookup[*nbdb.LogicalRouterPolicy](state, uuid); p != nil {
			r.policies = append(r.policies, p)
		}
	}
	slices.SortStableFunc(r.policies, func(a, b *nbdb.LogicalRouterPolicy) int { return cmp.Compare(b.Priority, a.Priority) })

	for _, uuid := range row.StaticRoutes {
		if err := r.addRoute(nbdb.Lookup[*nbdb.LogicalRouterStaticRoute](state, uuid)); err != nil {
			return err
		}
	}

	for _, uuid := range row.Ports {
		lrp := nbdb.Lookup[*nbdb.LogicalRouterPort](state, uuid)
		if lrp == nil {
			continue
		}
		rp, err := newRouterPort(r, lrp)
		if err != nil {
			return fmt.Errorf("port %s: %w", lrp.Name, err)
		}

		if lrp.HaChassisGroup != nil {
			r.hasGateway = true
		}
		r.ports = append(r.ports, rp)
		n.routerPorts[rp.name] = rp
	}
	return nil
}

func newRouterPort(r *logicalRouter, row *nbdb.LogicalRouterPort) (*routerPort, error) {
	mac, err := iputil.ParseMAC(row.MAC)
	if err != nil {
		return nil, err
	}

	owner, _ := translate.ResourceOf(row) // an unmanaged port has none
	rp := &routerPort{
		name:      row.Name,
		router:    r,
		disabled:  isFalse(row.Enabled),
		mac:       mac,
		linkLocal: linkLocal(mac),
		peering:   owner.Kind == model.KindPeering,
	}
	if row.Peer != nil {
		rp.link = *row.Peer
	}

	for _, text := range row.Networks {
		p, err := netip.ParsePrefix(strings.TrimSpace(text)) // see translate.listPortNetworks
		if err != nil {
			return nil, err
		}
		rp.networks = append(rp.networks, p)
	}
	return rp, nil
}

func (n *Network) addSwitch(state *nbdb.State, row *nbdb.LogicalSwitch) error {
	sw := &logicalSwitch{
		name:           row.Name,
		balancers:      lookupManaged[*nbdb.LoadBalancer](state, nbdb.LoadBalancerTable, row.LoadBalancer),
		acls:           map[string][]*nbdb.ACL{},
		virtualParents: map[string]string{},
	}
	sw.addACLs(state, row.ACLs)

	for _, uuid := range row.Ports {
		lsp := nbdb.Lookup[*nbdb.LogicalSwitchPort](state, uuid)
		if lsp == nil {
			continue
		}

		p := &switchPort{row: lsp, sw: sw}
		switch lsp.Type {
		case "", "localport": // a guest, or the VPC's resolver
			sw.ports = append(sw.ports, p)
		case "localnet":
			// Walks can start at this port, but end before it, so it is not among the receivers.
			sw.external = true
		case "virtual":
			sw.virtualParents[lsp.Options["virtual-ip"]] = lsp.Options["virtual-parents"]
			continue
		case "router":
			p.routerPort = n.routerPorts[lsp.Options["router-port"]]
			if p.routerPort != nil {
				p.routerPort.peer = p
				sw.ports = append(sw.ports, p)
			}
			continue
		default:
			continue // not modeled
		}

		n.switchPorts[lsp.Name] = p
		var err error
		if p.addresses, err = parseAddressEntries(lsp.Addresses); err != nil {
			return fmt.Errorf("addresses of port %s: %w", lsp.Name, err)
		}
		if p.security, err = parseAddressEntries(lsp.PortSecurity); err != nil {
			return fmt.Errorf("port security of port %s: %w", lsp.Name, err)
		}
	}
	return nil
}

func (sw *logicalSwitch) addACLs(state *nbdb.State, uuids []string) {
	for _, uuid := range uuids {
		acl := nbdb.Lookup[*nbdb.ACL](state, uuid)
		// A row for opening packets decides like the to-lport rows that follow, only on another hypervisor.
		if acl == nil || translate.IsOpeningRow(keyOf(acl)) {
			continue
		}

		stage := acl.Direction
		if stage == fromLport && acl.Options[afterLB] == "true" {
			stage = afterLB
		}
		sw.acls[stage] = append(sw.acls[stage], acl)
		if acl.Action == nbdb.ACLActionAllowRelated {
			sw.stateful = true
		}
	}

	for _, acls := range sw.acls {
		slices.SortFunc(acls, func(a, b *nbdb.ACL) int {
			if a.Priority != b.Priority {
				return cmp.Compare(b.Priority, a.Priority)
			}
			return cmp.Compare(keyOf(a), keyOf(b)) // for a reproducible result
		})
	}
}

// parseAddressEntries parses the addresses or port_security column of a Logical_Switch_Port. As in
// ovn-nb(5), a prefix with host bits means that single address, and a prefix without them means the
// whole subnet.
func parseAddressEntries(texts []string) ([]addressEntry, error) {
	var out []addressEntry
	for _, text := range texts {
		words := slices.DeleteFunc(strings.Fields(text), func(w string) bool { return w == "unknown" || w == "dynamic" })
		if len(words) == 0 {
			continue
		}

		mac, err := iputil.ParseMAC(words[0])
		if err != nil {
			return nil, err
		}
		entry := addressEntry{mac: mac}
		for _, word := range words[1:] {
			p, err := parseAddrOrPrefix(word)
			if err != nil {
				return nil, err
			}
			if p != p.Masked() {
				p = iputil.HostPrefix(p.Addr())
			}
			entry.addrs = append(entry.addrs, p)
		}
		out = append(out, entry)
	}
	return out, nil
}

func parseAddrOrPrefix(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		return iputil.HostPrefix(a), nil
	}
	return netip.ParsePrefix(text)
}

// allowsAddr reports whether a port security entry allows an address. If the entry has any IPv6
// address, OVN also allows the link-local address derived from its MAC.
func (entry addressEntry) allowsAddr(a netip.Addr) bool {
	if len(entry.addrs) == 0 || iputil.ContainsAddr(entry.addrs, a) {
		return true
	}
	hasIPv6 := slices.ContainsFunc(entry.addrs, func(p netip.Prefix) bool { return p.Addr().Is6() })
	return hasIPv6 && a == linkLocal(entry.mac)
}

func isFalse(b *bool) bool { return b != nil && !*b }

func matchesPredicate(p match.Predicate, packet match.Packet) bool {
	return match.Eval(match.Is(p), packet)
}
