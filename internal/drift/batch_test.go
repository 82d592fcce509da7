package drift_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// newCloudFixture returns a database that takes several batches. The VPCs a-00 to a-08 come before
// the fixture's own, and each is peered with one of z-00 to z-08, which come after them.
func newCloudFixture(t *testing.T) *fixture {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	var text string
	for i := range 9 {
		a := fmt.Sprintf("a-%02d", i)
		z := fmt.Sprintf("z-%02d", i)
		text += document("VPC "+a, "cidrs: [10.1.0.0/16]") + document("Tier "+a+"/web", "cidrs: [10.1.1.0/24]")
		text += document("VPC "+z, "cidrs: [10.2.0.0/16]") + document("Tier "+z+"/web", "cidrs: [10.2.1.0/24]")
		text += document("Peering "+a+"/link", "peer: "+z) + document("Peering "+z+"/link", "peer: "+a)
	}
	f.NoError(f.apply(text))
	return f
}

func allScopes(snap *store.Snapshot) []string {
	scopes := map[string]bool{model.SharedScope: true}
	for _, r := range snap.Graph.All() {
		scopes[r.Scope()] = true
	}
	for _, id := range slices.AppendSeq(snap.CorruptIDs(), maps.Keys(snap.ClaimRows())) {
		scopes[id.Scope()] = true
	}
	for _, row := range snap.Rows {
		scopes[translate.ScopeOf(row)] = true
	}
	return slices.Collect(maps.Keys(scopes))
}

// detectAtOnce returns the drift in a single snapshot of the whole database.
func (f *fixture) detectAtOnce() (found *drift.Result) {
	all := store.Selection{All: true, Tables: translate.Tables()}
	f.NoError(store.Store{DB: f.NB, Owner: f.Owner}.Read(f.ctx, all, func(snap *store.Snapshot) (err error) {
		request := plan.Request{Scopes: allScopes(snap), Mode: plan.ModePreview, Checks: plan.Checks{Claims: true, Tables: true, Referrers: true}}
		found, err = drift.DetectWithAllGroups(f.ctx, f.NB, snap, request)
		return err
	}))
	return found
}

func (f *fixture) requireSameAsOneSnapshot() []api.DriftFinding {
	expected := f.detectAtOnce()
	report, err := f.Drift(f.ctx, model.AllVPCs, false, api.WaitNone)
	f.NoError(err)
	f.Equal(expected.Report.Findings, report.Findings)
	f.Equal(expected.Report.Notes, report.Notes)
	inspection, err := f.InspectDrift(f.ctx, nil)
	f.NoError(err)
	f.Equal(expected.Report.Findings, inspection.Findings)
	f.Equal(expected.Traffic, inspection.Traffic)
	return report.Findings
}

func TestBatchesRepairLikeOneSnapshot(t *testing.T) {
	testflag.FullOnly(t)
	f := newCloudFixture(t)
	good := f.dumpOVN()
	f.nbctl("lr-del a-00 -- lr-del z-00 -- lr-del z-08 -- ls-del a-07/web")
	for _, row := range f.readRows(nbdb.LogicalSwitchTable) {
		if translate.ScopeOf(row) == model.SharedScope { // its repair precedes the batch of its users
			f.nbctl("destroy " + row.Table() + " " + row.ID())
		}
	}
	findings := f.requireSameAsOneSnapshot()
	f.NotEmpty(findings)

	damaged := f.dumpAll()
	dryRun := engine.Options{ChangeOptions: api.ChangeOptions{DryRun: true}}
	report, err := f.With(dryRun).Drift(f.ctx, model.AllVPCs, true, api.WaitNone)
	f.NoError(err)
	f.Equal(findings, report.Findings)
	f.True(report.Repaired)
	f.Equal(damaged, f.dumpAll())

	report, err = f.Drift(f.ctx, model.AllVPCs, true, api.WaitNone)
	f.NoError(err)
	f.Equal(findings, report.Findings)
	f.True(report.Repaired)
	f.Equal(good, f.dumpOVN())

	f.restore()
	f.True(f.repair())
	f.Equal(good, f.dumpOVN())
}

