package sbdb

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// On a routed external network, a host needs a kernel route for each public prefix that OVN serves on it. This
// file finds those prefixes for the agent's routes service. It follows these Port_Binding rows:
//
//	localnet port   describes the network; its datapath is the network's switch
//	patch port      connects that switch to one gateway, and lists the gateway's prefixes and NAT addresses
//	bound port      decides the chassis: the gateway's chassisredirect port, or a guest's port for a distributed IP

// RoutedNetwork is a routed external network, as one chassis sees it.
type RoutedNetwork struct {
	ExternalNetwork
	// Prefixes are those whose packets OVN expects on the chassis, in no particular order.
	Prefixes []ResidentPrefix
}

// ResidentPrefix is a public address or a routed tier that OVN serves on the chassis that binds a port.
type ResidentPrefix struct {
	Prefix  netip.Prefix
	MAC     model.MAC // to which the packets must be sent
	Gateway model.ID
	Port    string
	// CanFailOver is true if Port is a gateway's, and another registered chassis can take it over.
	CanFailOver bool
}

// WatchRoutedNetworks calls loaded with the routed networks of an owner that concern a chassis, sorted by name, at
// the start and after each change. While there are none, the server sends it only the localnet ports. It
// returns an error when ctx ends or the connection breaks.
func (s Southbound) WatchRoutedNetworks(ctx context.Context, owner, chassis string, loaded func([]RoutedNetwork)) error {
	handler := &routedHandler{monitoredRows: newMonitoredRows(), owner: owner, chassis: chassis, loaded: loaded}
	return s.Monitor(ctx, handler, handler.listQueries(nil, unregisteredUUID)...)
}

type routedHandler struct {
	*monitoredRows
	owner, chassis string
	loaded         func([]RoutedNetwork)
}

var _ nbdb.DynamicHandler = (*routedHandler)(nil)

// Run implements nbdb.DynamicHandler. The queries depend on the rows that they load, so Run replaces the queries
// until they no longer change, and only then reports the networks.
func (h *routedHandler) Run(ctx context.Context, replace func(...nbdb.Query) error) error {
	current := h.listQueries(nil, unregisteredUUID)
	for {
		networks, wanted := h.readRows()
		if !reflect.DeepEqual(wanted, current) {
			if err := replace(wanted...); err != nil {
				return err
			}
			current = wanted
			continue
		}

		h.loaded(networks)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.changed:
		}
	}
}

// listQueries selects the localnet ports. If there are switches, it adds their ports, the ports of the chassis, and the chassis groups.
func (h *routedHandler) listQueries(switches []string, chassisUUID string) []nbdb.Query {
	port := &routedBindingRow{}
	queries := []nbdb.Query{
		{Model: &chassisRow{}, Where: map[string]any{"name": h.chassis}, Columns: []string{"name"}},
		{Model: port, Where: map[string]any{"type": "localnet"}},
	}
	if len(switches) == 0 { // A monitor cannot add tables later, so ask them now for a UUID that no row has.
		return append(queries,
			nbdb.Query{Model: &chassisGroupRow{}, UUID: unregisteredUUID}, nbdb.Query{Model: &groupMemberRow{}, UUID: unregisteredUUID})
	}

	for _, datapath := range switches {
		queries = append(queries, nbdb.Query{Model: port, Where: map[string]any{"datapath": datapath}})
	}
	return append(queries,
		nbdb.Query{Model: port, Where: map[string]any{"chassis": chassisUUID}},
		nbdb.Query{Model: &chassisGroupRow{}}, nbdb.Query{Model: &groupMemberRow{}})
}

