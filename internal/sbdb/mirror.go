package sbdb

import (
	"context"
	"errors"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// ErrMirrorNotReady reports that a Mirror has no connection, or is still loading its rows.
var ErrMirrorNotReady = errors.New("the southbound database is not monitored")

// Mirror is a live copy of the southbound columns that show failures: the configuration of the
// chassis, the results of health checks, and the chassis of each guest. It is safe for concurrent use.
// The server's failover loop reads it in each round.
type Mirror struct {
	changed func()

	mu       sync.Mutex
	sync     func(context.Context) error // waits for the updates in transit; nil unless the rows are loaded
	rows     *nbdb.State                 // of Chassis and Service_Monitor
	bindings map[string]*guestBindingRow // by logical port
	// monitorsByPort counts the Service_Monitor rows (health checks) of each logical port. A change of the
	// binding of a port that has none does not affect the MirrorState.
	monitorsByPort map[string]int
}

// MirrorState is the content of a Mirror at one time.
type MirrorState struct {
	// Configs has an entry for each registered chassis. The entries must not be modified.
	Configs map[string]ChassisConfig
	// Monitors omits the rows whose logical port does not exist or is not that of a guest.
	Monitors []ServiceMonitor
}

// NewMirror returns an empty mirror, which Southbound.RunMirror fills. It calls changed, which must
// not block, when its MirrorState may have changed.
func NewMirror(changed func()) *Mirror {
	m := &Mirror{changed: changed}
	m.reset()
	return m
}

func (m *Mirror) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sync = nil
	m.rows = nbdb.NewState()
	m.bindings = map[string]*guestBindingRow{}
	m.monitorsByPort = map[string]int{}
}

// RunMirror maintains a mirror until the context ends or the monitor cannot resume. It always returns an error.
func (s Southbound) RunMirror(ctx context.Context, m *Mirror) error {
	defer m.reset()
	return s.Monitor(ctx, m,
		nbdb.Query{Model: &chassisRow{}, Columns: []string{"name", "other_config"}},
		nbdb.Query{Model: &serviceMonitorRow{}},
		nbdb.Query{Model: &guestBindingRow{}, Where: map[string]any{"type": ""}}) // the port of a guest has the empty type
}

// Update implements nbdb.Handler.
func (m *Mirror) Update(changes []nbdb.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()

	matters := false
	// A port name can move to another row in one update, so all old rows go first.
	for _, c := range changes {
		matters = m.remove(c.Old) || matters
	}
	for _, c := range changes {
		matters = m.add(c.New) || matters
	}

	if matters {
		m.changed()
	}
}

// remove accepts nil. It reports whether the row is part of the MirrorState.
func (m *Mirror) remove(row nbdb.Row) bool {
	switch row := row.(type) {
	case nil:
		return false
	case *guestBindingRow:
		delete(m.bindings, row.LogicalPort)
		return m.monitorsByPort[row.LogicalPort] > 0
	case *serviceMonitorRow:
		m.monitorsByPort[row.LogicalPort]--
		if m.monitorsByPort[row.LogicalPort] == 0 {
			delete(m.monitorsByPort, row.LogicalPort)
		}
	}
	m.rows.Remove(row)
	return true
}

// add accepts nil. It reports whether the row is part of the MirrorState.
func (m *Mirror) add(row nbdb.Row) bool {
	switch row := row.(type) {
	case nil:
		return false
	case *guestBindingRow:
		m.bindings[row.LogicalPort] = row
		return m.monitorsByPort[row.LogicalPort] > 0
	case *serviceMonitorRow:
		m.monitorsByPort[row.LogicalPort]++
	}
	m.rows.Put(row)
	return true
}

// Ready implements nbdb.Handler.
func (m *Mirror) Ready(sync func(context.Context) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sync = sync
	m.changed()
}

// IsReady reports whether the rows are loaded.
func (m *Mirror) IsReady() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sync != nil
}

// Read returns a state that includes every change committed before the call. It sends no transaction.
// The error is ErrMirrorNotReady unless the rows are loaded.
func (m *Mirror) Read(ctx context.Context) (*MirrorState, error) {
	// Wait for the pending updates without the lock, which Update needs.
	m.mu.Lock()
	sync := m.sync
	m.mu.Unlock()
	if sync == nil {
		return nil, ErrMirrorNotReady
	}
	if err := sync(ctx); err != nil {
		return nil, err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sync == nil { // the monitor has ended meanwhile
		return nil, ErrMirrorNotReady
	}

	state := &MirrorState{Configs: map[string]ChassisConfig{}}
	for _, row := range nbdb.All[*chassisRow](m.rows) {
		state.Configs[row.Name] = row.OtherConfig
	}
	for _, row := range nbdb.All[*serviceMonitorRow](m.rows) {
		if binding := m.bindings[row.LogicalPort]; binding != nil {
			chassis := nbdb.Lookup[*chassisRow](m.rows, valueOrZero(binding.Chassis))
			state.Monitors = append(state.Monitors, newServiceMonitor(row, binding, valueOrZero(chassis).Name))
		}
	}
	return state, nil
}
