package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// startStub serves one route to an administrator, and returns the server's URL.
func startStub(t *testing.T, rt route) string {
	stub := httptest.NewServer(newStubHandler(rt, auth.Principal{Role: auth.Admin, VPCs: []string{auth.AllVPCs}}, nil))
	t.Cleanup(stub.Close)
	return stub.URL
}

// sendStep sends a step at once. A call of progress.Report would have to wait for progressInterval.
func sendStep(c *requestContext, step string) {
	_, info := withRequestInfo(c.request)
	info.stream.sendInterim(http.Header{api.HeaderProgress: {step}})
}

// startNginx starts a reverse proxy with a directive of its own, and returns its URL.
func startNginx(t *testing.T, upstream, directive string) string {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	socket, err := listener.File()
	require.NoError(t, err)
	defer socket.Close()

	dir := t.TempDir()
	config := fmt.Sprintf(`daemon off; pid nginx.pid; events {}
		http {
			access_log off;
			client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
			server { listen %s; location / { proxy_pass %s; %s } }
		}`, listener.Addr(), upstream, directive)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))

	// nginx inherits the socket, so no other test can take the port, and clients need not wait for the start.
	cmd := exec.CommandContext(t.Context(), "/usr/sbin/nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	cmd.ExtraFiles = []*os.File{socket}
	cmd.Env = []string{"NGINX=3;"}
	cmd.Stderr = t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // also ends the worker
	require.NoError(t, cmd.Start(), "run make setup-full")
	t.Cleanup(func() { _ = cmd.Wait() })
	return "http://" + listener.Addr().String()
}

// checkProgressAndResult checks a success and a failure through a proxy. Each request ends only after the client has
// seen its step, so a proxy that buffers makes it time out.
func checkProgressAndResult(t *testing.T, startProxy func(upstream string) string) {
	steps := make(chan string, 1)
	results := make(chan error, 1)
	url := startStub(t, route{method: http.MethodGet, path: "/stub/v1/drift", handle: func(c *requestContext) (*response, error) {
		sendStep(c, "checking")
		select {
		case step := <-steps:
			return &response{body: api.DriftReport{Findings: []api.DriftFinding{{Problem: step}}}}, <-results
		case <-c.Done():
			return nil, c.Err()
		}
	}})

	c, err := client.New(client.Options{URL: startProxy(url) + "/stub"})
	require.NoError(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	defer cancel()
	ctx = progress.WithObserver(ctx, func(step string) { steps <- step })

	results <- nil
	report, err := c.Drift(ctx, "", false, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, []api.DriftFinding{{Problem: "checking"}}, report.Findings)

	results <- problem.New(problem.Forbidden, "not allowed")
	_, err = c.Drift(ctx, "", false, api.WaitNone)
	var failure *client.Error
	require.ErrorAs(t, err, &failure)
	require.Equal(t, http.StatusForbidden, failure.Status)
	require.Equal(t, "not allowed", failure.Detail)
}

func TestResultFollowsProgress(t *testing.T) {
	checkProgressAndResult(t, func(upstream string) string { return upstream })
}

func TestProgressPassesNginx(t *testing.T) {
	testflag.FullOnly(t)
	for _, version := range []string{"1.0", "1.1"} { // 1.1 is the default since nginx 1.29.7
		t.Run(version, func(t *testing.T) {
			checkProgressAndResult(t, func(upstream string) string { return startNginx(t, upstream, "proxy_http_version "+version+";") })
		})
	}
}

// readHook is a body that calls a function before each read.
type readHook struct {
	io.ReadCloser
	beforeRead func()
}

func (r readHook) Read(p []byte) (int, error) {
	r.beforeRead()
	return r.ReadCloser.Read(p)
}

func TestProgressDoesNotInterruptAnUpload(t *testing.T) {
	url := startStub(t, route{method: http.MethodPost, path: "/stub", handle: func(c *requestContext) (*response, error) {
		c.request.Body = readHook{c.request.Body, func() { sendStep(c, "reading") }}
		data, err := c.readBody(jsonType)
		sendStep(c, "planning")
		return &response{body: json.RawMessage(data)}, err
	}})

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/stub", strings.NewReader(`"late"`))
	require.NoError(t, err)
	req.Header.Set(api.HeaderPrefer, api.PreferProgress)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()

	_, body, steps := readProgressStream(t, resp)
	require.Contains(t, steps, "planning")
	require.NotContains(t, steps, "reading")
	require.JSONEq(t, `"late"`, body)
}
