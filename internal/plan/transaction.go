package plan

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file is the last step of Build. A transaction combines the difference of the OVN rows, the changed
// records, a revision for the history, and preconditions. It commits all of them or none.

// buildTransactions checks the compared scopes and adds their transactions to the plan.
func (g *commitGroup) buildTransactions(ctx context.Context, writer *store.Writer) error {
	var rows txn.Transaction
	for _, sp := range g.scopes {
		rows = diffAll(sp.affected)
		g.planner.size += len(sp.result.Changes) + rows.Size()
		if err := sp.runChecks(ctx, rows); err != nil {
			return err
		}
	}
	g.forgetUnusedOffers()

	result := g.mergeResults()
	if len(result.Changes) == 0 && !g.planner.request.EndPending {
		return nil
	}
	if g.planner.plan.Diagnostics.HasErrors() {
		return nil // the caller collects the errors of all scopes
	}

	transactions := g.planner.splitBySize(g.listAffected())
	numberTransactions(result.Changes, transactions)
	for i, changes := range transactions {
		t := rows // normally the difference that was checked is the whole transaction
		if len(transactions) > 1 || len(g.scopes) > 1 {
			t = diffAll(changes)
		}

		batch := writer.NewBatch()
		if g.planner.request.Operation == api.OperationApply {
			batch.ExpectRevert()
		}
		g.writeRecords(batch, changes)
		for _, sp := range g.scopes {
			if err := sp.writeHistory(batch, changes, i == len(transactions)-1); err != nil {
				return err
			}
		}

		// buildRowPreconditions must see only the OVN rows, so it runs before Finish adds those of the store.
		rowPreconditions := g.buildRowPreconditions(t)
		if err := batch.Finish(&t); err != nil {
			return err
		}
		if err := g.planner.markDeletedPeers(ctx, &t, changes); err != nil {
			return err
		}
		t.Preconditions = append(t.Preconditions, rowPreconditions...)
		result.Transactions = append(result.Transactions, t)
	}

	g.planner.plan.VPCs = append(g.planner.plan.VPCs, result)
	return nil
}

// runChecks checks the compared scope, whose row changes are given.
func (sp *scopePlanner) runChecks(ctx context.Context, rows txn.Transaction) error {
	if err := sp.checkUpgradeIsWhole(); err != nil {
		return err
	}
	if err := sp.checkPending(ctx); err != nil {
		return err
	}
	if err := sp.checkNewOffers(ctx); err != nil {
		return err
	}
	if len(sp.result.Changes) > 0 {
		if err := sp.checkRows(ctx, rows); err != nil {
			return err
		}
	}
	sp.invalidateGates()
	sp.runGate(ctx)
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
		if c.action != actionNone {
			have.Add(c.have)
			want.Add(c.want)
		}
	}
	return diffFragments(have, want)
}

// buildRowPreconditions returns preconditions that detect manual changes to the rows that t modifies,
// and sets the children that deleted rows may have.
func (g *commitGroup) buildRowPreconditions(t txn.Transaction) (preconditions []txn.Precondition) {
	seen := map[string]bool{}
	requireOwned := func(table, uuid string) {
		if seen[uuid] {
			return
		}
		seen[uuid] = true

		owned := txn.Precondition{Table: table, Row: uuid}
		if row := g.findRow(table, uuid); row != nil && row.IDs()[translate.KeyOwner] != "" {
			owned.Name = row.IDs()[translate.KeyKey]
			owned.Includes = map[string]string{translate.KeyOwner: g.planner.snap.Owner()}
		}
		preconditions = append(preconditions, owned)
	}

	for i, row := range t.Rows {
		if row.Op != txn.Insert {
			requireOwned(row.Table, row.UUID)
		}
		if row.Op == txn.Delete {
			t.Rows[i].Children = ChildrenOf(row.Table, g.findRow(row.Table, row.UUID))
		}
	}
	for _, edge := range t.Edges {
		requireOwned(edge.Table, edge.From)
	}
	for _, entry := range t.Entries {
		requireOwned(entry.Table, entry.Row)
	}
	return preconditions
}

