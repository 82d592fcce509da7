package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

var dbACL = model.ID{Kind: model.KindACL, VPC: "shop", Name: "db"}

// sshRule returns a TCP rule with all optional fields set.
func sshRule(number int) model.Rule {
	return model.Rule{Number: number, Action: model.Reject, Direction: model.Egress, Protocol: model.ProtoTCP,
		Ports: []model.PortRange{{First: 22, Last: 23}},
		CIDRs: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, Tiers: []string{"app"}, Log: "info", Description: "non-ASCII: \u00e4"}
}

// storedRules reads an ACL's rules directly from the engine.
func (f *fixture) storedRules(id model.ID) []model.Rule {
	f.t.Helper()
	found, err := f.engine.Get(f.ctx, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	require.NoError(f.t, err)
	require.Len(f.t, found, 1)
	return found[0].Resource.Spec.(*model.ACLSpec).Rules
}

func TestRuleLifecycleAcrossServers(t *testing.T) {
	f := newFixture(t)
	clientA, clientB, ctx := f.newClient(), f.newClient(), f.ctx
	_, err := clientA.Apply(ctx, f.loadFiles("../../examples/three-tier/"), false, api.WaitNone)
	require.NoError(t, err)
	before := f.storedRules(dbACL)
	last := before[len(before)-1].Number

	created, err := clientA.With(api.ChangeOptions{Report: true}).AddRule(ctx, dbACL, sshRule(0), api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, sshRule(last+1), created.Rule)
	require.True(t, created.Created)
	require.NotNil(t, created.Impacts[0].Reach)
	put, err := clientB.PutRule(ctx, dbACL, sshRule(last+7), api.WaitNone)
	require.NoError(t, err)
	require.True(t, put.Created)
	require.Equal(t, append(before, sshRule(last+1), sshRule(last+7)), f.storedRules(dbACL))
	waitCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	replaced, err := clientA.PutRule(waitCtx, dbACL, sshRule(last+7), api.WaitHV)
	require.NoError(t, err)
	require.False(t, replaced.Created)
	require.Equal(t, api.WaitHV, replaced.Pending.For, "the change cannot propagate without ovn-northd")

	var httpErr *client.Error
	_, err = clientB.AddRule(ctx, dbACL, sshRule(last+7), api.WaitNone)
	require.ErrorAs(t, err, &httpErr)
	require.Equal(t, 409, httpErr.Status)
	require.Equal(t, "urn:ovn-vpc:problem:exists", httpErr.Type)
	invalidRule := sshRule(0)
	invalidRule.Tiers = []string{"nosuch"}
	var invalid *api.InvalidError
	_, err = clientB.AddRule(ctx, dbACL, invalidRule, api.WaitNone)
	require.ErrorAs(t, err, &invalid)
	require.ErrorContains(t, err, "Tier shop/nosuch not found")
	var notFound *api.NotFoundError
	_, err = clientB.AddRule(ctx, model.ID{Kind: model.KindACL, VPC: "shop", Name: "nosuch"}, sshRule(0), api.WaitNone)
	require.ErrorAs(t, err, &notFound)

	for _, number := range []int{last + 1, last + 7} {
		done, err := clientB.DeleteRule(ctx, dbACL, number, api.WaitNone)
		require.NoError(t, err)
		require.True(t, done.Changed())
		_, err = clientA.DeleteRule(ctx, dbACL, number, api.WaitNone)
		require.True(t, client.IsNotFound(err), err)
	}
	require.Equal(t, before, f.storedRules(dbACL))
	drift, err := clientA.Drift(ctx, "", false, api.WaitNone)
	require.NoError(t, err)
	require.Empty(t, drift.Findings)
}

// dropFirstResponse executes every request, but drops the response to the first write for each
// method and path.
func dropFirstResponse(next http.Handler) http.Handler {
	var mu sync.Mutex
	seen := map[string]bool{}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		call := r.Method + " " + r.URL.Path
		first := !seen[call]
		seen[call] = true
		mu.Unlock()
		if first && r.Method != http.MethodGet {
			next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		next.ServeHTTP(w, r)
	})
}

// PutRule and DeleteRule are retried. AddRule is not, because it would add the rule twice.
func TestRuleEditsApplyOnceAfterLostResponse(t *testing.T) {
	f := newFixture(t)
	c, ctx := f.newProxiedClient(client.Options{}, dropFirstResponse), f.ctx
	_, err := f.engine.Apply(ctx, f.loadFiles("../../examples/three-tier/"), false, api.WaitNone)
	require.NoError(t, err)
	before := f.storedRules(dbACL)

	var unknown *client.UnknownOutcomeError
	_, err = c.AddRule(ctx, dbACL, sshRule(0), api.WaitNone)
	require.ErrorAs(t, err, &unknown)
	require.Len(t, f.storedRules(dbACL), len(before)+1)
	put, err := c.PutRule(ctx, dbACL, sshRule(5000), api.WaitNone)
	require.NoError(t, err)
	require.False(t, put.Created, "the first attempt created the rule")
	require.Len(t, f.storedRules(dbACL), len(before)+2)
	_, err = c.DeleteRule(ctx, dbACL, 5000, api.WaitNone)
	require.True(t, client.IsNotFound(err), err)
	require.Len(t, f.storedRules(dbACL), len(before)+1)
}

func TestEmptySelectorIsNotOmitted(t *testing.T) {
	f := newFixture(t)
	c := f.newClient()
	set := f.loadFiles("../../examples/three-tier/")
	_, err := c.Apply(f.ctx, set, false, api.WaitNone)
	require.NoError(t, err)
	before := f.storedRules(dbACL)

	rule := sshRule(77)
	rule.CIDRs, rule.Tiers = []netip.Prefix{}, nil
	set.Get(dbACL).Spec.(*model.ACLSpec).Rules = []model.Rule{rule}
	_, err = c.AddRule(f.ctx, dbACL, rule, api.WaitNone)
	require.ErrorContains(t, err, "cidrs: must not be empty")
	_, err = c.Put(f.ctx, set.Get(dbACL), client.WriteOptions{})
	require.ErrorContains(t, err, "cidrs: must not be empty")
	_, err = c.Apply(f.ctx, set, false, api.WaitNone)
	require.ErrorContains(t, err, "cidrs: must not be empty")
	require.Equal(t, before, f.storedRules(dbACL))
}
