// Package drain plans the changes of drained chassis, and of drained backends (backends.go). It never writes.
//
// Each gateway has an ordered list of chassis, and OVN runs it on the first that is alive. A drain changes
// those lists, so that the gateways leave a chassis. A [Request] decides which drains each network should have,
// and [Build] turns that into a transaction.
//
// A drain is often the reaction to a failure, so it depends on as little as possible. Unlike package
// plan, it neither validates nor translates whole resources. It reads the records of external networks and their
// gateways, and changes only the networks' model.State and the gateways' HA_Chassis rows. See docs/design/failover.md.
package drain

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Request returns the networks that it concerns, with the drains that they should have, and its errors and warnings.
type Request func(snap *store.Snapshot) ([]model.NetworkChassis, diag.Diagnostics, error)

// ReadHealth returns the state of the uplinks of external networks. If one is routed, it also returns the bindings of all gateways.
type ReadHealth func(networks []model.NetworkChassis) *health.Snapshot

// StartMaintenance returns the request to drain a chassis on all networks that name it.
func StartMaintenance(chassis string, readHealth ReadHealth) Request {
	return func(snap *store.Snapshot) (desired []model.NetworkChassis, diags diag.Diagnostics, err error) {
		networks, err := findNetworks(snap, chassis)
		if err != nil {
			return nil, nil, err
		}

		for _, network := range networks {
			if network.IsDrained(chassis, model.DrainMaintenance) {
				continue
			}

			after := network.WithDrained(model.DrainMaintenance, append(network.Drained(model.DrainMaintenance), chassis))
			desired = append(desired, after)
			if !after.HasUsableChassis() {
				diags = append(diags, rejectLastChassis(network, chassis))
				continue
			}

			observed := readHealth(networks)
			problems := checkAgents(snap, network, after, observed)
			if len(problems) == 0 {
				problems = checkSuccessors(network, chassis, observed.Uplinks(network.Network))
			}
			diags = slices.Concat(diags, problems, warnAboutStaleRoutes(observed, network.Network, chassis))
		}
		return desired, diags, nil
	}
}

// EndMaintenance returns the request that undoes StartMaintenance. It also ends a hold-down, which is the wait
// after repeated failures, and the automatic drains whose cause is gone. A server would end those too, but there may be none.
func EndMaintenance(chassis string, readHealth ReadHealth) Request {
	return func(snap *store.Snapshot) (desired []model.NetworkChassis, diags diag.Diagnostics, err error) {
		networks, err := findNetworks(snap, chassis)
		if err != nil {
			return nil, nil, err
		}

		for _, network := range networks {
			after := network.WithoutDrain(chassis, model.DrainMaintenance).WithoutFailures(chassis)
			if network.IsDrained(chassis, model.DrainUplinkDown) && readHealth(networks).IsAmongBestUplinks(network.Network, chassis) {
				after = after.WithoutDrain(chassis, model.DrainUplinkDown)
			}
			if network.IsDrained(chassis, model.DrainUnresponsive) && readHealth(networks).IsResponsive(chassis) {
				after = after.WithoutDrain(chassis, model.DrainUnresponsive)
			}

			if network.IsDrained(chassis, model.DrainMaintenance) && !after.IsDrained(chassis, model.DrainUplinkDown) {
				diags = append(diags, warnAboutFailedUplink(readHealth(networks), network.Network, chassis)...)
			}
			if endsDrain := len(after.Drains) < len(network.Drains); endsDrain {
				diags = append(diags, checkAgents(snap, network, after, readHealth(networks))...)
			}
			desired = append(desired, after)
		}
		return desired, diags, nil
	}
}

// warnAboutFailedUplink warns if gateways return to an uplink that is worse than another. Only a server avoids such an uplink.
func warnAboutFailedUplink(observed *health.Snapshot, network *model.Resource, chassis string) diag.Diagnostics {
	uplink := observed.Uplink(network, chassis)
	if uplink.State != model.PathDown || observed.IsAmongBestUplinks(network, chassis) {
		return nil
	}
	problem := fmt.Sprintf("the gateways that return to chassis %q pass no traffic: %s", chassis, uplink.Reason)
	warning := network.FieldWarning("", problem, "repair the uplink, or run ovn-vpc drain "+chassis)
	return diag.Diagnostics{warning.WithCode(diag.CodeDisruption)}
}

