package pipeline_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// caseTimeout limits the time that one test case waits for OVN.
var caseTimeout = testflag.Scale(time.Minute)

// testEnv is an OVN sandbox without hypervisors, and an engine connected to it.
type testEnv struct {
	sandbox   *sandbox.Sandbox
	bin       *sandbox.Binaries
	client    *nbdb.Client
	engine    *engine.Engine
	logOffset int64 // number of bytes already read from northd.log

	// OVN 23.03.1 has the release "23.03" and the patch level 1.
	release    string
	patchLevel int
}

func newTestEnv(t *testing.T) *testEnv {
	env := &testEnv{sandbox: labtest.NewTestSandbox(t, sandbox.Options{})}
	var err error
	env.bin, err = sandbox.FindBinaries(env.sandbox.Binaries().Root, "ovn-trace")
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	defer cancel()
	env.client, err = nbdb.Dial(ctx, nbdb.Options{Remotes: env.sandbox.NB()})
	require.NoError(t, err)
	t.Cleanup(env.client.Close)
	env.engine = engine.New(env.client, "default", "cli")
	env.engine.Rand = testflag.Rand(t.Name()).Uint64
	env.engine.OverrideExpectations = true
	env.readVersion(t)
	return env
}

// readVersion sets the release and the patch level to those of ovn-northd.
func (env *testEnv) readVersion(t *testing.T) {
	out, err := env.bin.Run(t.Context(), "ovn-northd", "--version")
	require.NoError(t, err)
	version := regexp.MustCompile(`^ovn-northd (\d\d\.\d\d)\.(\d+)`).FindStringSubmatch(out)
	require.NotNil(t, version, out)
	env.release = version[1]
	env.patchLevel, err = strconv.Atoi(version[2])
	require.NoError(t, err)
}

// readRows reads all tables that the translation writes.
func (env *testEnv) readRows(ctx context.Context) (*nbdb.State, error) {
	var queries []nbdb.Query
	for _, table := range translate.Tables() {
		queries = append(queries, nbdb.Query{Table: table})
	}
	return nbdb.Read(ctx, env.client, queries...)
}

// readPorts returns the ports of all stored VPCs, by the name of the VPC.
func (env *testEnv) readPorts(ctx context.Context) (map[string]*portIndex, error) {
	graph, _, err := env.engine.Preview(ctx, nil, "")
	if err != nil {
		return nil, err
	}
	state, err := env.readRows(ctx)
	if err != nil {
		return nil, err
	}
	network, err := simulate.NewNetwork(state)
	if err != nil {
		return nil, err
	}
	ports := map[string]*portIndex{}
	for name, vpc := range oracle.New(graph.All(), oracle.Options{}) {
		if ports[name], err = newPortIndex(vpc, network, state); err != nil {
			return nil, err
		}
	}
	return ports, nil
}

// needsNewerOVN reports whether a change was rejected because the sandbox's OVN lacks a feature.
func needsNewerOVN(err error) bool {
	return err != nil && strings.Contains(err.Error(), "requires OVN ")
}

// deleteVPC deletes a VPC and all its resources.
func (env *testEnv) deleteVPC(ctx context.Context, vpc string) error {
	_, err := env.engine.Delete(ctx, []model.ID{{Kind: model.KindVPC, Name: vpc}}, true, api.WaitNone)
	return err
}

// deleteNetworks deletes the external networks of an example, because the next may use the same physical network.
func (env *testEnv) deleteNetworks(ctx context.Context, set *model.Set) error {
	for _, r := range set.Resources {
		if r.Kind != model.KindExternalNetwork {
			continue
		}
		if _, err := env.engine.Delete(ctx, []model.ID{r.ID()}, false, api.WaitNone); err != nil {
			return err
		}
	}
	return nil
}

// readNorthdWarnings returns the warnings and errors that ovn-northd has logged since the last
// call.
func (env *testEnv) readNorthdWarnings() (string, error) {
	f, err := os.Open(filepath.Join(env.sandbox.Dir(), "northd.log"))
	if err != nil {
		return "", err
	}
	defer f.Close()
	if _, err := f.Seek(env.logOffset, 0); err != nil {
		return "", err
	}
	log := make([]byte, 1<<16)
	n, _ := f.Read(log)
	env.logOffset += int64(n)
	return filterWarnings(string(log[:n])), nil
}

