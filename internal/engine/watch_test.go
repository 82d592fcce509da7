package engine_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// watcher is an engine.EventHandler that rebuilds the state from the events.
type watcher struct {
	f      *fixture
	mu     sync.Mutex
	state  map[model.ID]*api.Object
	events []string // "+" for created, "~" for changed or "-" for deleted, and the ID
	resets int
	lost   []error
}

func (w *watcher) Reset(all []api.Object) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resets++
	w.state = map[model.ID]*api.Object{}
	for _, o := range all {
		w.state[o.Resource.ID()] = &o
	}
}

func (w *watcher) Change(events []api.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := map[model.ID]bool{}
	for _, e := range events {
		id, sign := cmp.Or(e.After, e.Before).Resource.ID(), "~"
		if seen[id] || !reflect.DeepEqual(w.state[id], e.Before) {
			w.f.test.Errorf("the event for %s does not follow the previous one", id)
		}
		seen[id], w.state[id] = true, e.After
		if e.Before == nil {
			sign = "+"
		} else if e.After == nil {
			sign = "-"
			delete(w.state, id)
		}
		w.events = append(w.events, sign+id.String())
	}
}

func (w *watcher) Lost(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost = append(w.lost, err)
}

func (w *watcher) waitUntil(condition func() bool) {
	w.f.t.Helper()
	w.f.waitUntil(func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return condition()
	})
}

// catchUp waits until the watcher has the database's state, and returns the new events.
func (w *watcher) catchUp() (events []string) {
	w.f.t.Helper()
	want := map[model.ID]*api.Object{}
	for _, o := range w.f.uncached().list(api.Filter{}) {
		if o.Resource.Kind != model.KindAttachment && o.Resource.Kind != model.KindPeering {
			o.Status = nil
		}
		if !model.IsBuiltinACL(o.Resource.Metadata.Name) {
			want[o.Resource.ID()] = &o
		}
	}
	w.waitUntil(func() bool {
		events, w.events = append(events, w.events...), nil
		return reflect.DeepEqual(want, w.state)
	})
	return events
}

// startCache runs Watch until the test ends, and waits until the cache serves reads.
func (f *fixture) startCache() *watcher {
	f.Cache = &store.Cache{}
	w, done := &watcher{f: f}, make(chan error, 1)
	go func() { done <- f.Watch(f.ctx, w) }()
	f.test.Cleanup(func() { require.ErrorIs(f.test, <-done, context.Canceled) })
	f.waitUntil(func() bool { return f.Cache.Ready(f.ctx) })
	return w
}

func (f *fixture) uncached() *fixture {
	other := f.with(f.Options)
	other.Cache = nil
	return other
}

// runFromEachSource is run for an engine that reads with selects, and for one with a cache.
func (f *fixture) runFromEachSource(name, text string, test func(*testing.T, *fixture)) {
	f.run(name+"/select", text, test)
	f.run(name+"/cache", text, func(t *testing.T, f *fixture) {
		f.startCache()
		test(t, f)
	})
}

func TestWatchReportsEachChangeOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	w := f.startCache()
	for _, versions := range versionsOfEachKind {
		resource := put(versions[0]).ID.String()
		for i, change := range []action{applying(versions[0]), applying(versions[1]), deleting(resource)} {
			require.NoError(t, change(f))
			require.Equal(t, []string{"+~-"[i:i+1] + resource}, w.catchUp())
		}
	}

	other := f.newPeer()
	other.Owner = "other"
	other.apply(vpc("theirs", "10.9.0.0/16") + offering("theirs", ""))
	f.nbctl("set", "Logical_Router", "shop", "external_ids:note=1", "--", "lsp-add", "shop/app", "foreign")
	f.apply(attachment("a", "app"))
	require.Equal(t, []string{"+Attachment shop/a"}, w.catchUp())
	f.apply(attachment("a", "app", "addresses: [10.0.1.10]")) // replaces the port
	require.Equal(t, []string{"~Attachment shop/a"}, w.catchUp())
	require.Equal(t, 1, w.resets)
}

