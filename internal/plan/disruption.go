package plan

import (
	"context"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// warnAboutDisruptions reports the effects of the chosen actions on running traffic. The warnings only
// inform, so their reads add no preconditions.
//
// The model decides what counts as a disruption; see model.Transition.
func (p *planner) warnAboutDisruptions(ctx context.Context) error {
	if p.plan.Diagnostics.HasErrors() {
		return nil // nothing will change
	}

	found, err := FindDisruptions(ctx, p.snap, p.listDisruptions)
	if err != nil {
		return err
	}

	if !p.request.Batched {
		p.report(model.SummarizeDisruptions(found)...)
		return nil
	}
	for _, d := range found {
		p.report(d.Warning())
	}
	return nil
}

func (p *planner) listDisruptions(isPortUp model.PortStates) (found []model.Disruption) {
	for _, sp := range p.sortedScopes() {
		for _, c := range sp.affected {
			if c.action == actionNone || p.isHidden(c.id.Scope()) {
				continue
			}
			transition := model.Transition{
				Old:           c.before,
				New:           c.after,
				Before:        p.snap.Graph,
				After:         p.plan.Desired,
				Released:      p.snap.Released,
				Now:           p.request.Now,
				SchemaVersion: p.db.SchemaVersion(),
				IsPortUp:      isPortUp,
			}
			found = append(found, transition.Disruptions()...)
		}
	}
	return found
}

// FindDisruptions returns the result of list for the present states of the ports.
//
// It first calls list as if all ports were up, which shows the ports that matter. Most changes have none.
// Otherwise it reads those ports in one transaction, and calls list again.
func FindDisruptions(ctx context.Context, snap *store.Snapshot,
	list func(model.PortStates) []model.Disruption) ([]model.Disruption, error) {
	var uuids, names []string
	isUp := map[string]bool{} // by the name of the port
	found := list(func(attachment *model.Resource) bool {
		if name := translate.BindingName(attachment); !isUp[name] {
			isUp[name] = true
			names = append(names, name)
			uuids = append(uuids, translate.SwitchPortUUID(snap.Owner(), attachment))
		}
		return true
	})
	if len(names) == 0 {
		return found, nil
	}

	ports, err := snap.Ports(ctx, uuids, names)
	if err != nil {
		return nil, fmt.Errorf("reading the states of ports: %w", err)
	}
	for i, port := range ports {
		isUp[names[i]] = port != nil && port.Up != nil && *port.Up
	}
	return list(func(attachment *model.Resource) bool { return isUp[translate.BindingName(attachment)] }), nil
}
