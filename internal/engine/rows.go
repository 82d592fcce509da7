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

// ReadRows implements analysis.Source. It bypasses the Authorizer.
func (e *Engine) ReadRows(ctx context.Context, vpc string, networks []model.ID) (rows []nbdb.Row, err error) {
	// The records of the networks suffice to find the VPC's rows on their switches, which all VPCs share.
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

// ReadOptionalHealth implements analysis.Source. Unlike the method of the Prober, it adds the conditions that the agents report.
func (e *Engine) ReadOptionalHealth(ctx context.Context, q *health.Query) *health.Snapshot {
	observed := e.Prober().ReadOptionalHealth(ctx, q)
	if !e.SkipAgents {
		e.Prober().AddConditions(ctx, observed, q)
	}
	return observed
}

// ReadOptionalFlows implements analysis.Source.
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
