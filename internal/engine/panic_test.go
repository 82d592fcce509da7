package engine_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func (f *fixture) recordPanics() *panictest.Recorder {
	r := panictest.NewRecorder()
	f.Panics = r.Panics
	f.Log = r.Log
	return r
}

// runInBackground calls run until the test ends.
func (f *fixture) runInBackground(run func(context.Context)) {
	ctx, stop := context.WithCancel(f.ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	f.test.Cleanup(func() {
		stop()
		running.Wait()
	})
}

func TestPanicInARollbackDoesNotDelayOtherVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.applyProvisional(leakyACL)
	f.applyProvisional(vpc("lab", "10.0.0.0/8"))
	server := f.newPeer()
	server.passDeadline()
	r := server.recordPanics()
	explode := func(func() error) error { panic("a defect") }
	server.intercept(explode, explode)

	server.RunExpiryRound(f.ctx)
	r.Require(t, panics.Expiry, 2, "rollBackUnconfirmed")

	server.RunExpiryRound(f.ctx)
	require.Nil(t, f.history().Unconfirmed)
}

// channelHandler is an engine.EventHandler that reports its calls.
type channelHandler struct {
	resets chan []api.Object
	losses chan error
	change func()
}

func newChannelHandler(change func()) *channelHandler {
	return &channelHandler{resets: make(chan []api.Object, 10), losses: make(chan error, 10), change: change}
}

func (h *channelHandler) Reset(all []api.Object) { h.resets <- all }
func (h *channelHandler) Change([]api.Event)     { h.change() }
func (h *channelHandler) Lost(err error)         { h.losses <- err }

func receive[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(testflag.Scale(time.Minute)):
		t.Fatal("the handler was not called")
	}
	return value
}

func TestWatchReloadsAfterAPanic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	server := f.newPeer()
	r := server.recordPanics()
	h := newChannelHandler(func() { panic("a defect") })
	f.runInBackground(func(ctx context.Context) { _ = server.Watch(ctx, h) })
	before := receive(t, h.resets)

	f.apply(acl("other"))
	require.ErrorContains(t, receive(t, h.losses), "internal error: a defect")
	require.Len(t, receive(t, h.resets), len(before)+1)
	r.Require(t, panics.Watch, 1, "channelHandler).Change")
}

func TestWatchOmitsAStatusThatPanics(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.edit(create(attachment("a", "app")))
	server := f.newPeer()
	r := server.recordPanics()
	id := model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "a"}
	object, err := server.ReadWatchedObject(f.ctx, id, func() { server.db.Database = nil })
	require.NoError(t, err)
	require.Equal(t, id, object.Resource.ID())
	require.Nil(t, object.Status)
	r.Require(t, panics.Watch, 1, "readStates")
}
