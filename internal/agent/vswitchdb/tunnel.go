package vswitchdb

import (
	"context"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Tunnel is a tunnel of ovn-controller on which Open vSwitch runs BFD.
type Tunnel struct {
	Chassis  string // at the other end
	RemoteIP string
	IsUp     bool
}

// ReadTunnels returns the tunnels that have a BFD session (ovs-vswitchd.conf.db(5), bfd_status).
// The states are those that ovs-vswitchd has written last, and so are stale if it has stopped.
func (o OpenVSwitch) ReadTunnels(ctx context.Context) ([]Tunnel, error) {
	results, err := o.Select(ctx,
		nbdb.Query{Model: &tunnelRow{}, Where: map[string]any{"type": "vxlan"}},
		nbdb.Query{Model: &tunnelRow{}, Where: map[string]any{"type": "geneve"}})
	if err != nil {
		return nil, err
	}
	interfaces := slices.DeleteFunc(slices.Concat(results...), func(row nbdb.Row) bool { return len(row.(*tunnelRow).BFDStatus) == 0 })
	if len(interfaces) == 0 {
		return nil, nil
	}

	// The chassis at the other end is in the Port row, which has the same name as the interface.
	ports, err := o.Select(ctx, nbdb.Query{Model: &labeledPortRow{}})
	if err != nil {
		return nil, err
	}
	chassisByPort := map[string]string{}
	for _, row := range ports[0] {
		port := row.(*labeledPortRow)
		// The value is CHASSIS@ADDRESS.
		chassisByPort[port.Name], _, _ = strings.Cut(port.ExternalIDs["ovn-chassis-id"], "@")
	}

	var tunnels []Tunnel
	for _, row := range interfaces {
		i := row.(*tunnelRow)
		if chassis := chassisByPort[i.Name]; chassis != "" {
			tunnels = append(tunnels, Tunnel{Chassis: chassis, RemoteIP: i.Options["remote_ip"], IsUp: i.BFDStatus["state"] == "up"})
		}
	}
	return tunnels, nil
}

// ReadDatapathType returns the type of a bridge's datapath, as in Bridge.Datapath. It returns false if there is no such bridge.
func (o OpenVSwitch) ReadDatapathType(ctx context.Context, bridge string) (datapath string, exists bool, err error) {
	rows, err := o.Select(ctx, nbdb.Query{Model: &bridgeRow{}, Where: map[string]any{"name": bridge}, Columns: []string{"datapath_type"}})
	if err != nil || len(rows[0]) == 0 {
		return "", false, err
	}
	return rows[0][0].(*bridgeRow).Datapath, true, nil
}
