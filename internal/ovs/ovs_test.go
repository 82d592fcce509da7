package ovs

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type pairs = map[string]string

// startServer runs an ovsdb-server with a schema in which pairs of strings are
// replaced. It returns a client, the process, and a function that runs ovsdb-client transact.
func startServer(t *testing.T, database, schema string, replacements ...string) (*nbdb.Client, *os.Process, func(ops ...string)) {
	testflag.SkipIfShort(t, "needs OVN")
	dir := labtest.TempDir(t)
	bin := &sandbox.Binaries{Root: labtest.Root()}
	data, err := os.ReadFile(labtest.Root() + "/usr/share/" + schema)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/schema", []byte(strings.NewReplacer(replacements...).Replace(string(data))), 0o600))
	_, err = bin.Run(t.Context(), "ovsdb-tool", "create", dir+"/db", dir+"/schema")
	require.NoError(t, err)
	remote := "unix:" + dir + "/sock"
	cmd := bin.Command(t.Context(), "ovsdb-server", "--unixctl="+dir+"/ctl", "--remote=p"+remote, dir+"/db")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	var c *nbdb.Client
	require.Eventually(t, func() bool {
		c, err = nbdb.Dial(t.Context(), nbdb.Options{Remotes: remote, Database: database, InactivityTimeout: 2 * time.Second})
		return err == nil
	}, testflag.Scale(time.Minute), 10*time.Millisecond)
	t.Cleanup(c.Close)
	return c, cmd.Process, func(ops ...string) {
		out, err := bin.Run(t.Context(), "ovsdb-client", "transact", remote, fmt.Sprintf("[%q,%s]", database, strings.Join(ops, ",")))
		require.NoError(t, err)
		require.NotContains(t, out, `"error"`)
	}
}

func insertRow(table, name, columns string) string {
	return fmt.Sprintf(`{"op":"insert","table":%q,"uuid-name":%q,"row":{%s}}`, table, name, columns)
}

// southboundRows has port a, which migrates from h1 to h2, and port b, which is requested on h2.
var southboundRows = strings.Join([]string{
	insertRow("Datapath_Binding", "dp", `"tunnel_key":1`),
	insertRow("Encap", "e1", `"type":"geneve","ip":"192.0.2.1"`),
	insertRow("Encap", "e2", `"type":"vxlan","ip":"192.0.2.2"`),
	insertRow("Chassis", "h1", `"name":"h1","hostname":"one","encaps":["named-uuid","e1"]`),
	insertRow("Chassis", "h2", `"name":"h2","hostname":"two","encaps":["named-uuid","e2"]`),
	insertRow("Chassis_Private", "p1", `"name":"h1","nb_cfg":5`),
	insertRow("Chassis_Private", "p2", `"name":"h2","nb_cfg":4`),
	insertRow("Port_Binding", "a", `"logical_port":"a","tunnel_key":1,"datapath":["named-uuid","dp"],"up":true,
		"chassis":["named-uuid","h1"],"requested_chassis":["named-uuid","h1"],"options":["map",[["requested-chassis","h1,h2"]]],
		"additional_chassis":["named-uuid","h2"],"requested_additional_chassis":["named-uuid","h2"]`),
	insertRow("Port_Binding", "b", `"logical_port":"b","tunnel_key":2,"datapath":["named-uuid","dp"],"requested_chassis":["named-uuid","h2"]`),
}, ",")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func inOneVPC(ports string) map[string][]string {
	return map[string][]string{"v": strings.Fields(ports)}
}

func TestBindingsDoNotDependOnLabels(t *testing.T) {
	c, _, transact := startServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	labels := []string{`["ovn-vpc:vpc","v"]`, `["ovn-vpc:vpc","stale"]`, ""}
	rows := []string{insertRow("Datapath_Binding", "dp", `"tunnel_key":1`)}
	var ports []string
	for i := range 3 * maxNameQueries {
		port := fmt.Sprint("p", i)
		ports = append(ports, port)
		rows = append(rows, insertRow("Port_Binding", port, fmt.Sprintf(
			`"logical_port":%q,"tunnel_key":%d,"datapath":["named-uuid","dp"],"external_ids":["map",[%s]]`, port, i+1, labels[i%len(labels)])))
	}
	transact(strings.Join(rows, ","))
	for _, count := range []int{maxPortQueries, maxNameQueries, len(ports) - 1} {
		bindings := must(Southbound{c}.ReadBindings(t.Context(), inOneVPC("none "+strings.Join(ports[:count], " "))))
		require.ElementsMatch(t, ports[:count], slices.Collect(maps.Keys(bindings)))
	}
}

