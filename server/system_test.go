package server

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

func TestReadinessFollowsMonitor(t *testing.T) {
	s := newTestServer(t)
	get := func(handler http.HandlerFunc) (int, map[string]any) {
		w := httptest.NewRecorder()
		handler(w, httptest.NewRequest(http.MethodGet, "/", nil))
		var body map[string]any
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &body))
		return w.Code, body
	}
	requireReadyz := func(status int, reason string) {
		t.Helper()
		code, body := get(s.serveReadyz)
		require.Equal(t, status, code)
		if reason != "" {
			require.Contains(t, body["detail"], reason)
		}
	}
	requireReadyz(http.StatusServiceUnavailable, "has not been read yet")
	s.hub.Reset(nil)
	requireReadyz(http.StatusOK, "")
	const attempts = 10
	s.hub.Lost(io.ErrUnexpectedEOF)
	for range attempts {
		s.hub.Lost(&nbdb.UnreachableError{Err: io.ErrUnexpectedEOF})
	}
	requireReadyz(http.StatusOK, "") // the outage is over, because the database can be read
	for range attempts {
		s.hub.Lost(io.ErrUnexpectedEOF)
	}
	requireReadyz(http.StatusServiceUnavailable, "cannot monitor the northbound database: unexpected EOF")
	s.hub.Reset(nil)
	requireReadyz(http.StatusOK, "")
	s.hub.Close()
	requireReadyz(http.StatusServiceUnavailable, "server is shutting down")
	code, body := get(serveHealthz)
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, map[string]any{"status": "ok"}, body)
	_, body = get(s.serveVersion)
	require.Subset(t, body, map[string]any{"version": "v1"})
}
