package sbdb

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestWatchPortsLoadsOnlyLocalAndSelectedPorts(t *testing.T) {
	client, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	addPort := func(name, key, columns string) string {
		return ovsdbtest.InsertRow("Port_Binding", name, `"logical_port":"`+name+`","tunnel_key":`+key+`,"datapath":["named-uuid","dp"],
			"external_ids":["map",[["group","`+name[:1]+`"]]]`+columns)
	}
	transact(southboundRows, addPort("x1", "11", `,"chassis":["named-uuid","h1"]`), addPort("x2", "12", ""), addPort("y1", "13", ""))

	// Each result lists the loaded ports, with a star for the local ones.
	results := make(chan string, 100)
	watch := PortWatch{
		Chassis:  "h1",
		Interval: time.Hour,
		Select: func(ports []Port, _ bool) (selection PortSelection) {
			for _, port := range ports {
				if port.IsLocal && port.ExternalIDs["group"] != "" {
					selection = PortSelection{port.ExternalIDs}
				}
			}
			return selection
		},
		Loaded: func(state PortState) {
			ports := state.Ports
			var names []string
			for _, port := range ports {
				if port.IsLocal {
					port.Name += "*"
				}
				names = append(names, port.Name)
			}
			slices.Sort(names)
			results <- strings.Join(names, " ")
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	defer cancel()
	go func() {
		defer close(results)
		_ = Southbound{Client: client}.WatchPorts(ctx, watch)
	}()
	var last string
	requireNext := func(want string) {
		t.Helper()
		for result := range results {
			if result != last {
				require.Equal(t, want, result)
				last = result
				return
			}
		}
		t.Fatal("the watch has ended")
	}
	requireNext("a* x1* x2")

	transact(`{"op":"update","table":"Port_Binding","where":[["logical_port","==","x1"]],"row":{"external_ids":["map",[["group","y"]]]}}`)
	requireNext("a* x1* y1")

	transact(`{"op":"delete","table":"Chassis","where":[["name","==","h1"]]}`)
	requireNext("")

	transact(ovsdbtest.InsertRow("Encap", "e", `"type":"geneve","ip":"192.0.2.1"`),
		ovsdbtest.InsertRow("Chassis", "h", `"name":"h1","encaps":["named-uuid","e"]`),
		`{"op":"update","table":"Port_Binding","where":[["logical_port","==","x2"]],
			"row":{"requested_additional_chassis":["named-uuid","h"]}}`)
	requireNext("x2*")
}