// findNetworks returns the networks that name a chassis, or an error if there is none.
func findNetworks(snap *store.Snapshot, chassis string) ([]model.NetworkChassis, error) {
	networks := slices.DeleteFunc(model.ListNetworkChassis(snap.Graph), func(n model.NetworkChassis) bool { return !n.Has(chassis) })
	if len(networks) == 0 {
		return nil, rejectUnknownChassis(snap, chassis)
	}
	return networks, nil
}

// checkSuccessors rejects the drain of a working chassis if its gateways could end up on one that has failed.
func checkSuccessors(network model.NetworkChassis, chassis string, uplinks []model.UplinkStatus) diag.Diagnostics {
	if !health.IsUsable(uplinks[slices.Index(network.Chassis, chassis)]) {
		return nil
	}

	reject := func(problem, fix string) diag.Diagnostics {
		return diag.Diagnostics{network.Network.FieldError("spec.chassis", problem, fix).WithCode(diag.CodeInUse)}
	}
	successors := slices.DeleteFunc(uplinks, func(u model.UplinkStatus) bool {
		return u.Chassis == chassis || !network.IsAvailable(u.Chassis)
	})
	if !slices.ContainsFunc(successors, health.IsUsable) {
		var reasons []string
		for _, uplink := range successors {
			reasons = append(reasons, uplink.Reason)
		}
		return reject(fmt.Sprintf("cannot drain %q, the last working chassis of the network: %s", chassis, strings.Join(reasons, "; ")),
			"repair another chassis first: see ovn-vpc doctor")
	}

	for _, uplink := range successors {
		if uplink.State == model.PathDown { // OVN passes over a dead chassis, but not over a failed uplink
			return reject(fmt.Sprintf("cannot drain %q, because gateways could move to a failed chassis: %s", chassis, uplink.Reason),
				"repair or drain "+uplink.Chassis+" first")
		}
	}
	return nil
}

func rejectLastChassis(network model.NetworkChassis, chassis string) diag.Diagnostic {
	problem := fmt.Sprintf("cannot drain %q, the last usable chassis of the network", chassis)
	fix := "add another chassis to the network"
	if len(network.Drains) > 0 {
		problem += "; already drained: " + model.DescribeDrains(network.Drains)
		fix = "undrain or repair another chassis, or add one to the network"
	}
	return network.Network.FieldError("spec.chassis", problem, fix).WithCode(diag.CodeInUse)
}

func rejectUnknownChassis(snap *store.Snapshot, chassis string) error {
	if err := plan.CorruptError(listUnreadable(snap, model.KindExternalNetwork)); err != nil {
		return err // that network may name the chassis
	}
	return api.Invalid(diag.Diagnostics{{
		Severity: diag.LevelError,
		Problem:  "no external network names the chassis " + diag.Quote(chassis),
		Fix:      "use a name from spec.chassis: see ovn-vpc get externalnetworks -o wide",
	}})
}

// Decision replaces the automatic drains of an external network.
type Decision struct {
	Network string
	// Present are the drains that were stored when the decision was made.
	Present model.AutomaticDrains
	// Next are the drains to store instead. The chassis that the network does not name are ignored.
	Next model.AutomaticDrains
}

// StoreDecision returns the request to store a decision. It changes nothing if another one has been stored since.
func StoreDecision(d Decision, now time.Time) Request {
	return func(snap *store.Snapshot) ([]model.NetworkChassis, diag.Diagnostics, error) {
		stored := snap.Graph.Get(model.NetworkID(d.Network))
		if stored == nil {
			return nil, nil, &api.NotFoundError{ID: model.NetworkID(d.Network)}
		}

		network := model.NetworkChassisOf(stored)
		if !network.AutomaticDrains().Equal(d.Present) {
			return nil, nil, nil
		}
		return []model.NetworkChassis{network.WithAutomaticDrains(d.Next, now)}, nil, nil
	}
}

