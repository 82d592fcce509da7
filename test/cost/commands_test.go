package cost

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The limits for a command or request about one VPC.
const (
	// maxBytesPerVPC is the traffic with both databases that each other VPC may add.
	maxBytesPerVPC = 4000
	// maxScans is how often a server may examine as many rows as the northbound database has.
	maxScans = 1.0
)

// The numbers of typical VPCs in the two clouds.
const (
	smallCloud = 2
	largeCloud = 10
)

// exemptCommands are not about one stored VPC. An entry covers its subcommands.
var exemptCommands = []string{
	"agent", "completion", "doctor", "get chassis", "help", "init", "sandbox", "schema", "serve", "token", "validate", "version",
	"config",
	"drain", "undrain", // see testDrain
}

// exemptOperations are the API operations that are not about one VPC.
var exemptOperations = []string{
	"getHealth", "getReadiness", "getMetrics", "getOpenAPI", "getVersion", "getIndex", "doctor", "drainChassis", "undrainChassis",
	"createExternalNetwork", "putExternalNetwork", "patchExternalNetwork", "deleteExternalNetwork",
	"listVPCOfferings", "getVPCOffering", "createVPCOffering", "putVPCOffering", "patchVPCOffering", "deleteVPCOffering",
}

// sampleSpecs has the spec of a resource of each kind that can be added to VPC.
var sampleSpecs = map[model.Kind]string{
	model.KindACL:           "rules: [{number: 1, protocol: icmp}]",
	model.KindAddressGroup:  "cidrs: [192.0.2.0/24]",
	model.KindAttachment:    "tier: web, securityGroups: [group-0], chassis: hv0",
	model.KindExpectation:   "from: web, to: db, traffic: tcp/23, expect: deny",
	model.KindFloatingIP:    "attachment: vm-1",
	model.KindGateway:       "network: private, type: private, snat: true",
	model.KindLoadBalancer:  "scheme: public, listeners: [{port: 80}], backends: [vm-3, vm-6], healthCheck: {}",
	model.KindPeering:       "peer: second-peer",
	model.KindPortForward:   "ports: [2222], attachment: vm-3, targetPorts: [22]",
	model.KindRoute:         "destination: 172.24.0.0/16, nextHops: [{attachment: vpn}]",
	model.KindSecurityGroup: "rules: [{protocol: icmp}]",
	model.KindTier:          "cidrs: [10.0.128.0/24], acl: web",
	model.KindVirtualIP:     "tier: web, attachments: [vm-3, vm-6]",
}

func formatDocument(kind model.Kind, metadata, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n", kind, metadata, spec)
}

func formatSample(kind model.Kind) string {
	return formatDocument(kind, "name: sample, vpc: "+VPC, sampleSpecs[kind])
}

// neighborSpecs returns the specs that a cloud has besides its typical VPCs.
func neighborSpecs() string {
	return formatDocument(model.KindExternalNetwork, "name: private", "physicalNetwork: p, cidrs: [172.30.0.0/24], chassis: [hv0, hv1]") +
		formatDocument(model.KindVPCOffering, "name: small", "limits: {tiers: 5, floatingIPs: 5}") +
		formatDocument(model.KindAttachment, "name: vpn, vpc: "+VPC, "tier: db, allowedAddresses: [172.24.0.0/16]") +
		formatDocument(model.KindVPC, "name: peer", "cidrs: [10.1.0.0/16]") +
		formatDocument(model.KindTier, "name: tools, vpc: peer", "cidrs: [10.1.0.0/24], acl: default-allow") +
		formatDocument(model.KindAttachment, "name: monitor, vpc: peer", "tier: tools, addresses: [10.1.0.10]") +
		formatDocument(model.KindPeering, "name: link, vpc: peer", "peer: "+VPC) +
		formatDocument(model.KindPeering, "name: link, vpc: "+VPC, "peer: peer") +
		formatDocument(model.KindVPC, "name: second-peer", "cidrs: [10.2.0.0/16]") +
		formatDocument(model.KindPeering, "name: link, vpc: second-peer", "peer: "+VPC)
}