// readRows returns the networks, and the queries that load all their rows.
func (h *routedHandler) readRows() (networks []RoutedNetwork, queries []nbdb.Query) {
	h.mu.Lock()
	defer h.mu.Unlock()

	chassisUUID := unregisteredUUID
	if rows := nbdb.All[*chassisRow](h.rows); len(rows) > 0 {
		chassisUUID = rows[0].UUID
	}

	ports := nbdb.All[*routedBindingRow](h.rows)
	bound := map[string]*routedBindingRow{} // the ports that this chassis has bound, by name
	for _, port := range ports {
		if valueOrZero(port.Chassis) == chassisUUID {
			bound[port.LogicalPort] = port
		}
	}

	var switches []string // the UUIDs of the networks' datapaths
	for _, localnet := range ports {
		if localnet.Type != "localnet" {
			continue
		}
		network, ok := newLocalnet(localnet.Options, localnet.Tag, localnet.ExternalIDs).ParseNetwork()
		concernsChassis := network.IsDistributed || slices.Contains(network.Chassis, h.chassis)
		if !ok || !network.IsRouted || network.Owner != h.owner || !concernsChassis {
			continue
		}

		routed := RoutedNetwork{ExternalNetwork: network}
		for _, port := range ports {
			if port.Type == "patch" && port.Datapath == localnet.Datapath {
				routed.Prefixes = append(routed.Prefixes, h.listResidentPrefixes(port, network, bound)...)
			}
		}
		networks = append(networks, routed)
		switches = append(switches, localnet.Datapath)
	}

	slices.SortFunc(networks, func(a, b RoutedNetwork) int { return strings.Compare(a.Name, b.Name) })
	slices.Sort(switches)
	return networks, h.listQueries(switches, chassisUUID)
}

// listResidentPrefixes returns the prefixes of a gateway that belong to one of the bound ports.
func (h *routedHandler) listResidentPrefixes(switchPort *routedBindingRow, network ExternalNetwork,
	bound map[string]*routedBindingRow) (prefixes []ResidentPrefix) {
	gateway, isLabeled := model.ParseID(switchPort.ExternalIDs[translate.KeyResource])
	if !isLabeled {
		return nil
	}

	add := func(prefix netip.Prefix, mac model.MAC, port *routedBindingRow) {
		prefixes = append(prefixes,
			ResidentPrefix{Prefix: prefix, MAC: mac, Gateway: gateway, Port: port.LogicalPort, CanFailOver: h.countCandidates(port) > 1})
	}

	// The prefixes in the label follow the gateway's chassisredirect port, which ovn-northd names "cr-ROUTERPORT".
	if redirect := bound["cr-"+switchPort.Options["peer"]]; redirect != nil && len(redirect.MAC) > 0 {
		mac, _ := parseAddresses(redirect.MAC[0])
		for _, prefix := range parseList(switchPort.ExternalIDs[translate.KeyPrefixes], netip.ParsePrefix) {
			add(prefix, mac, redirect)
		}
	}

	// ovn-northd lists the addresses of NAT rows and load balancers as: MAC IP... is_chassis_resident("PORT")
	for _, entry := range switchPort.NATAddresses {
		list, condition, _ := strings.Cut(entry, " is_chassis_resident(")
		name, _ := strconv.Unquote(strings.TrimSuffix(condition, ")")) // no port has an empty name
		if bound[name] == nil {
			continue
		}

		mac, addresses := parseAddresses(list)
		for _, addr := range addresses {
			// Even drifted rows must not attract the traffic of an address that the network did not allocate.
			if iputil.ContainsAddr(network.CIDRs, addr) {
				add(iputil.HostPrefix(addr), mac, bound[name])
			}
		}
	}

	return slices.DeleteFunc(prefixes, func(p ResidentPrefix) bool { return p.MAC == "" })
}

// countCandidates returns the number of registered chassis in the HA_Chassis_Group of a port.
func (h *routedHandler) countCandidates(port *routedBindingRow) (count int) {
	group := valueOrZero(nbdb.Lookup[*chassisGroupRow](h.rows, valueOrZero(port.ChassisGroup)))
	for _, member := range group.Members {
		if valueOrZero(nbdb.Lookup[*groupMemberRow](h.rows, member)).Chassis != nil {
			count++
		}
	}
	return count
}

// parseAddresses parses "MAC IP...". The MAC is empty if it is invalid. Invalid addresses are skipped.
func parseAddresses(text string) (mac model.MAC, addresses []netip.Addr) {
	first, rest, _ := strings.Cut(text, " ")
	if mac.UnmarshalText([]byte(first)) != nil {
		return "", nil
	}
	return mac, parseList(strings.ReplaceAll(rest, " ", ","), netip.ParseAddr)
}
