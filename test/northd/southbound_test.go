package northd_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// object is a row or an operation in the notation of RFC 7047.
type object = map[string]any

// southbound reads what ovn-northd has computed, and plays the part of the hypervisors.
type southbound struct {
	t       *testing.T
	db      *cost.Conn
	control *cost.Conn // the control socket of ovn-northd
	tables  []string
}

func openSouthbound(t *testing.T, s *sandbox.Sandbox) *southbound {
	sb := &southbound{t: t, db: cost.Dial(t, s.SB()), control: cost.Dial(t, filepath.Join(s.Dir(), "northd.ctl"))}
	var schema struct{ Tables map[string]any }
	require.NoError(t, json.Unmarshal(sb.db.Send(sb.db.Encode("get_schema", nbdb.Southbound)), &schema))
	delete(schema.Tables, "SB_Global") // each wait for ovn-northd changes its nb_cfg
	sb.tables = slices.Sorted(maps.Keys(schema.Tables))
	return sb
}

func (sb *southbound) transact(ops ...any) json.RawMessage {
	return sb.db.Send(sb.db.Encode("transact", append([]any{nbdb.Southbound}, ops...)...))
}

// snapshot is the reply to a query for all rows of southbound.tables.
type snapshot json.RawMessage

func (sb *southbound) takeSnapshot() snapshot {
	var ops []any
	for _, table := range sb.tables {
		ops = append(ops, object{"op": "select", "table": table, "where": []any{}})
	}
	return snapshot(sb.transact(ops...))
}

// decode returns the rows of a snapshot, by table.
func (sb *southbound) decode(s snapshot) map[string][]object {
	var results []struct{ Rows []object }
	require.NoError(sb.t, json.Unmarshal(s, &results))
	rows := map[string][]object{}
	for i, table := range sb.tables {
		rows[table] = results[i].Rows
	}
	return rows
}

// chassisFeatures are the capabilities that ovn-controller announces, up to version 26.09.
// If a chassis lacks one, ovn-northd writes the flows of an older version.
var chassisFeatures = []string{
	"port-up-notif", "ct-no-masked-label", "ovn-ct-lb-related", "mac-binding-timestamp", "fdb-timestamp", "ls-dpg-column",
	"ct-commit-nat-v2", "ct-commit-to-zone", "ovn-sample-with-registers", "ct-next-zone", "ct-label-flush", "ct-state-save",
}

// addChassis registers the hypervisors hv1 to hv3.
func (sb *southbound) addChassis() {
	var features []any
	for _, feature := range chassisFeatures {
		features = append(features, []string{feature, "true"})
	}
	for i := 1; i <= 3; i++ {
		name := fmt.Sprint("hv", i)
		encap := object{"type": "geneve", "ip": fmt.Sprint("198.18.0.", i), "chassis_name": name}
		chassis := object{"name": name, "hostname": name, "encaps": []any{"named-uuid", "encap"}, "other_config": []any{"map", features}}
		sb.transact(
			object{"op": "insert", "table": "Encap", "uuid-name": "encap", "row": encap},
			object{"op": "insert", "table": "Chassis", "row": chassis})
	}
}

// startGuests binds all guests, gateways and virtual IPs to one chassis, and lets all backends pass their health checks.
func (sb *southbound) startGuests() {
	rows := sb.decode(sb.takeSnapshot())
	var ops []any
	update := func(table string, row, columns object) {
		ops = append(ops, object{"op": "update", "table": table, "where": []any{[]any{"_uuid", "==", row["_uuid"]}}, "row": columns})
	}
	hv1 := slices.IndexFunc(rows["Chassis"], func(chassis object) bool { return chassis["name"] == "hv1" })
	for _, port := range rows["Port_Binding"] {
		binding := object{"chassis": rows["Chassis"][hv1]["_uuid"], "up": true}
		switch port["type"] {
		case "", "chassisredirect", "l3gateway":
			update("Port_Binding", port, binding)
		case "virtual":
			if parents := decodeMap(port["options"])["virtual-parents"]; parents != "" {
				binding["virtual_parent"] = strings.Split(parents, ",")[0]
				update("Port_Binding", port, binding)
			}
		}
	}
	for _, monitor := range rows["Service_Monitor"] {
		update("Service_Monitor", monitor, object{"status": "online"})
	}
	sb.transact(ops...)
}

// forceRecompute makes ovn-northd compute everything again in its next run.
func (sb *southbound) forceRecompute() { sb.control.Send(sb.control.Encode("inc-engine/recompute")) }

// countRecomputes returns how often ovn-northd has built all datapaths and ports.
func (sb *southbound) countRecomputes() int {
	stats := sb.control.Send(sb.control.Encode("inc-engine/show-stats"))
	found := regexp.MustCompile(`Node: northd\\n- recompute: +(\d+)`).FindSubmatch(stats)
	require.NotNil(sb.t, found, "%s", stats)
	count, err := strconv.Atoi(string(found[1]))
	require.NoError(sb.t, err)
	return count
}

