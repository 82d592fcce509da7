package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// loadVPC returns a set with a VPC and the given ACLs.
func (f *fixture) loadVPC(vpc string, acls ...string) *model.Set {
	documents := []string{fmt.Sprintf("{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %s}, spec: {cidrs: [10.0.0.0/16]}}", vpc)}
	for _, acl := range acls {
		documents = append(documents, fmt.Sprintf("{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: %s, vpc: %s}, spec: {}}", acl, vpc))
	}
	set := f.loadYAML(strings.Join(documents, "\n---\n"))
	require.Len(f.t, set.Resources, len(documents))
	return set
}

// applyAs stores a set without a server.
func (f *fixture) applyAs(manager string, set *model.Set) {
	f.t.Helper()
	_, err := engine.New(f.engine.NB, "default", manager).Apply(f.ctx, set, false, api.WaitNone)
	require.NoError(f.t, err)
}

// listACLs returns the names of a VPC's ACLs, without the built-in ones.
func (f *fixture) listACLs(vpc string) (names []string) {
	f.t.Helper()
	objects, err := f.engine.Get(f.ctx, api.Filter{Kind: model.KindACL, VPC: vpc})
	require.NoError(f.t, err)
	for _, o := range objects {
		if name := o.Resource.Metadata.Name; !model.IsBuiltinACL(name) {
			names = append(names, name)
		}
	}
	return names
}

func aclID(vpc, name string) model.ID { return model.ID{Kind: model.KindACL, VPC: vpc, Name: name} }

func describeChanges(changes []api.ResourceChange) (lines []string) {
	for _, change := range changes {
		lines = append(lines, fmt.Sprint(change.Action, " ", change.ID()))
	}
	return lines
}

func TestCreateOnlyApplyRejectsExistingResources(t *testing.T) {
	f := newFixture(t)
	c := f.newClient().With(api.ChangeOptions{CreateOnly: true})
	_, err := c.Plan(f.ctx, f.loadVPC("shop", "first"), false)
	require.NoError(t, err)
	_, err = c.Apply(f.ctx, f.loadVPC("shop", "first"), false, api.WaitNone)
	require.NoError(t, err)

	for _, acl := range []string{"first", "second"} {
		_, err = c.Plan(f.ctx, f.loadVPC("shop", acl), false)
		assert.True(t, client.IsAlreadyExists(err), "plan with %s: %v", acl, err)
		_, err = c.Apply(f.ctx, f.loadVPC("shop", acl), false, api.WaitNone)
		assert.True(t, client.IsAlreadyExists(err), "apply with %s: %v", acl, err)
		assert.ErrorContains(t, err, "VPC shop already exists")
	}
	assert.Equal(t, []string{"first"}, f.listACLs("shop"))
}

// racingDatabase lets another writer go first, just before the first commit.
type racingDatabase struct {
	*nbdb.Client
	runOtherWriter func()
}

func (d *racingDatabase) Commit(ctx context.Context, transaction txn.Transaction, bump bool) (int, error) {
	d.runOtherWriter()
	return d.Client.Commit(ctx, transaction, bump)
}

func TestConcurrentCreateOnlyAppliesHaveOneWinner(t *testing.T) {
	f := newFixture(t)
	options := api.ChangeOptions{CreateOnly: true}
	winner, winningSet := f.newClient().With(options), f.loadVPC("shop", "winner")

	// The loser has found no VPC when the winner creates it.
	database := &racingDatabase{Client: f.engine.NB.(*nbdb.Client), runOtherWriter: sync.OnceFunc(func() {
		_, err := winner.Apply(f.ctx, winningSet, false, api.WaitNone)
		assert.NoError(t, err)
	})}
	racing := &fixture{t, f.ctx, engine.New(database, "default", "robot")}
	_, err := racing.newClient().With(options).Apply(f.ctx, f.loadVPC("shop", "loser"), false, api.WaitNone)

	assert.True(t, client.IsAlreadyExists(err), "%v", err)
	assert.Equal(t, []string{"winner"}, f.listACLs("shop"))
}

