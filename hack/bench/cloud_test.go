package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// measureCloud grows a cloud, and measures its components at each size. It runs the commands at the first and the last size.
func (s *suite) measureCloud(b *testing.B) {
	c := startCloud(b, s.path)
	c.grow(scale(10))
	small := c.measureCommands()

	sizing := table{{
		"VPCs", "NB rows", "logical flows", "NB", "SB", "ovn-northd", "server",
		"server start", "ovn-northd: attach", "ovn-northd: full recompute", "NB compaction",
	}}
	for _, vpcs := range []int{100, 500, 1000} {
		c.grow(scale(vpcs))
		sizing = append(sizing, c.measureComponents())
	}
	large := c.measureCommands()

	memory := table{{fmt.Sprintf("command, %d VPCs", c.vpcs), "peak memory"}}
	for _, cmd := range listWholeCloudCommands() {
		if result := large.results[invocation{cmd.name, direct}]; !result.failed {
			memory = append(memory, []string{cmd.name, fmt.Sprintf("%.0f MB", result.peakBytes/1e6)})
		}
	}
	s.tables = append(s.tables, sizing, compareCommands(small, large), memory)
}

// measureComponents returns a row of the sizing table.
func (c *cloud) measureComponents() []string {
	row := []string{fmt.Sprint(c.vpcs), fmt.Sprint(c.countNorthboundRows()), fmt.Sprint(c.countLogicalFlows())}
	for _, p := range []process{c.nb, c.sb, c.northd, c.serverProcess()} {
		row = append(row, fmt.Sprintf("%.0f MB", p.readResidentBytes(c.b)/1e6))
	}

	var attach samples
	for n := range scale(5) {
		attach = append(attach, c.measureNorthd(func() { c.Run(buildAttachment(n), "apply", "-f", "-") }))
		c.Run("", "delete", "attachment", cost.AttachmentID(n).Name, "--vpc", cost.VPC)
	}
	recompute := c.measureNorthd(func() { c.controlNorthd("inc-engine/recompute") })
	row = append(row, c.serverStart.String(), attach.String(), formatSeconds(recompute))
	return append(row, c.compactDatabases().String())
}

// compactDatabases compacts both databases while the server is stopped, and returns the time for the NB.
//
// A standalone database answers nobody meanwhile. It would otherwise compact at a random time, during some
// measured command. Now it waits until its file has doubled, or for a day (ovsdb/storage.c).
func (c *cloud) compactDatabases() (northbound samples) {
	compact := func(socket string) {
		control := cost.Dial(c.b, filepath.Join(c.Sandbox.Dir(), socket))
		control.Send(control.Encode("ovsdb-server/compact"))
	}
	c.populate(func() {
		northbound.measure(func() { compact("nb.ctl") })
		compact("sb.ctl")
	})
	return northbound
}

// measureNorthd returns the CPU time in seconds that ovn-northd needs for a change.
func (c *cloud) measureNorthd(change func()) float64 {
	c.waitForNorthd()
	before := c.northd.readCPUSeconds(c.b)
	change()
	c.waitForNorthd()
	return c.northd.readCPUSeconds(c.b) - before
}

// command is a row of the table of commands.
type command struct {
	name string
	// input returns the arguments, separated by spaces, and the standard input of the n-th run.
	input func(n int) (args, stdin string)
	// path replaces input for a GET request that only the console sends.
	path string
}

func newCommand(name, args, stdin string) command {
	return command{name: name, input: func(int) (string, string) { return args, stdin }}
}

// listReadCommands returns the commands about one VPC that write nothing.
func listReadCommands() []command {
	specs := cost.CloudSpecs(0, 1)
	return []command{
		{name: "console overview, one row", path: "/v1/resources?vpc=" + cost.VPC},
		newCommand("get attachments --vpc", "get attachments --vpc "+cost.VPC, ""),
		newCommand("describe vpc", "describe vpc "+cost.VPC, ""),
		newCommand("trace", "trace vm-0 vm-1 tcp/8080 --vpc "+cost.VPC, ""),
		newCommand("reach", "reach "+cost.VPC, ""),
		newCommand("exposure", "exposure --vpc "+cost.VPC, ""),
		newCommand("verify", "verify "+cost.VPC, ""),
		newCommand("drift VPC", "drift --exit-code "+cost.VPC, ""),
		newCommand("plan, unchanged", "plan --exit-code -f -", specs),
		newCommand("apply, unchanged", "apply -f -", specs),
		newCommand("apply, unchanged, with the network", "apply -f -", cost.CloudNetworkSpec+specs),
	}
}

// listWriteCommands returns changes to one VPC. Together, the n-th runs of all commands leave the specs as they were.
func listWriteCommands() []command {
	const firstNewVPC = 10_000
	newVPC := func(n int) string { return cost.CloudSpecs(firstNewVPC+n, firstNewVPC+n+1) }
	changedVPC := func(n int) string { return strings.ReplaceAll(newVPC(n), "ports: [9100]", "ports: [9101]") }
	return []command{
		{name: "attach", input: func(n int) (string, string) { return "apply -f -", buildAttachment(n) }},
		{name: "detach", input: func(n int) (string, string) {
			return fmt.Sprintf("delete attachment %s --vpc %s", cost.AttachmentID(n).Name, cost.VPC), ""
		}},
		{name: "create a VPC", input: func(n int) (string, string) { return "apply -f -", newVPC(n) }},
		{name: "plan, changed rules", input: func(n int) (string, string) { return "plan -f -", changedVPC(n) }},
		{name: "apply, changed rules", input: func(n int) (string, string) { return "apply -f -", changedVPC(n) }},
		{name: "delete a VPC", input: func(n int) (string, string) { return fmt.Sprint("delete --cascade vpc vpc-", firstNewVPC+n), "" }},
	}
}

