package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// addGroups adds the address sets and port groups, which matches refer to as $name and @name. NewNetwork
// calls it last, because a port group needs the ports of the switches.
func (n *Network) addGroups(state *nbdb.State) error {
	n.sets = match.Sets{
		// ovn-northd defines svc_monitor_mac for health checks, which are not traced.
		Addresses: map[string][]netip.Prefix{"svc_monitor_mac": nil},
		MACs:      map[string][][6]byte{},
		Ports:     map[string]map[string]bool{},
	}

	for _, row := range nbdb.All[*nbdb.AddressSet](state) {
		var prefixes []netip.Prefix
		for _, text := range row.Addresses {
			if mac, err := iputil.ParseMAC(text); err == nil {
				n.sets.MACs[row.Name] = append(n.sets.MACs[row.Name], mac)
				continue
			}
			prefix, err := parseAddrOrPrefix(text)
			if err != nil {
				return fmt.Errorf("address set %q: %w", row.Name, err)
			}
			prefixes = append(prefixes, prefix)
		}
		n.sets.Addresses[row.Name] = prefixes
	}

	for _, row := range nbdb.All[*nbdb.PortGroup](state) {
		n.addPortGroup(state, row)
	}
	return nil
}

// addPortGroup derives a group's address sets, and applies its ACLs to each switch that has one of
// its ports (ovn-nb(5), Port_Group).
func (n *Network) addPortGroup(state *nbdb.State, row *nbdb.PortGroup) {
	names := map[string]bool{}
	switches := map[*logicalSwitch]bool{}
	var addrs []netip.Prefix
	for _, uuid := range row.Ports {
		lsp := nbdb.Lookup[*nbdb.LogicalSwitchPort](state, uuid)
		if lsp == nil || n.switchPorts[lsp.Name] == nil {
			continue
		}
		port := n.switchPorts[lsp.Name]
		names[lsp.Name] = true
		switches[port.sw] = true
		for _, entry := range port.addresses {
			addrs = append(addrs, entry.addrs...)
		}
	}

	n.sets.Ports[row.Name] = names
	// A field never matches the addresses of the other family, so the two sets can be the same.
	n.sets.Addresses[row.Name+"_ip4"] = addrs
	n.sets.Addresses[row.Name+"_ip6"] = addrs

	for sw := range switches {
		sw.addACLs(state, row.ACLs)
	}
}

// findHolder returns the guest that answers when the router asks for the MAC of an address on the port out.
// The rows do not say who holds a virtual IP at the moment, so the WalkOptions name a guest. findHolder
// returns nil if they name none, or if that guest cannot hold the address.
func (w *walker) findHolder(out *routerPort, a netip.Addr) *switchPort {
	name := w.opts.Holder
	if w.verdict.Replied {
		name = w.opts.SourceHolder
	}

	holder := w.network.switchPorts[name]
	if holder == nil || out.peer == nil || isFalse(holder.row.Enabled) || len(holder.addresses) == 0 {
		return nil
	}

	parents := strings.Split(out.peer.sw.virtualParents[a.String()], ",")
	if slices.Contains(parents, name) {
		return holder
	}

	// The guest can also answer for an address that its port security allows, unless a port has that address.
	isAllowed := slices.ContainsFunc(holder.security, func(entry addressEntry) bool { return entry.allowsAddr(a) })
	if isAllowed && holder.sw == out.peer.sw && out.findNeighbor(a) == nil {
		return holder
	}
	return nil
}
