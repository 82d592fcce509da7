package cost

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// stepTimeout limits each command and request.
var stepTimeout = testflag.Scale(2 * time.Minute)

// measurement is the cost of one command or request.
type measurement struct {
	name     string
	isServed bool // by a server
	bytes    int  // to and from both databases
	scans    float64
	tables   []string // of the northbound database, once for each scan
}

// cloudMeter runs commands and requests in a cloud, and records their cost. Commands use the databases
// directly until startServer is called.
type cloudMeter struct {
	results  []measurement
	commands [][]string // the arguments of each command

	t       *testing.T
	fixture *Fixture
	dir     string // the working directory of commands
	nb, sb  *proxy
	sizes   tableSizes

	server    Server
	serverURL string // of a proxy that records requests
	mu        sync.Mutex
	requests  []*http.Request
}

// start creates a cloud with the given specs.
func (m *cloudMeter) start(t *testing.T, path, specs string) {
	m.t = t
	m.dir = t.TempDir()
	m.fixture = NewFixture(t, path, sandbox.Options{})
	m.fixture.Apply(specs)
	m.sizes = readTableSizes(t, m.fixture)
	m.nb = startProxy(t, m.fixture)
	m.sb = startSouthboundProxy(t, m.fixture)
}

func (m *cloudMeter) startServer() {
	m.server = m.fixture.Serve()
	require.Eventually(m.t, func() bool { // the server's first read of the southbound database belongs to no command
		metrics, err := m.server.Process.Metrics(m.t.Context())
		return err == nil && metrics["ovn_vpc_failover_connected"] == 1
	}, stepTimeout, 20*time.Millisecond)
	target, err := url.Parse(m.server.Process.URL())
	require.NoError(m.t, err)
	front := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.requests = append(m.requests, r.In.Clone(r.In.Context()))
	}})
	m.t.Cleanup(front.Close)
	m.serverURL = front.URL
}

// listRequests returns the requests that the server has received.
func (m *cloudMeter) listRequests() []*http.Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.requests)
}

func (m *cloudMeter) measure(name string, step func(context.Context)) {
	ctx, cancel := context.WithTimeout(m.t.Context(), stepTimeout)
	defer cancel()
	m.nb.take()
	m.sb.take()
	step(ctx)
	if m.serverURL != "" {
		_, err := m.server.GetOne(ctx, model.VPCID(VPC)) // waits for the monitor's notifications
		require.NoError(m.t, err)
	}
	nb := m.nb.take()
	result := measurement{
		name:     name,
		isServed: m.serverURL != "",
		bytes:    nb.Bytes + m.sb.take().Bytes,
		scans:    m.sizes.countScans(nb),
		tables:   nb.Scans,
	}
	if result.isServed {
		result.name += " (server)"
	}
	m.results = append(m.results, result)
}

// newCommand prepares a command line, whose arguments are separated by spaces.
func (m *cloudMeter) newCommand(ctx context.Context, line string) *exec.Cmd {
	args := strings.Fields(line)
	m.commands = append(m.commands, args)
	flags := m.fixture.databaseFlags()
	if m.serverURL != "" {
		flags = []string{"--server", m.serverURL}
	}
	// Completion needs the flags before the last argument.
	cmd := exec.CommandContext(ctx, m.fixture.path, slices.Concat(args[:1], flags, []string{"--timeout", stepTimeout.String()}, args[1:])...)
	cmd.Dir = m.dir
	// The editor adds a label that is new each time.
	editor := fmt.Sprintf(`sed -i -e '/^  labels:/d' -e '/^    edit:/d' -e 's/^metadata:/&\n  labels: {edit: n%d}/'`, len(m.commands))
	cmd.Env = append(os.Environ(), "OVN_VPC_EDITOR="+editor)
	return cmd
}

// run measures a command that must succeed, and returns its output.
func (m *cloudMeter) run(line string) string { return m.runWithExitCode(line, 0) }

// runFailing is like run for a command that must fail.
func (m *cloudMeter) runFailing(line string) string { return m.runWithExitCode(line, 1) }

func (m *cloudMeter) runWithExitCode(line string, code int) (output string) {
	m.measure(line, func(ctx context.Context) {
		cmd := m.newCommand(ctx, line)
		out, err := cmd.CombinedOutput()
		assert.Equal(m.t, code, cmd.ProcessState.ExitCode(), "%s: %v: %.2000s", line, err, out)
		output = string(out)
	})
	return output
}

// runWithFile is like run, but passes specs in a file with the given base name.
func (m *cloudMeter) runWithFile(line, name, specs string) {
	require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, name+".yaml"), []byte(specs), 0o600))
	m.run(line + " -f " + name + ".yaml")
}

// runUntil measures a command that does not end by itself. It stops the command when interact returns.
// await reads the command's output up to a line that contains a text.
func (m *cloudMeter) runUntil(line string, interact func(await func(text string))) {
	m.measure(line, func(ctx context.Context) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		cmd := m.newCommand(ctx, line)
		output, err := cmd.StdoutPipe()
		require.NoError(m.t, err)
		cmd.Stderr = cmd.Stdout
		require.NoError(m.t, cmd.Start())
		lines := bufio.NewScanner(output)
		interact(func(text string) {
			for lines.Scan() {
				if strings.Contains(lines.Text(), text) {
					return
				}
			}
			m.t.Errorf("%s has ended without printing %q", line, text)
		})
		stop()
		_ = cmd.Wait() // it reports the signal
	})
}

// watch measures a command that watches VPC, up to the first change that it reports.
func (m *cloudMeter) watch(line string) {
	// A watch reads its own VPC again and again, so its bytes depend on how long it runs.
	const otherVPC = "vpc-1"
	stopNB := m.nb.forbid(otherVPC)
	stopSB := m.sb.forbid(otherVPC)
	defer func() {
		m.results[len(m.results)-1].bytes = 0
		assert.False(m.t, stopNB(), "%s reads another VPC from the northbound database", line)
		assert.False(m.t, stopSB(), "%s reads another VPC from the southbound database", line)
	}()
	m.runUntil(line, func(await func(string)) {
		await("ADDED")
		unmeasured := OpenFixture(m.t, m.fixture.path, m.fixture.Sandbox)
		metadata := fmt.Sprintf("name: %s, labels: {watch: n%d}", VPC, len(m.commands))
		unmeasured.Run(formatDocument(model.KindVPC, metadata, "cidrs: [10.0.0.0/16]"), "apply", "-f", "-")
		await("MODIFIED")
	})
}

// send measures a request that must succeed. The body is YAML, or JSON for PATCH.
func (m *cloudMeter) send(method, path, body string) {
	m.measure(method+" "+path, func(ctx context.Context) {
		request, err := http.NewRequestWithContext(ctx, method, m.serverURL+path, strings.NewReader(body))
		require.NoError(m.t, err)
		request.Header.Set("Content-Type", "application/yaml")
		if method == http.MethodPatch {
			request.Header.Set("Content-Type", api.MediaTypeMergePatch)
		}
		response, err := http.DefaultClient.Do(request)
		require.NoError(m.t, err)
		defer response.Body.Close()
		reply, err := io.ReadAll(response.Body)
		require.NoError(m.t, err)
		assert.Less(m.t, response.StatusCode, http.StatusMultipleChoices, "%s %s: %.2000s", method, path, reply)
	})
}
