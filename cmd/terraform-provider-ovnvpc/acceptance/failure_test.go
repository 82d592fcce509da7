package acceptance_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// smallVPC returns a VPC with an attachment. The port changes both.
func smallVPC(port int) string {
	return fmt.Sprintf(`
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  tier "web" {
    cidrs = ["10.0.1.0/24"]
    acl   = "web-%[1]d"
  }
  acl "web-%[1]d" {
    rule {
      protocol = "tcp"
      ports    = [%[1]d]
    }
  }
}
resource "ovnvpc_attachment" "vm" {
  vpc      = ovnvpc_vpc.shop.name
  name     = "vm"
  tier     = "web"
  hostname = "vm-%[1]d"
}
`, port)
}

// fault handles a request in place of the server. forward passes the request on.
type fault func(w http.ResponseWriter, r *http.Request, forward http.Handler)

// proxy sits between a workspace and its server.
type proxy struct {
	mu      sync.Mutex
	onWrite fault
	isDown  bool
}

func startProxy(t *testing.T, i *installation, w *workspace) *proxy {
	target, err := url.Parse(i.server.URL())
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	p := &proxy{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		onWrite, isDown := p.onWrite, p.isDown
		p.mu.Unlock()
		isWrite := r.Method != http.MethodGet && r.URL.Path != "/v1/plan"
		switch {
		case isDown:
			panic(http.ErrAbortHandler)
		case isWrite && onWrite != nil:
			r.Header.Del(api.HeaderPrefer) // a fault needs a plain response, even if the server is slow
			onWrite(w, r, forward)
		default:
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	w.env = append(w.env, "OVN_VPC_SERVER="+server.URL)
	return p
}

func (p *proxy) set(onWrite fault, isDown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onWrite = onWrite
	p.isDown = isDown
}

func loseResponse(_ http.ResponseWriter, r *http.Request, forward http.Handler) {
	forward.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

func respondWith(status int, problemType string) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.Header().Set("Content-Type", api.MediaTypeProblem)
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, `{"type": %q, "detail": "injected"}`, problemType)
	}
}

func TestWritesAreRetried(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	p := startProxy(t, i, w)

	// The faults come in turns, so each write meets all of them, and is committed by the lost one.
	faults := []fault{
		respondWith(http.StatusConflict, api.ProblemConflict),
		respondWith(http.StatusTooManyRequests, api.ProblemTooManyRequests),
		respondWith(http.StatusServiceUnavailable, api.ProblemUnavailable),
		loseResponse,
	}
	var mu sync.Mutex
	attempts := map[string]int{} // by path and body
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		r.Body = io.NopCloser(bytes.NewReader(body))
		key := r.URL.Path + string(body)
		mu.Lock()
		attempt := attempts[key]
		attempts[key]++
		mu.Unlock()
		if attempt < len(faults) {
			faults[attempt](w, r, forward)
		} else {
			forward.ServeHTTP(w, r)
		}
	}, false)

	w.apply(smallVPC(80))
	w.apply(smallVPC(8080))
	require.NotContains(t, i.cli("", "get", "acls", "--vpc", "shop"), "web-80 ")
	w.expect(0, "destroy", "-auto-approve")
	require.Empty(t, i.cli("", "get", "vpcs", "-o", "name"))
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, attempts, 6, "two resources are created, updated and deleted")
}

func TestApplyConvergesAfterOutage(t *testing.T) {
	testflag.LongOnly(t) // it waits for the timeout
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	p := startProxy(t, i, w)
	for _, port := range []int{80, 8080} { // a creation and an update
		w.writeFile("settings.tf", `provider "ovnvpc" { timeout = "10s" }`)
		p.set(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
			p.set(nil, true)
			loseResponse(w, r, forward)
		}, false)
		w.configure(smallVPC(port))
		w.expect(1, "apply", "-auto-approve")
		require.Contains(t, i.cli("", "get", "acls", "--vpc", "shop"), fmt.Sprint("web-", port), "the write was committed")

		p.set(nil, false)
		w.writeFile("settings.tf", "")
		w.apply(smallVPC(port))
	}
}

// interruptWrite runs an apply, and signals tofu and the provider once the first write is committed.
func interruptWrite(t *testing.T, w *workspace, p *proxy, signal syscall.Signal) {
	cmd := w.command("apply", "-auto-approve")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	committed, released := make(chan struct{}), make(chan struct{})
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		p.set(nil, false)
		response := httptest.NewRecorder()
		forward.ServeHTTP(response, r)
		close(committed)
		<-released
		_, _ = response.Body.WriteTo(w) // tofu may be dead
	}, false)
	require.NoError(t, cmd.Start())
	go func() {
		select {
		case <-committed:
			assert.NoError(t, syscall.Kill(-cmd.Process.Pid, signal))
		case <-t.Context().Done():
		}
	}()
	for lines := bufio.NewScanner(stdout); lines.Scan() && !strings.Contains(lines.Text(), "Stopping operation"); {
	}
	close(released)
	_, _ = io.Copy(io.Discard, stdout)
	_ = cmd.Wait() // an interrupt may come too late to make the apply fail
}

