package plan

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// compareRows sets the fragments and the action of every affected resource.
func (g *commitGroup) compareRows(ctx context.Context) error {
	for _, sp := range g.scopes {
		if !g.snap.Full() && (sp.changesStructure() || len(sp.changedPeers) > 0) && sp.mayHaveStaleLinks() {
			return ErrNeedFull
		}
		slices.SortFunc(sp.affected, func(a, b *change) int { return model.CompareIDs(a.id, b.id) })
		if err := sp.classifyAll(ctx); err != nil {
			return err
		}
	}
	if !g.split && g.replacesDatapaths() {
		g.split = true // this needs the unchanged rows too
		return g.compareRows(ctx)
	}
	for _, sp := range g.scopes {
		if err := sp.describeChanges(); err != nil {
			return err
		}
	}
	return nil
}

// describeChanges adds the actions to the result, and authorizes those that only the rows have revealed.
func (p *scopePlanner) describeChanges() error {
	for _, c := range p.affected {
		if m := p.mutations[c.id]; m != nil && m.MustExist && c.action == "" {
			return &api.NotFoundError{ID: c.id}
		}
		if c.action == "" {
			continue
		}
		if c.before == nil && (c.action != api.ActionCreate || p.snap.Corrupt[c.id] != nil) {
			p.authorizeChange(c, model.Placeholder(c.id))
		} else if !c.modified && p.isRequested() {
			p.authorizeChange(c, c.before)
		}
		described := c.toResourceChange()
		if c.action == api.ActionUpdate {
			described.Fields = changedFields(c.before, c.after)
		}
		p.result.Changes = append(p.result.Changes, described)
	}
	return nil
}

// classifyAll repeats the comparison if a partly read resource has drifted,
// because restoring only some of its rows could leave a policy with holes.
func (p *scopePlanner) classifyAll(ctx context.Context) error {
	for again := true; again; {
		if err := p.translateAffected(); err != nil {
			return err
		}
		if !p.group.split {
			p.dropUnchangedRows()
		}
		if err := p.readRows(ctx); err != nil {
			return err
		}
		again = false
		for _, c := range p.affected {
			c.chooseAction()
			if c.action != api.ActionRepair {
				continue
			}
			if err := p.checkListedRecords(c); err != nil {
				p.kept[c.id], again = err, true
			} else if !c.repair {
				c.repair, again = true, true
			}
		}
	}
	return nil
}

// checkListedRecords returns an error if a translation lists a kind of which a record is unreadable.
// The rows of that resource are kept, so a repair must not remove the rows that make them safe.
func (p *scopePlanner) checkListedRecords(c *change) error {
	for _, id := range p.snap.CorruptIDs() {
		if c.modified || id.VPC != p.scope || id.Kind.Lifecycle() != model.Versioned || p.changes[id] != nil || p.changesStructure() {
			continue
		}
		reads := p.snap.NewReadSet()
		_, err := translate.New(p.snap.Owner(), reads.View(p.plan.Desired)).Fragment(c.after)
		if err != nil || reads.HasIndex(model.VPCID(p.scope), model.IndexOf(id.Kind)) || reads.HasIndex(c.id, model.IndexOf(id.Kind)) {
			return fmt.Errorf("cannot translate %s: the record of %s is missing or corrupt", c.id, id)
		}
	}
	return nil
}

// translateAffected translates the affected resources before and after the change.
// Resources that depend on a lost record cannot be translated, and keep their rows.
func (p *scopePlanner) translateAffected() error {
	before, after := translate.New(p.snap.Owner(), p.before), translate.New(p.snap.Owner(), p.after)
	for _, c := range p.affected {
		var oldErr, err error
		if c.after != nil {
			c.want, err = after.Fragment(c.after)
		}
		if len(p.Mutations) == 0 {
			c.old, oldErr = c.want, err
		} else if c.before != nil {
			c.old, oldErr = before.Fragment(c.before)
		}
		deletesAll := c.after == nil && (c.before == nil || c.id == model.VPCID(p.scope))
		switch {
		case err != nil && (c.modified || oldErr == nil):
			return &api.CorruptError{VPC: p.scope, Err: err}
		case err != nil:
			p.kept[c.id] = err
		case !p.snap.Full() && (oldErr != nil || deletesAll || p.snap.Corrupt[c.id] != nil):
			return ErrNeedFull
		}
	}
	p.affected = slices.DeleteFunc(p.affected, func(c *change) bool { return p.kept[c.id] != nil })
	return nil
}

// dropUnchangedRows removes from the fragments whatever needs neither a change
// nor a repair, so that the cost of reading follows the size of the change.
func (p *scopePlanner) dropUnchangedRows() {
	remaining := map[string]bool{}
	for _, c := range p.affected {
		if !c.repair {
			old, unchanged := nbdb.NewState(c.old.Rows...), map[string]bool{}
			for _, row := range c.want.Rows {
				unchanged[row.ID()] = reflect.DeepEqual(old.Get(row.Table(), row.ID()), row)
			}
			drop := func(row nbdb.Row) bool { return unchanged[row.ID()] }
			c.old.Rows, c.want.Rows = slices.DeleteFunc(c.old.Rows, drop), slices.DeleteFunc(c.want.Rows, drop)
		}
		for _, row := range c.want.Rows {
			remaining[row.ID()] = true
		}
	}
	for _, c := range p.affected {
		if !c.repair {
			// A remaining row may turn out to be missing, and then needs its edges again.
			old, want, own := setOf(c.old.Edges), setOf(c.want.Edges), nbdb.NewState(c.want.Rows...)
			drop := func(e nbdb.Edge) bool {
				return old[e] && want[e] && !remaining[e.Target] && own.Get(e.Table, e.From) == nil
			}
			c.old.Edges, c.want.Edges = slices.DeleteFunc(c.old.Edges, drop), slices.DeleteFunc(c.want.Edges, drop)
		}
	}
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
	switch {
	case !c.modified && !claimsDiffer && diffFragments(c.have, c.want).Empty():
		c.action = ""
	case c.after == nil:
		c.action = api.ActionDelete
	case c.before == nil && len(c.have.Rows) == 0:
		c.action = api.ActionCreate
	case c.before != nil && c.modified:
		c.action = api.ActionUpdate
	case c.before == nil || claimsDiffer || !diffFragments(c.have, c.old).Empty():
		c.action = api.ActionRepair
	default:
		c.action = api.ActionDependent
	}
}

func (c *change) toResourceChange() api.ResourceChange {
	return api.ResourceChange{Action: c.action, Kind: c.id.Kind, VPC: c.id.VPC, Name: c.id.Name}
}
