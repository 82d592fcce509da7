package plan

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/history"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// buildTransactions checks the compared scopes and adds their transactions to the plan.
func (g *commitGroup) buildTransactions(ctx context.Context, writer *store.Writer) error {
	var rows txn.Transaction
	for _, sp := range g.scopes {
		rows = diffAll(sp.affected)
		if err := sp.runChecks(ctx, rows); err != nil {
			return err
		}
	}
	result := g.mergeResults()
	if len(result.Changes) == 0 && !g.EndPending || g.plan.Diagnostics.HasErrors() {
		return nil // the caller collects the errors of all scopes
	}
	steps, err := g.splitTransactions()
	if err != nil {
		return err
	}
	for i, changes := range steps {
		t, batch := rows, writer.NewBatch()
		if len(steps) > 1 || len(g.scopes) > 1 {
			t = diffAll(changes)
		}
		g.writeRecords(batch, changes)
		for _, sp := range g.scopes {
			if err := sp.writeHistory(batch, changes, i == len(steps)-1); err != nil {
				return err
			}
		}
		rowGuards := g.guardRows(t)
		if err := batch.Finish(&t); err != nil {
			return err
		}
		t.Guards = append(t.Guards, rowGuards...)
		result.Transactions = append(result.Transactions, t)
	}
	g.plan.VPCs = append(g.plan.VPCs, result)
	return nil
}

// runChecks checks the compared scope, whose row changes are given.
func (p *scopePlanner) runChecks(ctx context.Context, rows txn.Transaction) error {
	if err := p.checkPending(ctx); err != nil {
		return err
	}
	if err := p.checkNewOffers(ctx); err != nil {
		return err
	}
	if len(p.result.Changes) > 0 {
		if err := p.checkRows(ctx, rows); err != nil {
			return err
		}
	}
	p.runGate(ctx)
	return ctx.Err() // an interrupted gate proves nothing, even if its findings are only warnings
}

// mergeResults returns the result of the first requested scope, extended by those of the others.
func (g *commitGroup) mergeResults() api.VPCPlan {
	result := g.scopes[slices.IndexFunc(g.scopes, (*scopePlanner).isRequested)].result
	for _, sp := range g.scopes {
		if sp.scope != result.VPC {
			result.Changes = append(result.Changes, sp.result.Changes...)
			addImpact(&result, sp.result)
		}
	}
	return result
}

// findRow returns a row as it was read, or nil. Only the scope that owns a row reads all of it,
// but the scopes have only Shared rows in common, and their owner is first.
func (g *commitGroup) findRow(table, uuid string) nbdb.Row {
	for _, sp := range g.scopes {
		if row := sp.rows.Get(table, uuid); row != nil {
			return row
		}
	}
	return nil
}

// diffAll compares the union of the fragments, because a row can pass from one resource to another.
func diffAll(changes []*change) txn.Transaction {
	var have, want nbdb.Fragment
	for _, c := range changes {
		if c.action != "" {
			have.Add(c.have)
			want.Add(c.want)
		}
	}
	return diffFragments(have, want)
}

// guardRows returns guards against manual changes to the rows that t modifies,
// and sets the children that deleted rows may have.
func (g *commitGroup) guardRows(t txn.Transaction) (guards []txn.Guard) {
	seen := map[string]bool{}
	guard := func(table, uuid string) {
		owned := txn.Guard{Table: table, Row: uuid}
		if row := g.findRow(table, uuid); row != nil && row.IDs()[translate.KeyOwner] != "" {
			owned.Name, owned.Includes = row.IDs()[translate.KeyKey], map[string]string{translate.KeyOwner: g.snap.Owner()}
		}
		if !seen[uuid] {
			seen[uuid], guards = true, append(guards, owned)
		}
	}
	for i, row := range t.Rows {
		if row.Op != txn.Insert {
			guard(row.Table, row.UUID)
		}
		if row.Op == txn.Delete {
			t.Rows[i].Children = ChildrenOf(row.Table, g.findRow(row.Table, row.UUID))
		}
	}
	for _, edge := range t.Edges {
		guard(edge.Table, edge.From)
	}
	for _, entry := range t.Entries {
		guard(entry.Table, entry.Row)
	}
	return guards
}

func (g *commitGroup) writeRecords(batch *store.Batch, changes []*change) {
	members := map[model.ID]bool{}
	for _, c := range changes {
		members[c.id] = true
		for _, key := range c.surplusClaims {
			batch.DeleteClaim(key)
		}
		if c.action == api.ActionDependent {
			batch.AddDependent(c.after)
		} else {
			// A repair writes the record too, which invalidates plans that saw the drift.
			batch.PutRecord(c.id, c.before, c.after)
		}
	}
	// Thousands of Runtime resources may be written in other transactions. Each is guarded in its own.
	skip := func(id model.ID) bool {
		c := g.changes[id]
		return c != nil && c.modified && !members[id] && id.Kind.Lifecycle() == model.Runtime && g.plan.Desired.Count(id, model.IndexAll) == 0
	}
	for _, sp := range g.scopes {
		batch.Guard(sp.reads, skip)
	}
}

func (p *scopePlanner) writeHistory(batch *store.Batch, changes []*change, last bool) error {
	vpc := model.VPCID(p.scope)
	if slices.ContainsFunc(changes, func(c *change) bool { return c.id == vpc && c.after == nil }) {
		history.Delete(batch, p.scope)
		return nil
	}
	if last && p.EndPending && p.isRequested() {
		history.ClearPending(batch, p.scope)
	}
	now := p.Now.UTC()
	if last && len(p.overridden) > 0 {
		history.SetOverride(batch, p.scope, history.Override{Manager: p.Manager, User: p.User,
			Time: now.Truncate(time.Second), Expectations: p.overridden})
	}
	entry := api.HistoryEntry{Manager: p.Manager, User: p.User, Message: p.Message, Operation: p.Operation,
		To: p.RollbackTo, Overridden: len(p.overridden) > 0}
	var previous []*model.Resource
	for _, c := range changes {
		recovers := c.before == nil && c.after != nil && (c.action != api.ActionCreate || p.snap.Corrupt[c.id] != nil)
		if c.id.Scope() != p.scope || !c.entersHistory() || recovers {
			continue
		}
		entry.Changes = append(entry.Changes, c.toResourceChange())
		if c.before != nil {
			previous = append(previous, c.before)
		} else if c.after == nil {
			entry.NoRollbackReason = fmt.Sprintf("the record of %s was unreadable", c.id)
		}
	}
	if len(entry.Changes) == 0 {
		return nil
	}
	entry, err := history.Append(batch, p.scope, p.OperationID, entry, previous)
	if err != nil || p.ConfirmWithin == 0 {
		return err
	}
	if entry.NoRollbackReason != "" {
		p.report(model.Placeholder(vpc).FieldError("", "the change cannot be rolled back: "+entry.NoRollbackReason,
			"apply it in parts, or without a confirmation deadline"))
	}
	if history.Pending(batch, p.scope) == nil {
		u := api.Unconfirmed{VPC: p.scope, Number: entry.Number, Until: now.Add(p.ConfirmWithin).Truncate(time.Millisecond),
			Manager: p.Manager, ID: p.OperationID}
		history.SetPending(batch, u)
		p.plan.Unconfirmed = append(p.plan.Unconfirmed, u)
	}
	return nil
}
