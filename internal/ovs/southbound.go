package ovs

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Southbound reads the southbound database. The client's database must be nbdb.Southbound.
type Southbound struct{ *nbdb.Client }

// Binding describes where a logical port is bound. It identifies chassis by name.
type Binding struct {
	LogicalPort       string
	Chassis           string   // "" if the port is not bound
	AdditionalChassis []string // set during a migration; sorted
	RequestedChassis  string   // "" if no chassis or an unknown one was requested
	VirtualParent     string   // the port that holds the address of a virtual port, or ""
	Up                bool
}

// Chassis is a hypervisor or gateway.
type Chassis struct {
	Name     string // the system-id
	Hostname string
	Encaps   []Encap // sorted
	// Config holds the settings and features that ovn-controller reports (other_config in ovn-sb(5)).
	Config map[string]string
}

// Encap is a tunnel endpoint.
type Encap struct {
	Type string // such as geneve or vxlan
	IP   string
}

// Progress is the last nb_cfg that a chassis has applied.
type Progress struct {
	NBCfg int
	Time  time.Time // by the clock of the chassis; zero if it has applied none
}

// maxPortQueries limits the selects by name, because each one scans the table.
const maxPortQueries = 7

// ReadBindings returns the bindings of the named logical ports, or of all ports
// if none is named. It omits ports without a binding.
func (s Southbound) ReadBindings(ctx context.Context, ports ...string) (map[string]Binding, error) {
	var queries []nbdb.Query
	wanted := map[string]bool{}
	for _, port := range ports {
		wanted[port] = true
	}
	if len(ports) == 0 || len(ports) > maxPortQueries {
		queries = append(queries, nbdb.Query{Model: &bindingRow{}})
	} else {
		for _, port := range ports {
			queries = append(queries, nbdb.Query{Model: &bindingRow{}, Where: map[string]any{"logical_port": port}})
		}
	}
	state, err := nbdb.Read(ctx, s, append(queries, nbdb.Query{Model: &chassisRow{}, Columns: []string{"name"}})...)
	if err != nil {
		return nil, err
	}
	chassisName := func(uuid *string) string {
		return valueOrZero(nbdb.Lookup[*chassisRow](state, valueOrZero(uuid))).Name
	}
	bindings := map[string]Binding{}
	for _, row := range nbdb.All[*bindingRow](state) {
		if len(ports) > 0 && !wanted[row.LogicalPort] {
			continue
		}
		b := Binding{
			LogicalPort: row.LogicalPort, Up: valueOrZero(row.Up), VirtualParent: valueOrZero(row.VirtualParent),
			Chassis: chassisName(row.Chassis), RequestedChassis: chassisName(row.Requested),
		}
		for _, uuid := range row.Additional {
			b.AdditionalChassis = append(b.AdditionalChassis, chassisName(&uuid))
		}
		slices.Sort(b.AdditionalChassis)
		bindings[row.LogicalPort] = b
	}
	return bindings, nil
}

// ReadProbes reports whether each health probe succeeds. It omits those that have no result yet.
func (s Southbound) ReadProbes(ctx context.Context) (map[model.Probe]bool, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &serviceMonitorRow{}})
	if err != nil {
		return nil, err
	}
	probes := map[model.Probe]bool{}
	for _, row := range nbdb.All[*serviceMonitorRow](state) {
		if address, err := netip.ParseAddr(row.IP); err == nil && row.Status != nil {
			protocol := model.Protocol(valueOrZero(row.Protocol))
			probes[model.Probe{InterfaceID: row.LogicalPort, Address: address, Protocol: protocol, Port: row.Port}] = *row.Status == "online"
		}
	}
	return probes, nil
}

// ReadChassis returns all chassis, sorted by name.
func (s Southbound) ReadChassis(ctx context.Context) ([]Chassis, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &chassisRow{}}, nbdb.Query{Model: &encapRow{}})
	if err != nil {
		return nil, err
	}
	all := []Chassis{}
	for _, row := range nbdb.All[*chassisRow](state) {
		var encaps []Encap
		for _, uuid := range row.Encaps {
			encap := nbdb.Lookup[*encapRow](state, uuid)
			encaps = append(encaps, Encap{encap.Type, encap.IP})
		}
		slices.SortFunc(encaps, func(a, b Encap) int { return cmp.Or(strings.Compare(a.Type, b.Type), strings.Compare(a.IP, b.IP)) })
		all = append(all, Chassis{Name: row.Name, Hostname: row.Hostname, Encaps: encaps, Config: row.OtherConfig})
	}
	slices.SortFunc(all, func(a, b Chassis) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// ReadTunnelAddresses returns the sorted tunnel endpoints of all chassis.
func (s Southbound) ReadTunnelAddresses(ctx context.Context) ([]netip.Addr, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &encapRow{}})
	if err != nil {
		return nil, err
	}
	var addresses []netip.Addr
	for _, row := range nbdb.All[*encapRow](state) {
		if address, err := netip.ParseAddr(row.IP); err == nil {
			addresses = append(addresses, address)
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses, nil
}

// ReadCfg returns the nb_cfg that ovn-northd has copied from the northbound database. A database is
// not initialized if it has no SB_Global row.
func (s Southbound) ReadCfg(ctx context.Context) (nbCfg int, initialized bool, err error) {
	results, err := s.Select(ctx, nbdb.Query{Model: &globalRow{}})
	if err != nil || len(results[0]) == 0 {
		return 0, false, err
	}
	return results[0][0].(*globalRow).NbCfg, true, nil
}

// HasActiveNorthd reports whether an ovn-northd is connected and not paused. The active instance
// holds a lock, also while it is too busy to respond (ovn-northd(8), "Active-Standby for High Availability").
func (s Southbound) HasActiveNorthd(ctx context.Context) (bool, error) {
	return s.IsLocked(ctx, "ovn_northd")
}

// ReadProgress returns the progress of each chassis by name. It omits chassis that do not
// report any, such as those of another availability zone.
func (s Southbound) ReadProgress(ctx context.Context) (map[string]Progress, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &chassisPrivateRow{}})
	if err != nil {
		return nil, err
	}
	all := map[string]Progress{}
	for _, row := range nbdb.All[*chassisPrivateRow](state) {
		progress := Progress{NBCfg: row.NbCfg}
		if row.Timestamp > 0 {
			progress.Time = time.UnixMilli(int64(row.Timestamp)).UTC()
		}
		all[row.Name] = progress
	}
	return all, nil
}
