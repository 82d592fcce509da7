package plan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A resource with a lost or corrupt record is absent from the graph, but its rows still carry
// traffic. The translation of another resource fails if it requires the unreadable one. If it only
// lists that kind, it succeeds, but is incomplete: without its only load balancer, a tier seems to
// need no connection tracking. Writing an incomplete translation would remove rows that are in use.

// listUnreadable returns the sorted resources whose record is unreadable, and stays so after the plan.
func (p *planner) listUnreadable() []model.ID {
	ids := setOf(p.snap.CorruptIDs())
	for _, row := range p.snap.Rows { // only its rows reveal a lost record without a marker
		if id, labeled := translate.ResourceOf(row); labeled && p.snap.Graph.Get(id) == nil {
			ids[id] = true
		}
	}
	maps.DeleteFunc(ids, func(id model.ID, _ bool) bool { return p.changes[id] != nil })
	return slices.SortedFunc(maps.Keys(ids), model.CompareIDs)
}

// confirmUnreadable returns the planner's unreadable resources, without those that were only a
// wrong label on the row of another resource. The scope's rows must have been read.
func (sp *scopePlanner) confirmUnreadable() []model.ID {
	hasOrphans := map[model.ID]bool{}
	for _, row := range sp.orphans {
		id, _ := translate.ResourceOf(row)
		hasOrphans[id] = true
	}

	return slices.DeleteFunc(slices.Clone(sp.planner.unreadable), func(id model.ID) bool {
		return id.Scope() == sp.scope && sp.snap.Corrupt[id] == nil && sp.repairsAll && !hasOrphans[id]
	})
}

// leaveClaimsOfUnreadable keeps a repair from taking a claim away from a resource whose record is unreadable.
// If two resources share a value, the claim's row names the first. Without the record of the first, the
// second seems to be the only holder, and its claim seems to be missing.
func (p *planner) leaveClaimsOfUnreadable() {
	for _, sp := range p.scopes {
		held := map[string]bool{}
		for _, id := range p.unreadable {
			maps.Copy(held, setOf(sp.claimRows[id]))
		}
		for _, c := range sp.affected {
			c.missingClaims = slices.DeleteFunc(c.missingClaims, func(key string) bool { return held[key] })
		}
	}
}

// keepIfIncomplete adds a compared resource to kept if its translation may be incomplete, and
// differs from its rows. It returns an *api.CorruptError if the request needs those rows to change.
// candidates is the result of confirmUnreadable.
func (sp *scopePlanner) keepIfIncomplete(c *change, candidates []model.ID) error {
	changesExistingRows := c.action != actionNone && c.action != api.ActionCreate && c.action != api.ActionDelete
	if len(candidates) == 0 || !changesExistingRows || diffFragments(c.have, c.want).Empty() {
		return nil
	}
	unreadable, found := sp.findUnreadableInput(c.after, candidates)
	if !found {
		return nil
	}

	// If the rows equal the old translation, the unreadable record had no effect on them. A change
	// of the structure around that record can give it one, for example by deleting the last other service.
	matchesOld := diffFragments(c.have, c.old).Empty()
	needsUpdate := !diffFragments(c.old, c.want).Empty()
	mayGainEffect := needsUpdate && sp.changesStructure() && unreadable.Scope() == sp.scope
	if matchesOld && !mayGainEffect {
		return nil
	}

	record := "the record of " + unreadable.String()
	if scope := unreadable.Scope(); scope != c.id.Scope() && scope != model.SharedScope {
		record = "a record of the peer VPC " + scope // a tenant must not learn the peer's resources
	}
	err := fmt.Errorf("cannot translate %s: %s is missing or corrupt", c.id, record)
	blocksRequest := needsUpdate && !sp.mayPostponeUpdates()
	if c.modified || blocksRequest {
		err = fmt.Errorf("%w (apply or delete that resource first, or in the same command)", err)
		return &api.CorruptError{VPC: sp.scope, Err: err}
	}
	sp.kept[c.id] = err
	return nil
}

// mayPostponeUpdates reports whether the request proceeds although kept rows of the scope need an update.
// An unreadable record must block neither a peer's withdrawal nor the recovery of another record.
func (sp *scopePlanner) mayPostponeUpdates() bool {
	if sp.changesStructure() {
		return false
	}
	if len(sp.changedPeers) > 0 {
		return !slices.ContainsFunc(sp.changedPeers, sp.getsNewOfferFrom)
	}

	for _, c := range sp.planner.changes {
		isRecovery := sp.snap.Corrupt[c.id] != nil
		if c.modified && !isRecovery {
			return false
		}
	}
	return true
}

