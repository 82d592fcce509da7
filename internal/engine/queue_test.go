package engine_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

type outcome struct {
	engine.Edited
	err error
}

// submit starts an edit, and returns a function that waits for its outcome.
func (f *fixture) submit(ctx context.Context, edit engine.Edit) func() outcome {
	done := make(chan outcome, 1)
	go func() {
		edited, err := f.Edit(ctx, edit)
		done <- outcome{edited, err}
	}()
	return sync.OnceValue(func() outcome { return <-done })
}

// blockQueue occupies the worker for resources like id until release is called.
func (f *fixture) blockQueue(id model.ID) (release func()) {
	var started atomic.Bool
	blocked, release := context.WithCancel(f.ctx)
	f.submit(f.ctx, engine.Edit{ID: id, Change: func(stored *model.Resource) (*model.Resource, error) {
		started.Store(true)
		<-blocked.Done()
		return stored, nil
	}})
	f.waitUntil(started.Load)
	return release
}

// enqueue submits an edit to a blocked queue, and waits until it is queued.
func (f *fixture) enqueue(ctx context.Context, edit engine.Edit) func() outcome {
	before := f.QueuedEdits()
	wait := f.submit(ctx, edit)
	f.waitUntil(func() bool { return f.QueuedEdits() > before })
	return wait
}

// editTogether queues the edits in order before any of them runs.
func (f *fixture) editTogether(edits ...engine.Edit) (outcomes []outcome) {
	release := f.blockQueue(edits[0].ID)
	var waits []func() outcome
	for _, edit := range edits {
		waits = append(waits, f.enqueue(f.ctx, edit))
	}
	release()
	for _, wait := range waits {
		outcomes = append(outcomes, wait())
	}
	return outcomes
}

func createAttachments(tier string, count int) (edits []engine.Edit) {
	for i := range count {
		edits = append(edits, create(attachment(fmt.Sprint(tier, count-i), tier)))
	}
	return edits
}

func TestQueueBatchesAttachments(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	observer := &recordingObserver{}
	f.Observer = observer
	f.intercept()
	edits := createAttachments("app", 70)
	for i, o := range f.editTogether(edits...) {
		require.NoError(t, o.err)
		require.Equal(t, f.get(edits[i].ID), o.Object)
		require.Equal(t, []string{"create " + edits[i].ID.String()}, changesOf(o.Result))
	}
	require.EqualValues(t, 2, f.db.sent.Load())
	require.Equal(t, []int{1, 64, 6}, observer.batches)
	f.requireConsistent()
}

func TestQueueKeepsOrderWithoutConflicts(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	a := attachment("a", "app")
	for _, edits := range [][]engine.Edit{
		{create(a), remove("Attachment a"), create(a), put(attachment("a", "app", "hostname: last"))},
		{create(acl("l")), create(webTier), appendRule("l", "tiers: [web]"), appendRule("l", "protocol: udp")},
	} {
		f.intercept()
		for _, o := range f.editTogether(edits...) {
			require.NoError(t, o.err)
		}
		require.EqualValues(t, len(edits), f.db.sent.Load())
	}
	require.Equal(t, "last", f.attachment("a").Hostname)
	require.Equal(t, []string{"web"}, f.rules("l")[0].Tiers)
}

func TestBlockedQueueDelaysNoOtherVPCOrLifecycle(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpc("lab", "10.0.0.0/8"))
	release := f.blockQueue(id("ACL app"))
	wait := f.enqueue(f.ctx, create(webTier))
	f.edit(create(acl("lab/l")))
	f.edit(create(attachment("a", "app")))
	require.Equal(t, 1, f.QueuedEdits())
	release()
	require.NoError(t, wait().err)
}

func TestInvalidEditFailsAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+expectServed+attachment("old", "db", "addresses: [10.0.2.9]"))
	f.nbctl("ls-add", "foreign", "--", "lsp-add", "foreign", "theirs")
	for message, edit := range map[string]engine.Edit{
		"precondition":        create(attachment("old", "db")),
		"nowhere":             create(attachment("bad", "nowhere")),
		"Attachment shop/old": create(attachment("bad", "db", "addresses: [10.0.2.9]")),
		"another tool":        create(attachment("bad", "db", "interfaceID: theirs")),
		"is outside":          put(attachment("old", "app", "addresses: [10.0.2.9]")),
		"will not hold":       create(vpnGateway),
		"returned Attachment": {ID: id("Attachment bad"), Change: put(attachment("other", "db")).Change},
	} {
		outcomes := f.editTogether(create(attachment("a", "app")), edit, create(attachment("b", "app")))
		require.NoError(t, errors.Join(outcomes[0].err, outcomes[2].err), message)
		require.ErrorContains(t, outcomes[1].err, message)
		require.Empty(t, outcomes[1].Result.VPCs)
		require.Equal(t, []string{"a", "b", "old"}, f.attachmentNames())
		f.delete("Attachment a", "Attachment b")
	}
	f.requireConsistent()
}

