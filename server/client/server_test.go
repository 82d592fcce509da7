package client_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// fixture runs real servers that share one engine and one northbound database.
type fixture struct {
	t      *testing.T
	ctx    context.Context
	engine *engine.Engine
}

func newFixture(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(2*time.Minute))
	t.Cleanup(cancel)
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}).NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	e := engine.New(nb, "default", "robot")
	e.Rand = testflag.Rand(t.Name()).Uint64
	return &fixture{t, ctx, e}
}

func (f *fixture) newServer() *server.Server {
	f.t.Helper()
	e := *f.engine
	e.Log = panictest.Watch(f.t, slog.New(slog.NewTextHandler(f.t.Output(), nil)))
	s, err := server.New(server.Options{Engine: &e, Insecure: true, Metrics: prometheus.NewRegistry(),
		Log: e.Log, Now: time.Now, Rand: testflag.Rand(f.t.Name()).Uint64})
	require.NoError(f.t, err)
	return s
}

// newClient starts another server and returns a client for it.
func (f *fixture) newClient() *client.Client { return f.newClientWithOptions(client.Options{}) }

func (f *fixture) newClientWithOptions(o client.Options) *client.Client {
	f.t.Helper()
	return f.newProxiedClient(o, func(s http.Handler) http.Handler { return s })
}

// newProxiedClient is like newClientWithOptions, but wraps the server's handler with proxy.
func (f *fixture) newProxiedClient(o client.Options, proxy func(http.Handler) http.Handler) *client.Client {
	f.t.Helper()
	web := httptest.NewServer(proxy(f.newServer()))
	f.t.Cleanup(web.Close)
	o.URL, o.Manager = web.URL, "robot"
	c, err := client.New(o)
	require.NoError(f.t, err)
	f.t.Cleanup(c.Close)
	return c
}

func (f *fixture) loadFiles(paths ...string) *model.Set {
	f.t.Helper()
	inputs, diags := manifest.ReadPaths(paths, strings.NewReader(""))
	require.Empty(f.t, diags)
	set, diags := manifest.Load(inputs...)
	require.False(f.t, diags.HasErrors(), diags.String())
	return set
}

func (f *fixture) loadYAML(text string) *model.Set {
	set, _ := manifest.Load(manifest.Input{Name: "a.yaml", Data: []byte(text)})
	return set
}

// sameAs returns a function that asserts that a client call has the same result or error as
// engineCall.
func sameAs[T any](t *testing.T, engineCall func() (T, error)) func(T, error) {
	return func(got T, err error) {
		t.Helper()
		want, wantErr := engineCall()
		if wantErr != nil {
			require.EqualError(t, err, wantErr.Error())
			require.IsType(t, wantErr, err)
			return
		}
		require.NoError(t, err)
		require.Equal(t, asJSON(t, want), asJSON(t, got))
	}
}

// asJSON masks the parts that differ between two equal plans: version tokens, and the
// UUID of a revision, which is derived from such a token.
func asJSON(t *testing.T, v any) string {
	data, err := json.MarshalIndent(v, "", " ")
	require.NoError(t, err)
	return regexp.MustCompile(`\b[A-Z2-7]{16}\b|"uuid": "[^"]+",\s+"key": "revision/`).ReplaceAllString(string(data), "RANDOM")
}

// addVersions gives the engine's objects the versions that a server sends.
func addVersions(objects []api.Object, err error) ([]api.Object, error) {
	for i, o := range objects {
		objects[i].Version = model.Version(o.Resource)

		listed := *o.Resource
		listed.Ownership = nil // a server sends it only in an export
		objects[i].Resource = &listed
	}
	return objects, err
}

func TestClientResultsMatchTheEngine(t *testing.T) {
	for _, example := range []string{"three-tier", "dual-stack", "shared-acl", "centralized", "migration", "offering"} {
		t.Run(example, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			now := time.Now() // plans contain a timestamp
			f.engine.Now = func() time.Time { return now }
			c, e, ctx := f.newClient(), f.engine, f.ctx
			set := f.loadFiles("../../examples/" + example)
			sameAs(t, func() (*api.Plan, error) { return e.Plan(ctx, set, false) })(c.Plan(ctx, set, false))
			done, err := c.Apply(ctx, set, false, api.WaitNone)
			require.NoError(t, err)
			require.True(t, done.Changed())
			sameAs(t, func() (*api.Result, error) { return e.Apply(ctx, set, true, api.WaitNone) })(c.Apply(ctx, set, true, api.WaitNone))
			for _, filter := range []api.Filter{
				{}, {Kind: model.KindTier}, {VPC: set.VPCs()[0]}, {Kind: model.KindAttachment, Selector: api.Selector{{Key: "no", Values: []string{"match"}}}},
			} {
				sameAs(t, func() ([]api.Object, error) { return addVersions(e.Get(ctx, filter)) })(c.Get(ctx, filter))
			}
			sameAs(t, func() (*api.DriftReport, error) { return e.Drift(ctx, "", false, api.WaitNone) })(c.Drift(ctx, "", false, api.WaitNone))
			exported, err := c.Export(ctx, "")
			require.NoError(t, err)
			want, err := e.Export(ctx, "")
			require.NoError(t, err)
			require.Len(t, exported, len(want))
			for i, r := range want {
				require.Equal(t, model.NewDocument(r), model.NewDocument(exported[i]))
			}
			used := []model.ID{{Kind: model.KindVPC, Name: set.VPCs()[0]}}
			sameAs(t, func() (*api.Result, error) { return e.Delete(ctx, used, false, api.WaitNone) })(c.Delete(ctx, used, false, api.WaitNone))
			done, err = c.Delete(ctx, used, true, api.WaitNone)
			require.NoError(t, err)
			require.True(t, done.Changed())
			sameAs(t, func() (*api.Result, error) { return e.Delete(ctx, used, false, api.WaitNone) })(c.Delete(ctx, used, false, api.WaitNone))
			_, err = c.Tiers().Patch(ctx, "a", "b", map[string]any{"spec": map[string]any{"acl": "c"}}, client.WriteOptions{})
			require.ErrorAs(t, err, new(*api.NotFoundError))
		})
	}
}

