package ovs

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Localnet is a logical port that connects a switch to a physical network.
type Localnet struct {
	PhysicalNetwork string // as in ovn-bridge-mappings
	VLAN            int    // 0 if the network is untagged
	// ExternalIDs is copied from the northbound port. It must not be modified.
	ExternalIDs map[string]string
}

// WatchLocalnets calls changed with all localnet ports, at the start and after each change. The
// server sends it no other ports. It returns an error when ctx ends or the monitor cannot resume.
func (s Southbound) WatchLocalnets(ctx context.Context, changed func([]Localnet)) error {
	handler := &localnetHandler{rows: nbdb.NewState(), changed: changed}
	return s.Monitor(ctx, handler, nbdb.Query{Model: &localnetRow{}, Where: map[string]any{"type": "localnet"}})
}

type localnetHandler struct {
	rows    *nbdb.State
	changed func([]Localnet)
}

// Update implements nbdb.Handler.
func (h *localnetHandler) Update(changes []nbdb.Change) {
	applyChanges(h.rows, changes)
	var ports []Localnet
	for _, row := range nbdb.All[*localnetRow](h.rows) {
		ports = append(ports, Localnet{PhysicalNetwork: row.Options["network_name"], VLAN: valueOrZero(row.Tag), ExternalIDs: row.ExternalIDs})
	}
	h.changed(ports)
}

// Ready implements nbdb.Handler.
func (*localnetHandler) Ready(func(context.Context) error) {}