func TestBatchesFindTheRemainsOfDeletedVPCs(t *testing.T) {
	testflag.FullOnly(t)
	f := newCloudFixture(t)
	// One VPC leaves only its OVN rows, one only its claims, and one only a port on the switch of another batch.
	f.NoError(f.apply(document("VPC gone", "cidrs: [10.0.0.0/16]") + document("Peering gone/link", "peer: nobody")))
	for _, row := range f.readRows(store.Table, nbdb.LogicalRouterTable) {
		vpc := row.IDs()[translate.KeyVPC]
		isEntryOfOther := vpc == "other" && row.Table() == store.Table
		isClaim := strings.Contains(nbdb.NameOf(row), "/claim/")
		if isEntryOfOther || (vpc == "gone" && !isClaim) {
			f.nbctl("destroy " + row.Table() + " " + row.ID())
		}
	}
	f.nbctl(`lsp-add z-05/web left -- set Logical_Switch_Port left external_ids:"ovn-vpc:owner"=default external_ids:"ovn-vpc:vpc"=a-gone`)
	f.nbctl("acl-add z-07/web to-lport 1 ip drop")
	findings := fmt.Sprint(f.requireSameAsOneSnapshot())
	f.Contains(findings, "VPC other")
	f.Contains(findings, "Peering gone/link")
	f.Contains(findings, "names no known resource")
}

func TestRepairOfBatchesReportsFailures(t *testing.T) {
	testflag.FullOnly(t)
	f := newCloudFixture(t)
	f.nbctl("ls-del a-00/web -- ls-del z-08/web")
	commits := 0
	report, err := f.beforeEachCommit(func(txn.Transaction) error {
		if commits++; commits > 1 {
			return errors.New("injected")
		}
		return nil
	}).Drift(f.ctx, model.AllVPCs, true, api.WaitNone)
	f.EqualError(err, "the change was only partly committed: injected")
	f.False(report.Repaired)
	f.Len(report.Result.VPCs, 2)

	// A blocked VPC does not stop the batches after it.
	f.nbctl("pg-del ovnvpc.v.l -- pg-add ovnvpc.v.l")
	f.ErrorAs(f.tryRepair(), new(*api.InvalidError))
	f.Contains(f.findings(), "ACL v/l")
	f.NotContains(f.findings(), "z-08")
}

// portRecorder finds the largest number of VPCs whose complete switch ports are in one reply.
type portRecorder struct {
	nbdb.Database
	maxVPCs *int
}

func (r portRecorder) Select(ctx context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	results, err := r.Database.Select(ctx, queries...)
	vpcs := map[string]bool{}
	for _, row := range slices.Concat(results...) {
		if port, ok := row.(*nbdb.LogicalSwitchPort); ok && port.Name != "" {
			vpcs[translate.ScopeOf(port)] = true
		}
	}
	delete(vpcs, model.SharedScope)
	*r.maxVPCs = max(*r.maxVPCs, len(vpcs))
	return results, err
}

func TestBatchesAreBoundedAndReportProgress(t *testing.T) {
	testflag.FullOnly(t)
	f := newCloudFixture(t)
	f.nbctl("ls-del a-00/web")
	var maxVPCs int
	f.NB = portRecorder{f.NB, &maxVPCs}
	var statuses []string
	f.ctx = progress.WithObserver(f.ctx, func(status string) { statuses = append(statuses, status) })
	_, err := f.InspectDrift(f.ctx, nil)
	f.NoError(err)
	f.True(f.repair())
	f.Positive(maxVPCs)
	f.LessOrEqual(maxVPCs, 16, "including the peers")
	f.Subset(statuses, []string{"checking for drift: 0 of 20 VPCs", "checking for drift: 16 of 20 VPCs"})
}
