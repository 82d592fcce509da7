package ovs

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
	for _, c := range changes {
		if c.New != nil {
			m.rows.Put(c.New)
		} else {
			m.rows.Remove(c.Old)
		}
	}
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Ready implements nbdb.Handler.
func (*monitoredRows) Ready(func(context.Context) error) {}
