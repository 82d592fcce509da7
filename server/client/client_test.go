package client

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// newStubClient starts a server with the given handler and returns a client with short retry
// delays.
func newStubClient(t *testing.T, o Options, handle http.HandlerFunc) *Client {
	t.Helper()
	s := httptest.NewServer(handle)
	t.Cleanup(s.Close)
	o.URL = s.URL
	c, err := New(o)
	require.NoError(t, err)
	c.retryDelay = 2 * time.Millisecond
	t.Cleanup(c.Close)
	return c
}

// dropConnection closes the connection without sending a response.
func dropConnection(t *testing.T, w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		t.Error(err)
		return
	}
	if err := conn.Close(); err != nil {
		t.Error(err)
	}
}

func writeResponse(w http.ResponseWriter, status int, body string) {
	w.Header().Set("Content-Type", mediaJSON)
	if status >= 400 {
		w.Header().Set("Content-Type", api.MediaTypeProblem)
	}
	w.WriteHeader(status)
	fmt.Fprint(w, body)
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	t.Cleanup(cancel)
	return ctx
}

var nic = model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "web-1"}

var webACL = model.ID{Kind: model.KindACL, VPC: "shop", Name: "web"}

func newAttachment() *model.Resource {
	spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
	spec.Tier = "web"
	return &model.Resource{Kind: nic.Kind, Metadata: model.Metadata{VPC: nic.VPC, Name: nic.Name}, Spec: spec}
}

// nicBody has fields named "unknown" at every level, which the client must ignore.
const nicBody = `{"apiVersion":"ovn-vpc/v1","kind":"Attachment","metadata":{"name":"web-1","vpc":"shop","version":"v1","unknown":1},
	"spec":{"tier":"web","addresses":["10.0.1.5"],"interfaceID":"shop/web-1","portSecurity":false,"enabled":true,"unknown":{"a":1}},
	"status":{"addresses":["10.0.1.5"],"interfaceID":"shop/web-1","up":true,"unknown":2},"unknown":3}`

// methodCall calls one method of the client.
type methodCall struct {
	retryable bool // the call is retried after a lost response
	do        func(context.Context, *Client) error
}

func methodCalls() map[string]methodCall {
	put := func(o WriteOptions) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error { _, err := c.Put(ctx, newAttachment(), o); return err }
	}
	remove := func(o WriteOptions) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error { _, err := c.DeleteOne(ctx, nic, o); return err }
	}
	patch := func(o WriteOptions) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error {
			_, err := c.Patch(ctx, nic, map[string]any{}, o)
			return err
		}
	}
	create := func(o CreateOptions) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error { _, err := c.Create(ctx, newAttachment(), o); return err }
	}
	return map[string]methodCall{
		"get":  {true, func(ctx context.Context, c *Client) error { _, err := c.GetOne(ctx, nic); return err }},
		"plan": {true, func(ctx context.Context, c *Client) error { _, err := c.Plan(ctx, &model.Set{}, false); return err }},
		"reach": {true, func(ctx context.Context, c *Client) error {
			_, err := c.Reach(ctx, &model.Set{}, api.ReachOptions{})
			return err
		}},
		"put":             {true, put(WriteOptions{})},
		"put create-only": {false, put(WriteOptions{CreateOnly: true})},
		"put version":     {false, put(WriteOptions{Version: "v0"})},
		"delete":          {true, remove(WriteOptions{})},
		"delete version":  {false, remove(WriteOptions{Version: "v0"})},
		"create":          {false, create(CreateOptions{})},
		"create with key": {true, create(CreateOptions{IdempotencyKey: "k"})},
		"patch":           {true, patch(WriteOptions{})},
		"patch version":   {false, patch(WriteOptions{Version: "v0"})},
		"add rule": {false, func(ctx context.Context, c *Client) error {
			_, err := c.AddRule(ctx, webACL, model.Rule{}, api.WaitNone)
			return err
		}},
		"put rule": {true, func(ctx context.Context, c *Client) error {
			_, err := c.PutRule(ctx, webACL, model.Rule{Number: 7}, api.WaitNone)
			return err
		}},
		"delete rule": {true, func(ctx context.Context, c *Client) error {
			_, err := c.DeleteRule(ctx, webACL, 7, api.WaitNone)
			return err
		}},
		"apply": {false, func(ctx context.Context, c *Client) error {
			_, err := c.Apply(ctx, &model.Set{}, false, api.WaitNone)
			return err
		}},
	}
}

