package sbdb

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// ListOtherMACs returns the MACs that the gateways of a network have learned for a neighbor, except for a known MAC.
// It returns each MAC once, as the MAC_Binding rows (ovn-sb(5)) spell it.
func (s Southbound) ListOtherMACs(ctx context.Context, network ExternalNetwork, neighbor netip.Addr,
	known net.HardwareAddr) ([]string, error) {
	rows, err := s.readMACBindings(ctx, network, neighbor, func(mac string) bool { return mac != known.String() })
	if err != nil {
		return nil, err
	}

	var macs []string
	for _, row := range rows {
		macs = append(macs, row.MAC)
	}
	slices.Sort(macs)
	return slices.Compact(macs), nil
}

// DeleteMACBindings deletes the rows in which the gateways of a network have one of the MACs for a neighbor, and
// returns their number. The RBAC role ovn-controller may delete these rows.
func (s Southbound) DeleteMACBindings(ctx context.Context, network ExternalNetwork, neighbor netip.Addr, macs []string) (int, error) {
	if len(macs) == 0 {
		return 0, nil
	}

	rows, err := s.readMACBindings(ctx, network, neighbor, func(mac string) bool { return slices.Contains(macs, mac) })
	if err != nil {
		return 0, err
	}

	var t txn.Transaction
	for _, row := range rows {
		t.Rows = append(t.Rows, txn.RowChange{Op: txn.Delete, Table: row.Table(), UUID: row.UUID, Name: row.LogicalPort})
	}
	if _, err := s.Commit(ctx, t, false); err != nil {
		return 0, err
	}
	return len(t.Rows), nil
}

// readMACBindings returns the rows in which the gateways of a network have a wanted MAC for a neighbor. It omits
// the rows of all other router ports, because another network can use the same address.
func (s Southbound) readMACBindings(ctx context.Context, network ExternalNetwork, neighbor netip.Addr,
	isWanted func(mac string) bool) ([]*macBindingRow, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &macBindingRow{}, Where: map[string]any{"ip": neighbor.String()}})
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(nbdb.All[*macBindingRow](state), func(row *macBindingRow) bool { return !isWanted(row.MAC) })
	if len(rows) == 0 {
		return nil, nil
	}

	isGatewayPort, err := s.readGatewayPorts(ctx, network)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rows, func(row *macBindingRow) bool { return !isGatewayPort[row.LogicalPort] }), nil
}

// readGatewayPorts returns the names of the router ports that the owner of a network has connected to the network's switch.
func (s Southbound) readGatewayPorts(ctx context.Context, network ExternalNetwork) (map[string]bool, error) {
	// The network's own port, the localnet port, leads to the switch.
	labels := map[string]string{translate.KeyOwner: network.Owner, translate.KeyResource: model.NetworkID(network.Name).String()}
	localnets, err := s.Select(ctx, nbdb.Query{Model: &routedBindingRow{}, Includes: labels, Columns: []string{"datapath"}})
	if err != nil || len(localnets[0]) == 0 {
		return nil, err
	}

	ports, err := nbdb.Read(ctx, s, nbdb.Query{
		Model:    &routedBindingRow{},
		Where:    map[string]any{"datapath": localnets[0][0].(*routedBindingRow).Datapath},
		Includes: map[string]string{translate.KeyOwner: network.Owner},
		Columns:  []string{"options"},
	})
	if err != nil {
		return nil, err
	}

	names := map[string]bool{}
	for _, row := range nbdb.All[*routedBindingRow](ports) {
		if peer, hasPeer := row.Options["peer"]; hasPeer {
			names[peer] = true
		}
	}
	return names, nil
}