// planner holds the state of one call of Build or BuildBackends.
type planner struct {
	snap     *store.Snapshot
	reads    *store.ReadSet // the parts of snap on which the plan depends
	batch    *store.Batch   // the records to write
	groups   []chassisGroup
	changes  []api.ResourceChange
	warnings diag.Diagnostics
}

// chassisGroup is the HA_Chassis_Group of a gateway whose order of chassis changes.
type chassisGroup struct {
	gateway       *model.Resource
	before, after []string      // the chassis, with the preferred one first
	old, want     nbdb.Fragment // their translations, in which the group is the first row
}

// Build plans a request as one transaction. The plan is empty if the networks already have the requested
// drains, and then no VPC is read. The snapshot must include model.SharedScope.
func Build(ctx context.Context, db nbdb.Database, snap *store.Snapshot, request Request, now time.Time) (*plan.Plan, error) {
	if err := snap.CheckWritable(); err != nil {
		return nil, err
	}

	desired, diags, err := request(snap)
	if err != nil {
		return nil, err
	}
	if err := api.Invalid(diags); err != nil {
		return nil, err
	}

	p := &planner{snap: snap, reads: snap.NewReadSet(), batch: snap.NewWriter(now).NewBatch(), warnings: diags}
	result := plan.NewEmpty(snap)
	for _, network := range desired {
		p.updateNetwork(network)
		result.Desired.Put(network.Network)
	}
	result.Diagnostics = listUnreadable(snap, model.KindExternalNetwork)

	// Listing the gateways may have read beyond the snapshot. store.Read then calls again with all VPCs.
	if len(p.changes) == 0 || snap.Incomplete() {
		return result, nil
	}

	t, err := p.updateGroups(ctx, db)
	if err != nil {
		return nil, err
	}
	p.requireUnchangedReads()
	if err := p.batch.Finish(&t); err != nil {
		return nil, err
	}

	result.VPCs = []api.VPCPlan{{VPC: model.SharedScope, Changes: p.changes, Transactions: []txn.Transaction{t}}}
	result.Diagnostics = slices.Concat(result.Diagnostics, listUnreadable(snap, model.KindGateway), p.warnings)
	return result, nil
}

// requireUnchangedReads makes the transaction fail if another writer changes anything in p.reads first.
func (p *planner) requireUnchangedReads() {
	skipNone := func(model.ID) bool { return false }
	p.batch.AddPreconditions(p.reads, skipNone)
}

