package drain

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// BackendDecision replaces the drained backends of a load balancer. The server's failover loop makes such
// decisions, and the engine commits the plan from BuildBackends.
type BackendDecision struct {
	// LoadBalancer is the resource, with its state, on which the decision is based.
	LoadBalancer *model.Resource
	// Drained has the sorted names of the attachments that should get no new connections.
	Drained []string
}

// BuildBackends plans a decision as one transaction, which changes the load balancer's model.State and its
// Load_Balancer rows. The plan is empty if the load balancer has changed since. The snapshot must include its VPC.
func BuildBackends(ctx context.Context, db nbdb.Database, snap *store.Snapshot, d BackendDecision, now time.Time) (*plan.Plan, error) {
	if err := snap.CheckWritable(); err != nil {
		return nil, err
	}

	result := plan.NewEmpty(snap)
	p := &planner{snap: snap, reads: snap.NewReadSet(), batch: snap.NewWriter(now).NewBatch()}
	id := d.LoadBalancer.ID()
	view := p.reads.View(snap.Graph)
	before := view.Get(id)
	isDecisionStale := !model.EqualSpecs(before, d.LoadBalancer) ||
		!slices.Equal(before.State.DrainedBackends, d.LoadBalancer.State.DrainedBackends)
	if isDecisionStale {
		return result, nil
	}

	// The difference between the translations with the old and the new state is what must be written.
	state := before.State
	state.DrainedBackends = d.Drained
	after := before.WithState(state)
	translator := translate.New(snap.Owner(), view)
	translator.SchemaVersion = db.SchemaVersion()
	old, oldErr := translator.Fragment(before)
	want, wantErr := translator.Fragment(after)
	if snap.Incomplete() { // the translation needs records that were not loaded, so store.Read calls again with more
		return result, nil
	}
	if err := cmp.Or(oldErr, wantErr); err != nil {
		return nil, err
	}

	t, err := updateLoadBalancers(ctx, db, selectLoadBalancers(old), selectLoadBalancers(want))
	if err != nil {
		return nil, err
	}
	if result.Global, err = store.ReadGlobal(ctx, db); err != nil { // the engine needs it to insert or delete a load balancer
		return nil, err
	}

	result.Desired.Put(after)
	p.batch.PutRecord(id, before, after)
	p.addChange(api.ActionUpdate, id, "status.drainedBackends", before.State.DrainedBackends, d.Drained)
	p.requireUnchangedReads()
	if err := p.batch.Finish(&t); err != nil {
		return nil, err
	}

	result.VPCs = []api.VPCPlan{{VPC: id.Scope(), Changes: p.changes, Transactions: []txn.Transaction{t}}}
	return result, nil
}

// selectLoadBalancers returns the Load_Balancer rows of a translation, with their health checks. No other rows depend on a drain.
func selectLoadBalancers(f nbdb.Fragment) (selected nbdb.Fragment) {
	for _, row := range f.Rows {
		if row.Table() == nbdb.LoadBalancerTable || row.Table() == nbdb.LoadBalancerHealthCheckTable {
			selected.Rows = append(selected.Rows, row)
		}
	}
	for _, edge := range f.Edges {
		if edge.Table == nbdb.LoadBalancerTable {
			selected.Edges = append(selected.Edges, edge)
		}
	}
	return selected
}

// updateLoadBalancers returns the transaction that turns the stored rows of one translation into another.
func updateLoadBalancers(ctx context.Context, db nbdb.Database, old, want nbdb.Fragment) (txn.Transaction, error) {
	var queries []nbdb.Query
	for _, row := range slices.Concat(old.Rows, want.Rows) {
		queries = append(queries, nbdb.Query{Table: row.Table(), UUID: row.ID()})
	}
	existing, err := nbdb.Read(ctx, db, queries...)
	if err != nil {
		return txn.Transaction{}, err
	}

	have := nbdb.Fragment{
		Rows:  slices.Concat(existing.Rows(nbdb.LoadBalancerTable), existing.Rows(nbdb.LoadBalancerHealthCheckTable)),
		Edges: old.Edges,
	}
	return nbdb.Diff(have, want, translate.Managed()), nil
}