func TestProbesAreSelectedByPort(t *testing.T) {
	c, _, transact := startServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	const columns = `"ip":"10.0.0.1","protocol":"tcp","port":80,"status":"online","logical_port":`
	transact(insertRow("Service_Monitor", "a", columns+`"a"`) + "," + insertRow("Service_Monitor", "b", columns+`"b"`))
	probe := model.Probe{InterfaceID: "a", Address: netip.MustParseAddr("10.0.0.1"), Protocol: model.ProtoTCP, Port: 80}
	require.Equal(t, map[model.Probe]bool{probe: true}, must(Southbound{c}.ReadProbes(t.Context(), []string{"a", "none"})))
}

func TestSouthboundResolvesChassis(t *testing.T) {
	c, _, transact := startServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	transact(southboundRows)
	sb, ctx := Southbound{c}, t.Context()
	a := Binding{LogicalPort: "a", Chassis: "h1", AdditionalChassis: []string{"h2"}, RequestedChassis: "h1", Up: true}
	b := Binding{LogicalPort: "b", RequestedChassis: "h2"}
	require.Equal(t, map[string]Binding{"a": a, "b": b}, must(sb.ReadBindings(ctx, inOneVPC("a b"))))
	require.Equal(t, map[string]Binding{"a": a}, must(sb.ReadBindings(ctx, inOneVPC("a none"))))
	require.Equal(t, map[string]Binding{"b": b}, must(sb.ReadBindings(ctx, inOneVPC("b c d e f g h i"))))
	require.Equal(t, []Chassis{{"h1", "one", []Encap{{"geneve", "192.0.2.1"}}, nil}, {"h2", "two", []Encap{{"vxlan", "192.0.2.2"}}, nil}}, must(sb.ReadChassis(ctx)))
	require.Equal(t, map[string]string{"h1": "one", "h2": "two"}, must(sb.ReadHostnames(ctx)))
	require.Equal(t, map[string]Progress{"h2": {NBCfg: 4}}, must(sb.ReadProgress(ctx, "h2", "none")))
	require.Equal(t, Progress{NBCfg: 5}, must(sb.ReadProgress(ctx))["h1"])
	require.Equal(t, "[192.0.2.1 192.0.2.2]", fmt.Sprint(must(sb.ReadTunnelAddresses(ctx))))
	_, chassis, err := sb.ReadRequest(ctx, "a")
	require.NoError(t, err)
	require.Equal(t, []string{"h1", "h2"}, chassis)
}

func TestSouthboundWorksWithoutAdditionalChassis(t *testing.T) {
	c, _, transact := startServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema", "additional_chassis", "renamed")
	transact(strings.ReplaceAll(southboundRows, "additional_chassis", "renamed"))
	require.Len(t, must(Southbound{c}.ReadBindings(t.Context(), inOneVPC("a b"))), 2)
	r := must(Southbound{c}.WatchRequests(t.Context(), "h2", func() {}))
	defer r.Close()
	require.Equal(t, []Request{{LogicalPort: "b"}}, must(r.List()))
}

func TestWatchEndsWithServerOrChassis(t *testing.T) {
	c, server, transact := startServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	transact(southboundRows)
	sb, changed := Southbound{c}, make(chan struct{}, 10)
	r := must(sb.WatchRequests(t.Context(), "h1", func() {}))
	require.Equal(t, []Request{{LogicalPort: "a"}}, must(r.List()))
	require.NoError(t, server.Signal(syscall.SIGSTOP))
	<-r.Done()
	require.NoError(t, server.Signal(syscall.SIGCONT))

	r = must(sb.WatchRequests(t.Context(), "h2", func() { changed <- struct{}{} }))
	defer r.Close()
	<-changed
	transact(`{"op":"update","table":"Port_Binding","where":[],"row":{"external_ids":["map",[["k","v"]]]}}`)
	<-changed
	require.Equal(t, []Request{{"a", pairs{"k": "v"}}, {"b", pairs{"k": "v"}}}, must(r.List()))

	transact(`{"op":"delete","table":"Chassis","where":[]}`)
	<-changed
	_, err := r.List()
	require.ErrorIs(t, err, ErrNoChassis)
	_, err = sb.WatchRequests(t.Context(), "h2", nil)
	require.ErrorIs(t, err, ErrNoChassis)
}

