package nbdb

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// tempRoot contains all test directories. Its path is short enough for unix sockets.
var tempRoot string

func TestMain(m *testing.M) {
	var err error
	if tempRoot, err = os.MkdirTemp("/tmp", "nbdb"); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(tempRoot)
		os.Exit(code)
	}))
}

func installedSchema() string { return labtest.Root() + "/usr/share/ovn/ovn-nb.ovsschema" }

func newCommand(ctx context.Context, program string, args ...string) *exec.Cmd {
	return (&sandbox.Binaries{Root: labtest.Root()}).Command(ctx, program, args...)
}

// server is an ovsdb-server that ends with the test.
type server struct {
	t    testing.TB
	dir  string
	args []string
	cmd  *exec.Cmd
}

func newDir(t testing.TB) string {
	dir, err := os.MkdirTemp(tempRoot, "")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return dir
}

func run(t testing.TB, program string, args ...string) string {
	t.Helper()
	out, err := newCommand(testContext(t), program, args...).CombinedOutput()
	require.NoError(t, err, "%s %v: %s", program, args, out)
	return string(out)
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testflag.Scale(time.Minute))
	t.Cleanup(cancel)
	return ctx
}

func startServer(t testing.TB, schema string, args ...string) *server {
	s := &server{t: t, dir: newDir(t)}
	db := filepath.Join(s.dir, "nb.db")
	run(t, "ovsdb-tool", "create", db, copySchema(t, schema))
	s.args = append([]string{"--unixctl=" + s.dir + "/ctl", "--remote=punix:" + s.dir + "/db.sock"}, args...)
	s.args = append(s.args, db)
	s.start()
	s.transact(`["OVN_Northbound",{"op":"insert","table":"NB_Global","row":{}}]`)
	return s
}

func (s *server) start() {
	s.t.Helper()
	s.cmd = newCommand(context.Background(), "ovsdb-server", s.args...)
	s.cmd.Env = append(os.Environ(), "OVS_RUNDIR="+s.dir)
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(s.t, err)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	require.NoError(s.t, s.cmd.Start())
	require.NoError(s.t, log.Close())
	s.t.Cleanup(s.stop)
	require.Eventually(s.t, func() bool {
		conn, err := net.Dial("unix", s.dir+"/db.sock")
		if err == nil {
			err = conn.Close()
		}
		_, ctl := os.Stat(s.dir + "/ctl")
		return err == nil && ctl == nil
	}, testflag.Scale(20*time.Second), 10*time.Millisecond, "the server doesn't listen")
}

// waitForDatabase waits until a relay or a new cluster member has received the database.
// Such a server listens earlier, and disconnects its clients when the schema arrives.
func (s *server) waitForDatabase() {
	s.t.Helper()
	run(s.t, "ovsdb-client", "wait", s.remote(), Northbound, "connected")
}

func (s *server) stop() {
	if s.cmd == nil {
		return
	}
	require.NoError(s.t, s.cmd.Process.Kill())
	_ = s.cmd.Wait()
	s.cmd = nil
}

func (s *server) remote() string { return "unix:" + s.dir + "/db.sock" }

func (s *server) transact(request string) string {
	s.t.Helper()
	out := run(s.t, "ovsdb-client", "-t", "20", "transact", s.remote(), request)
	require.NotContains(s.t, out, `"error"`)
	return out
}

func (s *server) dial() *Client {
	s.t.Helper()
	return dial(s.t, Options{Remotes: s.remote()})
}