// writeRecords adds the records of one transaction's changes to its batch, and the preconditions for the group's reads.
func (g *commitGroup) writeRecords(batch *store.Batch, changes []*change) {
	members := map[model.ID]bool{}
	for _, c := range changes {
		members[c.id] = true
		for _, key := range c.surplusClaims {
			batch.DeleteClaim(key)
		}

		switch {
		case c.action == api.ActionDependent:
			batch.AddDependent(c.after)

			// A tier that gets its set of member MACs needs a new version, so that concurrent attaches plan again. An attach
			// without security groups must take its MAC out of the new set, which its plan has not seen.
			hasNewState := model.HasNewBackendState(c.before, c.after) || c.changesOnlyTentative()
			if hasNewState || g.planner.startsReservingMACs(c) {
				batch.PutMetadata(c.before, c.after)
			}
		case c.changesOnlyMetadata():
			batch.PutMetadata(c.before, c.after)
		default:
			// A repair writes the record too, which invalidates plans that saw the drift.
			batch.PutRecord(c.id, c.before, c.after)
		}
	}

	// A split plan may write thousands of attachments in its other transactions, each of which has preconditions on
	// the attachments that it writes. Do not repeat such a precondition here, unless another resource refers to the attachment.
	skip := func(id model.ID) bool {
		c := g.planner.changes[id]
		isWrittenElsewhere := c != nil && c.modified && !members[id]
		return isWrittenElsewhere && id.Kind.Lifecycle() == model.Runtime && g.planner.plan.Desired.Count(id, model.IndexAll) == 0
	}
	for _, sp := range g.scopes {
		batch.AddPreconditions(sp.reads, skip)
		batch.ReplaceTokens(sp.invalidated)
	}
}

// writeHistory adds the scope's history to one transaction. last is set for the group's last transaction.
func (sp *scopePlanner) writeHistory(batch *store.Batch, changes []*change, last bool) error {
	deletesVPC := func(c *change) bool { return c.id == model.VPCID(sp.scope) && c.after == nil }
	if slices.ContainsFunc(changes, deletesVPC) {
		history.Delete(batch, sp.scope)
		return nil
	}

	if last && sp.request.EndPending && sp.isRequested() {
		history.ClearPending(batch, sp.scope)
	}
	if last && len(sp.overridden) > 0 {
		history.SetOverride(batch, sp.scope, history.Override{
			Manager:      sp.request.Manager,
			User:         sp.request.User,
			Time:         sp.request.Now.UTC().Truncate(time.Second),
			Expectations: sp.overridden,
		})
	}

	entry, undo := sp.buildHistoryEntry(changes)
	if last && sp.isRequested() {
		for _, dropped := range sp.request.Dropped {
			entry.Dropped = append(entry.Dropped, dropped.ID.String())
		}
	}
	if len(entry.Changes) == 0 && len(entry.Dropped) == 0 && len(undo.Moves) == 0 {
		return nil
	}
	entry, err := history.Append(batch, sp.scope, sp.request.OperationID, entry, undo)
	if err != nil {
		return err
	}
	if sp.request.ConfirmWithin != 0 {
		sp.requireConfirmation(batch, entry)
	}
	return nil
}

// buildHistoryEntry describes the changes to the scope's structure. It also returns the data to undo them.
func (sp *scopePlanner) buildHistoryEntry(changes []*change) (entry api.HistoryEntry, undo history.Undo) {
	undo.Moves = map[model.ID]model.Move{}
	entry = api.HistoryEntry{
		Manager:    sp.request.Manager,
		User:       sp.request.User,
		Message:    sp.request.Message,
		Operation:  sp.request.Operation,
		To:         sp.request.RollbackTo,
		Overridden: len(sp.overridden) > 0,
	}

	for _, c := range changes {
		if c.id.Scope() != sp.scope || !c.entersHistory() {
			continue
		}
		if c.move != nil {
			undo.Moves[c.id] = *c.move
			continue
		}
		if c.after != nil && sp.hadUnreadableRecord(c) {
			continue // a rollback must not delete a resource that was only recovered
		}

		entry.Changes = append(entry.Changes, c.toResourceChange())
		if c.before != nil {
			undo.Previous = append(undo.Previous, model.WithFormerConsent(sp.before, c.before))
		} else if c.after == nil {
			entry.NoRollbackReason = fmt.Sprintf("the record of %s was unreadable", c.id)
		}
	}
	return entry, undo
}

// requireConfirmation makes a revision provisional.
func (sp *scopePlanner) requireConfirmation(batch *store.Batch, entry api.HistoryEntry) {
	if entry.NoRollbackReason != "" {
		vpc := model.Placeholder(model.VPCID(sp.scope))
		sp.report(vpc.FieldError("", "the change cannot be rolled back: "+entry.NoRollbackReason,
			"apply it in parts, or without a confirmation deadline"))
	}

	u := api.Unconfirmed{
		VPC:     sp.scope,
		Number:  entry.Number,
		Until:   sp.request.Now.UTC().Add(sp.request.ConfirmWithin).Truncate(time.Millisecond),
		Manager: sp.request.Manager,
		ID:      sp.request.OperationID,
	}
	history.SetPending(batch, u)
	sp.planner.plan.Unconfirmed = append(sp.planner.plan.Unconfirmed, u)
}
