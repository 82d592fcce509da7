package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestOnlyWritesTimeOutWithUnknownOutcome(t *testing.T) {
	checkOnlyWritesHaveUnknownOutcome(t, "504", func(w http.ResponseWriter) {
		writeResponse(w, http.StatusGatewayTimeout, `{"type":"`+api.ProblemTimeout+`"}`)
	})
}

func TestErrorPageOfProxyMeansUnknownOutcome(t *testing.T) {
	for _, status := range []int{http.StatusBadGateway, http.StatusGatewayTimeout} {
		checkOnlyWritesHaveUnknownOutcome(t, strconv.Itoa(status), func(w http.ResponseWriter) { http.Error(w, "<html>", status) })
	}
}

func TestSizeLimitOfProxyNamesItsSetting(t *testing.T) {
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<html>", http.StatusRequestEntityTooLarge)
	})
	_, err := c.Trace(t.Context(), api.TraceQuery{})
	require.ErrorContains(t, err, "client_max_body_size")
}

// A proxy that uses HTTP/1.0 cannot tell a dead server from the end of the body, so the stream ends without an error.
func TestTruncatedProgressStreamMeansUnknownOutcome(t *testing.T) {
	const interim = "HTTP/1.1 102 Processing\r\n\r\n"
	for _, stream := range []string{interim, interim + "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n{}"} {
		checkOnlyWritesHaveUnknownOutcome(t, "unexpected EOF", func(w http.ResponseWriter) {
			w.Header().Set("Content-Type", api.MediaTypeHTTP)
			io.WriteString(w, stream)
		})
	}
}

// checkOnlyWritesHaveUnknownOutcome calls each method of the client. All calls fail with a message that contains cause.
func checkOnlyWritesHaveUnknownOutcome(t *testing.T, cause string, fail func(http.ResponseWriter)) {
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/drift" {
			writeResponse(w, http.StatusOK, "{}")
			return
		}
		fail(w)
	})
	calls := methodCalls()
	calls["trace"] = methodCall{do: func(ctx context.Context, c *Client) error { _, err := c.Trace(ctx, api.TraceQuery{}); return err }}
	calls["drift"] = methodCall{do: func(ctx context.Context, c *Client) error { _, err := c.Drift(ctx, "", false, api.WaitSB); return err }}
	for name, call := range calls {
		isRead := slices.Contains([]string{"get", "plan", "reach", "trace", "drift"}, name)
		err := call.do(testContext(t), c)
		require.ErrorContains(t, err, cause, name)
		require.Equal(t, !isRead, errors.As(err, new(*UnknownOutcomeError)), name)

		err = call.do(testContext(t), c.With(api.ChangeOptions{DryRun: true}))
		require.ErrorContains(t, err, cause, name)
		require.NotRegexp(t, "commit|change", err.Error(), name)
	}
}

func TestTimeoutBeforeTheCommitHasAKnownOutcome(t *testing.T) {
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, _ *http.Request) {
		writeResponse(w, http.StatusGatewayTimeout, `{"type":"`+api.ProblemNotCommitted+`"}`)
	})
	for name, call := range methodCalls() {
		err := call.do(testContext(t), c)
		require.ErrorContains(t, err, "504", name)
		require.NotErrorAs(t, err, new(*UnknownOutcomeError), name)
	}
}
