package server

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/urfave/negroni/v3"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// serveStub sends a request to a route with this handler, behind the middleware for time limits.
func serveStub(rt route, r *http.Request, caller auth.Principal) *deadlineRecorder {
	return serveStubWithDatabase(rt, r, caller, nil)
}

// serveStubWithDatabase is like serveStub. pingErr is the result of asking the database.
func serveStubWithDatabase(rt route, r *http.Request, caller auth.Principal, pingErr error) *deadlineRecorder {
	w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	rt.method = r.Method
	rt.path = r.URL.Path
	newStubHandler(rt, caller, pingErr).ServeHTTP(w, r)
	return w
}

// newStubHandler serves one route to a caller, behind the middleware for progress and time limits.
func newStubHandler(rt route, caller auth.Principal, pingErr error) http.Handler {
	s := &Server{now: time.Now, log: slog.New(slog.DiscardHandler)}
	routes := s.newRouter()
	routes.pingDatabase = func(context.Context) error { return pingErr }
	rt.id = "stub"
	routes.add(rt)

	authenticate := func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		_, info := withRequestInfo(r)
		info.caller.Principal = caller
		next(w, r)
	}
	filter := &requestFilter{origin: http.NewCrossOriginProtection()}
	return negroni.New(negroni.HandlerFunc(offerProgressStream), filter, negroni.HandlerFunc(authenticate), negroni.Wrap(routes))
}

// readProgressStream returns the final response with its body, and the step of each interim response.
func readProgressStream(t *testing.T, resp *http.Response) (final *http.Response, body string, steps []string) {
	final = resp
	if resp.Header.Get("Content-Type") == api.MediaTypeHTTP {
		require.Equal(t, http.StatusOK, resp.StatusCode)
		stream := bufio.NewReader(resp.Body)
		for {
			var err error
			final, err = http.ReadResponse(stream, nil)
			require.NoError(t, err)
			if final.StatusCode != http.StatusProcessing {
				break
			}
			steps = append(steps, final.Header.Get(api.HeaderProgress))
		}
	}

	data, err := io.ReadAll(final.Body)
	require.NoError(t, err)
	require.EqualValues(t, len(data), final.ContentLength)
	return final, string(data), steps
}

func TestProgressRestartsTheTimeLimit(t *testing.T) {
	owner := auth.Principal{Role: auth.Viewer, VPCs: []string{auth.AllVPCs}}
	tenant := auth.Principal{Role: auth.Editor, VPCs: []string{"red-*"}}
	const heartbeat = ""
	threeSteps := route{handle: func(c *requestContext) (*response, error) {
		for step := range 3 {
			time.Sleep(17 * time.Second) // on the fake clock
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
		"requested":     {owner, api.PreferProgress, http.StatusOK, []string{heartbeat, "step 0", heartbeat, "step 1", heartbeat, "step 2"}},
		"not requested": {owner, "", http.StatusOK, nil},
		"older client":  {owner, "processing", http.StatusOK, nil},
		"tenant":        {tenant, api.PreferProgress, http.StatusGatewayTimeout, []string{heartbeat, heartbeat, heartbeat}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := httptest.NewRequest(http.MethodGet, "/stub", nil)
				r.Header.Set(api.HeaderPrefer, c.prefer)
				w := serveStub(threeSteps, r, c.caller)
				final, _, steps := readProgressStream(t, w.Result())
				require.Equal(t, c.status, final.StatusCode)
				require.Equal(t, c.statuses, steps)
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