func TestOnlyIdempotentRequestsAreRetried(t *testing.T) {
	for name, call := range methodCalls() {
		t.Run(name, func(t *testing.T) {
			var flakyRequests, busyRequests atomic.Int32
			flaky := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
				if flakyRequests.Add(1) < 3 {
					dropConnection(t, w)
					return
				}
				writeResponse(w, http.StatusOK, nicBody)
			})
			err := call.do(testContext(t), flaky)
			busy := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
				if busyRequests.Add(1) < 3 {
					writeResponse(w, http.StatusServiceUnavailable, `{"type":"urn:ovn-vpc:problem:unavailable","title":"Unavailable"}`)
					return
				}
				writeResponse(w, http.StatusOK, nicBody)
			})
			busyErr := call.do(testContext(t), busy)
			if call.retryable {
				require.NoError(t, err)
				require.NoError(t, busyErr)
				require.EqualValues(t, 3, flakyRequests.Load())
				require.EqualValues(t, 3, busyRequests.Load())
				return
			}
			var unknown *UnknownOutcomeError
			require.ErrorAs(t, err, &unknown)
			require.EqualValues(t, 1, flakyRequests.Load())
			var httpErr *Error
			require.ErrorAs(t, busyErr, &httpErr)
			require.Equal(t, http.StatusServiceUnavailable, httpErr.Status)
			require.EqualValues(t, 1, busyRequests.Load())
		})
	}
}

// Any attempt whose response was lost may have committed, regardless of how the last one failed.
func TestExhaustedRetriesReportUnknownOutcome(t *testing.T) {
	for name, call := range methodCalls() {
		if !call.retryable || slices.Contains([]string{"get", "plan", "reach"}, name) {
			continue
		}
		for _, lastStatus := range []int{0, http.StatusServiceUnavailable} {
			var sent atomic.Int32
			c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
				if sent.Add(1) < defaultAttempts || lastStatus == 0 {
					dropConnection(t, w)
					return
				}
				writeResponse(w, lastStatus, "{}")
			})
			var unknown *UnknownOutcomeError
			require.ErrorAs(t, call.do(testContext(t), c), &unknown, name)
			require.EqualValues(t, defaultAttempts, sent.Load(), name)
		}
	}
}

func TestFailedRetryAfterLostResponseReportsUnknownOutcome(t *testing.T) {
	for name, call := range methodCalls() {
		if !call.retryable {
			continue
		}
		isWrite := !slices.Contains([]string{"get", "plan", "reach"}, name)
		for _, tokenErr := range []error{nil, errors.New("cannot read token")} {
			var sent atomic.Int32
			token := func() (string, error) {
				if sent.Load() > 0 {
					return "token", tokenErr
				}
				return "token", nil
			}
			c := newStubClient(t, Options{Token: token}, func(w http.ResponseWriter, _ *http.Request) {
				if sent.Add(1) == 1 {
					dropConnection(t, w)
					return
				}
				writeResponse(w, http.StatusForbidden, "{}")
			})
			err := call.do(testContext(t), c)
			require.Equal(t, isWrite, errors.As(err, new(*UnknownOutcomeError)), "%s: %v", name, err)
			if tokenErr != nil {
				require.ErrorIs(t, err, tokenErr, name)
			} else {
				require.ErrorAs(t, err, new(*Error), name)
			}
		}
	}
}