// testCommands measures each command and request about one VPC in a small and in a large cloud.
func testCommands(t *testing.T, path string) {
	measured := map[int]*cloudMeter{smallCloud: {}, largeCloud: {}}
	t.Run("measure", func(t *testing.T) {
		for size, m := range measured {
			t.Run(fmt.Sprint(size), func(t *testing.T) {
				t.Parallel()
				m.start(t, path, CloudNetworkSpec+CloudSpecs(0, size)+neighborSpecs())
				runCommands(m)
				m.startServer()
				runCommands(m)
				sendRequests(m)
				checkCommandsAreCovered(t, m.commands)
				checkOperationsAreCovered(t, m)
			})
		}
	})

	small := measured[smallCloud].results
	large := measured[largeCloud].results
	require.Len(t, large, len(small))
	for i, result := range large {
		perVPC := (result.bytes - small[i].bytes) / (largeCloud - smallCloud)
		t.Logf("%6d bytes per VPC, %.2f scans: %s", perVPC, result.scans, result.name)
		if perVPC > maxBytesPerVPC {
			t.Errorf("%s: each other VPC adds %d bytes", result.name, perVPC)
		}
		if result.isServed && result.scans > maxScans {
			t.Errorf("%s: %.2f scans", result.name, result.scans)
		}
		if result.isServed && !searchingCommands.MatchString(result.name) {
			assert.Subset(t, listScannableTables(result.name), result.tables, "the tables that %s scans", result.name)
		}
	}
}

// searchingCommands matches the commands and requests that must search the rows of all VPCs, even through a server.
var searchingCommands = regexp.MustCompile(strings.Join([]string{
	// These look for stray rows, to which nothing leads.
	`^drift `,
	`^delete vpc `,
	`^delete -f new-vpc`,
	`^DELETE /v1/vpcs/sample `,
	// A resource without a record may have left such rows.
	`^delete tier vpc-0/wep`,
	`^delete .* --ignore-not-found`,
	// Only its claims show that the record of an attachment is lost.
	`^export `,
	`^GET /v1/export`,
	// Without --vpc, the row may be in any VPC.
	`^explain \S+ (-f \S+ )?\(server\)`,
}, "|"))

// listScannableTables returns the tables that a server may scan for any other command or request.
func listScannableTables(name string) []string {
	tables := []string{"Chassis_Template_Var", nbdb.RecomputeTable} // each has one row, whatever the number of VPCs
	switch {
	case strings.Contains(name, "--dry-run"): // for the rows that would block a deletion
		return append(tables, nbdb.LogicalSwitchTable)
	case strings.Contains(name, "new-vpc"): // for the name of the control plane protection
		return append(tables, nbdb.CoppTable)
	}
	return tables
}

// runCommands leaves the specs as it found them.
func runCommands(m *cloudMeter) {
	runKindCommands(m)
	runLookups(m)
	runChanges(m)
	runAnalyses(m)
}

func runKindCommands(m *cloudMeter) {
	for _, kind := range listScopedKinds() {
		require.Contains(m.t, sampleSpecs, kind)
		word := strings.ToLower(string(kind))
		m.runWithFile("apply", word, formatSample(kind))
		m.run("get " + word + " --vpc vpc-0 -o wide")
		m.run("get " + word + " vpc-0/sample")
		m.run("describe " + word + " vpc-0/sample")
		m.run("patch " + word + " vpc-0/sample --set metadata.labels.patched=yes")
		m.run("delete " + word + " vpc-0/sample")
	}
}

func listScopedKinds() []model.Kind { return slices.DeleteFunc(model.Kinds(), model.Kind.Global) }

func runLookups(m *cloudMeter) {
	m.run("get vpc vpc-0")
	m.run("describe vpc vpc-0")
	m.run("get all --vpc vpc-0 -o yaml")
	m.run("get all 10.1.0.10 --vpc peer")
	m.run("export --vpc vpc-0")
	revision := regexp.MustCompile(`(?m)^\d+`).FindString(m.run("history vpc-0"))
	m.run("history vpc-0 --show " + revision)
	m.run("wait attachments --all --vpc vpc-0 --for=create")
	m.watch("get all --vpc vpc-0 --watch")
	m.watch("get vpc vpc-0 --watch")
	m.run("__complete get attachment vpc-0/vm")
	m.run("__complete trace --vpc vpc-0 vm")
	for _, verb := range []string{"get", "describe", "delete", "edit"} {
		assert.Contains(m.t, m.runFailing(verb+" tier vpc-0/wep"), "did you mean")
	}
}

