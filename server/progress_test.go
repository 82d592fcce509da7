package server

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// interimRecorder also records the progress in interim responses.
type interimRecorder struct {
	*deadlineRecorder
	statuses []string
}

func (r *interimRecorder) WriteHeader(status int) {
	if status == http.StatusProcessing {
		r.statuses = append(r.statuses, r.Header().Get(api.HeaderProgress))
	} else {
		r.deadlineRecorder.WriteHeader(status)
	}
}

// serveStub sends a request to a route with this handler, behind the middleware for time limits.
func serveStub(rt route, r *http.Request, caller auth.Principal) *interimRecorder {
	return serveStubWithDatabase(rt, r, caller, nil)
}

// serveStubWithDatabase is like serveStub. pingErr is the result of asking the database.
func serveStubWithDatabase(rt route, r *http.Request, caller auth.Principal, pingErr error) *interimRecorder {
	s := &Server{now: time.Now, log: slog.New(slog.DiscardHandler)}
	routes := s.newRouter()
	routes.pingDatabase = func(context.Context) error { return pingErr }
	rt.method = r.Method
	rt.path = r.URL.Path
	rt.id = "stub"
	routes.add(rt)
	r, info := withRequestInfo(r)
	info.caller.Principal = caller
	w := &interimRecorder{deadlineRecorder: &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}}
	filter := &requestFilter{origin: http.NewCrossOriginProtection()}
	filter.ServeHTTP(w, r, routes.ServeHTTP)
	return w
}

func TestProgressRestartsTheTimeLimit(t *testing.T) {
	owner := auth.Principal{Role: auth.Viewer, VPCs: []string{auth.AllVPCs}}
	tenant := auth.Principal{Role: auth.Editor, VPCs: []string{"red-*"}}
	threeSteps := route{handle: func(c *requestContext) (*response, error) {
		for step := range 3 {
			time.Sleep(defaultRequestTimeout * 2 / 3) // on the fake clock
			progress.Report(c, "step %d", step)
			progress.Report(c, "too soon")
		}
		return &response{status: http.StatusOK, body: "done"}, c.Err()
	}}
	for name, c := range map[string]struct {
		caller   auth.Principal
		prefer   string
		status   int
		statuses []string
	}{
		"requested":     {owner, api.PreferProcessing, http.StatusOK, []string{"step 0", "step 1", "step 2"}},
		"not requested": {owner, "", http.StatusOK, nil},
		"tenant":        {tenant, api.PreferProcessing, http.StatusGatewayTimeout, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := httptest.NewRequest(http.MethodGet, "/stub", nil)
				r.Header.Set(api.HeaderPrefer, c.prefer)
				w := serveStub(threeSteps, r, c.caller)
				require.Equal(t, c.status, w.Code)
				require.Equal(t, c.statuses, w.statuses)
				require.Empty(t, w.Header().Get(api.HeaderProgress))
				require.Equal(t, c.status == http.StatusOK, w.read.After(time.Now()), "the connection's deadline")
			})
		})
	}
}

func TestSlowAnalysisDoesNotBlameTheDatabase(t *testing.T) {
	unreachable := &nbdb.UnreachableError{Err: context.DeadlineExceeded}
	for name, c := range map[string]struct {
		err, pingErr error
		status       int
		text         string
	}{
		"ends in the analysis": {context.DeadlineExceeded, nil, http.StatusGatewayTimeout, "the analysis took too long"},
		"ends in a read":       {unreachable, nil, http.StatusGatewayTimeout, "the analysis took too long"},
		"database is down":     {unreachable, unreachable, http.StatusServiceUnavailable, "Database unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := route{analyzes: true, handle: func(request *requestContext) (*response, error) {
					<-request.Done()
					return nil, c.err
				}}
				w := serveStubWithDatabase(slow, httptest.NewRequest(http.MethodGet, "/stub", nil), auth.Principal{}, c.pingErr)
				require.Equal(t, c.status, w.Code)
				require.Contains(t, w.Body.String(), c.text)
				require.NotContains(t, w.Body.String(), "unknown outcome")
			})
		})
	}
}

func TestOnlyWritesTimeOutWithUnknownOutcome(t *testing.T) {
	read := route{handle: func(*requestContext) (*response, error) { return nil, context.DeadlineExceeded }}
	write := read
	write.params = append(write.params, dryRunParam())
	post := func(rt route, target string) string {
		w := serveStub(rt, httptest.NewRequest(http.MethodPost, target, nil), auth.Principal{})
		require.Equal(t, http.StatusGatewayTimeout, w.Code)
		return w.Body.String()
	}
	require.Contains(t, post(write, "/stub"), "unknown outcome")
	require.NotContains(t, post(write, "/stub?dryRun=true"), "unknown outcome")
	require.NotContains(t, post(read, "/stub"), "unknown outcome")
}
