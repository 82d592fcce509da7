package sbdb

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Southbound accesses the southbound database. The client's database must be nbdb.Southbound.
type Southbound struct{ *nbdb.Client }

// Binding describes where a logical port is bound. It identifies chassis by name.
type Binding struct {
	LogicalPort       string
	Chassis           string   // "" if the port is not bound
	AdditionalChassis []string // set during a migration; sorted
	ActivatedChassis  string   // the additional chassis on which the migrated guest has announced itself, or ""
	RequestedChassis  string   // "" if no chassis or an unknown one was requested
	VirtualParent     string   // the port that holds the address of a virtual port, or ""
	Up                bool
}

// Chassis is a hypervisor or gateway.
type Chassis struct {
	Name     string // the system-id
	Hostname string
	Encaps   []Encap // sorted
	Config   ChassisConfig
}

// ChassisConfig holds the settings and features that ovn-controller reports (other_config in ovn-sb(5)).
type ChassisConfig map[string]string

// ConfigsOf returns the configuration of each chassis by name.
func ConfigsOf(chassis []Chassis) map[string]ChassisConfig {
	configs := map[string]ChassisConfig{}
	for _, c := range chassis {
		configs[c.Name] = c.Config
	}
	return configs
}

// BridgeMappings returns the bridge of each physical network. The result is never nil.
func (c ChassisConfig) BridgeMappings() map[string]string {
	return ParseBridgeMappings(c["ovn-bridge-mappings"])
}

// ParseBridgeMappings parses a list such as "physnet1:br-ex,physnet2:br-office". The result is never nil.
func ParseBridgeMappings(list string) map[string]string {
	bridges := map[string]string{}
	for mapping := range strings.SplitSeq(list, ",") {
		if network, bridge, _ := strings.Cut(mapping, ":"); bridge != "" {
			bridges[network] = bridge
		}
	}
	return bridges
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

// Each select scans its table, unless it names a UUID. Above these numbers of selects, a wider one is cheaper.
const (
	// maxPortQueries is the number of selects by name that cost as much as one by label.
	maxPortQueries = 7
	// maxLabelQueries and maxNameQueries are the numbers of selects that cost as much as reading the whole table.
	maxLabelQueries = 16
	maxNameQueries  = 128
)

// selectByName returns queries for at least the rows that have one of the names in a column.
func selectByName(row nbdb.Row, column string, names []string) (queries []nbdb.Query) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxNameQueries {
		return []nbdb.Query{{Model: row}}
	}
	for _, name := range names {
		queries = append(queries, nbdb.Query{Model: row, Where: map[string]any{column: name}})
	}
	return queries
}

// ReadBindings returns the bindings of logical ports by name. It omits ports without a binding.
func (s Southbound) ReadBindings(ctx context.Context, portsByVPC map[string][]string) (map[string]Binding, error) {
	rows, err := s.readBindingRows(ctx, portsByVPC)
	if err != nil {
		return nil, err
	}
	return s.resolveBindings(ctx, rows)
}

// ReadGatewayBindings returns the bindings with which chassis claim gateways, by logical port. It transfers no other bindings.
func (s Southbound) ReadGatewayBindings(ctx context.Context) (map[string]Binding, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &bindingRow{}, Where: map[string]any{"type": "chassisredirect"}})
	if err != nil {
		return nil, err
	}
	return s.resolveBindings(ctx, nbdb.All[*bindingRow](state))
}

