package httpapi

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	r := panictest.NewRecorder()
	s := &Server{Panics: r.Panics, Log: r.Log, ReadStatus: func(context.Context) (api.AgentStatus, error) {
		if r.Panics.Count(panics.API) == 0 {
			panic("a defect")
		}
		return api.AgentStatus{}, nil
	}}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan error)
	go func() { done <- s.Serve(t.Context(), listener) }()
	t.Cleanup(func() { assert.NoError(t, <-done) })

	for _, status := range []int{http.StatusInternalServerError, http.StatusOK} {
		response, err := http.Get("http://" + listener.Addr().String() + api.AgentStatusPath)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, status, response.StatusCode)
	}
	r.Require(t, panics.API, 1, "serveStatus")
}