const invalidSpecs = `
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: shop}
spec: {cidrs: [10.10.1.0/25, 10.99.0.0/24]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: more, vpc: shop}
spec: {cidrs: [10.10.77.0/24], acl: nosuch}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: less, vpc: shop}
spec: {cidrs: [10.10.77.0/25]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: shop}
spec: {tier: db, addresses: [10.10.77.7]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: new, vpc: shop}
spec: {tier: wep, portSecurity: false, allowedAddresses: [192.0.2.0/24]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: elsewhere, vpc: nosuch}
spec: {tier: web}
`

// File positions must match too, including those in messages that refer to another resource.
func TestClientDiagnosticsMatchTheEngine(t *testing.T) {
	f := newFixture(t)
	c, e, ctx := f.newClient(), f.engine, f.ctx
	_, err := e.Apply(ctx, f.loadFiles("../../examples/three-tier"), false, api.WaitNone)
	require.NoError(t, err)
	set := f.loadYAML(invalidSpecs)
	_, err = e.Plan(ctx, set, false)
	var want, got *api.InvalidError
	require.ErrorAs(t, err, &want)
	require.Greater(t, len(want.Diagnostics), 4)
	require.Contains(t, err.Error(), "(a.yaml:")
	_, err = c.Plan(ctx, set, false)
	require.ErrorAs(t, err, &got)
	// Compare only errors: the server parses the input again and adds the parser's warnings.
	require.Equal(t, asJSON(t, want.Diagnostics.Errors()), asJSON(t, got.Diagnostics.Errors()))
	_, err = c.Apply(ctx, set, false, api.WaitNone)
	require.EqualError(t, err, want.Error())

	broken := f.loadYAML(invalidSpecs + "---\napiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: shop}\nspec: {cidrs: [x, 10.0.0.0/24]}\n")
	for _, set := range []*model.Set{set, broken, f.loadYAML("apiVersion: ovn-vpc/v1\nkind: VPCOffering\nmetadata: {name: small}\nspec: {}\n")} {
		sameAs(t, func() (diag.Diagnostics, error) { return e.Validate(ctx, set) })(c.Validate(ctx, set))
	}
}

// Validation also depends on VPCs that the set does not mention.
func TestValidateReadsTheSameVPCsAsTheEngine(t *testing.T) {
	f := newFixture(t)
	c := f.newClient()
	_, err := f.engine.Apply(f.ctx, f.loadYAML(`
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: n}, spec: {physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a, b]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: a}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: p, vpc: a}, spec: {peer: b}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: a}, spec: {network: n, addresses: [203.0.113.9]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: b}, spec: {cidrs: [10.0.0.0/16]}}
`), false, api.WaitNone)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"overlapping peer": `kind: Peering, metadata: {name: p, vpc: b}, spec: {peer: a}`,
		"address in use":   `kind: Gateway, metadata: {name: g, vpc: b}, spec: {network: n, addresses: [203.0.113.9]}`,
		"network in use":   `kind: ExternalNetwork, metadata: {name: n}, spec: {physicalNetwork: p, cidrs: [192.0.2.0/24], chassis: [a, b]}`,
	} {
		set := f.loadYAML("{apiVersion: ovn-vpc/v1, " + text + "}")
		want, err := f.engine.Validate(f.ctx, set)
		require.NoError(t, err)
		assert.True(t, want.HasErrors(), name)
		got, err := c.Validate(f.ctx, set)
		require.NoError(t, err)
		assert.Equal(t, want, got, name)
	}
}

