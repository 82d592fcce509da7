package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

func TestClientHistoryMatchesTheEngine(t *testing.T) {
	f := newFixture(t)
	now := time.Now()
	f.engine.Now = func() time.Time { return now }
	f.engine.Rand = func() uint64 { return 7 }
	c, e, ctx := f.newClient(), f.engine, f.ctx
	set := f.loadFiles("../../examples/three-tier")
	vpc := set.VPCs()[0]
	_, err := c.Apply(ctx, set, false, api.WaitNone)
	require.NoError(t, err)
	_, err = c.Tiers().Patch(ctx, vpc, "web", map[string]any{"spec": map[string]any{"acl": "default-deny"}}, client.WriteOptions{})
	require.NoError(t, err)
	for _, name := range []string{vpc, "nosuch"} {
		sameAs(t, func() (*api.History, error) { return e.History(ctx, name) })(c.History(ctx, name))
		sameAs(t, func() (*api.Unconfirmed, error) { return e.Confirm(ctx, name) })(c.Confirm(ctx, name))
		for _, o := range []api.RollbackOptions{{}, {To: 1}, {To: 9}, {To: 1, Cascade: true}} {
			sameAs(t, func() (*api.Plan, error) { return e.PlanRollback(ctx, name, o) })(c.PlanRollback(ctx, name, o))
		}
	}
	sameAs(t, func() (*api.Result, error) {
		return e.Rollback(ctx, vpc, api.RollbackOptions{Unconfirmed: 2}, api.WaitNone)
	})(c.Rollback(ctx, vpc, api.RollbackOptions{Unconfirmed: 2}, api.WaitNone))
	for _, number := range []int{1, 2, 3} {
		sameAs(t, func() ([]model.Document, error) { return toDocuments(e.HistoryState(ctx, vpc, number)) })(
			toDocuments(c.HistoryState(ctx, vpc, number)))
	}
	_, err = c.With(api.ChangeOptions{Openings: &[]api.Opening{}}).Rollback(ctx, vpc, api.RollbackOptions{}, api.WaitNone)
	require.ErrorContains(t, err, "the plan opens")
	done, err := c.Rollback(ctx, vpc, api.RollbackOptions{}, api.WaitNone)
	require.NoError(t, err)
	require.True(t, done.Changed())
}

func toDocuments(resources []*model.Resource, err error) ([]model.Document, error) {
	var out []model.Document
	for _, r := range resources {
		out = append(out, model.NewDocument(r))
	}
	return out, err
}

func TestUnconfirmedChangeBlocksWritesUntilConfirmed(t *testing.T) {
	f := newFixture(t)
	c, ctx := f.newClientWithOptions(client.Options{ConfirmWithin: time.Minute}), f.ctx
	set := f.loadFiles("../../examples/three-tier")
	vpc := set.VPCs()[0]
	r, err := c.Apply(ctx, set, false, api.WaitNone)
	require.NoError(t, err)
	require.Len(t, r.Unconfirmed, 1)
	h, err := c.History(ctx, vpc)
	require.NoError(t, err)
	require.Equal(t, r.Unconfirmed[0].ID, h.Unconfirmed.ID)
	var conflict *api.ConflictError
	_, err = c.Tiers().Patch(ctx, vpc, "web", map[string]any{"spec": map[string]any{"acl": "default-deny"}}, client.WriteOptions{})
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, api.ConflictUnconfirmed, conflict.Reason)
	u, err := c.Confirm(ctx, vpc)
	require.NoError(t, err)
	require.Equal(t, r.Unconfirmed[0].ID, u.ID)
	_, err = c.Confirm(ctx, vpc)
	require.ErrorAs(t, err, &conflict)
	_, err = c.Tiers().Patch(ctx, vpc, "web", map[string]any{"spec": map[string]any{"acl": "default-deny"}}, client.WriteOptions{})
	require.NoError(t, err)
}
