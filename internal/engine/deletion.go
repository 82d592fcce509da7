package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// ovn-northd processes all transactions that have arrived since its last run together, and it mishandles a run
// that both deletes and inserts certain rows. Writers keep those apart through one shared "deletion row":
//
//  1. Alice deletes a switch. Her transaction increments nb_cfg, and writes a new token to the row (commitNow).
//  2. Bob wants to create a switch. He reads the row, and waits until ovn-northd has reached Alice's nb_cfg.
//  3. Bob commits with a precondition on Alice's token. If another deletion has replaced the token meanwhile,
//     he returns to step 2 (commitAfterDeletion).
//
// The entry point is orderedCommitter.commit, through which commitSteps sends every transaction of a plan.
// nb_cfg is a counter in NB_Global, which ovn-northd copies to sb_cfg once it has processed that state.

// maxDeletionWaits limits the deletions that one creation waits for, so that other writers cannot starve it.
const maxDeletionWaits = 3

// All owners in a database share one deletion row.
const (
	deletionTable   = "Chassis_Template_Var"
	deletionUUID    = "7d0f3c52-5b1e-4c7a-9f64-0e58a9fe0001"
	deletionChassis = nbdb.KeyPrefix + "datapath-deletion" // no such chassis exists
)

// The external_ids of the deletion row.
const (
	// keyDeletion has a random token that identifies the latest deletion.
	keyDeletion = nbdb.KeyPrefix + "deletion"
	// keyDeletionCfg has the nb_cfg of that deletion, or pendingCfg until its writer has learned the number.
	keyDeletionCfg = nbdb.KeyPrefix + "nb-cfg"
	pendingCfg     = "pending"
)

// orderedTables are the tables in which ovn-northd must see a deletion before the next insertion:
//
//   - Version 26.03 aborts if one run has both a deleted and a new switch, or both a deleted and a new router.
//   - Versions 25.03 and 26.03 keep the old content of a load balancer that returns with the same UUID, and can crash later.
//   - Version 26.03 loses a port group that returns with the same name, so its ACLs do not apply.
var orderedTables = []string{nbdb.LogicalSwitchTable, nbdb.LogicalRouterTable, nbdb.LoadBalancerTable, nbdb.PortGroupTable}

// hasRows reports whether a transaction applies op to a row of one of the tables.
func hasRows(t txn.Transaction, op txn.Op, tables ...string) bool {
	return slices.ContainsFunc(t.Rows, func(row txn.RowChange) bool {
		return row.Op == op && slices.Contains(tables, row.Table)
	})
}

