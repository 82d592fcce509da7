package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Package analysis reads OVN's state through these methods. "Optional" data comes from the southbound
// database: if that is not available, the result is empty, and the query continues without it.

// ReadRows implements analysis.Source. It returns the northbound rows that are labeled for a VPC. networks lists
// the external networks of the VPC's gateways.
//
// It checks no permission. The server checks that the user may view the VPC before it starts a query.
func (e *Engine) ReadRows(ctx context.Context, vpc string, networks []model.ID) (rows []nbdb.Row, err error) {
	// A gateway also has rows on the switch of its external network. The store computes their UUIDs by translating
	// the gateway, for which it needs the network's spec. So IDs adds those specs, and Tables asks for the OVN rows.
	selection := store.Selection{Scopes: []string{vpc}, IDs: networks, Tables: translate.Tables()}
	err = e.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		rows = nil // store.Read may call again
		for _, row := range snap.Rows {
			if row.IDs()[translate.KeyVPC] == vpc {
				rows = append(rows, row)
			}
		}
		return nil
	})
	return rows, err
}

// ReadOptionalHealth implements analysis.Source. It returns the state of the ports and chassis in q. Unless
// SkipAgents is set, it adds the conditions: the problems that the agents on those chassis report.
func (e *Engine) ReadOptionalHealth(ctx context.Context, q *health.Query) *health.Snapshot {
	observed := e.Prober().ReadOptionalHealth(ctx, q)
	if !e.SkipAgents {
		e.Prober().AddConditions(ctx, observed, q)
	}
	return observed
}

// ReadOptionalFlows implements analysis.Source. It returns the logical flows of the named switches that have one
// of the hints. A hint is the first 8 digits of the UUID of the northbound row, such as an ACL, from which
// ovn-northd has made a flow.
func (e *Engine) ReadOptionalFlows(ctx context.Context, hints, switches []string) []sbdb.HintedFlow {
	if e.SB == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	flows, err := e.SB.ReadHintedFlows(ctx, hints, switches)
	e.logSouthboundError(err)
	return flows
}