// filterWarnings returns the log lines of level WARN or higher. It omits two harmless messages: a
// missing flood group on a switch without enabled ports, and timing warnings on a slow machine.
func filterWarnings(log string) string {
	var lines []string
	for line := range strings.Lines(log) {
		if strings.Contains(line, "_MC_flood_l2: unknown logical port") || strings.Contains(line, "|timeval|WARN|") {
			continue
		}
		if strings.Contains(line, "|WARN|") || strings.Contains(line, "|ERR|") || strings.Contains(line, "|EMER|") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// tracer is an ovn-trace(8) that runs as a daemon. It reads the southbound
// database once, when it starts.
type tracer struct {
	env  *testEnv
	conn net.Conn
	in   *json.Decoder
	out  *json.Encoder
}

// numConntrackStates is the number of --ct options passed to the daemon. Each conntrack lookup
// consumes an option, so there must be enough for a whole test case.
const numConntrackStates = 10000

func (env *testEnv) startTracer(ctx context.Context) (*tracer, error) {
	args := []string{"--db=" + env.sandbox.SB(), "--no-friendly-names", "--detach", "--no-chdir", "--pidfile=" + env.sandboxPath("trace.pid"),
		"--unixctl=" + env.sandboxPath("trace.ctl"), "--log-file=" + env.sandboxPath("trace.log")}
	args = append(args, slices.Repeat([]string{"--ct=new"}, numConntrackStates)...)
	if _, err := env.bin.Run(ctx, "ovn-trace", args...); err != nil {
		return nil, err
	}
	conn, err := net.Dial("unix", env.sandboxPath("trace.ctl"))
	if err != nil {
		return nil, err
	}
	return &tracer{env, conn, json.NewDecoder(conn), json.NewEncoder(conn)}, nil
}

func (env *testEnv) sandboxPath(name string) string { return filepath.Join(env.sandbox.Dir(), name) }

// runCommand sends an ovs-appctl(8) command to the daemon over JSON-RPC.
func (t *tracer) runCommand(method string, params ...string) (string, error) {
	if params == nil {
		params = []string{}
	}
	if err := t.conn.SetDeadline(time.Now().Add(caseTimeout)); err != nil {
		return "", err
	}
	if err := t.out.Encode(map[string]any{"id": 0, "method": method, "params": params}); err != nil {
		return "", err
	}
	var response struct {
		Result string `json:"result"`
		Error  any    `json:"error"`
	}
	if err := t.in.Decode(&response); err != nil {
		return "", err
	}
	if response.Error != nil {
		return "", fmt.Errorf("ovn-trace: %v", response.Error)
	}
	return response.Result, nil
}

// stop terminates the daemon and returns the warnings in its log, such as parse errors.
func (t *tracer) stop(ctx context.Context) (string, error) {
	_, err := t.runCommand("exit")
	if err != nil {
		return "", err
	}
	if err := t.conn.Close(); err != nil {
		return "", err
	}
	// The daemon removes its PID file just before it exits.
	for {
		if _, err := os.Stat(t.env.sandboxPath("trace.pid")); err != nil {
			break
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("waiting for ovn-trace to exit: %w", ctx.Err())
		case <-time.After(time.Millisecond):
		}
	}
	log, err := os.ReadFile(t.env.sandboxPath("trace.log"))
	if err != nil {
		return "", err
	}
	return filterWarnings(string(log)), os.Remove(t.env.sandboxPath("trace.log"))
}

// traceSummary returns the output of ovn-trace --summary for a microflow.
func (t *tracer) traceSummary(flow string) (string, error) {
	output, err := t.runCommand("trace", "--summary", flow)
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, flow)
	}
	if strings.Contains(output, "use --ct to customize") && !strings.Contains(output, "reject {") {
		return "", fmt.Errorf("ovn-trace ran out of connection states: %s", output)
	}
	return output, nil
}

// traceSeparately is traceSummary in a process of its own. A packet that is balanced to its own sender can crash ovn-trace.
func (t *tracer) traceSeparately(flow string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), caseTimeout)
	defer cancel()
	args := append(slices.Repeat([]string{"--ct=new"}, 32), "--db="+t.env.sandbox.SB(), "--summary", "--no-friendly-names", flow)
	return t.env.bin.Run(ctx, "ovn-trace", args...)
}

// verdict is the outcome of a packet, and the sorted ports that receive it.
type verdict struct {
	outcome   api.Outcome
	receivers []string
}

func (v verdict) equals(other verdict) bool {
	return v.outcome == other.outcome && slices.Equal(v.receivers, other.receivers)
}

// normalizeDrop merges the outcomes that ovn-trace cannot distinguish from a drop.
func normalizeDrop(v verdict) verdict {
	if v.outcome == api.OutcomeNoRoute || v.outcome == api.OutcomeNoHost {
		return verdict{outcome: api.OutcomeDropped}
	}
	return v
}

// traceVerdict returns the verdict of ovn-trace, with port names as receivers, and its output.
func (t *tracer) traceVerdict(ports *portIndex, packet match.Packet) (verdict, string, error) {
	output, err := t.traceSummary(match.Microflow(packet))
	if err != nil {
		return verdict{}, "", err
	}
	ovn := &simulate.OVN{Network: ports.network, Router: ports.vpc.Name}
	v := ovn.ParseSummary(output, packet.Inport)
	return verdict{v.Outcome, v.Ports}, output, nil
}
