package sbdb

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// routedRows has a routed network with one gateway, which is active on h1 and could move to h2. Port a is on h1, and b on no chassis.
var routedRows = strings.Join([]string{
	southboundRows,
	ovsdbtest.InsertRow("Datapath_Binding", "external", `"tunnel_key":2`),
	ovsdbtest.InsertRow("Port_Binding", "localnet", `"logical_port":"localnet","type":"localnet","tunnel_key":1,"datapath":["named-uuid","external"],
		"external_ids":["map",[["ovn-vpc:resource","ExternalNetwork public"],["ovn-vpc:owner","default"],["ovn-vpc:mode","routed"],
			["ovn-vpc:chassis","h1,h2"],["ovn-vpc:prefixes","203.0.113.0/24"]]]`),
	ovsdbtest.InsertRow("Port_Binding", "rtr", `"logical_port":"rtr","type":"patch","tunnel_key":2,"datapath":["named-uuid","external"],
		"options":["map",[["peer","gw"]]],
		"external_ids":["map",[["ovn-vpc:resource","Gateway shop/internet"],["ovn-vpc:prefixes","203.0.113.1/32,198.18.1.0/24"]]],
		"nat_addresses":["set",["0e:5a:00:00:00:01 203.0.113.2 198.18.9.9 is_chassis_resident(\"cr-gw\")",
			"0e:5a:00:00:00:03 203.0.113.3 is_chassis_resident(\"a\")", "0e:5a:00:00:00:04 203.0.113.4 is_chassis_resident(\"b\")",
			"0e:5a:00:00:00:05 203.0.113.5", "garbage 203.0.113.6 is_chassis_resident(\"a\")"]]`),
	ovsdbtest.InsertRow("HA_Chassis", "m1", `"chassis":["named-uuid","h1"]`),
	ovsdbtest.InsertRow("HA_Chassis", "m2", `"chassis":["named-uuid","h2"]`),
	ovsdbtest.InsertRow("HA_Chassis_Group", "group", `"name":"group","ha_chassis":["set",[["named-uuid","m1"],["named-uuid","m2"]]]`),
	ovsdbtest.InsertRow("Port_Binding", "cr", `"logical_port":"cr-gw","type":"chassisredirect","tunnel_key":3,"datapath":["named-uuid","dp"],
		"mac":"0e:5a:00:00:00:01 203.0.113.1/32","chassis":["named-uuid","h1"],"ha_chassis_group":["named-uuid","group"]`),
}, ",")

// watchRoutedNetworks returns a function that waits for the next different result, and compares it with a description.
func watchRoutedNetworks(t *testing.T, client *nbdb.Client, owner, chassis string) func(want string) {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	t.Cleanup(cancel)
	results := make(chan string, 100)
	go func() {
		defer close(results)
		_ = Southbound{Client: client}.WatchRoutedNetworks(ctx, owner, chassis, func(networks []RoutedNetwork) {
			lines := []string{fmt.Sprintf("networks=%d", len(networks))}
			for _, n := range networks {
				for _, p := range n.Prefixes {
					lines = append(lines, fmt.Sprintf("%s %s %s %t", p.Prefix, p.MAC[15:], p.Port, p.CanFailOver))
				}
			}
			slices.Sort(lines)
			results <- strings.Join(lines, ", ")
		})
	}()
	var last string
	return func(want string) {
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
}

func TestWatchRoutedNetworksListsOnlyPublicPrefixesOfBoundPorts(t *testing.T) {
	client, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	transact(routedRows)
	watchRoutedNetworks(t, client, "other", "h1")("networks=0")
	watchRoutedNetworks(t, client, "default", "h3")("networks=0")
	watchRoutedNetworks(t, client, "default", "h2")("networks=1")

	// The first result is already complete, because the agent deletes all routes that it lacks.
	requireNext := watchRoutedNetworks(t, client, "default", "h1")
	requireNext("198.18.1.0/24 01 cr-gw true, 203.0.113.1/32 01 cr-gw true, 203.0.113.2/32 01 cr-gw true, 203.0.113.3/32 03 a false, networks=1")

	transact(`{"op":"delete","table":"Chassis","where":[["name","==","h2"]]}`)
	requireNext("198.18.1.0/24 01 cr-gw false, 203.0.113.1/32 01 cr-gw false, 203.0.113.2/32 01 cr-gw false, " +
		"203.0.113.3/32 03 a false, networks=1")

	transact(`{"op":"update","table":"Port_Binding","where":[["logical_port","==","cr-gw"]],"row":{"chassis":["set",[]]}}`)
	requireNext("203.0.113.3/32 03 a false, networks=1")

	transact(`{"op":"delete","table":"Port_Binding","where":[["logical_port","==","localnet"]]}`)
	requireNext("networks=0")
}
