package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/urfave/negroni/v3"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/metrics"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

func TestProtectedPathsRequireValidToken(t *testing.T) {
	alice, aliceLine := newToken(t, "alice", auth.Viewer, "shop", "team-*")
	bob, bobLine := newToken(t, "bob", auth.Admin, "*")
	old, oldLine := newToken(t, "old", auth.Admin, "*")
	s := newTestServer(t, "# a comment", aliceLine, "", "  "+bobLine+"  ", oldLine+" 2020-01-01T00:00:00Z")
	for name, token := range map[string]string{"alice": alice, "bob": bob} {
		for _, scheme := range []string{"Bearer ", "bearer ", "BEARER  "} {
			w, principal := s.authenticateRequest("/v1/vpcs", scheme+token)
			require.Equal(t, http.StatusOK, w.Code)
			require.Equal(t, name, principal.Name)
		}
	}
	_, principal := s.authenticateRequest("/v1/vpcs", "Bearer "+alice)
	require.Equal(t, auth.Principal{Name: "alice", Role: auth.Viewer, VPCs: []string{"shop", "team-*"}}, principal)

	other, _ := newToken(t, "other", auth.Admin, "*")
	var firstBody string
	for name, authorization := range map[string]string{
		"none": "", "unknown": "Bearer " + other, "expired": "Bearer " + old, "malformed": "Bearer", "empty": "Bearer ", "other scheme": "Basic " + alice,
		"without scheme": alice, "truncated": "Bearer " + alice[:len(alice)-1], "longer": "Bearer " + alice + "A", "case": "Bearer " + strings.ToUpper(alice),
		"hash": "Bearer " + strings.Fields(aliceLine)[3], "huge": "Bearer " + strings.Repeat("x", 1<<20),
	} {
		w, principal := s.authenticateRequest("/v1/vpcs", authorization)
		require.Equal(t, http.StatusUnauthorized, w.Code, name)
		require.Equal(t, "Bearer", w.Header().Get("WWW-Authenticate"))
		require.Equal(t, "application/problem+json", w.Header().Get("Content-Type"))
		require.Empty(t, principal)
		if firstBody == "" {
			firstBody = w.Body.String()
		}
		require.Equal(t, firstBody, w.Body.String(), "%s: all 401 responses must be identical", name)
	}
	for _, path := range []string{"/healthz", "/readyz", "/version", "/openapi.json"} {
		w, principal := s.authenticateRequest(path, "")
		require.Equal(t, http.StatusOK, w.Code, path)
		require.Empty(t, principal)
	}
	for _, path := range []string{"/", "/metrics", "/v1/vpcs/shop", "/nosuch", "/healthz/", "/docs/../v1/vpcs", "//healthz"} {
		w, _ := s.authenticateRequest(path, "")
		require.Equal(t, http.StatusUnauthorized, w.Code, path)
	}
	for _, secret := range []string{alice, bob, old, other} {
		require.NotContains(t, s.logs.String(), secret)
		require.NotContains(t, s.logs.String(), secret[len("ovt_"):])
	}
}

// deadlineRecorder records the last read deadline.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	read time.Time
}

func (d *deadlineRecorder) SetReadDeadline(t time.Time) error { d.read = t; return nil }

func (d *deadlineRecorder) SetWriteDeadline(time.Time) error { return nil }

// A client, even an unauthenticated one, must not hold a connection by withholding the body.
func TestOnlyStartedWatchesHaveNoReadDeadline(t *testing.T) {
	s := newTestServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // makes a started watch return immediately
	send := func(method, path, token string, status int) *deadlineRecorder {
		w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
		r := httptest.NewRequestWithContext(ctx, method, path, nil)
		r.Header.Set("Authorization", "Bearer "+token)
		s.ServeHTTP(w, r)
		require.Equal(t, status, w.Code, "%s %s: %s", method, path, w.Body)
		return w
	}
	for path, status := range map[string]int{"/v1/vpcs/shop": 401, "/nowhere": 401, watchPath: 401} {
		require.NotZero(t, send("PUT", path, "", status).read, path)
	}
	require.NotZero(t, send("PUT", watchPath, s.token, 405).read)
	require.NotZero(t, send("GET", watchPath+"?vpc=-", s.token, 400).read)
	require.NotZero(t, send("GET", watchPath, s.token, 503).read)
	s.hub.Reset(nil)
	require.Zero(t, send("GET", watchPath, s.token, 200).read)

	probes := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	s.ProbeHandler().ServeHTTP(probes, httptest.NewRequestWithContext(ctx, "GET", "/healthz", nil))
	require.NotZero(t, probes.read)
}