// deletionRow is the row that every deletion in orderedTables changes.
type deletionRow struct {
	UUID        string            `ovsdb:"_uuid"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*deletionRow) Table() string            { return deletionTable }
func (r *deletionRow) ID() string             { return r.UUID }
func (r *deletionRow) IDs() map[string]string { return r.ExternalIDs }

// buildPrecondition returns the precondition that keyDeletion has a value.
func (r *deletionRow) buildPrecondition(value string) txn.Precondition {
	// Defaults also accepts a row from which the key was removed by hand.
	return txn.Precondition{Table: deletionTable, Row: r.UUID, Name: deletionChassis, Defaults: map[string]string{keyDeletion: value}}
}

// set replaces a value in external_ids.
func (r *deletionRow) set(key, value string) txn.EntryChange {
	return txn.EntryChange{Table: deletionTable, Row: r.UUID, Set: map[string]string{key: value}}
}

// orderedCommitter commits the transactions of one operation so that ovn-northd sees deletions and
// insertions in orderedTables in separate runs. See docs/design/deletions.md.
type orderedCommitter struct {
	engine *Engine
	// waitBudget is the time that the operation may still spend waiting for ovn-northd.
	waitBudget time.Duration
	// gaveUp is set once a wait has exceeded the budget. The operation then waits no more.
	gaveUp bool
}

func northdVersion(global *nbdb.NBGlobal) string { return global.Options["northd_internal_version"] }

// hasNorthdRun reports whether ovn-northd has ever connected to the database.
func hasNorthdRun(global *nbdb.NBGlobal) bool { return northdVersion(global) != "" }

// commit is Engine.commit for a transaction that may insert or delete rows of orderedTables.
func (c *orderedCommitter) commit(ctx context.Context, global *nbdb.NBGlobal, t txn.Transaction, bump bool) (nbCfg int, err error) {
	inserts := hasRows(t, txn.Insert, orderedTables...)
	needsRow := inserts || hasRows(t, txn.Delete, orderedTables...)
	if !needsRow || !hasNorthdRun(global) {
		return c.engine.commit(ctx, t, bump)
	}

	row, err := c.ensureDeletionRow(ctx)
	if err != nil {
		return 0, fmt.Errorf("reading the latest deletion: %w", err)
	}

	var emptied []txn.RowChange
	if losesPortGroups(global) {
		t, emptied = keepMemberSwitches(t)
	}

	if inserts {
		nbCfg, err = c.commitAfterDeletion(ctx, row, t, bump)
	} else {
		nbCfg, err = c.commitNow(ctx, row, t, bump)
	}

	if err == nil && len(emptied) > 0 {
		c.deleteEmptySwitches(ctx, row, emptied, nbCfg)
	}
	return nbCfg, err
}

// losesPortGroups reports whether ovn-northd must see a switch leave its port groups before the switch is deleted.
// A new switch in the same run can get the tunnel key of the deleted one, and southbound port groups
// are named after that key. Since version 25.09, ovn-northd then deletes the groups of the new switch,
// so that its guests are not filtered.
func losesPortGroups(global *nbdb.NBGlobal) bool { return northdVersion(global) >= "25.09" }

// keepMemberSwitches changes a transaction so that it only empties the switches that leave port groups.
// It also returns the deletions of those switches.
func keepMemberSwitches(t txn.Transaction) (_ txn.Transaction, deletions []txn.RowChange) {
	vpcs := translate.FindDeletedMemberTiers(t)
	t.Rows = slices.Clone(t.Rows)
	for i, row := range t.Rows {
		vpc, hasMembers := vpcs[row.Key]
		if !hasMembers || row.Op != txn.Delete || row.Table != nbdb.LogicalSwitchTable {
			continue
		}

		t.Rows[i].KeepEmpty = true
		// If the second transaction never comes, a repair must delete the switch. A repair keeps the rows
		// of a tier without a record, so label the switch as a surplus row of the VPC.
		relabel := txn.EntryChange{Table: row.Table, Row: row.UUID, Set: map[string]string{translate.KeyResource: vpc.String()}}
		t.Entries = append(slices.Clip(t.Entries), relabel)

		row.Children = plan.ChildrenOf(row.Table, nil) // the deletion fails if the switch is in use again
		deletions = append(deletions, row)
	}
	return t, deletions
}

// deleteEmptySwitches deletes switches once ovn-northd has processed the transaction that emptied them.
// It only logs a failure, because the change is complete: an empty switch carries no traffic.
func (c *orderedCommitter) deleteEmptySwitches(ctx context.Context, row *deletionRow, switches []txn.RowChange, nbCfg int) {
	err := c.waitForNorthd(ctx, nbCfg)
	if err == nil && c.gaveUp {
		err = errors.New("ovn-northd is not responding")
	}
	if err == nil {
		_, err = c.commitNow(ctx, row, txn.Transaction{Rows: switches, Recompute: true}, false)
	}
	if err != nil && !hasErrorType[*nbdb.ConflictError](err) { // after a conflict, a switch is gone or in use again
		c.engine.Log.Warn("the empty switch of a deleted tier remains; once ovn-northd works, run ovn-vpc drift --repair", "error", err)
	}
}

// ensureDeletionRow reads the deletion row, and inserts it if it is missing.
func (c *orderedCommitter) ensureDeletionRow(ctx context.Context) (*deletionRow, error) {
	// Search by the chassis name, because the row has another UUID in a restored database.
	results, err := c.engine.NB.Select(ctx, nbdb.Query{Model: &deletionRow{}, Where: map[string]any{"chassis": deletionChassis}})
	if err != nil {
		return nil, err
	}
	if len(results[0]) > 0 {
		return results[0][0].(*deletionRow), nil
	}

	row := &deletionRow{UUID: deletionUUID, ExternalIDs: map[string]string{keyDeletion: "none", keyDeletionCfg: "0"}}
	insert := txn.RowChange{
		Op:      txn.Insert,
		Table:   deletionTable,
		UUID:    row.UUID,
		Columns: []txn.ColumnChange{{Column: "chassis", New: deletionChassis}, {Column: "external_ids", New: row.ExternalIDs}},
	}

	t := txn.Transaction{Rows: []txn.RowChange{insert}}
	_, err = c.engine.NB.Commit(ctx, t, false)
	if hasErrorType[*nbdb.UnknownOutcomeError](err) { // the fixed UUID makes it safe to repeat the insertion
		_, err = c.engine.NB.Commit(ctx, t, false)
	}
	if lost, ok := errors.AsType[*nbdb.UnknownOutcomeError](err); ok {
		// Only the cause is wrapped, because the outcome of the caller's transaction is known.
		return nil, fmt.Errorf("no response from the database, so the change was not sent: %w", lost.Err)
	}
	if err != nil && !hasErrorType[*nbdb.ConflictError](err) { // after a conflict, the row exists
		return nil, err
	}
	return row, nil
}

// commitNow commits a transaction without waiting. If it deletes rows of orderedTables, it also
// increments nb_cfg and becomes the latest deletion.
func (c *orderedCommitter) commitNow(ctx context.Context, row *deletionRow, t txn.Transaction, bump bool) (nbCfg int, err error) {
	if !hasRows(t, txn.Delete, orderedTables...) {
		return c.engine.commit(ctx, t, bump)
	}

	token := rand.Text()[:16]
	t.Entries = append(slices.Clip(t.Entries), row.set(keyDeletion, token), row.set(keyDeletionCfg, pendingCfg))
	nbCfg, err = c.engine.commit(ctx, t, true)
	if err != nil {
		return 0, err
	}

	// OVSDB cannot copy one column to another, so recording nb_cfg takes a second transaction.
	record := txn.Transaction{
		Preconditions: []txn.Precondition{row.buildPrecondition(token)},
		Entries:       []txn.EntryChange{row.set(keyDeletionCfg, strconv.Itoa(nbCfg))},
	}
	_, err = c.engine.NB.Commit(ctx, record, false)
	if err != nil && !hasErrorType[*nbdb.ConflictError](err) { // after a conflict, the row describes a later deletion
		c.engine.Log.Warn("cannot record the nb_cfg of a deletion", "error", err)
	}
	return nbCfg, nil
}

// commitAfterDeletion is commitNow, after ovn-northd has processed the latest deletion.
func (c *orderedCommitter) commitAfterDeletion(ctx context.Context, row *deletionRow, t txn.Transaction, bump bool) (nbCfg int, err error) {
	for range maxDeletionWaits {
		deletion := row.ExternalIDs[keyDeletion]
		if err := c.waitForDeletion(ctx, row); err != nil {
			return 0, err
		}
		if c.gaveUp {
			break
		}

		ordered := t
		ordered.Preconditions = append(slices.Clip(t.Preconditions), row.buildPrecondition(deletion))
		nbCfg, commitErr := c.commitNow(ctx, row, ordered, bump)
		if !isCertainConflict(commitErr) {
			return nbCfg, commitErr
		}

		// Wait again only if a newer deletion has caused the conflict.
		row, err = c.ensureDeletionRow(ctx)
		if err != nil {
			return 0, err
		}
		if row.ExternalIDs[keyDeletion] == deletion { // one of the plan's own preconditions has failed
			return 0, commitErr
		}
	}

	// Commit without the precondition on the token, rather than starve. For switches and routers, the recompute that
	// their deletion forces still protects ovn-northd. The other tables need only the first wait, which covers every
	// deletion that the plan has seen.
	return c.commitNow(ctx, row, t, bump)
}

// waitForDeletion waits until ovn-northd has processed the deletion that the row describes, or sets gaveUp.
func (c *orderedCommitter) waitForDeletion(ctx context.Context, row *deletionRow) error {
	if c.gaveUp {
		return nil
	}

	global, err := store.ReadGlobal(ctx, c.engine.NB)
	if err != nil {
		return err
	}
	target := global.NbCfg // this covers a deletion whose number is unknown, or from before a reset of nb_cfg
	if recorded, err := strconv.Atoi(row.ExternalIDs[keyDeletionCfg]); err == nil {
		target = min(target, recorded)
	}

	if global.SbCfg >= target {
		return nil
	}
	return c.waitForNorthd(ctx, target)
}

// waitForNorthd waits until sb_cfg has reached a target, or sets gaveUp.
func (c *orderedCommitter) waitForNorthd(ctx context.Context, target int) error {
	if remaining, ok := progress.Remaining(ctx); ok {
		c.waitBudget = min(c.waitBudget, remaining/2) // the other half is for committing
	}
	if c.gaveUp || c.waitBudget <= 0 {
		c.gaveUp = true
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, c.waitBudget)
	defer cancel()
	start := c.engine.Now()
	err := c.engine.NB.WaitCfg(limited, "sb_cfg", target)
	c.waitBudget -= c.engine.Now().Sub(start)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("ovn-northd has not processed an earlier deletion: %w", err)
	}

	c.engine.Log.Warn("ovn-northd is not responding; continuing", "error", err)
	c.gaveUp = true
	return nil
}
