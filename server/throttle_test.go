package server

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/server/internal/throttle"
)

// These tests call the handler directly, so that they can run on the fake clock of package synctest.

func (s *testServer) serveRequest(ctx context.Context, token, method, path string, body io.Reader) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, method, path, body)
	r.Header.Set("Authorization", "Bearer "+token)
	w := httptest.NewRecorder()
	s.ServeHTTP(&deadlineRecorder{ResponseRecorder: w}, r) // a watch needs deadlines
	return w
}

// occupySlot starts a request whose body does not arrive before the test ends.
func (s *testServer) occupySlot(t *testing.T, token string) {
	body, sender := io.Pipe()
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	go s.serveRequest(t.Context(), token, "POST", "/v1/validate", body)
	synctest.Wait()
}

func TestLimitsApplyBeforeTheBodyAndOnlyToTheirCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		red, redLine := newToken(t, "red", auth.Editor, "red-*")
		operator, operatorLine := newToken(t, "cloud", auth.Operator, "*")
		s := newLimitedTestServer(t, Limits{Concurrency: 1}, redLine, operatorLine)
		s.occupySlot(t, red)
		s.occupySlot(t, operator)

		body := strings.NewReader("{}")
		w := s.serveRequest(t.Context(), red, "PUT", "/v1/vpcs/red-a", body)
		require.Equal(t, http.StatusTooManyRequests, w.Code)
		require.Equal(t, "1", w.Header().Get("Retry-After"))
		require.Contains(t, w.Body.String(), "limit on concurrent requests, which is 1")
		require.NoError(t, NewChecker(s.Server)(httptest.NewRequest("PUT", "/v1/vpcs/red-a", nil), w.Result(), w.Body.Bytes()))
		require.Equal(t, len("{}"), body.Len(), "the body must not be read")

		require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), red, "GET", "/healthz", nil).Code)
		require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), s.token, "GET", "/v1", nil).Code)
		require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), operator, "GET", "/v1", nil).Code)
	})
}

func TestDisconnectingDoesNotFreeTheSlotBeforeTheDatabaseAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter, err := throttle.New(throttle.Options{Tenants: Limits{Concurrency: 1}}, prometheus.NewRegistry())
		require.NoError(t, err)
		answer := make(chan struct{})
		limit := limitRequests(limiter, func(ctx context.Context) {
			select {
			case <-answer:
			case <-ctx.Done():
			}
		})
		send := func(ctx context.Context, handle func()) int {
			w := httptest.NewRecorder()
			limit(w, httptest.NewRequestWithContext(ctx, "GET", "/v1/drift", nil), func(http.ResponseWriter, *http.Request) { handle() })
			return w.Code
		}
		ctx, disconnect := context.WithCancel(t.Context())
		go send(ctx, disconnect)
		synctest.Wait()
		require.Equal(t, http.StatusTooManyRequests, send(t.Context(), func() {}))
		close(answer)
		require.Equal(t, http.StatusOK, send(t.Context(), func() {}))
	})
}

func TestTimingOutDoesNotFreeTheSlotBeforeTheDatabaseAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter, err := throttle.New(throttle.Options{Tenants: Limits{Concurrency: 1}}, prometheus.NewRegistry())
		require.NoError(t, err)
		pings := 0
		limit := limitRequests(limiter, func(context.Context) { pings++ })
		ctx, cancel := context.WithTimeout(t.Context(), defaultRequestTimeout)
		defer cancel()
		r := httptest.NewRequestWithContext(ctx, "GET", "/v1/drift", nil)
		limit(httptest.NewRecorder(), r, func(http.ResponseWriter, *http.Request) { <-ctx.Done() })
		require.Equal(t, 1, pings)
	})
}

func TestOnlyWaitingExtendsTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter, err := throttle.New(throttle.Options{}, prometheus.NewRegistry())
		require.NoError(t, err)
		w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
		requireTimeLeft := func(ctx context.Context, want time.Duration) {
			remaining, _ := progress.Remaining(ctx)
			require.Equal(t, want, remaining)
			require.Equal(t, want, time.Until(w.read))
		}
		handle := func(_ http.ResponseWriter, r *http.Request) {
			c := &requestContext{Context: r.Context(), request: r}
			requireTimeLeft(c, 30*time.Second)
			c = c.startWaiting()
			requireTimeLeft(c, 90*time.Second)
			<-r.Context().Done()
			require.NoError(t, c.Err(), "the wait must outlast the time for the work")
		}
		filter := &requestFilter{origin: http.NewCrossOriginProtection()}
		filter.ServeHTTP(w, httptest.NewRequest("POST", "/v1/apply?wait=sb&timeout=60s", nil), func(w http.ResponseWriter, r *http.Request) {
			limitRequests(limiter, func(context.Context) {})(w, r, handle)
		})
		require.Equal(t, http.StatusOK, w.Code)
	})
}

func TestLimitsSurviveTokenRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, oldLine := newToken(t, "red", auth.Editor, "red-*")
		s := newLimitedTestServer(t, Limits{Concurrency: 1}, oldLine)
		go s.authenticator.Run(t.Context())
		s.occupySlot(t, old)

		rotated, rotatedLine := newToken(t, "red", auth.Editor, "red-*", "pink-*")
		servertest.WriteTokenFile(t, s.tokenFile, rotatedLine)
		time.Sleep(2 * time.Second)
		require.Equal(t, http.StatusTooManyRequests, s.serveRequest(t.Context(), rotated, "GET", "/v1", nil).Code)
	})
}

func TestWatchesHaveTheirOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLimitedTestServer(t, Limits{Concurrency: 1, Watches: 1})
		s.hub.Reset(nil)
		ctx, closeWatch := context.WithCancel(t.Context())
		go s.serveRequest(ctx, s.token, "GET", watchPath, nil)
		synctest.Wait()

		require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), s.token, "GET", "/v1", nil).Code)
		w := s.serveRequest(t.Context(), s.token, "HEAD", watchPath, nil)
		require.Equal(t, http.StatusTooManyRequests, w.Code)
		require.Equal(t, "5", w.Header().Get("Retry-After"))
		require.Contains(t, w.Body.String(), api.ProblemTooManyWatches)

		closeWatch()
		synctest.Wait()
		require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), s.token, "HEAD", watchPath, nil).Code)
	})
}

// With 20 VPCs, the console's overview sends a request for each, and five more.
func TestDefaultLimitsAdmitTheConsoleAndScripts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLimitedTestServer(t, DefaultTenantLimits())
		const parallel = 25
		statuses := make(chan int, parallel)
		for range parallel {
			go func() { statuses <- s.serveRequest(t.Context(), s.token, "POST", "/v1/validate", slowBody{}).Code }()
		}
		for range parallel {
			require.Equal(t, http.StatusBadRequest, <-statuses)
		}
		for range 1000 {
			require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), s.token, "GET", "/v1/drift/summary", nil).Code)
		}
	})
}

func TestDefaultLimitsAdmitRequestsBesideASlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLimitedTestServer(t, DefaultTenantLimits())
		s.occupySlot(t, s.token)
		require.Equal(t, http.StatusOK, s.serveRequest(t.Context(), s.token, "GET", "/v1", nil).Code)
	})
}

// slowBody is an empty body that takes a quarter of a second.
type slowBody struct{}

func (slowBody) Read([]byte) (int, error) {
	time.Sleep(250 * time.Millisecond)
	return 0, io.EOF
}
