package client_test

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// runServer returns a server that monitors the database until the test ends.
func (f *fixture) runServer() http.Handler {
	s := f.newServer()
	ctx, cancel := context.WithCancel(f.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Run(ctx); err != nil && ctx.Err() == nil {
			f.t.Error(err)
		}
	}()
	f.t.Cleanup(func() { cancel(); <-done })
	return s
}

func TestWatchResumesOnSameServerAndResetsOnAnother(t *testing.T) {
	f := newFixture(t)
	_, err := f.engine.Apply(f.ctx, f.loadFiles("../../examples/three-tier"), false, api.WaitNone)
	require.NoError(t, err)
	var current atomic.Value
	current.Store(f.runServer())
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().(http.Handler).ServeHTTP(w, r) }))
	defer web.Close()
	c, err := client.New(client.Options{URL: web.URL})
	require.NoError(t, err)
	defer c.Close()

	next, stop := iter.Pull2(c.Watch(f.ctx, client.WatchOptions{Filter: api.Filter{Kind: model.KindAttachment, VPC: "shop", Tier: "web"}}))
	defer stop()
	expectEvent := func(kind client.EventType, name string) client.Event {
		t.Helper()
		e, err, ok := next()
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, kind, e.Type)
		if name != "" {
			require.Equal(t, model.ID{Kind: model.KindAttachment, VPC: "shop", Name: name}, e.Object.Resource.ID())
			require.NotEmpty(t, e.Object.Status.(*model.AttachmentStatus).Addresses)
		}
		return e
	}
	attach := func(name, tier string) {
		set := f.loadYAML("apiVersion: ovn-vpc/v1\nkind: Attachment\nmetadata: {name: " + name + ", vpc: shop}\nspec: {tier: " + tier + "}\n")
		_, err := f.engine.Apply(f.ctx, set, false, api.WaitNone)
		require.NoError(t, err)
	}
	expectEvent(client.Added, "web-1")
	expectEvent(client.Added, "web-2")
	require.NotEmpty(t, expectEvent(client.Synced, "").ID)
	attach("elsewhere", "db")
	attach("web-3", "web")
	seen := expectEvent(client.Added, "web-3")

	web.CloseClientConnections()
	attach("web-4", "web")
	expectEvent(client.Added, "web-4")
	_, err = c.DeleteOne(f.ctx, model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "web-3"}, client.WriteOptions{})
	require.NoError(t, err)
	expectEvent(client.Deleted, "web-3")

	for e, err := range c.Watch(f.ctx, client.WatchOptions{Filter: api.Filter{VPC: "shop", Tier: "web"}, LastEventID: seen.ID}) {
		require.NoError(t, err)
		require.Equal(t, client.Added, e.Type, "first event after LastEventID")
		require.Equal(t, "web-4", e.Object.Resource.Metadata.Name)
		break
	}

	current.Store(f.runServer())
	web.CloseClientConnections()
	require.NotEmpty(t, expectEvent(client.Reset, "").Reason)
	expectEvent(client.Added, "web-1")
	expectEvent(client.Added, "web-2")
	expectEvent(client.Added, "web-4")
	expectEvent(client.Synced, "")
}
