package server_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// countingDatabase counts transactions, table scans and the rows that queries return.
type countingDatabase struct {
	*nbdb.Client
	commits, scans, rowsRead atomic.Int64
	// rowCommits counts the transactions that change rows. It leaves out those that only begin or end a pause.
	rowCommits atomic.Int64
	// beforeCommit, if set, runs once before the next transaction.
	beforeCommit atomic.Pointer[func()]
	// monitorGate keeps new monitors from starting while it is locked.
	monitorGate sync.Mutex
	// isElecting simulates an election.
	isElecting atomic.Bool
}

func (c *countingDatabase) AwaitsElection() bool {
	return c.isElecting.Load() || c.Client.AwaitsElection()
}

func (c *countingDatabase) Monitor(ctx context.Context, h nbdb.Handler, queries ...nbdb.Query) error {
	c.monitorGate.Lock()
	c.monitorGate.Unlock() //nolint:staticcheck // only the wait matters
	return c.Client.Monitor(ctx, h, queries...)
}

func (c *countingDatabase) Commit(ctx context.Context, p txn.Transaction, bump bool) (int, error) {
	c.commits.Add(1)
	if len(p.Rows) > 0 {
		c.rowCommits.Add(1)
	}
	if hook := c.beforeCommit.Swap(nil); hook != nil {
		(*hook)()
	}
	return c.Client.Commit(ctx, p, bump)
}

func (c *countingDatabase) Select(ctx context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	for _, q := range queries {
		if q.UUID == "" && q.Table != nbdb.NBGlobalTable {
			c.scans.Add(1)
		}
	}
	results, err := c.Client.Select(ctx, queries...)
	for i, rows := range results {
		if onlyUUIDs := queries[i].Columns != nil && len(queries[i].Columns) == 0; !onlyUUIDs { // test/cost limits their bytes
			c.rowsRead.Add(int64(len(rows)))
		}
	}
	return results, err
}

// fixture is a server on a real database.
type fixture struct {
	t       testing.TB
	sandbox *sandbox.Sandbox
	nb      *countingDatabase
	engine  *engine.Engine
	url     string
	check   server.Checker
}

func newFixture(t testing.TB, o sandbox.Options) *fixture {
	t.Helper()
	return startServer(t, labtest.NewTestSandbox(t, o), server.Options{Insecure: true})
}

// startServer starts a server on the sandbox's database, which other servers may share.
func startServer(t testing.TB, s *sandbox.Sandbox, o server.Options) *fixture {
	t.Helper()
	client, err := nbdb.New(nbdb.Options{Remotes: s.NB()})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	nb := &countingDatabase{Client: client}
	e := engine.New(nb, "default", "server")
	e.Rand = testflag.Rand(t.Name()).Uint64
	if s.SB() != "" {
		sb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: s.SB(), Database: nbdb.Southbound})
		require.NoError(t, err)
		t.Cleanup(sb.Close)
		e.SB = sbdb.Southbound{Client: sb}
	}
	level := slog.LevelError + 1
	if testing.Verbose() && os.Getenv("SERVER_LOG") != "" {
		level = slog.LevelInfo
	}
	o.Engine, o.Metrics, o.Version = e, prometheus.NewRegistry(), api.BuildInfo{Version: "test"}
	o.RequestTimeout = testflag.Scale(100 * time.Second) // the race detector makes the largest requests several times slower
	if o.Log == nil {
		o.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	}
	o.Log = panictest.Watch(t, o.Log)
	e.Log = o.Log
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Rand = testflag.Rand(t.Name()).Uint64
	handler, err := server.New(o)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- handler.Run(ctx) }()
	httpServer := httptest.NewServer(handler)
	t.Cleanup(func() {
		stop()
		require.ErrorIs(t, <-done, context.Canceled)
		httpServer.Close()
	})
	return &fixture{t: t, sandbox: s, nb: nb, engine: e, url: httpServer.URL, check: server.NewChecker(handler)}
}

// waitReady blocks until /readyz succeeds.
func (f *fixture) waitReady() {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		r, err := f.tryRequest("GET", "/readyz", "")
		return err == nil && r.status == http.StatusOK
	}, testflag.Scale(time.Minute), 20*time.Millisecond)
}

// reply is a fully read HTTP response.
type reply struct {
	t      testing.TB
	status int
	header http.Header
	text   string
}

