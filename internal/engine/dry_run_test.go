package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

func (f *fixture) dryRun() *fixture {
	return f.with(engine.Options{ChangeOptions: api.ChangeOptions{DryRun: true}})
}

// approve returns an engine that is bound to the plan of a dry run.
func (f *fixture) approve(planned *api.Result, err error) *fixture {
	require.NoError(f.t, err)
	require.NotEmpty(f.t, planned.PlanDigest)
	return f.with(engine.Options{ChangeOptions: api.ChangeOptions{PlanDigest: planned.PlanDigest}})
}

func TestDryRunIsNotBatchedWithRealEdits(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	release := f.blockQueue(id("Attachment a"))
	waits := []func() outcome{
		f.enqueue(f.ctx, create(attachment("a", "app"))),
		f.dryRun().enqueue(f.ctx, create(attachment("b", "app"))),
		f.enqueue(f.ctx, create(attachment("c", "app"))),
	}
	release()
	for i, wait := range waits {
		require.NoError(t, wait().err)
		require.Equal(t, i == 1, wait().Result.DryRun)
	}
	require.Equal(t, []string{"a", "c"}, f.attachmentNames())
}

func TestDryRunLeavesUnconfirmedChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	u := f.applyProvisional(webTier)
	f.intercept()
	require.NoError(t, confirm(f.dryRun()))
	requireError[*api.ConflictError](t, f.dryRun().tryApply(acl("other")), "awaits confirmation")
	f.passDeadline()
	require.Contains(t, f.dryRun().apply(acl("other")).Diagnostics.String(), "it will be rolled back first")
	requireError[*api.ConflictError](t, confirm(f.dryRun()), "would be rolled back")
	require.Zero(t, f.db.sent.Load())
	require.Equal(t, u, f.history().Unconfirmed)
}

func TestApprovedPruneDeletesNothingElse(t *testing.T) {
	t.Parallel()
	// Each VPC has a transaction of its own, and "lab" is first.
	withTier := func(name string) string { return labVPC + tier("lab/"+name, "10.0.9.0/24") + shopWithTier(name) }
	f := newFixture(t, withTier("old"))
	renamed := shopWithTier("new")
	addLate := func(peer *fixture) error { return peer.with(f.Options).tryApply(acl("late")) } // as the same manager
	approved := f.approve(f.dryRun().Apply(f.ctx, load(renamed), true, api.WaitNone))
	f.intercept(f.preempt(addLate))
	requireError[*api.ConflictError](t, approved.tryPrune(renamed), "changed since the plan was shown")
	f.delete("ACL late")

	approved = f.approve(f.dryRun().Apply(f.ctx, load(withTier("new")), true, api.WaitNone))
	f.intercept(pass, failWith(errConflict)) // the retry plans only the second transaction
	require.NoError(t, approved.tryPrune(withTier("new")))

	approved = f.approve(f.dryRun().Apply(f.ctx, load(withTier("old")), true, api.WaitNone))
	f.intercept(pass, f.preempt(addLate))
	requireError[*api.ConflictError](t, approved.tryPrune(withTier("old")), "only partly committed")
	f.get(id("ACL late"))
}

func TestApprovedRollbackUndoesNothingElse(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	for _, o := range []api.RollbackOptions{{}, {To: 1}} {
		f.apply(acl("db", "protocol: udp"))
		approved := f.approve(f.dryRun().Rollback(f.ctx, "shop", o, api.WaitNone))
		f.apply(acl("db", "protocol: sctp"))
		requireError[*api.ConflictError](t, approved.tryRollback(o), "changed since the plan was shown")
		require.NoError(t, f.approve(f.dryRun().Rollback(f.ctx, "shop", o, api.WaitNone)).tryRollback(o))
	}
}

func TestReportedTrafficAddsNoPreconditions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+document("SecurityGroup g")+attachment("first", "app"))
	f.intercept(f.preempt(applying(attachment("a", "app", "securityGroups: [g]"))))
	f.Report = true
	result := f.apply(acl("db", "protocol: udp"))
	require.EqualValues(t, 1, f.db.sent.Load())
	require.NotEmpty(t, result.VPCs[0].Reach.Opens)
}

func TestTrafficIsReportedOnRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+document("SecurityGroup g"))
	require.NotEmpty(t, f.apply(attachment("first", "app")).Impacts(), "the tier's first guest without groups")
	require.Empty(t, f.apply(attachment("second", "app")).Impacts())

	member := attachment("member", "app", "securityGroups: [g]")
	require.NotEmpty(t, f.dryRun().apply(member).Impacts()[0].Reach.Opens)
	require.Equal(t, []api.Impact{{VPC: "shop", ReachSkipped: "no report was requested (set report=true)"}}, f.apply(member).Impacts())

	f.Report = true
	deleted, err := f.Delete(f.ctx, []model.ID{id("Attachment member")}, false, api.WaitNone)
	require.NoError(t, err)
	require.NotEmpty(t, deleted.Impacts()[0].Reach.Closes)
	require.NotEmpty(t, f.apply(member).Impacts()[0].Reach.Opens)
}

func TestProtectedVPCCannotBeDeleted(t *testing.T) {
	t.Parallel()
	lab := func(protection string) string {
		return vpc("lab", "10.0.0.0/8", "offering: small", "deletionProtection: "+protection)
	}
	f := newFixture(t, offering("small", ""))
	f.provisional().requireRejected(lab("true"), "would prevent the rollback")
	f.apply(lab("false"))
	f.intercept(f.preempt(applying(lab("true"))))
	for _, err := range []error{
		f.tryDelete("VPC lab"), f.tryCascade("VPC lab"), f.tryCascade("VPCOffering small"), editing(remove("VPC lab"))(f),
	} {
		requireCode(t, err, diag.CodeInUse, "protected from deletion")
	}
	f.apply(lab("false"))
	f.delete("VPCOffering small")
	f.requireEmpty()
}
