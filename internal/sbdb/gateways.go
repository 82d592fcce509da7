package sbdb

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file tells the agent's wake service where the gateways are, and which guests of its chassis use them.

// GatewayState has the gateways of an installation, and the guests behind them on one chassis.
type GatewayState struct {
	Gateways []BoundGateway
	// VPCs has the VPCs that have both a gateway and a guest on the chassis, by name.
	VPCs map[string]LocalVPC
}

// BoundGateway is the chassisredirect port of a gateway.
type BoundGateway struct {
	ID model.ID
	// Chassis is the UUID of the active chassis. It is empty while no chassis has claimed the gateway.
	Chassis   string
	Addresses []netip.Addr
}

// LocalVPC is a VPC as one chassis sees it.
type LocalVPC struct {
	// Guests has the attachments that the chassis has bound.
	Guests []Guest
	// Subnets has the subnets of all tiers.
	Subnets []Subnet
}

// Guest is the port of an attachment.
type Guest struct {
	Port      string
	MAC       net.HardwareAddr
	Addresses []netip.Addr
}

// Subnet is a prefix of a tier.
type Subnet struct {
	Prefix    netip.Prefix
	RouterMAC net.HardwareAddr
}

// WatchGateways calls loaded at the start and after each change. The server sends it no ports of the guests on
// other chassis. It returns an error when ctx ends or the connection breaks.
func (s Southbound) WatchGateways(ctx context.Context, owner, chassis string, loaded func(GatewayState)) error {
	handler := &gatewayHandler{monitoredRows: newMonitoredRows(), owner: owner, chassis: chassis, loaded: loaded}
	_, queries := handler.readRows()
	return s.Monitor(ctx, handler, queries...)
}

type gatewayHandler struct {
	*monitoredRows
	owner, chassis string
	loaded         func(GatewayState)
}

var _ nbdb.DynamicHandler = (*gatewayHandler)(nil)

// Run implements nbdb.DynamicHandler. The queries depend on the rows that they load, so Run replaces the queries
// until they no longer change, and only then reports the state.
func (h *gatewayHandler) Run(ctx context.Context, replace func(...nbdb.Query) error) error {
	current := h.listQueries(unregisteredUUID, nil, nil)
	for {
		state, wanted := h.readRows()
		if !reflect.DeepEqual(wanted, current) {
			if err := replace(wanted...); err != nil {
				return err
			}
			current = wanted
			continue
		}

		h.loaded(state)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.changed:
		}
	}
}

// listQueries selects the gateways, the ports of the chassis, the routers of some VPCs, and the ports of those routers.
func (h *gatewayHandler) listQueries(chassisUUID string, vpcs, routerUUIDs []string) []nbdb.Query {
	port := &addressedBindingRow{}
	queries := []nbdb.Query{
		{Model: &chassisRow{}, Where: map[string]any{"name": h.chassis}, Columns: []string{"name"}},
		{Model: port, Where: map[string]any{"type": "chassisredirect"}},
		{Model: port, Where: map[string]any{"chassis": chassisUUID}},
		{Model: &datapathRow{}, UUID: unregisteredUUID}, // A monitor cannot add a table later.
	}
	for _, vpc := range vpcs {
		queries = append(queries, nbdb.Query{Model: &datapathRow{}, Includes: map[string]string{"name": translate.RouterName(vpc)}})
	}
	for _, router := range routerUUIDs {
		queries = append(queries, nbdb.Query{Model: port, Where: map[string]any{"datapath": router}})
	}
	return queries
}

