package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// warnAboutDisruptions reports the effects of the chosen actions on running traffic. The warnings only
// inform, so their reads add no preconditions.
func (p *planner) warnAboutDisruptions() {
	if p.plan.Diagnostics.HasErrors() {
		return // nothing will change
	}
	var found []model.Disruption
	for _, sp := range p.sortedScopes() {
		for _, c := range sp.affected {
			if c.action == actionNone || p.isHidden(c.id.Scope()) {
				continue
			}
			transition := model.Transition{
				Old:        c.before,
				New:        c.after,
				Before:     p.snap.Graph,
				After:      p.plan.Desired,
				Released:   p.snap.Released,
				Now:        p.request.Now,
				LacksFlush: translate.LacksFlush(c.have, c.old),
				IsPortUp:   slices.ContainsFunc(c.have.Rows, isPortUp),
			}
			found = append(found, transition.Disruptions()...)
		}
	}
	if !p.request.Batched {
		p.report(model.SummarizeDisruptions(found)...)
		return
	}
	for _, d := range found {
		p.report(d.Warning())
	}
}

func isPortUp(row nbdb.Row) bool {
	port, ok := row.(*nbdb.LogicalSwitchPort)
	return ok && port.Up != nil && *port.Up
}
