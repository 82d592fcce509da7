package server

import (
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

// testServer is a Server without a database. Tests feed its hub directly.
type testServer struct {
	*Server
	logs      *servertest.LogBuffer
	tokenFile string
	token     string // of the principal "all", a viewer of all VPCs
	tokenLine string
}

// newTestServer returns a server whose token file contains lines and s.tokenLine. Its hub has the
// epoch 7 and is not ready yet.
func newTestServer(t *testing.T, lines ...string) *testServer {
	return newLimitedTestServer(t, Limits{}, lines...)
}

// newLimitedTestServer is like newTestServer with limits for viewers and editors.
func newLimitedTestServer(t *testing.T, limits Limits, lines ...string) *testServer {
	s := &testServer{logs: &servertest.LogBuffer{}}
	s.token, s.tokenLine = newToken(t, "all", auth.Viewer, "*")
	s.tokenFile = servertest.NewTokenFile(t, append(lines, s.tokenLine)...)
	e := engine.New(engine.EmptyDatabase{}, "default", "server")
	e.Log = panictest.Watch(t, slog.New(slog.NewTextHandler(s.logs, nil)))
	var err error
	s.Server, err = New(Options{
		Engine:       e,
		TokenFile:    s.tokenFile,
		TenantLimits: limits,
		Metrics:      prometheus.NewRegistry(),
		Version:      api.BuildInfo{Version: "v1"},
		Log:          e.Log,
		Now:          time.Now,
		Rand:         func() uint64 { return 7 },
	})
	require.NoError(t, err)
	return s
}

// newToken returns a new token and its line for the token file.
func newToken(t *testing.T, name string, role auth.Role, vpcs ...string) (token, line string) {
	token, credential, err := auth.NewToken(rand.Reader)
	require.NoError(t, err)
	return token, auth.Grant{Principal: auth.Principal{Name: name, Role: role, VPCs: vpcs}, Credential: credential}.String()
}

// authenticateRequest sends a request through the authentication middleware. It returns the
// response and the principal that the next handler saw.
func (s *testServer) authenticateRequest(path, authorization string) (*httptest.ResponseRecorder, auth.Principal) {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	w := httptest.NewRecorder()
	var principal auth.Principal
	requireAuthentication(s.authenticator)(w, r, func(_ http.ResponseWriter, r *http.Request) { principal = callerOf(r).Principal })
	return w, principal
}