// A request that never reached the server is safe to retry, even if it is not idempotent.
func TestDialErrorsAreAlwaysRetried(t *testing.T) {
	for name, call := range methodCalls() {
		s := httptest.NewServer(http.NotFoundHandler())
		s.Close()
		var log strings.Builder
		c, err := New(Options{URL: s.URL, Log: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		c.retryDelay = 2 * time.Millisecond
		err = call.do(testContext(t), c)
		require.ErrorContains(t, err, "connection refused", name)
		var unknown *UnknownOutcomeError
		require.False(t, errors.As(err, &unknown), name)
		require.EqualValues(t, defaultAttempts-1, strings.Count(log.String(), "retrying request"), name)
	}
}

func TestRetriesSendIdenticalRequests(t *testing.T) {
	var seen []string
	c := newStubClient(t, Options{UserAgent: "test/1"}, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		seen = append(seen, r.Method+r.URL.String()+r.Header.Get("Idempotency-Key")+r.UserAgent()+string(body))
		if len(seen) < 3 {
			dropConnection(t, w)
			return
		}
		w.Header().Set("Location", "/v1/vpcs/shop/attachments/web-1")
		w.Header().Set("Idempotency-Replayed", "true")
		writeResponse(w, http.StatusCreated, nicBody)
	})
	r := newAttachment()
	r.Metadata.Name = ""
	got, err := c.Create(testContext(t), r, CreateOptions{IdempotencyKey: "k 1"})
	require.NoError(t, err)
	require.True(t, got.Replayed)
	require.False(t, got.Created)
	require.Equal(t, "v1", got.Version)
	require.Len(t, seen, 3)
	require.Equal(t, seen[0], seen[1])
	require.Equal(t, seen[0], seen[2])
	require.Contains(t, seen[0], "POST/v1/vpcs/shop/attachments")
	require.Contains(t, seen[0], "k 1test/1")
	require.NotContains(t, seen[0], `"name"`)
}

func TestCancellationAndTimeoutStopRetries(t *testing.T) {
	shortCtx, cancel := context.WithCancel(testContext(t))
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, _ *http.Request) {
		cancel()
		w.Header().Set("Retry-After", "3600")
		writeResponse(w, http.StatusServiceUnavailable, "{}")
	})
	c.retryDelay = time.Hour
	_, err := c.GetOne(shortCtx, nic)
	require.Error(t, err)

	hung := make(chan struct{})
	c = newStubClient(t, Options{Timeout: 100 * time.Millisecond}, func(_ http.ResponseWriter, r *http.Request) { <-hung })
	defer close(hung)
	_, err = c.GetOne(testContext(t), nic)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	_, err = c.Put(testContext(t), newAttachment(), WriteOptions{CreateOnly: true})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	var unknown *UnknownOutcomeError
	require.ErrorAs(t, err, &unknown)
}

// throttleFirst makes a client's first requests get status 429 with Retry-After, and the others 403. It needs no
// network, so it works with the fake clock of package synctest. It returns the times of all requests.
func throttleFirst(t *testing.T, count int) (*Client, *[]time.Duration) {
	c, err := New(Options{URL: "http://localhost", MaxAttempts: 1})
	require.NoError(t, err)
	start := time.Now()
	var times []time.Duration
	c.http.Transport = roundTripFunc(func(*http.Request) (*http.Response, error) {
		times = append(times, time.Since(start))
		if len(times) > count {
			return &http.Response{StatusCode: http.StatusForbidden, Body: http.NoBody}, nil
		}
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"20"}}, Body: http.NoBody}, nil
	})
	return c, &times
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func requireErrorStatus(t *testing.T, status int, err error) {
	t.Helper()
	var response *Error
	require.ErrorAs(t, err, &response)
	require.Equal(t, status, response.Status)
	require.NotErrorAs(t, err, new(*UnknownOutcomeError))
}

func TestThrottledRequestsAreRepeatedAfterRetryAfter(t *testing.T) {
	calls := methodCalls()
	calls["watch"] = methodCall{do: func(ctx context.Context, c *Client) (err error) {
		for _, err = range c.Watch(ctx, WatchOptions{}) {
		}
		return err
	}}
	for name, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			c, times := throttleFirst(t, 2)
			requireErrorStatus(t, http.StatusForbidden, call.do(testContext(t), c))
			require.Equal(t, []time.Duration{0, 20 * time.Second, 40 * time.Second}, *times, name)
		})
	}
}

func TestThrottledRequestsGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, times := throttleFirst(t, 100)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err := c.Create(ctx, newAttachment(), CreateOptions{})
		requireErrorStatus(t, http.StatusTooManyRequests, err)
		require.Len(t, *times, 2)
		require.NoError(t, ctx.Err(), "the client must not wait for a retry that it cannot make")

		c, times = throttleFirst(t, 100)
		_, err = c.Create(t.Context(), newAttachment(), CreateOptions{})
		requireErrorStatus(t, http.StatusTooManyRequests, err)
		require.Len(t, *times, 1+maxThrottledRetries)
	})
}