func (s *server) signal(signal syscall.Signal) {
	require.NoError(s.t, s.cmd.Process.Signal(signal))
	if signal == syscall.SIGSTOP { // The signal is delivered asynchronously.
		_, err := syscall.Wait4(s.cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
		require.NoError(s.t, err)
	}
}

func newClient(t testing.TB, o Options) *Client {
	c, err := New(o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func dial(t testing.TB, o Options) *Client {
	t.Helper()
	c, err := Dial(testContext(t), o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// copySchema copies a schema to a test directory and replaces pairs of strings in it.
func copySchema(t testing.TB, path string, replacements ...string) string {
	testflag.SkipIfShort(t, "needs OVN")
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	path = filepath.Join(newDir(t), "schema")
	require.NoError(t, os.WriteFile(path, []byte(strings.NewReplacer(replacements...).Replace(string(data))), 0o600))
	return path
}

// startStub serves each connection with handle and returns the remote.
func startStub(t *testing.T, handle func(net.Conn)) string {
	path := filepath.Join(newDir(t), "stub.sock")
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				handle(conn)
			}()
		}
	}()
	return "unix:" + path
}

type pairs = map[string]string

func uid(n int) string { return fmt.Sprintf("%08x-0000-5000-8000-000000000000", n) }

func ids(key string) pairs { return pairs{keyLabel: key} }

// sample returns rows with every form of value.
func sample() Fragment {
	return Fragment{
		Rows: []Row{
			&LogicalSwitch{UUID: uid(1), Name: "shop/web", OtherConfig: map[string]string{"mcast_snoop": "false"}, ExternalIDs: ids("tier/shop/web")},
			&LogicalSwitchPort{UUID: uid(2), Name: "shop/a", Type: "", Addresses: []string{"0a:58:0a:0a:01:05 10.10.1.5", "unknown"},
				PortSecurity: []string{"0a:58:0a:0a:01:05 10.10.1.5"}, Enabled: new(false), Dhcpv4Options: new(uid(7)), Dhcpv6Options: new(uid(8)),
				Options: map[string]string{"requested-chassis": "h1"}, ExternalIDs: ids("address/shop/10.10.1.5")},
			&LogicalRouter{UUID: uid(3), Name: "shop", Enabled: new(true), Options: map[string]string{"chassis": "h3"}, ExternalIDs: ids("vpc/shop")},
			&LogicalRouterPort{UUID: uid(4), Name: "shop/web/gw", MAC: "0e:58:0a:0a:01:01", Networks: []string{"10.10.1.1/24", "fd00::1/64"}, Enabled: new(true),
				Ipv6RaConfigs: map[string]string{"address_mode": "slaac"}, Options: map[string]string{"gateway_mtu": "1442"}, ExternalIDs: ids("gateway/shop/web")},
			&LogicalRouterPolicy{UUID: uid(5), Priority: 32000, Match: "ip6.src == fe80::/10", Action: "drop", ExternalIDs: ids("mld/shop")},
			&ACL{UUID: uid(6), Name: new("web-10"), Priority: 29999, Direction: "to-lport", Match: `ip4.src == {10.0.0.0/8, 192.168.0.0/16}`, Action: "allow-related",
				Log: true, Severity: new("info"), Meter: new("m"), Options: map[string]string{"log-related": "true"}, ExternalIDs: ids("acl-rule/shop/web/ingress/10")},
			&DHCPOptions{UUID: uid(7), Cidr: "10.10.1.0/24", Options: map[string]string{"lease_time": "3600", "domain_name": `"a.b"`}, ExternalIDs: ids("dhcp/shop/web/4")},
			&DHCPOptions{UUID: uid(8), Cidr: "fd00::/64", Options: map[string]string{"server_id": "0e:58:0a:0a:01:01"}, ExternalIDs: ids("dhcp/shop/web/6")},
			&PortGroup{UUID: uid(9), Name: "ovnvpc.shop.web", ExternalIDs: ids("acl/shop/web")},
			&Meter{UUID: uid(10), Name: "m", Unit: "pktps"},
			&MeterBand{UUID: uid(11), Action: "drop", Rate: 10},
			&Copp{UUID: uid(12), Name: "record", ExternalIDs: pairs{"text": "<\"\\u0000\n\u00e9>"}},
			&NAT{UUID: uid(13), Type: "snat", ExternalIP: "192.0.2.1", LogicalIP: "10.0.0.0/8"},
			&LogicalRouterStaticRoute{UUID: uid(14), IPPrefix: "0.0.0.0/0", Nexthop: "discard"},
		},
		Edges: []Edge{
			{Table: MeterTable, From: uid(10), Column: "bands", Target: uid(11)},
			{Table: LogicalRouterTable, From: uid(3), Column: "nat", Target: uid(13)},
			{Table: LogicalRouterTable, From: uid(3), Column: "static_routes", Target: uid(14)},
			{Table: PortGroupTable, From: uid(9), Column: "ports", Target: uid(2)},
			{Table: LogicalSwitchTable, From: uid(1), Column: "ports", Target: uid(2)},
			{Table: LogicalSwitchTable, From: uid(1), Column: "acls", Target: uid(6)},
			{Table: PortGroupTable, From: uid(9), Column: "acls", Target: uid(6)},
			{Table: LogicalRouterTable, From: uid(3), Column: "ports", Target: uid(4)},
			{Table: LogicalRouterTable, From: uid(3), Column: "policies", Target: uid(5)},
		},
	}
}

func numberedSwitch(n int) Fragment {
	return Fragment{Rows: []Row{&LogicalSwitch{UUID: uid(1), ExternalIDs: pairs{"ovn-vpc:n": fmt.Sprintf("%06d", n)}}}}
}

func manyRecords(n int) (f Fragment) {
	for i := range n {
		f.Rows = append(f.Rows, &Copp{UUID: uid(i + 1), Name: fmt.Sprint(i)})
	}
	return f
}

func insertAll(f Fragment) txn.Transaction { return Diff(Fragment{}, f, nil) }

// allTables returns a query for each table except NB_Global.
func allTables() (queries []Query) {
	for _, m := range models[1:] {
		queries = append(queries, Query{Table: m.Table()})
	}
	return queries
}

// listColumns returns a form of the state that does not depend on the order of sets.
func listColumns(s *State) map[rowID]map[string]any {
	rows := map[rowID]map[string]any{}
	for table := range s.tables {
		s.Each(table, func(r Row) { rows[idOf(r)] = Columns(r) })
	}
	return rows
}

func commit(t testing.TB, c *Client, tx txn.Transaction) {
	t.Helper()
	require.NoError(t, tryCommit(t, c, tx))
}

func tryCommit(t testing.TB, c *Client, tx txn.Transaction) error {
	_, err := c.Commit(testContext(t), tx, false)
	return err
}

func read(t testing.TB, c *Client, queries ...Query) *State {
	t.Helper()
	if len(queries) == 0 {
		queries = allTables()
	}
	s, err := Read(testContext(t), c, queries...)
	require.NoError(t, err)
	return s
}

func startWithSample(t *testing.T) *Client {
	c := startServer(t, installedSchema()).dial()
	commit(t, c, insertAll(sample()))
	return c
}