// request sends a request and fails the test on errors. headers alternates names and values.
func (f *fixture) request(method, path, body string, headers ...string) reply {
	f.t.Helper()
	r, err := f.tryRequest(method, path, body, headers...)
	require.NoError(f.t, err)
	return r
}

// tryRequest is like request but returns errors, so any goroutine may call it. A response that
// violates the OpenAPI document is an error.
func (f *fixture) tryRequest(method, path, body string, headers ...string) (reply, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), testflag.Scale(2*time.Minute))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, f.url+path, strings.NewReader(body))
	if err != nil {
		return reply{}, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err == nil {
		err = f.check(request, response, data)
	}
	return reply{f.t, response.StatusCode, response.Header, string(data)}, err
}

func (r reply) requireStatus(status int) reply {
	r.t.Helper()
	require.Equal(r.t, status, r.status, r.text)
	return r
}

// requireProblem checks that the response is a problem of the given kind and returns it.
func (r reply) requireProblem(status int, problemKind string) api.Problem {
	r.t.Helper()
	r.requireStatus(status)
	require.Equal(r.t, "application/problem+json", r.header.Get("Content-Type"))
	var p api.Problem
	r.decodeInto(&p)
	require.Equal(r.t, "urn:ovn-vpc:problem:"+problemKind, p.Type, r.text)
	require.Equal(r.t, status, p.Status)
	require.Equal(r.t, r.header.Get("X-Request-Id"), p.Instance)
	return p
}

func (r reply) decodeInto(value any) {
	r.t.Helper()
	decoder := json.NewDecoder(strings.NewReader(r.text))
	decoder.DisallowUnknownFields()
	require.NoError(r.t, decoder.Decode(value), r.text)
}

// document is a resource as a client sees it.
type document struct {
	APIVersion string                 `json:"apiVersion"`
	Kind       model.Kind             `json:"kind"`
	Metadata   model.DocumentMetadata `json:"metadata"`
	Spec       map[string]any         `json:"spec"`
	Status     map[string]any         `json:"status"`
	Pending    *api.Pending           `json:"pending"`
}

func (r reply) document() document {
	r.t.Helper()
	var d document
	r.decodeInto(&d)
	return d
}

// withoutIdentity removes the creation times and the versions from a JSON response.
func withoutIdentity(text string) string {
	return regexp.MustCompile(`"(creationTimestamp|version)": "[^"]*"`).ReplaceAllString(text, "")
}

type list struct {
	Items    []document `json:"items"`
	Continue string     `json:"continue"`
}

// itemNames returns the resource names in a list response.
func (r reply) itemNames() []string {
	r.t.Helper()
	var l list
	r.decodeInto(&l)
	names := []string{}
	for _, d := range l.Items {
		names = append(names, d.Metadata.Name)
	}
	return names
}

// createShop creates the VPC shop with the tier web and the ACL open.
func (f *fixture) createShop() {
	f.t.Helper()
	f.request("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`).requireStatus(201)
	f.request("PUT", "/v1/vpcs/shop/acls/open", `{"spec": {"rules": [{"protocol": "tcp", "ports": [80, "8000-9000"]}]}}`).requireStatus(201)
	f.request("PUT", "/v1/vpcs/shop/tiers/web", `{"spec": {"cidrs": ["10.10.1.0/24"], "acl": "open"}}`).requireStatus(201)
}

func (f *fixture) requireNoDrift() {
	f.t.Helper()
	report, err := f.engine.Drift(f.t.Context(), "", false, api.WaitNone)
	require.NoError(f.t, err)
	require.Empty(f.t, report.Findings)
}

// serveInsecure starts a server without authentication.
func serveInsecure(t *testing.T, s *sandbox.Sandbox) *fixture {
	t.Helper()
	return startServer(t, s, server.Options{Insecure: true})
}

// runParallel calls do from n goroutines and requires all calls to succeed.
func runParallel(t *testing.T, n int, do func(i int) error) {
	t.Helper()
	errs := make(chan error, n)
	for i := range n {
		go func() { errs <- do(i) }()
	}
	for range n {
		require.NoError(t, <-errs)
	}
}

// serveLocal starts an insecure server that accepts only loopback Host headers.
func serveLocal(t *testing.T, s *sandbox.Sandbox) *fixture {
	t.Helper()
	return startServer(t, s, server.Options{Insecure: true, LoopbackOnly: true})
}