// warnAboutKept adds a warning for each resource whose rows the plan leaves alone.
func (sp *scopePlanner) warnAboutKept() {
	if len(sp.kept) > 0 && sp.planner.isHidden(sp.scope) {
		problem := fmt.Sprintf("some rows of the peer VPC %s are not updated, because a record is missing or corrupt", sp.scope)
		sp.planner.report(sp.cause.FieldWarning("", problem, "ask the owner of that VPC to repair it"))
		return
	}

	for _, id := range slices.SortedFunc(maps.Keys(sp.kept), model.CompareIDs) {
		sp.report(model.Placeholder(id).FieldWarning("", "its rows are not updated: "+sp.kept[id].Error(),
			"apply or delete the resource with the unreadable record, then run ovn-vpc drift --repair"))
	}
}

// warnAboutUnreadableUsers warns if the update of a Shared resource may concern resources whose records are
// unreadable. That is no error, because the records of one VPC must not block a change for all others.
func (sp *scopePlanner) warnAboutUnreadableUsers() {
	p := sp.planner
	for _, c := range sp.affected {
		if c.id.Scope() != model.SharedScope || c.action != api.ActionUpdate {
			continue
		}

		// List the dependents only to learn which unreadable resources could have been among them.
		view := &watchedView{View: p.plan.Desired, unreadable: p.unreadable}
		model.Dependents(view, c.before, c.after)
		var skipped []string
		for _, id := range p.unreadable {
			if slices.Contains(view.missed, id) && !p.isHidden(id.Scope()) {
				skipped = append(skipped, id.String())
			}
		}

		if len(skipped) > 0 {
			problem := "the change skips resources that may use it, because their records are missing or corrupt: " + diag.Abbreviate(skipped)
			sp.report(c.after.FieldWarning("", problem, "apply or delete those resources; see ovn-vpc drift"))
		}
	}
}

// findUnreadableInput returns one of the unreadable resources that the translation of r may have missed.
func (sp *scopePlanner) findUnreadableInput(r *model.Resource, unreadable []model.ID) (model.ID, bool) {
	view := &watchedView{View: sp.planner.plan.Desired, unreadable: unreadable}
	_, _ = translate.New(sp.snap.Owner(), view).Fragment(r) // translateAffected has handled errors
	if len(view.missed) == 0 {
		return model.ID{}, false
	}
	return view.missed[0], true
}

// watchedView is a view that notes the unreadable resources that its results could have included.
//
// It must not be a model.PreconditionView. Links are read through model.WithoutPreconditions, which would
// return the inner view, and an unreadable record of a peer would go unnoticed.
type watchedView struct {
	model.View
	unreadable []model.ID
	missed     []model.ID
}

func (v *watchedView) noteMissed(couldInclude func(model.ID) bool) {
	for _, id := range v.unreadable {
		if couldInclude(id) {
			v.missed = append(v.missed, id)
		}
	}
}

// noteIndex assumes that an unreadable resource refers to everything that it can refer to.
func (v *watchedView) noteIndex(to model.ID, index model.Index) {
	v.noteMissed(func(id model.ID) bool { return index.CanSelect(id.Kind) && canReferTo(id, to) })
}

// canReferTo reports whether the scopes of two resources allow a reference between them.
func canReferTo(from, to model.ID) bool {
	return to.Scope() == from.Scope() || to.Scope() == model.SharedScope
}

func (v *watchedView) Get(id model.ID) *model.Resource {
	v.noteMissed(func(unreadable model.ID) bool { return unreadable == id })
	return v.View.Get(id)
}

func (v *watchedView) Referrers(to model.ID, index model.Index) []*model.Resource {
	v.noteIndex(to, index)
	return v.View.Referrers(to, index)
}

func (v *watchedView) Count(to model.ID, index model.Index) int {
	v.noteIndex(to, index)
	return v.View.Count(to, index)
}

func (v *watchedView) Holders(c model.Claim) []model.ID {
	v.noteMissed(func(id model.ID) bool { return canReferTo(id, c.Within) })
	return v.View.Holders(c)
}
