package engine

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A wait for the hypervisors (wait.go) covers only the chassis that a change concerns, so that a dead host
// without ports of "shop" or its peers does not delay a change of "shop". An operation collects an
// api.WaitScope as it commits, and Await turns that into chassis with resolveScope.

// prepareWait makes the operation provide the arguments of Await.
func (op *operation) prepareWait(wait api.Wait) {
	op.bump = wait.Enabled()
	op.awaitsChassis = op.awaitsChassis || wait == api.WaitHV
}

// extendWaitScope adds the resources of a plan to the result's WaitScope. It must run before the
// commit, to record the chassis that lose their last port or their peer.
func (op *operation) extendWaitScope(ctx context.Context, p *plan.Plan) {
	if !op.awaitsChassis || op.SB == nil {
		return
	}

	scope := &op.result.WaitScope
	ids := slices.Clone(op.ids)
	createsOnly := true
	for _, part := range p.VPCs {
		for _, c := range part.Changes {
			ids = append(ids, c.ID())
			createsOnly = createsOnly && c.Action == api.ActionCreate
		}
	}
	scope.Resources = reduceToVPCs(append(ids, scope.Resources...))

	// A creation takes nothing away, so Await can still find all of its chassis after the commit.
	if !createsOnly {
		chassis, err := op.listConcernedChassis(ctx, scope.Resources)
		op.logSouthboundError(err)
		scope.Chassis = append(scope.Chassis, chassis...)
		scope.All = scope.All || err != nil
	}
}

// ScopeOfDrift returns the WaitScope for the result of Drift.
func ScopeOfDrift(vpc string, report *api.DriftReport) api.WaitScope {
	ids := []model.ID{model.VPCID(vpc)}
	for _, f := range report.Findings {
		id, ok := model.ParseID(f.Resource)
		if !ok {
			return api.WaitScope{All: true}
		}
		ids = append(ids, id)
	}
	return api.WaitScope{Resources: reduceToVPCs(ids)}
}

// reduceToVPCs replaces each resource with its VPC, if it has one, and removes duplicates.
func reduceToVPCs(ids []model.ID) (reduced []model.ID) {
	for _, id := range ids {
		if id.Scope() != model.SharedScope {
			id = model.VPCID(id.Scope())
		}
		if id.Name != "" { // model.AllVPCs and model.SharedScope name no VPC
			reduced = append(reduced, id)
		}
	}
	slices.SortFunc(reduced, model.CompareIDs)
	return slices.Compact(reduced)
}

// resolveScope returns a function that reports whether a scope includes a chassis.
func (e *Engine) resolveScope(ctx context.Context, scope api.WaitScope) (func(string) bool, error) {
	if scope.All || len(scope.Resources)+len(scope.Chassis) == 0 {
		return func(string) bool { return true }, nil
	}
	chassis, err := e.listConcernedChassis(ctx, scope.Resources)
	if err != nil {
		return nil, err
	}
	return func(name string) bool { return slices.Contains(chassis, name) || slices.Contains(scope.Chassis, name) }, nil
}

// listConcernedChassis returns the chassis on which a port is bound or requested. See api.WaitScope.Resources.
func (e *Engine) listConcernedChassis(ctx context.Context, ids []model.ID) (names []string, err error) {
	// The specs name the ports, and the chassis that they request.
	var ports map[string][]string  // by VPC
	concerned := map[string]bool{} // by name or hostname
	err = e.store().Read(ctx, selectScopes(ids), func(snap *store.Snapshot) error {
		view := snap.View()
		ports = map[string][]string{}
		for _, vpc := range listConcernedVPCs(view, ids) {
			for _, r := range snap.Graph.InScope(vpc) {
				for _, name := range translate.RequestedChassis(view, r) {
					concerned[name] = true
				}
				if port := translate.BindingName(r); port != "" {
					ports[vpc] = append(ports[vpc], port)
				}
			}
		}
		return nil
	})
	if err != nil || len(ports)+len(concerned) == 0 {
		return nil, err
	}

	// The bindings say where those ports are now.
	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	if len(ports) > 0 {
		bindings, err := e.SB.ReadBindings(ctx, ports)
		if err != nil {
			return nil, err
		}
		for _, b := range bindings {
			for _, name := range append(b.AdditionalChassis, b.Chassis, b.RequestedChassis) {
				concerned[name] = name != "" // an unbound port must not match a chassis without a hostname
			}
		}
	}

	// A chassis may have been requested by its hostname, but the result has only names.
	hostnames, err := e.SB.ReadHostnames(ctx)
	if err != nil {
		return nil, err
	}
	for name, hostname := range hostnames {
		if concerned[name] || concerned[hostname] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// listConcernedVPCs returns the VPCs among the resources, the VPCs that use the others, and the peers of both.
func listConcernedVPCs(view model.View, ids []model.ID) (vpcs []string) {
	for _, id := range ids {
		if id.Scope() != model.SharedScope {
			vpcs = append(vpcs, id.Scope())
			continue
		}
		for _, user := range view.Referrers(id, model.IndexAll) {
			vpcs = append(vpcs, user.Scope())
		}
	}

	// The loop does not visit what it appends, so the peers of peers are left out.
	for _, vpc := range vpcs {
		for _, link := range model.PeerLinks(view, vpc) {
			vpcs = append(vpcs, link.Remote.VPC)
		}
	}

	slices.Sort(vpcs)
	return slices.Compact(vpcs)
}