func TestPartlyCommittedApplyReportsUnconfirmedChanges(t *testing.T) {
	f := newFixture(t)
	f.applyAs("robot", f.loadVPC("shop", "old"))
	set := f.loadVPC("lab", "new")
	set.Resources = append(set.Resources, f.loadVPC("shop", "new").Resources...)
	other, otherSet := f.newClientWithOptions(client.Options{ConfirmWithin: time.Minute}), f.loadVPC("shop", "other")

	// A provisional change of "shop" blocks the second transaction.
	database := &racingDatabase{Client: f.engine.NB.(*nbdb.Client), runOtherWriter: sync.OnceFunc(func() {
		_, err := other.Apply(f.ctx, otherSet, false, api.WaitNone)
		assert.NoError(t, err)
	})}
	racing := &fixture{t, f.ctx, engine.New(database, "default", "robot")}
	result, err := racing.newClientWithOptions(client.Options{ConfirmWithin: time.Minute}).Apply(f.ctx, set, false, api.WaitNone)

	require.ErrorContains(t, err, "VPC shop: revision 2 by robot awaits confirmation")
	require.Len(t, result.Unconfirmed, 1)
	assert.Equal(t, "lab", result.Unconfirmed[0].VPC)
}

func TestApplyDeletesListedResourcesInOneTransaction(t *testing.T) {
	f := newFixture(t)
	f.applyAs("other", f.loadVPC("shop", "kept", "old"))
	old := aclID("shop", "old")
	c := f.newClient().With(api.ChangeOptions{Delete: []model.ID{old, aclID("shop", "missing"), old}})
	set := f.loadVPC("shop", "new")
	want := []string{"create ACL shop/new", "delete ACL shop/old"}

	plan, err := c.Plan(f.ctx, set, false)
	require.NoError(t, err)
	require.Len(t, plan.VPCs, 1)
	assert.ElementsMatch(t, want, describeChanges(plan.VPCs[0].Changes))
	assert.Equal(t, []string{"kept", "old"}, f.listACLs("shop"))

	result, err := c.Apply(f.ctx, set, false, api.WaitNone)
	require.NoError(t, err)
	require.Len(t, result.VPCs, 1)
	assert.ElementsMatch(t, want, describeChanges(result.VPCs[0].Changes))
	assert.Equal(t, 1, result.VPCs[0].Committed)
	assert.Equal(t, []string{"kept", "new"}, f.listACLs("shop"))
	history, err := c.History(f.ctx, "shop")
	require.NoError(t, err)
	assert.Len(t, history.Entries, 2)

	result, err = c.Apply(f.ctx, set, false, api.WaitNone)
	require.NoError(t, err)
	assert.False(t, result.Changed())
}

func TestApplyCombinesDeleteWithPrune(t *testing.T) {
	f := newFixture(t)
	f.applyAs("robot", f.loadVPC("shop", "own-listed", "own-unlisted"))
	f.applyAs("other", f.loadVPC("shop", "other-listed", "other-unlisted"))
	c := f.newClient().With(api.ChangeOptions{Delete: []model.ID{aclID("shop", "own-listed"), aclID("shop", "other-listed")}})

	result, err := c.Apply(f.ctx, f.loadVPC("shop"), true, api.WaitNone)
	require.NoError(t, err)
	require.Len(t, result.VPCs, 1)
	assert.ElementsMatch(t, []string{"delete ACL shop/own-listed", "delete ACL shop/own-unlisted", "delete ACL shop/other-listed"},
		describeChanges(result.VPCs[0].Changes))
	assert.Equal(t, []string{"other-unlisted"}, f.listACLs("shop"))
}

func TestApplyRejectsInvalidDeletions(t *testing.T) {
	f := newFixture(t)
	f.applyAs("robot", f.loadVPC("shop", "web"))
	f.applyAs("robot", f.loadVPC("bank", "web"))
	c, set := f.newClient(), f.loadVPC("shop", "web", "new")
	for id, want := range map[model.ID]string{
		aclID("bank", "web"):                              "is not in a VPC of the applied resources",
		aclID("shop", "web"):                              "is both applied and deleted",
		{Kind: model.KindVPC, Name: "bank"}:               "must be KIND/VPC/NAME",
		{Kind: model.KindExternalNetwork, Name: "uplink"}: "must be KIND/VPC/NAME",
	} {
		deleting := c.With(api.ChangeOptions{Delete: []model.ID{id}})
		_, err := deleting.Plan(f.ctx, set, false)
		assert.ErrorContains(t, err, want, id)
		_, err = deleting.Apply(f.ctx, set, false, api.WaitNone)
		assert.ErrorContains(t, err, want, id)
	}
	assert.Equal(t, []string{"web"}, f.listACLs("shop"))
	assert.Equal(t, []string{"web"}, f.listACLs("bank"))
}