// readRows returns the state, and the queries that load all its rows.
func (h *gatewayHandler) readRows() (state GatewayState, queries []nbdb.Query) {
	h.mu.Lock()
	defer h.mu.Unlock()

	chassisUUID := unregisteredUUID
	if rows := nbdb.All[*chassisRow](h.rows); len(rows) > 0 {
		chassisUUID = rows[0].UUID
	}

	guests := map[string][]Guest{}   // by VPC
	subnets := map[string][]Subnet{} // by VPC
	for _, row := range nbdb.All[*addressedBindingRow](h.rows) {
		id, isLabeled := model.ParseID(row.ExternalIDs[translate.KeyResource])
		mac, networks, hasMAC := cutMAC(row.MAC)
		if !isLabeled || !hasMAC || row.ExternalIDs[translate.KeyOwner] != h.owner {
			continue
		}

		chassis := valueOrZero(row.Chassis)
		switch {
		case id.Kind == model.KindGateway && row.Type == "chassisredirect":
			state.Gateways = append(state.Gateways, BoundGateway{ID: id, Chassis: chassis, Addresses: nbdb.ParseIPs(networks)})
		case id.Kind == model.KindAttachment && chassis == chassisUUID:
			guests[id.VPC] = append(guests[id.VPC], Guest{Port: row.LogicalPort, MAC: mac, Addresses: nbdb.ParseIPs(networks)})
		case id.Kind == model.KindTier:
			for _, prefix := range parseList(strings.ReplaceAll(networks, " ", ","), netip.ParsePrefix) {
				subnets[id.VPC] = append(subnets[id.VPC], Subnet{Prefix: prefix.Masked(), RouterMAC: mac})
			}
		}
	}

	state.VPCs = map[string]LocalVPC{}
	for _, gateway := range state.Gateways {
		if vpc := gateway.ID.VPC; len(guests[vpc]) > 0 {
			state.VPCs[vpc] = LocalVPC{Guests: guests[vpc], Subnets: subnets[vpc]}
		}
	}

	var routers []string
	for _, row := range nbdb.All[*datapathRow](h.rows) {
		if row.ExternalIDs["logical-switch"] == "" {
			routers = append(routers, row.UUID)
		}
	}
	slices.Sort(routers)
	return state, h.listQueries(chassisUUID, slices.Sorted(maps.Keys(state.VPCs)), routers)
}

// cutMAC splits the entry "MAC IP..." of the column mac, and ignores keywords such as "unknown".
func cutMAC(entries []string) (mac net.HardwareAddr, networks string, found bool) {
	for _, entry := range entries {
		first, rest, _ := strings.Cut(entry, " ")
		if mac, err := net.ParseMAC(first); err == nil && rest != "" {
			return mac, rest, true
		}
	}
	return nil, "", false
}

// Services describes the load balancers and port forwards of a VPC.
type Services struct {
	// Addresses has the address of each listener, in any protocol.
	Addresses                 []netip.Addr
	TCPListeners, TCPBackends []netip.AddrPort
}

// ReadServices returns the services of some VPCs, by VPC. It transfers only the names of the other VPCs' services.
func (s Southbound) ReadServices(ctx context.Context, vpcs []string) (map[string]Services, error) {
	names, err := nbdb.Read(ctx, s, nbdb.Query{Model: &loadBalancerRow{}, Columns: []string{"name"}})
	if err != nil {
		return nil, err
	}

	var queries []nbdb.Query
	for _, row := range nbdb.All[*loadBalancerRow](names) {
		if slices.Contains(vpcs, row.parseVPC()) {
			queries = append(queries, nbdb.Query{Model: &loadBalancerRow{}, UUID: row.UUID})
		}
	}
	rows, err := nbdb.Read(ctx, s, queries...)
	if err != nil {
		return nil, err
	}

	byVPC := map[string]Services{}
	for _, row := range nbdb.All[*loadBalancerRow](rows) {
		services := byVPC[row.parseVPC()]
		for vip, backends := range row.VIPs {
			listener, err := netip.ParseAddrPort(vip)
			if err != nil {
				continue // not a row of ovn-vpc
			}

			services.Addresses = append(services.Addresses, listener.Addr())
			if valueOrZero(row.Protocol) == string(model.ProtoTCP) {
				services.TCPListeners = append(services.TCPListeners, listener)
				services.TCPBackends = append(services.TCPBackends, parseList(backends, netip.ParseAddrPort)...)
			}
		}
		byVPC[row.parseVPC()] = services
	}
	return byVPC, nil
}

// parseVPC returns the VPC in a name such as "portforward/shop/ssh/tcp". ovn-northd does not copy the labels of this table.
func (r *loadBalancerRow) parseVPC() string {
	_, rest, _ := strings.Cut(r.Name, "/")
	vpc, _, _ := strings.Cut(rest, "/")
	return vpc
}

// CanMatchNAT is model.CanMatchNAT for a client that sees only the southbound database. OVN 24.09 has the schema 20.37.
func (s Southbound) CanMatchNAT() bool {
	var major, minor int
	if _, err := fmt.Sscanf(s.SchemaVersion(), "%d.%d", &major, &minor); err != nil {
		return false
	}
	return slices.Compare([]int{major, minor}, []int{20, 37}) >= 0
}