// compare returns the lines of formatRows that only one snapshot has, marked with - or +.
func (sb *southbound) compare(before, after snapshot) (differences []string) {
	if bytes.Equal(before, after) {
		return nil
	}
	oldLines := formatRows(sb.decode(before))
	newLines := formatRows(sb.decode(after))
	for _, line := range oldLines {
		if _, found := slices.BinarySearch(newLines, line); !found {
			differences = append(differences, "- "+line)
		}
	}
	for _, line := range newLines {
		if _, found := slices.BinarySearch(oldLines, line); !found {
			differences = append(differences, "+ "+line)
		}
	}
	return differences
}

// formatRows returns a database as sorted lines. Each element of a set or map has a line of its own:
//
//	Multicast_Group v1/web _MC_flood: v1/web-1
//	Logical_Flow v1/web: ingress 5 50 "eth.mcast" "next;" [] []
//
// The lines do not show these harmless differences:
//
//   - How the datapaths of a flow or load balancer are grouped.
//   - The external_ids of a flow. They name its source, and identical flows from several sources share one row.
//   - The flows of a router without ports. Version 26.03 adds its policies together with the first port.
//   - An empty multicast group, which only a recompute deletes.
//   - A deleted port that remains in a multicast group. The reference leads nowhere, so ovn-controller ignores it.
//   - The order of the addresses in an element of nat_addresses.
func formatRows(tables map[string][]object) (lines []string) {
	names := nameRows(tables)
	groups := map[string][]string{}
	for _, group := range tables["Logical_DP_Group"] {
		groups[uuidOf(group)] = decodeElements(group["datapaths"], names)
	}
	delete(tables, "Logical_DP_Group")
	resolve := func(value any) (elements []string) {
		for _, element := range decodeElements(value, names) {
			if members, isGroup := groups[element]; isGroup {
				elements = append(elements, members...)
			} else {
				elements = append(elements, element)
			}
		}
		return elements
	}

	hasPorts := map[string]bool{}
	for _, port := range tables["Port_Binding"] {
		hasPorts[resolve(port["datapath"])[0]] = true
	}
	for _, flow := range tables["Logical_Flow"] {
		text := fmt.Sprintf("%v %v %v %q %q %v %v", flow["pipeline"], flow["table_id"], flow["priority"],
			flow["match"], flow["actions"], resolve(flow["tags"]), resolve(flow["controller_meter"]))
		for _, datapath := range append(resolve(flow["logical_datapath"]), resolve(flow["logical_dp_group"])...) {
			if hasPorts[datapath] {
				lines = append(lines, "Logical_Flow "+datapath+": "+text)
			}
		}
	}
	delete(tables, "Logical_Flow")

	for _, group := range tables["Multicast_Group"] {
		for _, port := range resolve(group["ports"]) {
			if isDeleted := uuid.Validate(port) == nil; !isDeleted { // no name has replaced the UUID
				lines = append(lines, fmt.Sprint("Multicast_Group ", resolve(group["datapath"])[0], " ", group["name"], ": ", port))
			}
		}
	}
	delete(tables, "Multicast_Group")

	for table, rows := range tables {
		for _, row := range rows {
			title := strings.Join(slices.Concat([]string{table}, resolve(row["datapath"]), []string{names[uuidOf(row)]}), " ")
			for column, value := range row {
				if column == "_uuid" || column == "_version" {
					continue
				}
				for _, element := range resolve(value) {
					if column == "nat_addresses" {
						element = strings.Join(slices.Sorted(strings.FieldsSeq(element)), " ")
					}
					lines = append(lines, title+": "+column+": "+element)
				}
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// nameRows returns the names of the rows that have one, by UUID.
func nameRows(tables map[string][]object) map[string]string {
	names := map[string]string{}
	for _, rows := range tables {
		for _, row := range rows {
			if name, ok := row["name"].(string); ok {
				names[uuidOf(row)] = name
			} else if port, ok := row["logical_port"].(string); ok {
				names[uuidOf(row)] = port
			}
		}
	}
	for _, datapath := range tables["Datapath_Binding"] {
		names[uuidOf(datapath)] = decodeMap(datapath["external_ids"])["name"]
	}
	return names
}

func uuidOf(row object) string { return row["_uuid"].([]any)[1].(string) }

// decodeElements returns the elements of a value (RFC 7047, 5.1) as text. It replaces a UUID with its name, if there is one.
func decodeElements(value any, names map[string]string) (elements []string) {
	if value == nil {
		return nil
	}
	tagged, isTagged := value.([]any)
	if !isTagged {
		return []string{fmt.Sprint(value)}
	}
	switch tagged[0] {
	case "uuid":
		id := tagged[1].(string)
		return []string{cmp.Or(names[id], id)}
	case "set":
		for _, element := range tagged[1].([]any) {
			elements = append(elements, decodeElements(element, names)...)
		}
	case "map":
		for key, entry := range decodeMap(value) {
			elements = append(elements, key+"="+entry)
		}
	}
	slices.Sort(elements)
	return elements
}

func decodeMap(value any) map[string]string {
	entries := map[string]string{}
	for _, pair := range value.([]any)[1].([]any) {
		entries[fmt.Sprint(pair.([]any)[0])] = fmt.Sprint(pair.([]any)[1])
	}
	return entries
}
