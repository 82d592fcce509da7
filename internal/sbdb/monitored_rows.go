package sbdb

import (
	"context"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// monitoredRows is an nbdb.Handler that keeps the rows of a monitor.
type monitoredRows struct {
	changed chan struct{} // has an element after an update

	mu   sync.Mutex
	rows *nbdb.State
}

func newMonitoredRows() *monitoredRows {
	return &monitoredRows{rows: nbdb.NewState(), changed: make(chan struct{}, 1)}
}

// Update implements nbdb.Handler.
func (m *monitoredRows) Update(changes []nbdb.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	applyChanges(m.rows, changes)
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Ready implements nbdb.Handler.
func (*monitoredRows) Ready(func(context.Context) error) {}

// applyChanges brings a copy of the monitored rows up to date.
func applyChanges(rows *nbdb.State, changes []nbdb.Change) {
	for _, c := range changes {
		if c.New != nil {
			rows.Put(c.New)
		} else {
			rows.Remove(c.Old)
		}
	}
}