func TestInterfaceChangesAreGuarded(t *testing.T) {
	c, _, transact := startServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(insertRow("Bridge", "b", `"name":"br"`), insertRow("Open_vSwitch", "o", `"bridges":["named-uuid","b"]`))
	o, ctx := OpenVSwitch{c}, t.Context()
	tap := NewInterface{Name: "tap", Type: "internal", MAC: "02:00:00:00:00:01", MTU: 1400, ExternalIDs: pairs{"a": "1", "b": "1"}}
	require.ErrorAs(t, o.AddInterface(ctx, "none", tap), new(*nbdb.ConflictError))
	require.NoError(t, o.AddInterface(ctx, "br", tap))
	require.ErrorAs(t, o.AddInterface(ctx, "br", tap), new(*nbdb.ConstraintError))

	i := must(o.ReadVSwitch(ctx)).Bridges["br"].Interfaces[0]
	require.NoError(t, o.SetInterface(ctx, i.UUID, pairs{"a": "1"}, pairs{"a": "2", "b": ""}))
	require.ErrorAs(t, o.SetInterface(ctx, i.UUID, pairs{"a": "1"}, pairs{"a": "3"}), new(*nbdb.ConflictError))
	require.Equal(t, pairs{"a": "2"}, must(o.ReadInterfaceIDs(ctx, i.UUID)))

	require.NoError(t, o.SetBridge(ctx, "br", pairs{"x": "1"}))
	require.ErrorAs(t, o.RemoveInterface(ctx, i, pairs{"a": "1"}, "br", nil), new(*nbdb.ConflictError))
	require.NoError(t, o.RemoveInterface(ctx, i, pairs{"a": "2"}, "br", pairs{"y": "1"}))
	require.Equal(t, Bridge{ExternalIDs: pairs{"x": "1", "y": "1"}}, must(o.ReadVSwitch(ctx)).Bridges["br"])
	require.Nil(t, must(o.ReadInterfaceIDs(ctx, i.UUID)))
}

func TestReplaceSettingIsGuarded(t *testing.T) {
	c, _, transact := startServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(insertRow("Open_vSwitch", "o", `"external_ids":["map",[["other","stays"]]]`))
	o, ctx := OpenVSwitch{c}, t.Context()
	require.ErrorAs(t, o.ReplaceSetting(ctx, "k", "deleted", "1"), new(*nbdb.ConflictError))
	require.NoError(t, o.ReplaceSetting(ctx, "k", "", "1"))
	require.ErrorAs(t, o.ReplaceSetting(ctx, "k", "", "2"), new(*nbdb.ConflictError))
	require.ErrorAs(t, o.ReplaceSetting(ctx, "k", "0", "2"), new(*nbdb.ConflictError))
	require.Equal(t, pairs{"other": "stays", "k": "1"}, must(o.ReadSettings(ctx)))
	require.NoError(t, o.ReplaceSetting(ctx, "k", "1", ""))
	require.Equal(t, pairs{"other": "stays"}, must(o.ReadSettings(ctx)))
}

func TestReadBridgeReturnsMembersOfBonds(t *testing.T) {
	c, _, transact := startServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(insertRow("Interface", "i0", `"name":"eth0","link_state":"up"`),
		insertRow("Interface", "i1", `"name":"eth1","link_state":"down"`),
		insertRow("Interface", "i2", `"name":"missing","ofport":-1`),
		insertRow("Port", "p", `"name":"bond","interfaces":["set",[["named-uuid","i0"],["named-uuid","i1"],["named-uuid","i2"]]]`),
		insertRow("Bridge", "b", `"name":"br","ports":["named-uuid","p"]`), insertRow("Open_vSwitch", "o", `"bridges":["named-uuid","b"]`))
	linkUp := map[string]bool{}
	for _, i := range must(OpenVSwitch{c}.ReadBridge(t.Context(), "br")).Interfaces {
		linkUp[i.Name] = i.LinkUp
	}
	require.Equal(t, map[string]bool{"eth0": true, "eth1": false, "missing": false}, linkUp)
	require.Nil(t, must(OpenVSwitch{c}.ReadBridge(t.Context(), "none")))
}
