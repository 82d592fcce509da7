package cli

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestScriptThroughServer checks that the scripts of TestScript produce the same results through a
// server. Commands with --nb, --sb or --owner still access the database directly.
func TestScriptThroughServer(t *testing.T) {
	testflag.FullOnly(t)
	for _, file := range listScripts(t) {
		environment := scriptEnvironment(file)
		if environment == envNoDatabase {
			continue
		}
		t.Run(scriptName(file), func(t *testing.T) {
			if environment == envHostOVN { // These scripts are slow, and most of their commands bypass the server.
				testflag.LongOnly(t)
			}
			t.Parallel()
			s := startEnvironment(t, environment)
			url, requests := startServer(t, s, "--insecure")
			t.Cleanup(func() { require.Positive(t, requests.Load(), "no command used the server") })
			runScript(t, file, s, "OVN_VPC_SERVER="+url)
		})
	}
}

func TestCommandsAuthenticateOverTLS(t *testing.T) {
	s := startEnvironment(t, envNoNorthd)
	ca := newTestCA(t)
	ca.issueCert("server", ca.cert, ca.key)
	ca.issueCert("robot", ca.cert, ca.key)
	file := ca.file
	token, credential, err := auth.NewToken(rand.Reader)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file("token"), []byte(token+"\n"), 0o600))
	require.NoError(t, os.WriteFile(file("tokens"), []byte("robot editor shop cert:CN=robot\nreader viewer * "+credential+"\n"), 0o600))
	url, _ := startServer(t, s, "--tls-cert", file("server.pem"), "--tls-key", file("server.key"), "--client-ca", file("ca.pem"), "--tokens", file("tokens"))
	runScript(t, "testdata/tls.txtar", s, "OVN_VPC_SERVER="+url, "PLAIN="+strings.Replace(url, "https", "http", 1), "CERTS="+ca.dir)
}

// startServer runs "ovn-vpc serve" until the test finishes. It returns the server's URL and a
// counter of the API requests in its log.
func startServer(t *testing.T, s *sandbox.Sandbox, flags ...string) (url string, requests *atomic.Int64) {
	args := append([]string{"serve", "--nb", s.NB(), "--sb", s.SB(), "--listen", "127.0.0.1:0", "--log-format", "json"}, flags...)
	cmd := exec.Command("ovn-vpc", args...)
	stderr, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	address, logClosed := make(chan string, 1), make(chan struct{})
	requests = &atomic.Int64{}
	go func() {
		defer close(logClosed)
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			t.Log(lines.Text())
			panictest.CheckLog(t, "the server", lines.Text())
			var line struct{ Msg, Address, Route string }
			switch err := json.Unmarshal(lines.Bytes(), &line); {
			case err != nil:
			case line.Msg == "listening":
				address <- line.Address
			case line.Msg == "request" && strings.Contains(line.Route, "/v1/"):
				requests.Add(1)
			}
		}
	}()
	t.Cleanup(func() {
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		<-logClosed
		require.NoError(t, cmd.Wait(), "the server did not exit cleanly")
	})
	select {
	case url = <-address:
	case <-logClosed:
		t.Fatal("the server exited before listening")
	}
	scheme, httpClient := "http://", http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	if slices.Contains(flags, "--tls-cert") {
		scheme = "https://"
	}
	url = scheme + url
	require.Eventually(t, func() bool {
		resp, err := httpClient.Get(url + "/readyz")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}, testflag.Scale(time.Minute), 20*time.Millisecond, "the server is not ready")
	return url, requests
}
