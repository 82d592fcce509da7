package drain

import (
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

// BackendDecision replaces the drained backends of a load balancer.
type BackendDecision struct {
	// LoadBalancer is the resource, with its state, on which the decision is based.
	LoadBalancer *model.Resource
	// Drained has the sorted names of the attachments.
	Drained []string
}

// BuildBackends plans a decision as one transaction, which changes the load balancer's model.State and its
// Load_Balancer rows. The plan is empty if the load balancer has changed since. The snapshot must include its VPC.
func BuildBackends(ctx context.Context, db nbdb.Database, snap *store.Snapshot, d BackendDecision, now time.Time) (*plan.Plan, error) {
	if err := snap.CheckWritable(); err != nil {
		return nil, err
	}
	result := &plan.Plan{Plan: api.Plan{Owner: snap.Owner(), VPCs: []api.VPCPlan{}}}
	p := &planner{snap: snap, reads: snap.NewReadSet(), batch: snap.NewWriter(now).NewBatch()}
	id := d.LoadBalancer.ID()
	view := p.reads.View(snap.Graph)
	before := view.Get(id)
	if !model.EqualSpecs(before, d.LoadBalancer) || !slices.Equal(before.State.DrainedBackends, d.LoadBalancer.State.DrainedBackends) {
		return result, nil
	}
	after := before.WithState(model.State{DrainedBackends: d.Drained})
	translated, err := translate.New(snap.Owner(), view).Fragment(after)
	if snap.Incomplete() { // store.Read calls again
		return result, nil
	}
	if err != nil {
		return nil, err
	}
	t, err := updateLoadBalancers(ctx, db, translated)
	if err != nil {
		return nil, err
	}
	p.batch.PutRecord(id, before, after)
	p.addChange(api.ActionUpdate, id, "status.drainedBackends", before.State.DrainedBackends, d.Drained)
	p.batch.Guard(p.reads, func(model.ID) bool { return false })
	if err := p.batch.Finish(&t); err != nil {
		return nil, err
	}
	result.VPCs = []api.VPCPlan{{VPC: id.Scope(), Changes: p.changes, Transactions: []txn.Transaction{t}}}
	return result, nil
}

// updateLoadBalancers returns the transaction that updates the Load_Balancer rows of a translation. It leaves missing rows to a repair.
func updateLoadBalancers(ctx context.Context, db nbdb.Database, translated nbdb.Fragment) (txn.Transaction, error) {
	var queries []nbdb.Query
	for _, row := range translated.Rows {
		if row.Table() == nbdb.LoadBalancerTable {
			queries = append(queries, nbdb.Query{Table: row.Table(), UUID: row.ID()})
		}
	}
	existing, err := nbdb.Read(ctx, db, queries...)
	if err != nil {
		return txn.Transaction{}, err
	}
	var have, want nbdb.Fragment
	for _, row := range translated.Rows {
		if stored := existing.Get(row.Table(), row.ID()); stored != nil {
			have.Rows = append(have.Rows, stored)
			want.Rows = append(want.Rows, row)
		}
	}
	return nbdb.Diff(have, want, translate.Managed()), nil
}