func listWholeCloudCommands() []command {
	return []command{
		newCommand("get vpcs", "get vpcs", ""),
		newCommand("export", "export", ""),
		newCommand("drift", "drift", ""),
		newCommand("doctor", "doctor", ""),
	}
}

func buildAttachment(n int) string {
	const spec = "{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: %s}, spec: {tier: web, securityGroups: [group-0]}}"
	return fmt.Sprintf(spec, cost.AttachmentID(n).Name, cost.VPC)
}

// mode is the way in which a command reaches the databases.
type mode string

const (
	direct        mode = "direct"
	throughServer mode = "server"
)

var modes = []mode{direct, throughServer}

type invocation struct {
	command string
	mode    mode
}

// commandResult is the cost of an invocation.
type commandResult struct {
	cpu       samples // of the CLI, the server and both databases together
	peakBytes float64 // of the CLI
	failed    bool
}

func (r commandResult) String() string {
	if r.failed {
		return "failed"
	}
	return r.cpu.String()
}

// commandResults are the costs of all commands in a cloud of one size.
type commandResults struct {
	vpcs    int
	results map[invocation]commandResult
}

func (c *cloud) measureCommands() commandResults {
	results := map[invocation]commandResult{}
	measure := func(commands []command, runs int) {
		for _, cmd := range commands {
			for i, mode := range modes {
				if cmd.path == "" || mode == throughServer {
					results[invocation{cmd.name, mode}] = c.measureCommand(cmd, mode, i*runs, runs)
				}
			}
		}
	}
	c.waitForNorthd()
	measure(listReadCommands(), scale(5))
	measure(listWholeCloudCommands(), 1)
	// Each new or deleted VPC would keep ovn-northd and the southbound database busy during the next commands.
	c.pauseNorthdDuring(func() { measure(listWriteCommands(), scale(5)) })
	return commandResults{c.vpcs, results}
}

// measureCommand runs a command repeatedly, numbering the runs from first. An error fails the benchmark but does not
// end it, so that one command that exceeds its default timeout does not discard all other results.
func (c *cloud) measureCommand(cmd command, mode mode, first, runs int) (result commandResult) {
	for n := first; n < first+runs; n++ {
		var cli usage
		var err error
		before := c.readServiceCPUSeconds()
		if cmd.path != "" {
			_, err = c.server.Process.Get(c.b.Context(), cmd.path)
		} else {
			args, stdin := cmd.input(n)
			cli, err = c.runCLI(mode, args, stdin)
		}
		if !assert.NoError(c.b, err, "%s (%s) with %d VPCs", cmd.name, mode, c.vpcs) {
			return commandResult{failed: true}
		}
		result.cpu = append(result.cpu, cli.cpuSeconds+c.readServiceCPUSeconds()-before)
		result.peakBytes = max(result.peakBytes, cli.peakBytes)
	}
	return result
}

// readServiceCPUSeconds returns the CPU time that the server and both databases have used.
func (c *cloud) readServiceCPUSeconds() float64 {
	return c.serverProcess().readCPUSeconds(c.b) + c.nb.readCPUSeconds(c.b) + c.sb.readCPUSeconds(c.b)
}

// usage is the cost of a process that has exited.
type usage struct{ cpuSeconds, peakBytes float64 }

// runCLI runs a command. Unlike Fixture.Run, it keeps the default timeout.
func (c *cloud) runCLI(mode mode, args, stdin string) (usage, error) {
	connection := []string{"--server", c.server.Process.URL()}
	if mode == direct {
		connection = []string{"--nb", c.Sandbox.NB(), "--sb", c.Sandbox.SB(), "--owner", c.Owner()}
	}
	// A child starts with the peak memory of this process, so reset that (proc(5)).
	debug.FreeOSMemory()
	require.NoError(c.b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))

	cmd := exec.CommandContext(c.b.Context(), c.path, append(strings.Fields(args), connection...)...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return usage{}, fmt.Errorf("%w: %.2000s", err, out)
	}
	state := cmd.ProcessState
	return usage{
		cpuSeconds: (state.UserTime() + state.SystemTime()).Seconds(),
		peakBytes:  float64(state.SysUsage().(*syscall.Rusage).Maxrss) * 1024,
	}, nil
}

// compareCommands returns the table of commands.
func compareCommands(small, large commandResults) table {
	header := []string{"command"}
	for _, mode := range modes {
		header = append(header, fmt.Sprintf("%s, %d VPCs", mode, small.vpcs), fmt.Sprintf("%d VPCs", large.vpcs), "ratio")
	}
	rows := table{header}
	for _, cmd := range slices.Concat(listReadCommands(), listWriteCommands()) {
		rows = append(rows, compareCommand(cmd.name, small, large))
	}
	for _, cmd := range listWholeCloudCommands() {
		cells := compareCommand(cmd.name, small, large)
		cells[0] += ", all VPCs"
		rows = append(rows, cells)
	}
	return rows
}

// compareCommand returns the name and the costs of a command.
func compareCommand(name string, small, large commandResults) []string {
	cells := []string{name}
	for _, mode := range modes {
		before, measured := small.results[invocation{name, mode}]
		after := large.results[invocation{name, mode}]
		switch {
		case !measured:
			cells = append(cells, "-", "-", "-")
		case before.failed || after.failed:
			cells = append(cells, before.String(), after.String(), "-")
		default:
			ratio := after.cpu.median() / before.cpu.median()
			cells = append(cells, before.String(), after.String(), fmt.Sprintf("%.1f", ratio))
		}
	}
	return cells
}
