package sbdb

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type pairs = map[string]string

// southboundRows has port a, which migrates from h1 to h2, and port b, which is requested on h2.
var southboundRows = strings.Join([]string{
	ovsdbtest.InsertRow("Datapath_Binding", "dp", `"tunnel_key":1`),
	ovsdbtest.InsertRow("Encap", "e1", `"type":"geneve","ip":"192.0.2.1"`),
	ovsdbtest.InsertRow("Encap", "e2", `"type":"vxlan","ip":"192.0.2.2"`),
	ovsdbtest.InsertRow("Chassis", "h1", `"name":"h1","hostname":"one","encaps":["named-uuid","e1"]`),
	ovsdbtest.InsertRow("Chassis", "h2", `"name":"h2","hostname":"two","encaps":["named-uuid","e2"]`),
	ovsdbtest.InsertRow("Chassis_Private", "p1", `"name":"h1","nb_cfg":5`),
	ovsdbtest.InsertRow("Chassis_Private", "p2", `"name":"h2","nb_cfg":4`),
	ovsdbtest.InsertRow("Port_Binding", "a", `"logical_port":"a","tunnel_key":1,"datapath":["named-uuid","dp"],"up":true,
		"chassis":["named-uuid","h1"],"requested_chassis":["named-uuid","h1"],"options":["map",[["requested-chassis","h1,h2"]]],
		"additional_chassis":["named-uuid","h2"],"requested_additional_chassis":["named-uuid","h2"]`),
	ovsdbtest.InsertRow("Port_Binding", "b", `"logical_port":"b","tunnel_key":2,"datapath":["named-uuid","dp"],"requested_chassis":["named-uuid","h2"]`),
}, ",")

func inOneVPC(ports string) map[string][]string {
	return map[string][]string{"v": strings.Fields(ports)}
}

func TestBindingsDoNotDependOnLabels(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	labels := []string{`["ovn-vpc:vpc","v"]`, `["ovn-vpc:vpc","stale"]`, ""}
	rows := []string{ovsdbtest.InsertRow("Datapath_Binding", "dp", `"tunnel_key":1`)}
	var ports []string
	for i := range 3 * maxNameQueries {
		port := fmt.Sprint("p", i)
		ports = append(ports, port)
		rows = append(rows, ovsdbtest.InsertRow("Port_Binding", port, fmt.Sprintf(
			`"logical_port":%q,"tunnel_key":%d,"datapath":["named-uuid","dp"],"external_ids":["map",[%s]]`, port, i+1, labels[i%len(labels)])))
	}
	transact(strings.Join(rows, ","))
	for _, count := range []int{maxPortQueries, maxNameQueries, len(ports) - 1} {
		bindings := ovsdbtest.Must(Southbound{c}.ReadBindings(t.Context(), inOneVPC("none "+strings.Join(ports[:count], " "))))
		require.ElementsMatch(t, ports[:count], slices.Collect(maps.Keys(bindings)))
	}
}

func TestProbesAreSelectedByPort(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	const columns = `"ip":"10.0.0.1","protocol":"tcp","port":80,"status":"online","logical_port":`
	transact(ovsdbtest.InsertRow("Service_Monitor", "a", columns+`"a"`) + "," + ovsdbtest.InsertRow("Service_Monitor", "b", columns+`"b"`))
	probe := model.Probe{InterfaceID: "a", Address: netip.MustParseAddr("10.0.0.1"), Protocol: model.ProtoTCP, Port: 80}
	require.Equal(t, map[model.Probe]bool{probe: true}, ovsdbtest.Must(Southbound{c}.ReadProbes(t.Context(), []string{"a", "none"})))
}

func TestSouthboundResolvesChassis(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	transact(southboundRows)
	sb, ctx := Southbound{c}, t.Context()
	a := Binding{LogicalPort: "a", Chassis: "h1", AdditionalChassis: []string{"h2"}, RequestedChassis: "h1", Up: true}
	b := Binding{LogicalPort: "b", RequestedChassis: "h2"}
	require.Equal(t, map[string]Binding{"a": a, "b": b}, ovsdbtest.Must(sb.ReadBindings(ctx, inOneVPC("a b"))))
	require.Equal(t, map[string]Binding{"a": a}, ovsdbtest.Must(sb.ReadBindings(ctx, inOneVPC("a none"))))
	require.Equal(t, map[string]Binding{"b": b}, ovsdbtest.Must(sb.ReadBindings(ctx, inOneVPC("b c d e f g h i"))))
	require.Equal(t, []Chassis{{"h1", "one", []Encap{{"geneve", "192.0.2.1"}}, nil}, {"h2", "two", []Encap{{"vxlan", "192.0.2.2"}}, nil}}, ovsdbtest.Must(sb.ReadChassis(ctx)))
	require.Equal(t, map[string]string{"h1": "one", "h2": "two"}, ovsdbtest.Must(sb.ReadHostnames(ctx)))
	require.Equal(t, map[string]Progress{"h2": {NBCfg: 4}}, ovsdbtest.Must(sb.ReadProgress(ctx, "h2", "none")))
	require.Equal(t, Progress{NBCfg: 5}, ovsdbtest.Must(sb.ReadProgress(ctx))["h1"])
	require.Equal(t, "[192.0.2.1 192.0.2.2]", fmt.Sprint(ovsdbtest.Must(sb.ReadTunnelAddresses(ctx))))
	_, chassis, err := sb.ReadRequest(ctx, "a")
	require.NoError(t, err)
	require.Equal(t, []string{"h1", "h2"}, chassis)
}

func TestSouthboundWorksWithoutAdditionalChassis(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema", "additional_chassis", "renamed")
	transact(strings.ReplaceAll(southboundRows, "additional_chassis", "renamed"))
	require.Len(t, ovsdbtest.Must(Southbound{c}.ReadBindings(t.Context(), inOneVPC("a b"))), 2)
	r := ovsdbtest.Must(Southbound{c}.WatchRequests(t.Context(), "h2", func() {}))
	defer r.Close()
	require.Equal(t, []Request{{LogicalPort: "b"}}, ovsdbtest.Must(r.List()))
}

func TestWatchEndsWithServerOrChassis(t *testing.T) {
	c, server, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	transact(southboundRows)
	sb, changed := Southbound{c}, make(chan struct{}, 10)
	r := ovsdbtest.Must(sb.WatchRequests(t.Context(), "h1", func() {}))
	require.Equal(t, []Request{{LogicalPort: "a"}}, ovsdbtest.Must(r.List()))
	require.NoError(t, server.Signal(syscall.SIGSTOP))
	<-r.Done()
	require.NoError(t, server.Signal(syscall.SIGCONT))

	r = ovsdbtest.Must(sb.WatchRequests(t.Context(), "h2", func() { changed <- struct{}{} }))
	defer r.Close()
	<-changed
	transact(`{"op":"update","table":"Port_Binding","where":[],"row":{"external_ids":["map",[["k","v"]]]}}`)
	<-changed
	require.Equal(t, []Request{{"a", pairs{"k": "v"}}, {"b", pairs{"k": "v"}}}, ovsdbtest.Must(r.List()))

	transact(`{"op":"delete","table":"Chassis","where":[]}`)
	<-changed
	_, err := r.List()
	require.ErrorIs(t, err, ErrNoChassis)
	_, err = sb.WatchRequests(t.Context(), "h2", nil)
	require.ErrorIs(t, err, ErrNoChassis)
}