// ListGuestChassis returns the sorted names of the chassis that bind a guest's port in some VPCs, or are asked to.
func (s Southbound) ListGuestChassis(ctx context.Context, vpcs []string) (names []string, err error) {
	if len(vpcs) == 0 {
		return nil, nil
	}

	var queries []nbdb.Query
	for _, vpc := range vpcs {
		queries = append(queries,
			nbdb.Query{Model: &bindingRow{}, Where: map[string]any{"type": ""}, Includes: map[string]string{translate.KeyVPC: vpc}})
	}
	state, err := nbdb.Read(ctx, s, queries...)
	if err != nil {
		return nil, err
	}
	bindings, err := s.resolveBindings(ctx, nbdb.All[*bindingRow](state))
	if err != nil {
		return nil, err
	}

	for _, b := range bindings {
		names = append(append(names, b.Chassis, b.RequestedChassis), b.AdditionalChassis...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	slices.Sort(names)
	return slices.Compact(names), nil
}

// resolveBindings reads the names of the chassis to which rows refer.
func (s Southbound) resolveBindings(ctx context.Context, rows []*bindingRow) (map[string]Binding, error) {
	chassis, err := s.readChassisOf(ctx, rows)
	if err != nil {
		return nil, err
	}

	chassisName := func(uuid *string) string {
		if row := nbdb.Lookup[*chassisRow](chassis, valueOrZero(uuid)); row != nil {
			return row.Name
		}
		return "" // A chassis that was deleted since has also lost its bindings.
	}

	bindings := map[string]Binding{}
	for _, row := range rows {
		b := Binding{
			LogicalPort: row.LogicalPort, Up: valueOrZero(row.Up), VirtualParent: valueOrZero(row.VirtualParent),
			Chassis: chassisName(row.Chassis), RequestedChassis: chassisName(row.Requested),
		}

		for _, uuid := range row.Additional {
			if name := chassisName(&uuid); name != "" {
				b.AdditionalChassis = append(b.AdditionalChassis, name)
			}
		}
		slices.Sort(b.AdditionalChassis)

		for name := range strings.SplitSeq(row.Options["additional-chassis-activated"], ",") {
			if slices.Contains(b.AdditionalChassis, name) {
				b.ActivatedChassis = name
			}
		}
		bindings[row.LogicalPort] = b
	}
	return bindings, nil
}

// readBindingRows finds many ports by the label of their VPC, which ovn-northd copies from switch and
// router ports to their bindings. The label may be missing or wrong, so it looks up the remaining ports by name.
func (s Southbound) readBindingRows(ctx context.Context, portsByVPC map[string][]string) (rows []*bindingRow, err error) {
	remaining := map[string]bool{}
	for _, ports := range portsByVPC {
		for _, port := range ports {
			remaining[port] = true
		}
	}

	read := func(queries []nbdb.Query) error {
		results, err := s.Select(ctx, queries...)
		if err != nil {
			return err
		}
		for _, result := range slices.Concat(results...) {
			if row := result.(*bindingRow); remaining[row.LogicalPort] {
				delete(remaining, row.LogicalPort)
				rows = append(rows, row)
			}
		}
		return nil
	}

	areLabelsCheaper := len(remaining) > maxPortQueries*len(portsByVPC) && len(portsByVPC) <= maxLabelQueries
	if areLabelsCheaper {
		var queries []nbdb.Query
		for vpc := range portsByVPC {
			queries = append(queries, nbdb.Query{Model: &bindingRow{}, Includes: map[string]string{translate.KeyVPC: vpc}})
		}
		if err := read(queries); err != nil {
			return nil, err
		}
	}

	if err := read(selectByName(&bindingRow{}, "logical_port", slices.Collect(maps.Keys(remaining)))); err != nil {
		return nil, err
	}
	return rows, nil
}

// readChassisOf reads the names of the chassis to which the bindings refer.
func (s Southbound) readChassisOf(ctx context.Context, rows []*bindingRow) (*nbdb.State, error) {
	var queries []nbdb.Query
	seen := map[string]bool{}
	for _, row := range rows {
		for _, uuid := range append([]string{valueOrZero(row.Chassis), valueOrZero(row.Requested)}, row.Additional...) {
			if uuid != "" && !seen[uuid] {
				seen[uuid] = true
				queries = append(queries, nbdb.Query{Model: &chassisRow{}, UUID: uuid, Columns: []string{"name"}})
			}
		}
	}
	return nbdb.Read(ctx, s, queries...)
}

// ReadMACs returns the MAC addresses of at least the named logical ports. It omits ports that do not exist.
func (s Southbound) ReadMACs(ctx context.Context, ports []string) (map[string][]net.HardwareAddr, error) {
	state, err := nbdb.Read(ctx, s, selectByName(&macRow{}, "logical_port", ports)...)
	if err != nil {
		return nil, err
	}

	byPort := map[string][]net.HardwareAddr{}
	for _, row := range nbdb.All[*macRow](state) {
		var macs []net.HardwareAddr
		for _, entry := range row.MAC { // "MAC IP...", or a keyword such as "unknown"
			text, _, _ := strings.Cut(entry, " ")
			if mac, err := net.ParseMAC(text); err == nil {
				macs = append(macs, mac)
			}
		}
		byPort[row.LogicalPort] = macs
	}
	return byPort, nil
}

// ReadProbes reports whether the health probes of logical ports succeed. It omits the probes that
// have no result yet, and may include those of other ports.
func (s Southbound) ReadProbes(ctx context.Context, ports []string) (map[model.Probe]bool, error) {
	state, err := nbdb.Read(ctx, s, selectByName(&serviceMonitorRow{}, "logical_port", ports)...)
	if err != nil {
		return nil, err
	}

	probes := map[model.Probe]bool{}
	for _, row := range nbdb.All[*serviceMonitorRow](state) {
		if probe := row.toProbe(); probe.Address.IsValid() && row.Status != nil {
			probes[probe] = MonitorStatus(*row.Status) == MonitorOnline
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

// ReadChassisConfigs returns the configuration of at least the named chassis. It omits those that are not registered.
func (s Southbound) ReadChassisConfigs(ctx context.Context, chassis []string) (map[string]ChassisConfig, error) {
	queries := selectByName(&chassisRow{}, "name", chassis)
	for i := range queries {
		queries[i].Columns = []string{"name", "other_config"}
	}
	state, err := nbdb.Read(ctx, s, queries...)
	if err != nil {
		return nil, err
	}

	configs := map[string]ChassisConfig{}
	for _, row := range nbdb.All[*chassisRow](state) {
		configs[row.Name] = row.OtherConfig
	}
	return configs, nil
}

// ReadHostnames returns the hostname of each chassis by name. It is much cheaper than ReadChassis.
func (s Southbound) ReadHostnames(ctx context.Context) (map[string]string, error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &chassisRow{}, Columns: []string{"name", "hostname"}})
	if err != nil {
		return nil, err
	}

	hostnames := map[string]string{}
	for _, row := range nbdb.All[*chassisRow](state) {
		hostnames[row.Name] = row.Hostname
	}
	return hostnames, nil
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

// ReadProgress returns the progress of at least the named chassis, or of all if none is named. It omits
// chassis that do not report any, such as those of another availability zone.
func (s Southbound) ReadProgress(ctx context.Context, chassis ...string) (map[string]Progress, error) {
	queries := []nbdb.Query{{Model: &chassisPrivateRow{}}}
	if len(chassis) > 0 {
		queries = selectByName(&chassisPrivateRow{}, "name", chassis)
	}
	state, err := nbdb.Read(ctx, s, queries...)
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