func TestApplyConvergesAfterInterrupt(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.configure(smallVPC(80))
	interruptWrite(t, w, startProxy(t, i, w), syscall.SIGINT)
	require.Contains(t, w.apply(smallVPC(80)), "added, 0 changed, 0 destroyed", "the VPC has reached the state")
}

func TestApplyAfterKillNeedsImport(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.configure(smallVPC(80))
	interruptWrite(t, w, startProxy(t, i, w), syscall.SIGKILL)

	require.Regexp(t, "VPC shop already exists.* tofu import ADDRESS shop", w.expect(1, "apply", "-auto-approve"))
	w.expect(0, "import", "ovnvpc_vpc.shop", "shop")
	w.apply(smallVPC(80))
	w.requireCompleteDestroy(i)
}

func TestSecondStateNeverTakesOver(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	first, second := i.newWorkspace(), i.newWorkspace()

	t.Log("the first state creates the VPC between the second one's read and its write")
	second.configure(smallVPC(81))
	first.configure(smallVPC(80))
	p := startProxy(t, i, second)
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		p.set(nil, false)
		assert.NoError(t, first.command("apply", "-auto-approve").Run())
		forward.ServeHTTP(w, r)
	}, false)
	require.Contains(t, second.expect(1, "apply", "-auto-approve"), `VPC shop already exists, and was created by "opentofu-`)
	first.requireEmptyPlan()

	t.Log("an equal configuration is no reason either")
	second.configure(smallVPC(80))
	require.Contains(t, second.expect(exitChanges, "plan", "-detailed-exitcode"), "Warning: VPC shop already exists")
	second.expect(1, "apply", "-auto-approve")
	second.expect(0, "destroy", "-auto-approve")
	first.requireEmptyPlan()

	t.Log("no setting lets two states share a manager")
	second.writeFile("settings.tf", `provider "ovnvpc" { manager = "shop-production" }`)
	require.Contains(t, second.expect(1, "plan"), "Unsupported argument")
	second.writeFile("settings.tf", "")

	t.Log("the first state gives up a VPC that was deleted and created again")
	i.cli("", "delete", "vpc", "shop", "--cascade")
	second.apply(smallVPC(81))
	require.Contains(t, first.expect(1, "apply", "-auto-approve"), "VPC shop was replaced outside of this state")
	first.expect(0, "destroy", "-auto-approve")
	second.requireEmptyPlan()
}

func TestTenantToken(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	i := newInstallation(t)
	i.cli("{apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: small}, spec: {capabilities: {distributedRouting: true}}}", "apply", "-f", "-")
	token := strings.TrimSpace(i.cli("", "token", "new", "--name", "tenant", "--role", "editor", "--vpc", "shop", "--offering", "small", "--append", tokens))
	i.server = program.Serve(t, i.program, "--nb", i.sandbox.NB(), "--tokens", tokens)
	w := i.newWorkspace()
	w.configure(smallVPC(80))
	require.Contains(t, w.expect(1, "plan"), "401")

	log := filepath.Join(w.dir, "log")
	w.env = append(w.env, "TF_LOG=trace", "TF_LOG_PATH="+log)
	w.writeFile("settings.tf", fmt.Sprintf(`provider "ovnvpc" { token = %q }`, token))
	out := w.apply(smallVPC(80))
	w.writeFile("settings.tf", "")
	w.writeFile("token", token)
	w.env = append(w.env, "OVN_VPC_TOKEN="+token)
	out += w.apply(smallVPC(8080))
	w.env = append(w.env, "OVN_VPC_TOKEN=wrong", "OVN_VPC_TOKEN_FILE="+filepath.Join(w.dir, "token"))
	require.Contains(t, w.expect(0, "show"), `offering = "small"`, "the token's offering causes no difference")

	w.configure(strings.Replace(smallVPC(8080), `hostname = "vm-8080"`, `chassis = "hv1"`, 1))
	out += w.expect(1, "apply", "-auto-approve")
	require.Regexp(t, `Error: Attachment shop/vm chassis: .* needs the role operator .* \d+: chassis = "hv1"`, out)

	for _, name := range []string{log, filepath.Join(w.dir, "terraform.tfstate")} {
		data, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Contains(t, string(data), "ovnvpc_vpc")
		require.False(t, strings.Contains(string(data)+out, token), name)
	}
	require.Regexp(t, `"token":\{[^}]*"sensitive":true`, w.expect(0, "providers", "schema", "-json"))
}