func TestRequestsAreCounted(t *testing.T) {
	registry := prometheus.NewRegistry()
	e := engine.New(engine.EmptyDatabase{}, "default", "server")
	m, err := metrics.Register(registry, metrics.Options{Panics: &panics.Recoverer{}, Hub: watch.NewHub(time.Now), Engine: e})
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/vpcs/{vpc}", func(w http.ResponseWriter, r *http.Request) {
		require.Contains(t, servertest.Scrape(t, registry), "ovn_vpc_http_requests_in_flight 1")
		if r.PathValue("vpc") == "gone" {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	mux.HandleFunc("PUT /v1/vpcs/{vpc}", func(http.ResponseWriter, *http.Request) { panic("oh") })
	mux.HandleFunc("GET "+watchPath, func(http.ResponseWriter, *http.Request) {
		require.Contains(t, servertest.Scrape(t, registry), "ovn_vpc_http_requests_in_flight 0")
	})
	copyRequest := negroni.HandlerFunc(func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		next(w, r.WithContext(r.Context())) // as inner handlers do
	})
	chain := negroni.New(&negroni.Recovery{Logger: negroni.NewLogger()}, recordMetrics(m), copyRequest, negroni.Wrap(recordRoute(mux)))
	for _, c := range []struct{ method, path string }{
		{"GET", "/v1/vpcs/shop"}, {"GET", "/v1/vpcs/other"}, {"GET", "/v1/vpcs/gone"}, {"PUT", "/v1/vpcs/shop"},
		{"DELETE", "/v1/vpcs/shop"}, {"BREW", "/v1/vpcs/shop"}, {"GET", "/some/secret/path"}, {"GET", watchPath},
	} {
		chain.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(c.method, c.path, nil))
	}
	mux.HandleFunc("GET /v1/drift", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	abandoned, hangUp := context.WithCancel(t.Context())
	hangUp()
	chain.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(abandoned, http.MethodGet, "/v1/drift", nil))
	lines := servertest.Scrape(t, registry)
	for _, want := range []string{
		`ovn_vpc_http_requests_total{code="499",method="GET",route="/v1/drift"} 1`,
		`ovn_vpc_http_requests_total{code="200",method="GET",route="/v1/vpcs/{vpc}"} 2`,
		`ovn_vpc_http_requests_total{code="404",method="GET",route="/v1/vpcs/{vpc}"} 1`,
		`ovn_vpc_http_requests_total{code="500",method="PUT",route="/v1/vpcs/{vpc}"} 1`,
		`ovn_vpc_http_requests_total{code="405",method="DELETE",route="none"} 1`,
		`ovn_vpc_http_requests_total{code="405",method="other",route="none"} 1`,
		`ovn_vpc_http_requests_total{code="404",method="GET",route="none"} 1`,
		`ovn_vpc_http_requests_total{code="200",method="GET",route="/v1/watch"} 1`,
		`ovn_vpc_http_request_duration_seconds_count{method="GET",route="/v1/vpcs/{vpc}"} 3`,
		`ovn_vpc_http_requests_in_flight 0`,
	} {
		require.Contains(t, lines, want)
	}
	all := strings.Join(lines, "\n")
	require.NotContains(t, all, "secret")
	require.NotContains(t, all, `duration_seconds_count{method="GET",route="/v1/watch"}`)
}
