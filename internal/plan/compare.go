package plan

import (
	"context"
	"reflect"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file decides what happens to each affected resource. It translates the resource before and after the request
// (change.old and change.want), has read.go fetch its rows (change.have), and chooses an action from those three.

// compareRows sets the fragments and the action of every affected resource.
func (g *commitGroup) compareRows(ctx context.Context) error {
	for _, sp := range g.scopes {
		mayChangeLinks := sp.changesStructure() || len(sp.changedPeers) > 0
		if !g.planner.snap.Full() && mayChangeLinks && sp.mayHaveStaleLinks() {
			return ErrNeedFull
		}

		slices.SortFunc(sp.affected, func(a, b *change) int { return model.CompareIDs(a.id, b.id) })
		if err := sp.classifyAll(ctx); err != nil {
			return err
		}
	}

	for _, sp := range g.scopes {
		if err := sp.describeChanges(); err != nil {
			return err
		}
	}
	return nil
}

// describeChanges adds the actions to the result, and authorizes those that only the rows have revealed.
func (sp *scopePlanner) describeChanges() error {
	var bookkeeping []api.ResourceChange
	for _, c := range sp.affected {
		if m := sp.planner.mutations[c.id]; m != nil && m.MustExist && c.action == actionNone {
			return &api.NotFoundError{ID: c.id}
		}
		if c.action == actionNone {
			continue
		}

		// validateDesired has authorized the changed records. It could not know that a seemingly new
		// resource already exists, or that the rows of an unchanged one need a write. An upgrade needs no
		// permission, or a caller that may only attach guests could do nothing in an outdated VPC.
		if sp.hadUnreadableRecord(c) {
			sp.planner.authorizeChange(c, model.Placeholder(c.id))
		} else if !c.modified && sp.isRequested() && !sp.isUpgrade {
			sp.planner.authorizeChange(c, c.before)
		}

		described := c.toResourceChange()
		if c.action == api.ActionUpdate {
			described.Fields = changedFields(c.before, c.after)
		}
		if c.changesOnlyTentative() && c.action == api.ActionUpdate {
			bookkeeping = append(bookkeeping, described)
		} else {
			sp.result.Changes = append(sp.result.Changes, described)
		}
	}

	// The first prune after a plain apply ends the tentative listing of every resource. Those updates
	// would bury the deletions, so they are shown only if nothing else explains the transaction.
	if len(sp.result.Changes) == 0 {
		sp.result.Changes = bookkeeping
	}
	return nil
}

// hadUnreadableRecord reports whether a resource existed before the plan, although the snapshot
// has no readable record of it. The action must have been chosen.
func (sp *scopePlanner) hadUnreadableRecord(c *change) bool {
	if c.before != nil {
		return false
	}
	return c.action != api.ActionCreate || sp.snap.Corrupt[c.id] != nil
}

// classifyAll translates, reads and compares the affected resources. It starts again in two cases:
//
//   - Only some rows of a resource were read, and they have drifted. The next round reads all of its rows,
//     because restoring only some rules could leave a policy with holes.
//   - A resource turns out to be kept: its rows may depend on an unreadable record, and must stay as they are.
//     The next round leaves it out, so that none of its edges is removed.
func (sp *scopePlanner) classifyAll(ctx context.Context) error {
	for again := true; again; {
		if err := sp.translateAffected(ctx); err != nil {
			return err
		}
		sp.dropUnchanged()
		if err := sp.readRows(ctx); err != nil {
			return err
		}
		sp.fillMemberMACs()

		again = false
		unreadable := sp.confirmUnreadable()
		for _, c := range sp.affected {
			c.chooseAction()
			if err := sp.keepIfIncomplete(c, unreadable); err != nil {
				return err
			}
			if sp.kept[c.id] != nil {
				again = true
			} else if c.action == api.ActionRepair && !c.repair {
				c.repair = true
				again = true
			}
		}
		if err := sp.requireUpgrades(); err != nil {
			return err
		}
	}
	return nil
}

// translateAffected translates the affected resources before and after the change.
// Resources that depend on a lost record cannot be translated, and keep their rows.
func (sp *scopePlanner) translateAffected(ctx context.Context) error {
	before := translate.New(sp.snap.Owner(), sp.before)
	after := translate.NewAfterChange(sp.snap.Owner(), sp.before, sp.after)
	before.SchemaVersion = sp.planner.db.SchemaVersion()
	after.SchemaVersion = before.SchemaVersion

	for _, c := range sp.affected {
		if err := ctx.Err(); err != nil {
			return err
		}

		var isSame bool
		var oldErr, err error
		if c.after != nil {
			c.want, isSame, err = after.CompareFragment(c.before, c.after)
		}
		if isSame {
			c.old = nbdb.Fragment{Rows: slices.Clone(c.want.Rows), Edges: slices.Clone(c.want.Edges)}
			oldErr = err
		} else if c.before != nil {
			c.old, oldErr = before.Fragment(c.before)
		}
		if err != nil {
			// Only a resource that was already untranslatable, and that the plan leaves alone, can be skipped.
			if c.modified || oldErr == nil {
				return &api.CorruptError{VPC: sp.scope, Err: err}
			}
			sp.kept[c.id] = err
			continue
		}

		// In these cases, no old translation lists all the rows to remove. Only their labels lead to them.
		deletesLeftovers := c.after == nil && c.before == nil
		deletesVPC := c.after == nil && c.id == model.VPCID(sp.scope)
		hasUnknownRows := deletesLeftovers || deletesVPC || oldErr != nil || sp.snap.Corrupt[c.id] != nil
		if hasUnknownRows && !sp.snap.Full() {
			return ErrNeedFull
		}
	}

	sp.affected = slices.DeleteFunc(sp.affected, func(c *change) bool { return sp.kept[c.id] != nil })
	return nil
}

// dropUnchanged removes from the fragments whatever needs neither a change
// nor a repair, so that the cost of reading follows the size of the change.
func (sp *scopePlanner) dropUnchanged() {
	for _, c := range sp.affected {
		if !c.repair {
			c.dropUnchangedRows()
		}
	}

	remaining := sp.findWantedRows()
	for _, c := range sp.affected {
		if !c.repair {
			c.dropUnchangedEdges(remaining)
		}
	}
}

func (c *change) dropUnchangedRows() {
	old := nbdb.NewState(c.old.Rows...)
	unchanged := map[string]bool{}
	for _, row := range c.want.Rows {
		unchanged[row.ID()] = reflect.DeepEqual(old.Get(row.Table(), row.ID()), row)
	}

	drop := func(row nbdb.Row) bool { return unchanged[row.ID()] }
	c.old.Rows = slices.DeleteFunc(c.old.Rows, drop)
	c.want.Rows = slices.DeleteFunc(c.want.Rows, drop)
}

// dropUnchangedEdges keeps the edges of the remaining rows, which are given by UUID. Such a row may
// turn out to be missing, and then needs its edges again.
func (c *change) dropUnchangedEdges(remaining map[string]bool) {
	old := setOf(c.old.Edges)
	want := setOf(c.want.Edges)
	ownRows := nbdb.NewState(c.want.Rows...)
	drop := func(e nbdb.Edge) bool {
		return old[e] && want[e] && !remaining[e.Target] && ownRows.Get(e.Table, e.From) == nil
	}
	c.old.Edges = slices.DeleteFunc(c.old.Edges, drop)
	c.want.Edges = slices.DeleteFunc(c.want.Edges, drop)
}

func setOf[T comparable](values []T) map[T]bool {
	set := make(map[T]bool, len(values))
	for _, v := range values {
		set[v] = true
	}
	return set
}

func diffFragments(have, want nbdb.Fragment) txn.Transaction {
	return nbdb.Diff(have, want, translate.Managed())
}

func (c *change) chooseAction() {
	claimsDiffer := len(c.missingClaims)+len(c.surplusClaims) > 0
	isUpToDate := !c.modified && !claimsDiffer && diffFragments(c.have, c.want).Empty()
	switch {
	case c.changesOwnership() && (isUpToDate || !c.changesOnlyTentative()):
		c.action = api.ActionUpdate
	case isUpToDate:
		c.action = actionNone
	case c.after == nil:
		c.action = api.ActionDelete
	case c.before == nil && len(c.have.Rows) == 0:
		c.action = api.ActionCreate
	case c.before != nil && c.modified:
		c.action = api.ActionUpdate
	case c.before == nil || claimsDiffer || !diffFragments(c.have, c.old).Empty():
		// Rows have outlived their record, or the claims or rows do not match the stored spec.
		c.action = api.ActionRepair
	default:
		// The fragment follows another resource, as a tier's edges do when its ACL gains a rule.
		c.action = api.ActionDependent
	}
}

// changesOnlyMetadata reports whether an update changes neither the spec nor any row. The action must have been chosen.
func (c *change) changesOnlyMetadata() bool {
	if c.action != api.ActionUpdate || len(c.missingClaims)+len(c.surplusClaims) > 0 {
		return false
	}
	return model.EqualSpecs(c.before, c.after) && diffFragments(c.have, c.want).Empty()
}

func (c *change) toResourceChange() api.ResourceChange {
	return api.ResourceChange{Action: c.action, Kind: c.id.Kind, VPC: c.id.VPC, Name: c.id.Name}
}
