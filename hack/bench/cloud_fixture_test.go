package bench

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

const cloudChassis = 50

// cloud is an OVN with the VPCs of cost.CloudSpecs, and a server. Its chassis exist only as rows of
// the southbound database.
type cloud struct {
	*cost.Fixture
	b    *testing.B
	path string // path of the ovn-vpc binary
	vpcs int

	server      cost.Server
	serverStart samples // the time until the server was ready, with the current number of VPCs

	southbound, northdControl *cost.Conn
	nb, sb, northd            process
}

// startCloud returns a cloud with its chassis and its external network, but without VPCs.
func startCloud(b *testing.B, path string) *cloud {
	f := cost.NewFixture(b, path, withNorthd)
	dir := f.Sandbox.Dir()
	c := &cloud{
		Fixture:       f,
		b:             b,
		path:          path,
		southbound:    cost.Dial(b, f.Sandbox.SB()),
		northdControl: cost.Dial(b, filepath.Join(dir, "northd.ctl")),
		nb:            readPIDFile(b, filepath.Join(dir, "nb.pid")),
		sb:            readPIDFile(b, filepath.Join(dir, "sb.pid")),
		northd:        readPIDFile(b, filepath.Join(dir, "northd.pid")),
	}
	c.addChassis()
	f.Apply(cost.CloudNetworkSpec)
	c.server = f.Serve("--sb", f.Sandbox.SB())
	return c
}

// addChassis registers hv0, hv1 and so on, as ovn-controller would.
func (c *cloud) addChassis() {
	config := []any{"map", [][]string{{"ovn-bridge-mappings", "physnet1:br-ex"}, {"ovn-monitor-all", "true"}}}
	for i := range cloudChassis {
		name := fmt.Sprint("hv", i)
		c.transactSouthbound(
			cost.Object{"op": "insert", "table": "Encap", "uuid-name": "encap",
				"row": cost.Object{"type": "geneve", "ip": fmt.Sprint("192.0.2.", i+1), "chassis_name": name}},
			cost.Object{"op": "insert", "table": "Chassis", "uuid-name": "chassis",
				"row": cost.Object{"name": name, "hostname": name, "encaps": []any{"named-uuid", "encap"}, "other_config": config}},
			// This nb_cfg answers all future liveness probes.
			cost.Object{"op": "insert", "table": "Chassis_Private",
				"row": cost.Object{"name": name, "chassis": []any{"named-uuid", "chassis"}, "nb_cfg": math.MaxInt32}},
		)
	}
}

// grow adds VPCs up to the given number, binds their ports, and restarts the server.
func (c *cloud) grow(vpcs int) {
	c.populate(func() { c.AddCloudVPCs(c.vpcs, vpcs) })
	c.vpcs = vpcs
}

// populate runs apply without the server, binds the new ports, and restarts the server.
func (c *cloud) populate(apply func()) {
	require.NoError(c.b, c.server.Process.Kill())
	c.pauseNorthdDuring(apply)
	c.bindPorts()
	c.waitForNorthd()

	c.serverStart = nil
	c.serverStart.measure(func() { require.NoError(c.b, c.server.Process.Start(c.b.Context())) })
}

// bindPorts spreads the unbound attachments over all chassis, and binds the gateways to hv0.
func (c *cloud) bindPorts() {
	var ops []any
	bind := func(portType string, chassis []any) {
		unbound := []any{"chassis", "==", []any{"set", []any{}}}
		for i, port := range c.selectUUIDs(c.southbound, nbdb.Southbound, "Port_Binding", unbound, []any{"type", "==", portType}) {
			ops = append(ops, cost.Object{"op": "update", "table": "Port_Binding", "where": []any{[]any{"_uuid", "==", port}},
				"row": cost.Object{"chassis": chassis[i%len(chassis)], "up": true}})
		}
	}
	bind("", c.selectUUIDs(c.southbound, nbdb.Southbound, "Chassis"))
	bind("chassisredirect", c.selectUUIDs(c.southbound, nbdb.Southbound, "Chassis", []any{"name", "==", "hv0"}))
	c.transactSouthbound(ops...)
}

func (c *cloud) transactSouthbound(ops ...any) {
	c.southbound.Send(c.southbound.Encode("transact", append([]any{nbdb.Southbound}, ops...)...))
}

// selectUUIDs returns the UUIDs of the rows that meet the conditions, in the notation of RFC 7047.
func (c *cloud) selectUUIDs(conn *cost.Conn, database, table string, where ...any) (uuids []any) {
	op := cost.Object{"op": "select", "table": table, "where": append([]any{}, where...), "columns": []string{"_uuid"}}
	var results []struct{ Rows []cost.Object }
	require.NoError(c.b, json.Unmarshal(conn.Send(conn.Encode("transact", database, op)), &results))
	for _, row := range results[0].Rows {
		uuids = append(uuids, row["_uuid"])
	}
	return uuids
}

func (c *cloud) countNorthboundRows() (count int) {
	var schema struct{ Tables map[string]any }
	require.NoError(c.b, json.Unmarshal(c.Raw.Send(c.Raw.Encode("get_schema", nbdb.Northbound)), &schema))
	for table := range schema.Tables {
		count += len(c.selectUUIDs(c.Raw, nbdb.Northbound, table))
	}
	return count
}

func (c *cloud) countLogicalFlows() int {
	return len(c.selectUUIDs(c.southbound, nbdb.Southbound, "Logical_Flow"))
}

// controlNorthd sends a command of ovn-appctl; see ovn-northd(8).
func (c *cloud) controlNorthd(command string) {
	c.northdControl.Send(c.northdControl.Encode(command))
}

// pauseNorthdDuring lets ovn-northd process all changes together, and waits for it.
func (c *cloud) pauseNorthdDuring(change func()) {
	c.controlNorthd("pause")
	change()
	c.controlNorthd("resume")
	c.waitForNorthd()
}

// waitForNorthd waits until ovn-northd is idle. Unlike Conn.PrepareSync, it tolerates that the server's liveness probe
// also increments nb_cfg.
func (c *cloud) waitForNorthd() {
	for range 2 { // ovn-northd also reacts to its own writes
		_, err := c.Sandbox.NBCtl(c.b.Context(), "--wait=sb", "sync")
		require.NoError(c.b, err)
	}
}

func (c *cloud) serverProcess() process { return process(c.server.Process.PID()) }

// process is the ID of a running process.
type process int

func readPIDFile(b *testing.B, path string) process {
	text, err := os.ReadFile(path)
	require.NoError(b, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(b, err)
	return process(pid)
}

// readCPUSeconds returns the CPU time of all threads. /proc has it only in steps of 10 ms.
func (p process) readCPUSeconds(b *testing.B) float64 {
	clock := int32(^p<<3 | 2) // the ID that clock_getcpuclockid(3) returns on Linux
	var used unix.Timespec
	require.NoError(b, unix.ClockGettime(clock, &used))
	return time.Duration(used.Nano()).Seconds()
}

func (p process) readResidentBytes(b *testing.B) float64 {
	proc, err := procfs.NewProc(int(p))
	require.NoError(b, err)
	stat, err := proc.Stat()
	require.NoError(b, err)
	return float64(stat.ResidentMemory())
}

func (p process) readPeakResidentBytes(b *testing.B) float64 {
	proc, err := procfs.NewProc(int(p))
	require.NoError(b, err)
	status, err := proc.NewStatus()
	require.NoError(b, err)
	return float64(status.VmHWM)
}