func TestParseRetryAfter(t *testing.T) {
	for text, want := range map[string]time.Duration{"": 0, "2": 2 * time.Second, "3600": time.Hour, "-1": 0, "Wed, 21 Oct 2026 07:28:00 GMT": 0} {
		require.Equal(t, want, parseRetryAfter(http.Header{"Retry-After": {text}}), text)
	}
}

func TestResponsesMapToErrorTypes(t *testing.T) {
	const urn = `"type":"urn:ovn-vpc:problem:`
	var invalid *api.InvalidError
	var conflict *api.ConflictError
	var precondition *PreconditionError
	var notFound *api.NotFoundError
	var httpErr *Error
	for _, test := range []struct {
		status int
		body   string
		as     any
		text   string
	}{
		{422, urn + `invalid","diagnostics":[{"severity":"error","resource":"Tier shop/web","field":"spec.acl","problem":"is bad"}]`,
			&invalid, "error: Tier shop/web: spec.acl: is bad"},
		{409, urn + `in-use","diagnostics":[{"severity":"error","problem":"is in use","code":"in-use"}]`, &invalid, "error: is in use"},
		{409, urn + `conflict","detail":"the plan is stale"`, &conflict, "the plan is stale"},
		{412, urn + `precondition","detail":"version mismatch"`, &precondition, "version mismatch"},
		{412, urn + `precondition","detail":"version mismatch"`, &conflict, "version mismatch"},
		{404, urn + `not-found","detail":"gone","resource":{"kind":"Tier","vpc":"shop","name":"web"}`, &notFound, "Tier shop/web not found"},
		{404, urn + `not-found","detail":"no rule 7"`, &notFound, "no rule 7"},
		{404, urn + `unknown-path","title":"Unknown path","detail":"see /docs"`, &httpErr, "server returned 404 Unknown path: see /docs (request r1)"},
		{409, urn + `exists","title":"Already exists"`, &httpErr, "server returned 409 Already exists (request r1)"},
		{401, urn + `unauthenticated","title":"Unauthenticated"`, &httpErr, "server returned 401 Unauthenticated (request r1)"},
		{403, urn + `forbidden"`, &httpErr, "server returned 403 Forbidden (request r1)"},
		{504, urn + `timeout","detail":"timed out"`, &httpErr, "server returned 504 Gateway Timeout: timed out (request r1)"},
		{500, `not JSON`, &httpErr, "invalid problem details"},
		{502, ``, &httpErr, "server returned 502 Bad Gateway"},
		{307, `"a":1`, &httpErr, "server returned 307 Temporary Redirect"},
		{200, `"kind":"Nonsense"`, nil, `unknown kind "Nonsense"`},
		{200, `"kind":`, nil, "decoding the response"},
		{200, `"kind":"VPC","metadata":{"name":"a"},"spec":{"mtu":"x"}`, nil, "decoding the spec of VPC a"},
	} {
		c := newStubClient(t, Options{MaxAttempts: 1}, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Request-Id", "r1")
			w.Header().Set("Location", "http://127.0.0.1:1/elsewhere")
			writeResponse(w, test.status, "{"+test.body+"}")
		})
		_, err := c.GetOne(testContext(t), nic)
		require.ErrorContains(t, err, test.text)
		if test.as != nil {
			require.ErrorAs(t, err, test.as, test.text)
		}
	}
	forbidden := &response{403, http.Header{"Content-Type": {api.MediaTypeProblem}}, []byte("{" + urn + `forbidden"}`)}
	require.ErrorAs(t, errorFromResponse(forbidden), &httpErr)
	require.Equal(t, "urn:ovn-vpc:problem:forbidden", httpErr.Type)
}

func TestErrorOmitsProxyErrorPage(t *testing.T) {
	c := newStubClient(t, Options{MaxAttempts: 1}, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
		fmt.Fprint(w, "<html>secret")
	})
	_, err := c.GetOne(testContext(t), nic)
	require.EqualError(t, err, "server returned 502 Bad Gateway")
}

func TestResponseSizeIsLimited(t *testing.T) {
	var requests atomic.Int32
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if _, err := io.WriteString(w, "data: "+strings.Repeat(" ", maxResponseBytes)); err != nil && r.Context().Err() == nil {
			t.Log(err) // the client has disconnected
		}
	})
	_, err := c.GetOne(testContext(t), nic)
	require.ErrorIs(t, err, errTooLarge)
	for _, err := range c.Watch(testContext(t), WatchOptions{}) {
		require.ErrorIs(t, err, errTooLarge)
	}
	require.EqualValues(t, 2, requests.Load())
}