func runChanges(m *cloudMeter) {
	unchanged := CloudSpecs(0, 1)
	changed := strings.Replace(unchanged, "ports: [9100]", "ports: [9101]", 1)
	for _, verb := range []string{"plan", "apply"} {
		m.runWithFile(verb, "unchanged", unchanged)
		m.runWithFile(verb, "with-network", CloudNetworkSpec+unchanged)
	}
	m.runWithFile("plan", "changed", changed)
	m.runWithFile("apply", "changed", changed)
	m.run("rollback vpc-0 --dry-run")
	m.run("rollback vpc-0")
	m.runUntil("apply --confirm-within 10m -f changed.yaml", func(await func(string)) { await("will be rolled back") })
	m.run("confirm vpc-0")
	m.runWithFile("apply --wait hv", "unchanged", unchanged)

	m.run("create attachment vpc-0/new --set tier=web --set plug.type=tap --set plug.name=new --set metadata.labels.new=yes -o libvirt")
	m.run("delete attachments --vpc vpc-0 -l new")
	m.run("delete attachment vpc-0/new --ignore-not-found")
	m.run("edit attachment vpc-0/vm-2")
	m.run("acl rule add vpc-0/web --number 5 --protocol udp --ports 53")
	m.run("acl rule remove vpc-0/web 5 --dry-run")
	m.run("acl rule remove vpc-0/web 5")
	m.run("patch tier vpc-0/app --set acl=db")
	m.run("patch tier vpc-0/app --set acl=app")
	m.run("delete attachment vpc-0/vm-2 --dry-run")

	created := CloudVPC{Number: 999, Attachments: CloudAttachments, Groups: 2}.YAML()
	created = strings.Replace(created, "spec: {cidrs: [10.0.0.0/16]}", "spec: {cidrs: [10.0.0.0/16], offering: small}", 1)
	m.runWithFile("plan", "new-vpc", created)
	m.runWithFile("apply", "new-vpc", created)
	m.run("delete vpc vpc-999 --cascade --dry-run")
	m.run("delete vpc vpc-999 --cascade")
	m.runWithFile("apply", "new-vpc", created)
	m.runWithFile("delete", "new-vpc", created)
}

func runAnalyses(m *cloudMeter) {
	m.fixture.Raw.PrepareSync()() // verify gives ovn-northd little time
	specs := CloudSpecs(0, 1)
	for _, command := range []string{
		"trace --vpc vpc-0 vm-0 vm-1 tcp/8080",
		"trace --vpc vpc-0 vm-0 outside tcp/443",
		"trace --vpc vpc-0 vm-0 10.1.0.10 tcp/443",
		"trace --vpc vpc-0 outside vm-0 tcp/443",
		"reach vpc-0",
		"exposure vpc-0",
		"verify vpc-0",
		"explain vpc-0/web/ingress/10",
		"explain vpc-0/web/ingress/10 --vpc vpc-0",
	} {
		m.run(command)
		m.runWithFile(command, "unchanged", specs)
	}
	m.run("drops vpc-0")
	m.run("patch vpc vpc-0 --set logConnections=true")
	m.run("connections vpc-0")
	m.run("hits vpc-0")
	m.runWithFile("plan --connections", "closed", formatDocument(model.KindACL, "name: web, vpc: "+VPC, sampleSpecs[model.KindACL]))
	m.run("drift vpc-0")
	m.run("drift vpc-0 --repair")
	_, err := m.fixture.Sandbox.NBCtl(m.t.Context(), "lsp-del", "vpc-0/vm-2")
	require.NoError(m.t, err)
	assert.Contains(m.t, m.run("drift vpc-0 --repair --wait sb"), "vm-2")
}

