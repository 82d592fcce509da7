package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestOnlyWritesTimeOutWithUnknownOutcome(t *testing.T) {
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/drift" {
			writeResponse(w, http.StatusOK, "{}")
			return
		}
		writeResponse(w, http.StatusGatewayTimeout, `{"type":"`+api.ProblemTimeout+`"}`)
	})
	calls := methodCalls()
	calls["trace"] = methodCall{do: func(ctx context.Context, c *Client) error { _, err := c.Trace(ctx, api.TraceQuery{}); return err }}
	calls["drift"] = methodCall{do: func(ctx context.Context, c *Client) error { _, err := c.Drift(ctx, "", false, api.WaitSB); return err }}
	for name, call := range calls {
		isRead := slices.Contains([]string{"get", "plan", "reach", "trace", "drift"}, name)
		err := call.do(testContext(t), c)
		require.ErrorContains(t, err, "504", name)
		require.Equal(t, !isRead, errors.As(err, new(*UnknownOutcomeError)), name)

		err = call.do(testContext(t), c.With(api.ChangeOptions{DryRun: true}))
		require.ErrorContains(t, err, "504", name)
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