func TestTokenIsReloadedAndNeverLeaked(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(text string) { require.NoError(t, os.WriteFile(file, []byte(text), 0o600)) }
	write(" first\n")
	c := newStubClient(t, Options{Token: TokenFile(file)}, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/elsewhere" {
			t.Error("the client followed a redirect")
		}
		w.Header().Set("Location", "/elsewhere")
		writeResponse(w, http.StatusTemporaryRedirect, r.Header.Get("Authorization"))
	})
	sentAuthorization := func() string {
		resp, err := c.send(testContext(t), request{method: http.MethodGet, path: "/v1/vpcs", readOnly: true})
		require.Error(t, err)
		require.NotContains(t, err.Error(), "first")
		return string(resp.body)
	}
	require.Equal(t, "Bearer first", sentAuthorization())
	write("second")
	require.Equal(t, "Bearer second", sentAuthorization())
	for bad, want := range map[string]string{"": "is empty", "two words": "exactly one token", "sec\x01ret": "exactly one token"} {
		write(bad)
		_, err := c.GetOne(testContext(t), nic)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "sec\x01ret")
	}
}

func TestTLSVerifiesServer(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { writeResponse(w, http.StatusOK, nicBody) }))
	s.Config.ErrorLog = log.New(t.Output(), "", 0)
	s.StartTLS()
	defer s.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	c, err := New(Options{URL: s.URL, CACert: ca})
	require.NoError(t, err)
	_, err = c.GetOne(testContext(t), nic)
	require.NoError(t, err)

	for _, url := range []string{s.URL, strings.Replace(s.URL, "https", "http", 1)} {
		c, err = New(Options{URL: url})
		require.NoError(t, err)
		c.retryDelay = time.Hour // these errors must not be retried
		_, err = c.Put(testContext(t), newAttachment(), WriteOptions{})
		require.Error(t, err)
	}
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	c, err = New(Options{URL: strings.Replace(plain.URL, "http", "https", 1)})
	require.NoError(t, err)
	c.retryDelay = time.Hour
	_, err = c.Create(testContext(t), newAttachment(), CreateOptions{})
	require.ErrorIs(t, err, http.ErrSchemeMismatch)
}

func TestNewValidatesOptions(t *testing.T) {
	token := func() (string, error) { return "secret", nil }
	for _, o := range []Options{
		{}, {URL: "127.0.0.1:8443"}, {URL: "ftp://host"}, {URL: "https://"}, {URL: "https://host/?a=b"}, {URL: "https://user:secret@host"},
		{URL: "https://user:secret@host:port:x"}, {URL: "http://192.0.2.1", Token: token}, {URL: "http://net.example", Token: token},
		{URL: "https://host", CACert: "nosuch"}, {URL: "https://host", CACert: "client_test.go"}, {URL: "https://host", Certificate: "nosuch"},
		{URL: "https://host", Token: TokenFile("nosuch")},
	} {
		_, err := New(o)
		require.Error(t, err, o.URL)
		require.NotContains(t, err.Error(), "secret")
	}
	for _, o := range []Options{
		{URL: "http://192.0.2.1"}, {URL: "http://192.0.2.1", Token: token, Insecure: true}, {URL: "http://localhost:80", Token: token},
		{URL: "http://[::1]:80", Token: token}, {URL: "http://127.1.2.3", Token: token}, {URL: "https://net.example/sdn/", Token: token},
	} {
		_, err := New(o)
		require.NoError(t, err, o.URL)
	}
}

func TestStorageFormatProblemIsAFormatError(t *testing.T) {
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, _ *http.Request) {
		writeResponse(w, http.StatusConflict, `{"type":"urn:ovn-vpc:problem:storage-format","detail":"format 3 is too new"}`)
	})
	want := &api.FormatError{Err: errors.New("format 3 is too new")}
	_, err := c.GetOne(testContext(t), nic)
	require.Equal(t, want, err)
	for _, err = range c.Watch(testContext(t), WatchOptions{}) {
		require.Equal(t, want, err, "a watch must not retry")
	}
}