func TestEditThatNeedsNewerSchemaFailsAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	unsupported := &nbdb.FeatureError{Table: nbdb.LogicalSwitchPortTable}
	f.intercept(failWith(unsupported), pass, failWith(unsupported))
	outcomes := f.editTogether(createAttachments("app", 3)...)
	require.NoError(t, errors.Join(outcomes[0].err, outcomes[2].err))
	require.ErrorIs(t, outcomes[1].err, unsupported)
}

func TestEarlierEditsWin(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+tier("small", "10.0.5.0/29"))
	claim := func(name, addresses string) engine.Edit {
		return create(attachment(name, "app", "addresses: ["+addresses+"]"))
	}
	outcomes := f.editTogether(claim("z", "10.0.1.9"), claim("a", "10.0.1.9, 10.0.1.10"), claim("b", "10.0.1.10"))
	requireCode(t, outcomes[1].err, diag.CodeTaken, "10.0.1.9")
	require.Equal(t, []string{"b", "z"}, f.attachmentNames())

	f.apply(offering("o", "attachments: 12") + shopWith("offering: o"))
	for _, c := range []struct{ tier, message string }{{"small", "no free address"}, {"db", "permits 12"}} {
		for i, o := range f.editTogether(createAttachments(c.tier, 8)...) {
			if i < 5 {
				require.NoError(t, o.err)
			} else {
				requireCode(t, o.err, diag.CodeLimit, c.message)
			}
		}
	}
	f.requireConsistent()
}

func TestQueuedEditsKeepTheirOptions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+expectServed)
	release := f.blockQueue(id("Attachment a"))
	overriding := f.with(engine.Options{OverrideExpectations: true}).enqueue(f.ctx, create(attachment("a", "app")))
	violating := f.enqueue(f.ctx, create(vpnGateway))
	other := f.with(engine.Options{Manager: "other"}).enqueue(f.ctx, create(attachment("b", "app")))
	last := f.enqueue(f.ctx, create(attachment("c", "app")))
	release()
	require.NoError(t, errors.Join(overriding().err, other().err, last().err))
	requireCode(t, violating().err, diag.CodeExpectation)
	require.Equal(t, "other", other().Object.Resource.Manager)
	require.Equal(t, "cli", last().Object.Resource.Manager)
}

func TestCancelledEditFailsAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	release := f.blockQueue(id("Attachment a"))
	early, cancelEarly := context.WithCancel(f.ctx)
	late, cancelLate := context.WithCancel(f.ctx)
	defer cancelLate()
	inFlight := f.enqueue(late, create(attachment("in-flight", "app")))
	queued := f.enqueue(early, create(attachment("queued", "app")))
	other := f.enqueue(f.ctx, create(attachment("other", "app")))
	cancelEarly()
	require.ErrorIs(t, queued().err, context.Canceled)
	require.False(t, hasErrorType[*nbdb.UnknownOutcomeError](queued().err))

	f.intercept(func(commit func() error) error {
		cancelLate()
		inFlight()
		return commit()
	})
	release()
	require.NoError(t, other().err)
	requireError[*nbdb.UnknownOutcomeError](t, inFlight().err)
	require.Equal(t, []string{"in-flight", "other"}, f.attachmentNames())
}

func TestQueueSurvivesPanic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	r := f.recordPanics()
	f.intercept(func(func() error) error { panic("injected") })
	for _, o := range f.editTogether(createAttachments("app", 2)...) {
		require.ErrorContains(t, o.err, "internal error: injected")
	}
	r.Require(t, panics.Edit, 1, "TestQueueSurvivesPanic")
	f.edit(create(attachment("a", "app")))
}

func TestBatchCommitsOnceAfterLostReply(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, loss := range map[string]hook{
		"request":                   loseRequest,
		"reply":                     loseReply,
		"reply, one member deleted": f.followWith(loseReply, deleting("Attachment app1")),
	} {
		f.runFromEachSource(name, shop, func(t *testing.T, f *fixture) {
			f.intercept(loss)
			for _, o := range f.editTogether(createAttachments("app", 3)...) {
				require.NoError(t, o.err)
				require.False(t, o.Existed)
				require.Len(t, changesOf(o.Result), 1)
			}
			require.EqualValues(t, 1, f.db.committed.Load())
			f.requireConsistent()
		})
	}
}

func TestTwoQueuesReportTheAddressesTheyStore(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("web", "10.0.0.0/22, fd00::/64"))
	writers := []*fixture{f.newPeer(), f.newPeer()}
	writers[0].startCache()
	var waits []func() outcome
	for i, edit := range createAttachments("web", 300) {
		waits = append(waits, writers[i%2].submit(f.ctx, edit))
	}
	var reported []*model.Resource
	for _, wait := range waits {
		require.NoError(t, wait().err)
		reported = append(reported, wait().Object.Resource)
	}
	require.Equal(t, model.Sort(reported), f.export()[2:])
	f.requireConsistent()
}
