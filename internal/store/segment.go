package store

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// ReadUnmanagedAddresses returns the addresses that the routers and guests of other tools use on a segment.
// It scans several tables, so it is too expensive for each allocation.
//
// It follows the rows from the physical network inwards (ovn-nb(5)):
//
//	localnet port - switch -+- port of a guest
//	                        +- port of type router - router port - router -+- NAT rules
//	                                                                       +- load balancers
func (s Store) ReadUnmanagedAddresses(ctx context.Context, segment model.Segment) (model.UnmanagedAddresses, error) {
	ports, err := s.readUnmanagedPorts(ctx, segment)
	if err != nil {
		return nil, err
	}

	found := model.UnmanagedAddresses{}
	isOnSegment := map[string]bool{} // by the name of a router port
	for _, port := range ports {
		if port.Type == "router" {
			isOnSegment[port.Options["router-port"]] = true
		} else {
			found[describeOwner("port", port)] = nbdb.ParseIPs(port.ListAddresses()...)
		}
	}
	if len(isOnSegment) == 0 {
		return found, nil
	}

	rows, err := s.readUnmanagedRouters(ctx)
	if err != nil {
		return nil, err
	}
	for _, router := range nbdb.All[*nbdb.LogicalRouter](rows) {
		owner := describeOwner("router", router)
		for _, port := range lookupAll[*nbdb.LogicalRouterPort](rows, router.Ports) {
			if isOnSegment[port.Name] {
				found[owner] = slices.Concat(found[owner], nbdb.ParseIPs(port.Networks...), listTranslatedAddresses(rows, router))
			}
		}
	}
	return found, nil
}

// readUnmanagedPorts returns the unmanaged ports of all switches on a segment, including our own switch.
func (s Store) readUnmanagedPorts(ctx context.Context, segment model.Segment) ([]*nbdb.LogicalSwitchPort, error) {
	localnets, err := nbdb.Read(ctx, s.DB, nbdb.Query{
		Table:   nbdb.LogicalSwitchPortTable,
		Where:   map[string]any{"type": "localnet"},
		Columns: []string{"options", "tag", "tag_request"},
	})
	if err != nil {
		return nil, err
	}

	var switchQueries []nbdb.Query
	for _, localnet := range nbdb.All[*nbdb.LogicalSwitchPort](localnets) {
		if segmentOf(localnet) == segment {
			hasPort := map[string][]string{"ports": {localnet.UUID}}
			switchQueries = append(switchQueries, nbdb.Query{Table: nbdb.LogicalSwitchTable, Contains: hasPort, Columns: []string{"ports"}})
		}
	}
	switches, err := nbdb.Read(ctx, s.DB, switchQueries...)
	if err != nil {
		return nil, err
	}

	var portQueries []nbdb.Query
	for _, sw := range nbdb.All[*nbdb.LogicalSwitch](switches) {
		for _, uuid := range sw.Ports {
			query := s.selectUnmanaged(nbdb.LogicalSwitchPortTable, "name", "type", "options", "addresses", "dynamic_addresses")
			query.UUID = uuid
			portQueries = append(portQueries, query)
		}
	}
	ports, err := nbdb.Read(ctx, s.DB, portQueries...)
	if err != nil {
		return nil, err
	}
	return nbdb.All[*nbdb.LogicalSwitchPort](ports), nil
}

func segmentOf(localnet *nbdb.LogicalSwitchPort) model.Segment {
	segment := model.Segment{PhysicalNetwork: localnet.Options["network_name"]}

	// ovn-northd copies tag_request to tag, but some tools set only tag.
	switch {
	case localnet.TagRequest != nil && *localnet.TagRequest != 0:
		segment.VLAN = *localnet.TagRequest
	case localnet.Tag != nil:
		segment.VLAN = *localnet.Tag
	}
	return segment
}

// readUnmanagedRouters returns all unmanaged routers, and the rows that hold their addresses.
func (s Store) readUnmanagedRouters(ctx context.Context) (*nbdb.State, error) {
	return nbdb.Read(ctx, s.DB,
		s.selectUnmanaged(nbdb.LogicalRouterTable, "name", "ports", "nat", "load_balancer", "load_balancer_group"),
		s.selectUnmanaged(nbdb.LogicalRouterPortTable, "name", "networks"),
		s.selectUnmanaged(nbdb.NATTable, "external_ip"),
		s.selectUnmanaged(nbdb.LoadBalancerTable, "vips"),
		nbdb.Query{Model: &balancerGroup{}},
	)
}

// listTranslatedAddresses returns the external addresses of a router's NAT rules and load balancers.
func listTranslatedAddresses(rows *nbdb.State, router *nbdb.LogicalRouter) (addrs []netip.Addr) {
	for _, nat := range lookupAll[*nbdb.NAT](rows, router.Nat) {
		addrs = append(addrs, nbdb.ParseIPs(nat.ExternalIP)...)
	}

	balancers := router.LoadBalancer
	for _, group := range lookupAll[*balancerGroup](rows, router.LoadBalancerGroup) {
		balancers = slices.Concat(balancers, group.LoadBalancer)
	}
	for _, balancer := range lookupAll[*nbdb.LoadBalancer](rows, balancers) {
		for vip := range balancer.Vips {
			if withPort, err := netip.ParseAddrPort(vip); err == nil {
				addrs = append(addrs, withPort.Addr())
			} else {
				addrs = append(addrs, nbdb.ParseIPs(strings.Trim(vip, "[]"))...)
			}
		}
	}
	return addrs
}

// lookupAll returns the rows with the given UUIDs. It omits those that the state lacks.
func lookupAll[T nbdb.Row](rows *nbdb.State, uuids []string) (found []T) {
	var empty T
	for _, uuid := range uuids {
		if row, ok := rows.Get(empty.Table(), uuid).(T); ok {
			found = append(found, row)
		}
	}
	return found
}

func describeOwner(noun string, row nbdb.Row) string {
	return fmt.Sprintf("%s %q", noun, diag.Truncate(cmp.Or(nbdb.NameOf(row), row.ID())))
}

// balancerGroup is a Load_Balancer_Group. The table has no generated model, because ovn-vpc never writes it.
type balancerGroup struct {
	UUID         string   `ovsdb:"_uuid"`
	LoadBalancer []string `ovsdb:"load_balancer"`
}

func (*balancerGroup) Table() string          { return "Load_Balancer_Group" }
func (g *balancerGroup) ID() string           { return g.UUID }
func (*balancerGroup) IDs() map[string]string { return nil }