func TestValidateChecksLiterals(t *testing.T) {
	f := newFixture(t)
	set := &model.Set{}
	set.Add(&model.Resource{Kind: model.KindVPC, Metadata: model.Metadata{Name: "shop"}, Spec: &model.VPCSpec{}})
	diags, err := f.newClient().Validate(f.ctx, set)
	require.NoError(t, err)
	require.Len(t, diags, 1)
	require.Equal(t, "spec.cidrs", diags[0].Field)
}

func TestAttachmentLifecycleAcrossServers(t *testing.T) {
	f := newFixture(t)
	clientA, clientB, ctx := f.newClient(), f.newClient(), f.ctx
	_, err := clientA.Apply(ctx, f.loadFiles("../../examples/three-tier/"), false, api.WaitNone)
	require.NoError(t, err)
	spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
	spec.Tier = "web"
	nic := &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{VPC: "shop"}, Spec: spec}

	created, err := clientA.Create(ctx, nic, client.CreateOptions{IdempotencyKey: "vm 7 nic 0"})
	require.NoError(t, err)
	require.True(t, created.Created)
	id := created.Resource.ID()
	require.NotEmpty(t, id.Name)
	require.Len(t, created.Status.(*model.AttachmentStatus).Addresses, 1)
	replayed, err := clientB.Create(ctx, nic, client.CreateOptions{IdempotencyKey: "vm 7 nic 0"})
	require.NoError(t, err)
	require.True(t, replayed.Replayed)
	require.False(t, replayed.Created)
	require.Equal(t, created.Object, replayed.Object)
	spec.Hostname = "other"
	_, err = clientB.Create(ctx, nic, client.CreateOptions{IdempotencyKey: "vm 7 nic 0"})
	var httpErr *client.Error
	require.ErrorAs(t, err, &httpErr)
	require.Equal(t, "urn:ovn-vpc:problem:key-reused", httpErr.Type)
	require.NotEmpty(t, httpErr.RequestID)

	named := *nic
	named.Metadata.Name = id.Name
	_, err = clientB.Create(ctx, &named, client.CreateOptions{})
	require.ErrorAs(t, err, &httpErr)
	require.Equal(t, 409, httpErr.Status)
	_, err = clientB.Put(ctx, &named, client.WriteOptions{CreateOnly: true})
	var precondition *client.PreconditionError
	require.ErrorAs(t, err, &precondition)
	put, err := clientB.Put(ctx, &named, client.WriteOptions{Version: created.Version})
	require.NoError(t, err)
	require.False(t, put.Created)
	require.NotEqual(t, created.Version, put.Version)
	require.Equal(t, created.Resource.Spec.(*model.AttachmentSpec).Addresses, put.Resource.Spec.(*model.AttachmentSpec).Addresses)
	_, err = clientA.Patch(ctx, id, map[string]any{"spec": map[string]any{"chassis": "h1"}}, client.WriteOptions{Version: created.Version})
	require.ErrorAs(t, err, &precondition)
	patched, err := clientA.Patch(ctx, id, map[string]any{"spec": map[string]any{"chassis": "h1"}}, client.WriteOptions{Version: put.Version})
	require.NoError(t, err)
	got, err := clientB.GetOne(ctx, id)
	require.NoError(t, err)
	require.Equal(t, patched.Object, got.Object)
	require.Equal(t, patched.Version, got.Version)

	testPendingPatchAndDeletion(f, clientA, clientB, patched)
}

// testPendingPatchAndDeletion is the second half of the attachment's lifecycle.
func testPendingPatchAndDeletion(f *fixture, clientA, clientB *client.Client, patched *client.StoredResource) {
	t, ctx, id := f.t, f.ctx, patched.Resource.ID()
	var precondition *client.PreconditionError
	waitCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	pending, err := clientA.Patch(waitCtx, id, map[string]any{"spec": map[string]any{"chassis": nil}}, client.WriteOptions{Wait: api.WaitHV})
	require.NoError(t, err)
	require.Equal(t, api.WaitHV, pending.Pending.For, "the change cannot propagate without ovn-northd")
	require.NotEqual(t, patched.Version, pending.Version)

	_, err = clientB.DeleteOne(ctx, id, client.WriteOptions{Version: patched.Version})
	require.ErrorAs(t, err, &precondition)
	done, err := clientB.DeleteOne(ctx, id, client.WriteOptions{})
	require.NoError(t, err)
	require.True(t, done.Changed())
	_, err = clientB.DeleteOne(ctx, id, client.WriteOptions{})
	var notFound *api.NotFoundError
	require.ErrorAs(t, err, &notFound)
	require.Equal(t, id, notFound.ID)
	_, err = clientA.DeleteOne(ctx, model.ID{Kind: model.KindVPC, Name: "shop"}, client.WriteOptions{})
	var invalid *api.InvalidError
	require.ErrorAs(t, err, &invalid)
	require.Equal(t, diag.CodeInUse, invalid.Diagnostics[0].Code)
	_, err = clientA.DeleteOne(ctx, model.ID{Kind: model.KindVPC, Name: "shop"}, client.WriteOptions{Cascade: true})
	require.NoError(t, err)
}
