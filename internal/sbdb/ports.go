package sbdb

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Port is a logical port. Its slices and maps must not be modified.
type Port struct {
	UUID string // of the Port_Binding
	Name string
	// Addresses has entries of the form "MAC IP...", and keywords such as "unknown".
	Addresses []string
	// ExternalIDs is copied from the northbound port.
	ExternalIDs map[string]string
	// IsLocal is true if the watched chassis binds the port or is asked to, also as an additional chassis.
	IsLocal bool
	// Datapath is the UUID of the port's Datapath_Binding.
	Datapath string
	// Key is the port's tunnel key, which is unique in its datapath.
	Key int
}

// PortSelection selects ports in addition to the local ones: those whose external_ids have all pairs of any element.
type PortSelection []map[string]string

// PortWatch describes a watch of the ports of one chassis, and of other ports that depend on those.
type PortWatch struct {
	Chassis string
	// Select returns the other ports to watch, in a stable order. It receives the ports that are loaded so
	// far, and whether the chassis is registered. It is called after each change, and at least once per Interval.
	Select   func(ports []Port, isRegistered bool) PortSelection
	Interval time.Duration
	// Loaded is called with the same ports after each call of Select that has not changed the selection.
	// They are complete, and from one state of the database.
	Loaded func(PortState)
	// Datapaths adds all datapaths to the watch.
	Datapaths bool
}

// PortState has the rows that a PortWatch has loaded.
type PortState struct {
	Ports []Port
	// DatapathKeys has the tunnel keys of the datapaths, by UUID. It needs PortWatch.Datapaths.
	DatapathKeys map[string]int
	// SwitchNames has the names of the datapaths that are switches, by UUID. It needs PortWatch.Datapaths.
	SwitchNames map[string]string
}

// WatchPorts runs a watch on one connection. The server sends it no other ports than the local and the
// selected ones. It returns an error when ctx ends or the connection breaks.
func (s Southbound) WatchPorts(ctx context.Context, watch PortWatch) error {
	handler := &portHandler{monitoredRows: newMonitoredRows(), watch: watch}
	return s.Monitor(ctx, handler, handler.listQueries(unregisteredUUID, PortSelection{})...)
}

// unregisteredUUID stands for the UUID of a chassis that is not registered. No port refers to it.
const unregisteredUUID = "00000000-0000-0000-0000-000000000000"

type portHandler struct {
	*monitoredRows
	watch PortWatch
}

var _ nbdb.DynamicHandler = (*portHandler)(nil)

// Run implements nbdb.DynamicHandler. The queries depend on the rows that they load: the Chassis row has the UUID
// that selects the local ports, and those decide which other ports are selected. Run therefore replaces the queries
// until they no longer change, and only then reports the ports.
func (h *portHandler) Run(ctx context.Context, replace func(...nbdb.Query) error) error {
	current := h.listQueries(unregisteredUUID, PortSelection{})
	for {
		chassis, state := h.listRows()
		wanted := h.listQueries(chassis, h.watch.Select(state.Ports, chassis != unregisteredUUID))
		if !reflect.DeepEqual(wanted, current) {
			if err := replace(wanted...); err != nil {
				return err
			}
			current = wanted
			continue
		}

		h.watch.Loaded(state)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.changed:
		case <-time.After(h.watch.Interval):
		}
	}
}

func (h *portHandler) listQueries(chassisUUID string, selection PortSelection) []nbdb.Query {
	port := &placedBindingRow{}
	queries := []nbdb.Query{
		{Model: &chassisRow{}, Where: map[string]any{"name": h.watch.Chassis}, Columns: []string{"name"}},
		{Model: port, Where: map[string]any{"chassis": chassisUUID}},
		{Model: port, Where: map[string]any{"requested_chassis": chassisUUID}},
		{Model: port, Contains: map[string][]string{"additional_chassis": {chassisUUID}}},
		{Model: port, Contains: map[string][]string{"requested_additional_chassis": {chassisUUID}}},
	}
	if h.watch.Datapaths {
		queries = append(queries, nbdb.Query{Model: &datapathRow{}})
	}
	for _, labels := range selection {
		queries = append(queries, nbdb.Query{Model: port, Includes: labels})
	}
	return queries
}

// listRows returns the UUID of the chassis or unregisteredUUID, and the loaded ports and datapaths.
func (h *portHandler) listRows() (chassis string, state PortState) {
	h.mu.Lock()
	defer h.mu.Unlock()

	chassis = unregisteredUUID
	if rows := nbdb.All[*chassisRow](h.rows); len(rows) > 0 {
		chassis = rows[0].UUID
	}

	for _, row := range nbdb.All[*placedBindingRow](h.rows) {
		isBound := valueOrZero(row.Chassis) == chassis || slices.Contains(row.Additional, chassis)
		isRequested := valueOrZero(row.Requested) == chassis || slices.Contains(row.RequestedAdditional, chassis)
		state.Ports = append(state.Ports, Port{
			Name: row.LogicalPort, Addresses: row.MAC, ExternalIDs: row.ExternalIDs, IsLocal: isBound || isRequested,
			UUID: row.UUID, Datapath: row.Datapath, Key: row.TunnelKey,
		})
	}

	state.DatapathKeys = map[string]int{}
	state.SwitchNames = map[string]string{}
	for _, row := range nbdb.All[*datapathRow](h.rows) {
		state.DatapathKeys[row.UUID] = row.TunnelKey
		if row.ExternalIDs["logical-switch"] != "" {
			state.SwitchNames[row.UUID] = row.ExternalIDs["name"]
		}
	}
	return chassis, state
}