func TestWatchReportsTheNewMTUOfAttachments(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app"))
	w := f.startCache()
	f.edit(engine.Edit{ID: model.VPCID("shop"), Change: func(stored *model.Resource) (*model.Resource, error) {
		spec := *stored.Spec.(*model.VPCSpec)
		spec.MTU = 1400
		return stored.WithSpec(&spec), nil
	}})
	require.Equal(t, []string{"~VPC shop", "~Attachment shop/a"}, w.catchUp())
}

func TestWatchOfOneVPCFollowsItsPeers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpc("near", "10.8.0.0/16")+vpc("far", "10.9.0.0/16"))
	w := &watcher{f: f}
	done := make(chan error, 1)
	go func() { done <- f.WatchVPC(f.ctx, "shop", w) }()
	f.test.Cleanup(func() { require.ErrorIs(f.test, <-done, context.Canceled) })
	w.waitUntil(func() bool { return w.state[model.VPCID("shop")] != nil })

	const peering = "---\n{apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: link, vpc: %s}, spec: {peer: %s}}\n"
	waitForState := func(state model.PeeringState) {
		w.waitUntil(func() bool {
			o := w.state[model.ID{Kind: model.KindPeering, VPC: "shop", Name: "link"}]
			return o != nil && o.Status.(*model.PeeringStatus).State == state
		})
	}
	f.apply(fmt.Sprintf(peering, "shop", "near"))
	waitForState(model.PeeringPending)
	f.apply(fmt.Sprintf(peering, "near", "shop"))
	waitForState(model.PeeringActive)

	w.mu.Lock()
	defer w.mu.Unlock()
	require.NotContains(t, w.state, model.VPCID("far"))
	require.Empty(t, w.lost)
}

func TestWatchReportsManualChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpnGateway)
	w := f.startCache()
	requireEvent := func(sign string) {
		t.Helper()
		require.Equal(t, []string{sign + "Attachment shop/vpn"}, w.catchUp())
	}
	f.nbctl("set", "Logical_Switch_Port", "shop/vpn", "up=true")
	requireEvent("~")
	f.nbctl("lsp-del", "shop/vpn")
	requireEvent("~")
	f.repair()
	requireEvent("~")
	f.setEntry("record/Attachment/shop/vpn", "spec", "junk")
	requireEvent("-")
	f.with(engine.Options{OverwriteCorrupt: true}).apply(vpnGateway)
	requireEvent("+")
	f.destroyEntry("record/Attachment/shop/vpn")
	requireEvent("-")
}

func TestCacheShowsEveryEarlierCommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.startCache()
	peer := f.newPeer()
	for range 20 {
		peer.apply(vpnGateway)
		require.True(t, f.edit(remove("Attachment vpn")).Existed)
	}
	f.db.beforeSelect = func() { t.Error("a read bypassed the cache") }
	require.Empty(t, f.attachmentNames())
}

func TestWatchResetsAfterDatabaseIsReplaced(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app"))
	file := filepath.Join(f.sandbox.Dir(), "nb.db")
	backup, err := os.ReadFile(file)
	require.NoError(t, err)
	w := f.startCache()
	f.apply(attachment("b", "app"))
	w.catchUp()

	require.NoError(t, f.sandbox.Stop(f.ctx, "nb"))
	w.waitUntil(func() bool { return len(w.lost) > 1 })
	require.Error(t, errorOf(f.Get(f.ctx, api.Filter{})), "the cache must not serve stale data")
	require.NoError(t, os.WriteFile(file, backup, 0o600))
	require.NoError(t, f.sandbox.Start(f.ctx))
	w.waitUntil(func() bool { return w.resets == 2 })
	f.apply(attachment("c", "app"))
	require.Equal(t, []string{"+Attachment shop/c"}, w.catchUp())
	require.Equal(t, []string{"a", "c"}, f.attachmentNames())
	require.ErrorContains(t, w.lost[0], f.sandbox.NB())
}

func TestWatchSurvivesClusterFailover(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := connect(t, labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true, NBServers: 3}))
	f.apply(shop)
	w := f.startCache()
	for _, server := range []string{"nb1", "nb2", "nb3"} {
		require.NoError(t, f.sandbox.Stop(f.ctx, server))
		f.apply(attachment(server, "app"))
		w.catchUp()
		require.NoError(t, f.sandbox.Start(f.ctx))
	}
	require.Positive(t, f.NB.LeaderChanges())
}
