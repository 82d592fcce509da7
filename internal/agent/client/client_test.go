package client

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestClientDistrustsHypervisors(t *testing.T) {
	serve := func(handler http.Handler) string {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return server.URL
	}
	respond := func(body string) string {
		return serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }))
	}
	valid := respond(`{"plugs": [{"attachment": "shop/a", "error": "one\n\u001b[2Jtwo"}]}`)
	urls := map[string]string{
		"valid":    valid,
		"name":     strings.Replace(valid, "127.0.0.1", "localhost", 1),
		"path":     valid + "/other?",
		"scheme":   strings.Replace(valid, "http", "ftp", 1),
		"redirect": serve(http.RedirectHandler(valid, http.StatusFound)),
		"large":    respond("{}" + strings.Repeat(" ", maxBodyBytes)),
		"garbage":  respond("<html>"),
		"tls":      "https://127.0.0.1:1",
	}
	answers := new(Client).ReadStatus(t.Context(), urls)
	require.Len(t, answers.Values, 1)
	assert.Equal(t, "one  [2Jtwo", answers.Values["valid"].Plugs[0].Error)
	for chassis, reason := range map[string]string{
		"name": "not of the form", "path": "not of the form", "scheme": "not of the form",
		"redirect": "HTTP status 302", "large": "larger than", "garbage": "invalid response",
	} {
		assert.Contains(t, answers.Failures[chassis], reason)
	}
	assert.NotContains(t, answers.Failures, "tls", "a client without certificates cannot know")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.Empty(t, new(Client).ReadStatus(ctx, urls).Failures, "a canceled caller must not blame the agents")

	const packet = `"source": "10.0.0.1", "destination": "10.0.0.2", "protocol": "tcp", "direction": "ingress", "action": "deny"`
	drops := new(Client).ReadDrops(t.Context(), map[string]string{
		"valid":      respond(`{"items": [{` + packet + `, "row": "a\u001b", "attachment": "b\n"}]}`),
		"incomplete": respond(`{"items": [{}]}`),
		"zone":       respond(`{"items": [{` + packet + `, "source": "fe80::1%\u001b"}]}`),
		"action":     respond(`{"items": [{` + packet + `, "action": "\u001b"}]}`),
		"direction":  respond(`{"items": [{` + packet + `, "direction": "\u001b"}]}`),
		"loss":       respond(`{"lost": [{"reason": "\u001b"}]}`),
	}, "shop", func(string) uint64 { return 0 })
	require.Len(t, drops.Values, 1)
	assert.Equal(t, "a b ", drops.Values["valid"].Items[0].Row+drops.Values["valid"].Items[0].Attachment)
}

func TestTimeoutLimitsTheWaitForAnAgent(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	urls := map[string]string{"hv1": silent.URL}
	client := Client{Timeout: 10 * time.Millisecond}
	assert.Contains(t, client.ReadStatus(t.Context(), urls).Failures["hv1"], "within 10ms")
	assert.Contains(t, client.ReadConnections(t.Context(), urls, "shop").Failures["hv1"], "within 25ms")
}

func TestSocketAnswersOnlyForItsOwnAnnouncement(t *testing.T) {
	dir, err := os.MkdirTemp("", "socket") // the path of t.TempDir can be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	const url = "unix:0123456789ab"
	socket := sbdb.AgentSocketPath(dir, "hv1", url)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	require.NoError(t, err)
	listener.(*net.UnixListener).SetUnlinkOnClose(false)
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	defer server.Close()

	client := &Client{SocketDir: dir, TLS: vswitchdb.TLSFiles{Certificate: "only-for-the-databases.pem"}}
	require.Contains(t, client.ReadStatus(t.Context(), map[string]string{"hv1": url}).Values, "hv1")
	for _, other := range []struct{ chassis, url string }{
		{"hv2", url},
		{"hv1", "unix:ba9876543210"},
		{"hv1", "unix:" + socket},
		{"hv1", "unix://" + socket},
		{"hv1", "unix:" + filepath.Base(socket)},
		{"../" + filepath.Base(dir) + "/hv1", url},
	} {
		assert.ErrorContains(t, client.CheckAccess(t.Context(), other.chassis, other.url), "answers only on its own host", other)
		answers := client.ReadStatus(t.Context(), map[string]string{other.chassis: other.url})
		assert.Empty(t, answers.Values, other)
		assert.Empty(t, answers.Failures, other)
	}

	server.Close()
	assert.Contains(t, client.ReadStatus(t.Context(), map[string]string{"hv1": url}).Failures["hv1"], "connection refused")
}

func TestPanicInARequestReachesTheCaller(t *testing.T) {
	r := panictest.NewRecorder()
	broken := request[struct{}]{path: func(string) string { panic("a defect") }}
	require.Error(t, r.Panics.Do(r.Log, panics.Request, func() {
		getAll(t.Context(), new(Client), map[string]string{"hv1": "http://127.0.0.1:1"}, broken)
	}))
	r.Require(t, panics.Request, 1, ".send(")
}
