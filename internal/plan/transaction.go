package plan

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/history"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// buildTransactions checks the compared scope and adds its transactions to the plan.
func (p *scopePlanner) buildTransactions(ctx context.Context, writer *store.Writer) error {
	if err := p.checkPending(ctx); err != nil {
		return err
	}
	if len(p.result.Changes) == 0 && !p.EndPending {
		return nil
	}
	rows := diffAll(p.affected)
	if err := p.checkRows(ctx, rows); err != nil {
		return err
	}
	p.runGate()
	if p.plan.Diagnostics.HasErrors() {
		return nil // the caller collects the errors of all scopes
	}
	groups, err := p.splitTransactions()
	if err != nil {
		return err
	}
	for i, group := range groups {
		t, batch := rows, writer.NewBatch()
		if len(groups) > 1 {
			t = diffAll(group)
		}
		p.writeRecords(batch, group)
		if err := p.writeHistory(batch, group, i == len(groups)-1); err != nil {
			return err
		}
		rowGuards := p.guardRows(t)
		if err := batch.Finish(&t); err != nil {
			return err
		}
		t.Guards = append(t.Guards, rowGuards...)
		p.result.Transactions = append(p.result.Transactions, t)
	}
	p.plan.VPCs = append(p.plan.VPCs, p.result)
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
func (p *scopePlanner) guardRows(t txn.Transaction) (guards []txn.Guard) {
	seen := map[string]bool{}
	guard := func(table, uuid string) {
		g := txn.Guard{Table: table, Row: uuid}
		if row := p.rows.Get(table, uuid); row != nil && row.IDs()[translate.KeyOwner] != "" {
			g.Name, g.Includes = row.IDs()[translate.KeyKey], map[string]string{translate.KeyOwner: p.snap.Owner()}
		}
		if !seen[uuid] {
			seen[uuid], guards = true, append(guards, g)
		}
	}
	for i, row := range t.Rows {
		if row.Op != txn.Insert {
			guard(row.Table, row.UUID)
		}
		if row.Op == txn.Delete {
			t.Rows[i].Children = ChildrenOf(row.Table, p.rows.Get(row.Table, row.UUID))
		}
	}
	for _, edge := range t.Edges {
		guard(edge.Table, edge.From)
	}
	return guards
}

func (p *scopePlanner) writeRecords(batch *store.Batch, group []*change) {
	members := map[model.ID]bool{}
	for _, c := range group {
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
	batch.Guard(p.reads, func(id model.ID) bool {
		c := p.changes[id]
		return c != nil && c.modified && !members[id] && id.Kind.Lifecycle() == model.Runtime && p.plan.Desired.Count(id, model.IndexAll) == 0
	})
}

func (p *scopePlanner) writeHistory(batch *store.Batch, group []*change, last bool) error {
	vpc := model.VPCID(p.scope)
	if slices.ContainsFunc(group, func(c *change) bool { return c.id == vpc && c.after == nil }) {
		history.Delete(batch, p.scope)
		return nil
	}
	if last && p.EndPending {
		history.ClearPending(batch, p.scope)
	}
	now := p.Now.UTC()
	if last && len(p.overridden) > 0 {
		history.SetOverride(batch, p.scope, history.Override{Manager: p.Manager, Time: now.Truncate(time.Second), Expectations: p.overridden})
	}
	entry := api.HistoryEntry{Manager: p.Manager, Operation: p.Operation, To: p.RollbackTo, Overridden: len(p.overridden) > 0}
	var previous []*model.Resource
	for _, c := range group {
		recovers := c.before == nil && c.after != nil && (c.action != api.ActionCreate || p.snap.Corrupt[c.id] != nil)
		if !c.entersHistory() || recovers {
			continue
		}
		entry.Changes = append(entry.Changes, c.toResourceChange())
		if c.before != nil {
			previous = append(previous, c.before)
		} else if c.after == nil {
			entry.NotKept = fmt.Sprintf("the record of %s was unreadable", c.id)
		}
	}
	if len(entry.Changes) == 0 {
		return nil
	}
	entry, err := history.Append(batch, p.scope, p.OperationID, entry, previous)
	if err != nil || p.ConfirmWithin == 0 {
		return err
	}
	if entry.NotKept != "" {
		p.report(model.Placeholder(vpc).FieldError("", "the change cannot be rolled back: "+entry.NotKept,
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