// listUnreadable warns about the resources of a kind that a drain must skip.
func listUnreadable(snap *store.Snapshot, kind model.Kind) (warnings diag.Diagnostics) {
	for _, id := range snap.CorruptIDs() {
		if id.Kind == kind {
			warning := plan.CorruptRecord(id, snap.Corrupt[id])
			warning.Problem = "is skipped, because " + warning.Problem
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// updateNetwork writes a network's drains, and collects the groups that must follow.
//
// Suppose that Alice drains hv1 while Bob creates a gateway, which must not end up there. If Alice commits first,
// Bob's transaction fails, because the network has a new version. If Bob commits first, he replaces a token, a random
// value that stands for the network's list of gateways, and Alice's transaction fails, because it requires the old one.
// Either way, the second writer plans again and sees the other's change.
func (p *planner) updateNetwork(after model.NetworkChassis) {
	view := p.reads.View(p.snap.Graph)
	id := after.Network.ID()
	before := model.NetworkChassisOf(view.Get(id))
	if before.Network.State.Marshal() == after.Network.State.Marshal() {
		return
	}

	p.batch.PutRecord(id, before.Network, after.Network)
	p.addChange(api.ActionUpdate, id, "status.drains", before.Drains, after.Drains)

	for _, gateway := range before.Gateways(view) {
		g := chassisGroup{gateway: gateway, before: before.OrderFor(gateway), after: after.OrderFor(gateway)}
		if !slices.Equal(g.before, g.after) {
			g.old = translate.ChassisGroup(p.snap.Owner(), gateway, g.before)
			g.want = translate.ChassisGroup(p.snap.Owner(), gateway, g.after)
			p.groups = append(p.groups, g)
		}
	}
}

// toTree returns a value in the form that a client decodes from JSON, so that it prints alike with and without a server.
func toTree(value any) (tree any) {
	data, _ := json.Marshal(value) // the callers pass only lists of names and drains
	_ = json.Unmarshal(data, &tree)
	return tree
}

// addChange adds the change of one field of a resource's status to the plan.
func (p *planner) addChange(action api.Action, id model.ID, name string, before, after any) {
	field := api.FieldChange{Field: name, Old: toTree(before), New: toTree(after)}
	change := api.ResourceChange{Action: action, Kind: id.Kind, VPC: id.VPC, Name: id.Name, Fields: []api.FieldChange{field}}
	p.changes = append(p.changes, change)
}

// updateGroups returns the transaction that gives the groups their new members and priorities.
func (p *planner) updateGroups(ctx context.Context, db nbdb.Database) (txn.Transaction, error) {
	var queries []nbdb.Query
	for _, g := range p.groups {
		for _, row := range g.listRows() {
			queries = append(queries, nbdb.Query{Table: row.Table(), UUID: row.ID()})
		}
	}
	rows, err := nbdb.Read(ctx, db, queries...)
	if err != nil {
		return txn.Transaction{}, err
	}

	var have, want nbdb.Fragment
	var moved []chassisGroup
	for _, g := range p.groups {
		existing, hasGroup := g.findExisting(rows)
		if !hasGroup { // a new group would be useless, because the gateway's port does not refer to it
			p.warnings = append(p.warnings, g.gateway.FieldWarning("", "is skipped, because its HA_Chassis_Group is missing",
				"run ovn-vpc drift --repair"))
			continue
		}

		have.Add(existing)
		want.Add(g.want)
		p.addChange(api.ActionDependent, g.gateway.ID(), "status.chassis", g.before, g.after)
		if g.before[0] != g.after[0] {
			moved = append(moved, g)
		}
	}
	if err := p.warnAboutMoves(ctx, moved); err != nil {
		return txn.Transaction{}, err
	}

	t := nbdb.Diff(have, want, translate.Managed())
	for _, row := range have.Rows { // updating a row that has just been deleted would silently do nothing
		t.Preconditions = append(t.Preconditions, txn.Precondition{Table: row.Table(), Row: row.ID(), Name: row.IDs()[translate.KeyKey]})
	}
	return t, nil
}

// warnAboutMoves warns about the connections of the gateways that prefer another chassis.
func (p *planner) warnAboutMoves(ctx context.Context, moved []chassisGroup) error {
	disruptions, err := plan.FindDisruptions(ctx, p.snap, func(isPortUp model.PortStates) (found []model.Disruption) {
		for _, g := range moved {
			transition := model.Transition{Old: g.gateway, New: g.gateway, Before: p.snap.Graph, After: p.snap.Graph, IsPortUp: isPortUp}
			found = append(found, transition.ListDrainMove(g.before[0], g.after[0])...)
		}
		return found
	})
	if err != nil {
		return err
	}
	for _, d := range disruptions {
		p.warnings = append(p.warnings, d.Warning())
	}
	return nil
}

// listRows returns the group and its members before and after the change, each once.
func (g chassisGroup) listRows() []nbdb.Row {
	wanted := nbdb.NewState(g.want.Rows...)
	rows := slices.Clone(g.want.Rows)
	for _, row := range g.old.Rows {
		if wanted.Get(row.Table(), row.ID()) == nil {
			rows = append(rows, row)
		}
	}
	return rows
}

// findExisting returns those of listRows that exist, with their edges. It leaves out any other members of the group.
func (g chassisGroup) findExisting(rows *nbdb.State) (have nbdb.Fragment, hasGroup bool) {
	group := rows.Get(nbdb.HAChassisGroupTable, g.want.Rows[0].ID())
	if group == nil {
		return have, false
	}

	for _, row := range g.listRows() {
		if existing := rows.Get(row.Table(), row.ID()); existing != nil {
			have.Rows = append(have.Rows, existing)
		}
	}
	for _, edge := range nbdb.EdgesOf(group) {
		if slices.Contains(g.old.Edges, edge) || slices.Contains(g.want.Edges, edge) {
			have.Edges = append(have.Edges, edge)
		}
	}
	return have, true
}