// sendRequests sends the requests that no command makes, including those of the console.
func sendRequests(m *cloudMeter) {
	const patch = `{"metadata": {"labels": {"patched": "yes"}}}`
	for _, kind := range listScopedKinds() {
		info, _ := kind.Info()
		collection := "/v1/vpcs/vpc-0/" + info.Plural
		m.send(http.MethodPost, collection, formatSample(kind))
		m.send(http.MethodGet, collection, "")
		m.send(http.MethodGet, "/v1/"+info.Plural+"?vpc=vpc-0", "")
		m.send(http.MethodGet, collection+"/sample", "")
		m.send(http.MethodPatch, collection+"/sample", patch)
		m.send(http.MethodPut, collection+"/sample", formatSample(kind))
		m.send(http.MethodDelete, collection+"/sample", "")
	}

	vpc := formatDocument(model.KindVPC, "name: sample", "cidrs: [10.0.0.0/16]")
	m.send(http.MethodPost, "/v1/vpcs", vpc)
	m.send(http.MethodGet, "/v1/vpcs/sample", "")
	m.send(http.MethodPatch, "/v1/vpcs/sample", patch)
	m.send(http.MethodPut, "/v1/vpcs/sample", vpc)
	m.send(http.MethodDelete, "/v1/vpcs/sample", "")

	const rules = "/v1/vpcs/vpc-0/acls/web/rules"
	m.send(http.MethodPost, rules, "{number: 5, protocol: udp, ports: [53]}")
	m.send(http.MethodGet, rules, "")
	m.send(http.MethodGet, rules+"/5", "")
	m.send(http.MethodPut, rules+"/5", "{number: 5, protocol: udp, ports: [123]}")
	m.send(http.MethodDelete, rules+"/5", "")
	m.send(http.MethodGet, "/v1/vpcs/vpc-0/rollback", "")
	m.send(http.MethodPost, "/v1/validate", CloudSpecs(0, 1))

	// The console's pages also repeat some requests about all VPCs.
	for _, path := range []string{
		"/v1/resources?vpc=vpc-0", "/v1/reach?vpc=vpc-0&rules=true&omitProtocols=true",
		"/v1/vpcs/vpc-0/trace-sample?from=outside&to=tier/web",
		"/v1/vpcs", "/v1/drift/summary", "/v1/externalnetworks", "/v1/externalnetworks/public", "/v1/chassis", "/v1/capacity", "/v1/southbound",
	} {
		m.send(http.MethodGet, path, "")
	}
}

// checkCommandsAreCovered requires that each command has been measured or is exempt.
func checkCommandsAreCovered(t *testing.T, measured [][]string) {
	root := cli.Commands()
	covered := map[*cobra.Command]bool{}
	for _, args := range measured {
		if cmd, _, err := root.Find(args); err == nil { // __complete is not in the tree
			covered[cmd] = true
		}
	}
	var check func(parent *cobra.Command)
	check = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			name := strings.TrimPrefix(cmd.CommandPath(), root.Name()+" ")
			if slices.Contains(exemptCommands, name) {
				continue
			}
			assert.True(t, covered[cmd] || cmd.HasSubCommands(), "add %q to runCommands or to exemptCommands", name)
			check(cmd)
		}
	}
	check(root)
}

// checkOperationsAreCovered requires that each operation of the API has been measured or is exempt.
func checkOperationsAreCovered(t *testing.T, m *cloudMeter) {
	data, err := m.server.Process.Get(t.Context(), "/openapi.json")
	require.NoError(t, err)
	var document struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	require.NoError(t, json.Unmarshal(data, &document))
	require.NotEmpty(t, document.Paths)

	mux := http.NewServeMux()
	uncovered := map[string]string{} // operation IDs by pattern
	for path, operations := range document.Paths {
		for method, operation := range operations {
			pattern := strings.ToUpper(method) + " " + path
			mux.Handle(pattern, http.NotFoundHandler())
			if !slices.Contains(exemptOperations, operation.OperationID) {
				uncovered[pattern] = operation.OperationID
			}
		}
	}
	for _, request := range m.listRequests() {
		_, pattern := mux.Handler(request)
		delete(uncovered, pattern)
	}
	assert.Empty(t, slices.Sorted(maps.Values(uncovered)), "add these to sendRequests or to exemptOperations")
}
