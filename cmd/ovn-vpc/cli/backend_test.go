package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCommandsSkipKindsOfANewerServer(t *testing.T) {
	t.Parallel()
	address, _ := startServer(t, startEnvironment(t, envNoNorthd), "--insecure")
	target, err := url.Parse(address)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(resp *http.Response) error { // turns ACLs into an unknown kind
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		resp.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(`"ACL"`), []byte(`"New"`))))
		return err
	}
	newer := httptest.NewServer(proxy)
	defer newer.Close()

	run := func(args ...string) (stdout, stderr string) {
		var warnings strings.Builder
		cmd := exec.CommandContext(t.Context(), "ovn-vpc", append(args, "--server", newer.URL)...)
		cmd.Stderr = &warnings
		output, err := cmd.Output()
		require.NoError(t, err, "%s: %s", args, &warnings)
		return string(output), warnings.String()
	}
	run("apply", "-f", "../../../examples/three-tier")
	for _, args := range [][]string{{"get", "all"}, {"describe", "vpc", "shop"}} {
		stdout, stderr := run(args...)
		require.Contains(t, stdout, "10.10.1.0/24", args)
		require.Equal(t, "warning: skipping resources of unknown kind \"New\" (upgrade ovn-vpc to the server's version)\n", stderr, args)
	}
	stdout, _ := run("delete", "vpc", "shop", "--cascade")
	require.Contains(t, stdout, "New")
}

func TestAgentTimeoutFollowsTimeout(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{
		3 * time.Second:  time.Second,
		10 * time.Second: 2 * time.Second,
		defaultTimeout:   2 * time.Second,
		2 * time.Minute:  8 * time.Second,
		time.Hour:        10 * time.Second,
	} {
		require.Equal(t, want, deriveAgentTimeout(timeout), timeout)
	}
}
