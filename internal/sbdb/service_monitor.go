package sbdb

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// keySuspectedAt, in the external_ids of a Service_Monitor, holds ServiceMonitor.SuspectedAt in RFC 3339 format.
const keySuspectedAt = nbdb.KeyPrefix + "suspected-at"

// MonitorStatus is the status of a Service_Monitor (ovn-sb(5)).
type MonitorStatus string

// The values of MonitorStatus that OVN writes.
const (
	MonitorUnprobed MonitorStatus = "" // there is no result yet
	MonitorOnline   MonitorStatus = "online"
	MonitorOffline  MonitorStatus = "offline"
)

// GetsConnections reports whether load balancers select a backend with this status.
func (s MonitorStatus) GetsConnections() bool { return s == MonitorOnline || s == MonitorUnprobed }

// NoChassis is the chassis of a port that is not bound.
const NoChassis = ""

// ServiceMonitor is the health check of one target port of a backend.
type ServiceMonitor struct {
	Probe  model.Probe
	Status MonitorStatus
	// Chassis has bound the backend's port, or is NoChassis.
	Chassis string
	// SuspectedAt is when a server set the status to offline because the chassis was unresponsive.
	SuspectedAt time.Time

	row     *serviceMonitorRow
	binding *guestBindingRow
}

// IsSuspected reports whether SuspectedAt is set.
func (m ServiceMonitor) IsSuspected() bool { return !m.SuspectedAt.IsZero() }

func newServiceMonitor(row *serviceMonitorRow, binding *guestBindingRow, chassis string) ServiceMonitor {
	suspectedAt, _ := time.Parse(time.RFC3339, row.ExternalIDs[keySuspectedAt]) // an invalid time counts as none
	return ServiceMonitor{
		Probe:       row.toProbe(),
		Status:      MonitorStatus(valueOrZero(row.Status)),
		Chassis:     chassis,
		SuspectedAt: suspectedAt,
		row:         row,
		binding:     binding,
	}
}

func (r *serviceMonitorRow) toProbe() model.Probe {
	address, _ := netip.ParseAddr(r.IP) // an invalid address matches no backend
	return model.Probe{InterfaceID: r.LogicalPort, Address: address, Protocol: model.Protocol(valueOrZero(r.Protocol)), Port: r.Port}
}

// MonitorUpdate has the new values of a monitor that was read from a Mirror.
type MonitorUpdate struct {
	Monitor     ServiceMonitor
	Status      MonitorStatus
	SuspectedAt time.Time // the zero value removes it
}

// UpdateServiceMonitors commits all updates or none. It returns an *nbdb.ConflictError if a monitor or
// the binding of its port has changed since it was read, and an *nbdb.RejectedError if the client may not write.
func (s Southbound) UpdateServiceMonitors(ctx context.Context, updates []MonitorUpdate) error {
	var t txn.Transaction
	for _, u := range updates {
		t.Rows = append(t.Rows, u.buildRowChange(), requireBinding(u.Monitor.binding))
	}
	_, err := s.Commit(ctx, t, false)
	return err
}

func (u MonitorUpdate) buildRowChange() txn.RowChange {
	row := u.Monitor.row
	oldIDs := map[string]string{}
	if value, ok := row.ExternalIDs[keySuspectedAt]; ok {
		oldIDs[keySuspectedAt] = value
	}

	newIDs := map[string]string{}
	if !u.SuspectedAt.IsZero() {
		newIDs[keySuspectedAt] = u.SuspectedAt.UTC().Format(time.RFC3339)
	}

	return txn.RowChange{Op: txn.Update, Table: row.Table(), UUID: row.UUID, Name: row.LogicalPort, Columns: []txn.ColumnChange{
		{Column: "status", Old: encodeOptional(string(u.Monitor.Status)), New: encodeOptional(string(u.Status))},
		{Column: "external_ids", Old: oldIDs, New: newIDs, Partial: true},
	}}
}

// requireBinding returns an update that changes nothing, but fails if the port has another chassis.
func requireBinding(row *guestBindingRow) txn.RowChange {
	chassis := encodeOptional(valueOrZero(row.Chassis))
	return txn.RowChange{Op: txn.Update, Table: row.Table(), UUID: row.UUID, Name: row.LogicalPort,
		Columns: []txn.ColumnChange{{Column: "chassis", Old: chassis, New: chassis}}}
}

// encodeOptional returns the value of an optional column in the form of package txn.
func encodeOptional(value string) any {
	if value == "" {
		return nil
	}
	return value
}
