package drift_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// reconcileScopes repairs every scope as a server does. It returns the scopes with remaining
// findings, and those with an error.
func (f *fixture) reconcileScopes() (drifted, failed []string) {
	batches, err := f.ListDriftBatches(f.ctx)
	f.NoError(err)
	for _, batch := range batches {
		for _, scope := range batch.Scopes {
			together, err := f.CheckDriftBatch(f.ctx, batch)
			f.NoError(err)
			result, err := f.ReconcileScope(f.ctx, batch.Inventory, scope, true)
			if err != nil {
				failed = append(failed, scope)
			}
			if len(result.Remaining) > 0 {
				drifted = append(drifted, scope)
			}

			// A server relies on the batch for the findings, and for the decision to repair.
			f.ElementsMatch(result.Found, together[scope].Found)
			f.Equal(result.Repaired || err != nil, together[scope].NeedsRepair, "scope %q", scope)
		}
	}
	return drifted, failed
}

func TestOnePassOverAllScopesRepairsEverything(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	good := f.dumpOVN()
	for _, row := range f.readRows(nbdb.LogicalSwitchTable, nbdb.LogicalRouterTable, nbdb.PortGroupTable) {
		f.nbctl("destroy " + row.Table() + " " + row.ID())
	}
	drifted, failed := f.reconcileScopes()
	f.Empty(drifted)
	f.Empty(failed)
	f.Equal(good, f.dumpOVN())
}

func TestUnattendedRepairLeavesDecisionsToTheUser(t *testing.T) {
	for name, c := range map[string]struct {
		damage string
		failed []string
	}{
		"lost record":    {damage: "destroy Copp " + recordRow("Attachment v/w")},
		"lost VPC":       {damage: "destroy Copp " + recordRow("VPC v")},
		"corrupt record": {damage: "set Copp " + recordRow("ACL v/l") + " external_ids:spec=nonsense"},
		"unmanaged port": {damage: "lsp-add v/web guest -- set Logical_Switch_Port guest addresses=10.0.1.2"},
		"blocked":        {"pg-del ovnvpc.v.l -- pg-add ovnvpc.v.l", []string{"v"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.nbctl(c.damage)
			before := f.dumpAll()
			drifted, failed := f.reconcileScopes()
			f.Equal([]string{"v"}, drifted)
			f.Equal(c.failed, failed)
			f.Equal(before, f.dumpAll())
		})
	}
}

func TestRowsOfAVPCWithoutRecordsAreReportedAndKept(t *testing.T) {
	f := newFixture(t)
	for _, row := range f.readRows(store.Table) {
		if row.IDs()[translate.KeyVPC] == "other" {
			f.nbctl("destroy Copp " + row.ID())
		}
	}
	before := f.dumpAll()
	drifted, _ := f.reconcileScopes()
	f.Equal([]string{"other"}, drifted)
	f.Equal(before, f.dumpAll())
}

func TestUnattendedRepairDoesNotRecoverARestore(t *testing.T) {
	f := newFixture(t)
	f.restore()
	before := f.dumpAll()
	_, err := f.ListDriftBatches(f.ctx)
	f.ErrorIs(err, store.ErrRestored)
	_, err = f.ReconcileScope(f.ctx, nil, "v", true)
	f.ErrorIs(err, store.ErrRestored)
	f.Equal(before, f.dumpAll())
}

// readRecorder collects the VPCs whose rows are read.
type readRecorder struct {
	nbdb.Database
	vpcs map[string]bool
}

func (r readRecorder) Select(ctx context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	results, err := r.Database.Select(ctx, queries...)
	for _, rows := range results {
		for _, row := range rows {
			r.vpcs[row.IDs()[translate.KeyVPC]] = true
		}
	}
	return results, err
}

func TestCheckOfAScopeReadsNoUnrelatedVPC(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	text := document("VPC unrelated", "cidrs: [10.0.0.0/16]")
	for i := range 6 {
		spoke := fmt.Sprint("spoke-", i)
		text += document("VPC "+spoke, fmt.Sprintf("cidrs: [10.%d.0.0/16]", i+1)) +
			document("Peering v/"+spoke, "peer: "+spoke) + document("Peering "+spoke+"/v", "peer: v")
	}
	f.NoError(f.apply(text))
	reads := readRecorder{f.NB, map[string]bool{}}
	f.NB = reads
	for _, scope := range []string{"", "other", "spoke-0", "v"} {
		result, err := f.ReconcileScope(f.ctx, nil, scope, true)
		f.NoError(err)
		f.Empty(result.Found)
		f.NotContains(reads.vpcs, "unrelated", "checking %q", scope)
	}
}

func TestRepairBetweenTheTransactionsOfAnApply(t *testing.T) {
	vpcChanges := document("Tier v/new", "cidrs: [10.0.9.0/24]") + document("Tier other/new", "cidrs: [10.0.9.0/24]")
	network := document("ExternalNetwork net", "physicalNetwork: p, vlan: 7, cidrs: [203.0.113.0/24], chassis: [b, c]")
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	repairs := 0
	repairer := f.beforeEachCommit(func(txn.Transaction) error { repairs++; return nil })
	f.NoError(f.beforeEachCommit(func(txn.Transaction) error {
		_, failed := repairer.reconcileScopes()
		f.Empty(failed)
		return nil
	}).apply(network + vpcChanges))
	f.Positive(repairs, "the intermediate states have no drift")
	f.Empty(f.findings())
	f.get("Tier v/new")
	f.get("Tier other/new")
}
