// Package upgrade_test follows docs/how-to/upgrade.md on databases that earlier versions have written.
//
// Each directory in testdata is a fixture, which make-fixture.sh has created:
//
//	examples.yaml     the examples of that version, which it applied before testdata/allocated-*.yaml
//	nb.db.gz          the resulting northbound database, which also has the VPC of testdata/teams.yaml
//	pruned.txt        the resources that its prune with teams.yaml would delete, as "MANAGER KIND NAME"
//	export.yaml       its output of "export"
//	history.json      its output of "history allocated -o json"
//	revision-1.yaml   its output of "history allocated --show 1"
//
// The directory's name ends with the OVN release that stored the database. The test uses a fixture
// on that release and on all newer ones, for which the sandbox converts the schema.
package upgrade_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/hosts"
	"github.com/ovn-vpc/ovn-vpc/test/support/nbdump"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

var commandTimeout = testflag.Scale(3 * time.Minute)

// stableColumns has the columns and keys that guests, other hosts and gateway chassis depend on.
var stableColumns = map[string][]string{
	nbdb.LogicalSwitchPortTable: {"name", "port_security", "options:virtual-ip", "options:requested-chassis"},
	nbdb.LogicalRouterPortTable: {"name", "mac", "networks", "ha_chassis_group"},
	nbdb.NATTable:               {"type", "external_ip", "external_mac", "logical_ip", "logical_port"},
	nbdb.LoadBalancerTable:      {"vips", "ip_port_mappings"},
	nbdb.DHCPOptionsTable:       {"cidr", "options:server_id", "options:server_mac", "options:router"},
	nbdb.HAChassisGroupTable:    {"ha_chassis"},
	nbdb.HAChassisTable:         {"chassis_name", "priority"},
}

func TestUpgradeKeepsNetworksAndHistory(t *testing.T) {
	testflag.FullOnly(t)
	binary := program.Build(t, "../..")
	databases, err := filepath.Glob("testdata/*/nb.db.gz")
	require.NoError(t, err)
	installed := labtest.Version(t)
	numTested := 0
	for _, database := range databases {
		fixture := filepath.Dir(database)
		if _, release, _ := strings.Cut(fixture, "-ovn"); release > installed {
			t.Logf("%s needs OVN %s, and this is %s: make test-all covers it", fixture, release, installed)
			continue
		}
		numTested++
		t.Run(filepath.Base(fixture), func(t *testing.T) {
			testUpgrade(t, binary, fixture)
			t.Run("FirstChangeUpgradesWholeVPCs", func(t *testing.T) { testFirstChanges(t, binary, fixture) })
		})
	}
	require.NotZero(t, numTested)
}

func testUpgrade(t *testing.T, binary, fixture string) {
	ovn := newInstallation(t, binary)
	ovn.restore(t, filepath.Join(fixture, "nb.db.gz"))
	oldRows := ovn.listStableValues(t)
	oldBindings := ovn.listPortBindings(t)

	for _, block := range hosts.ReadBlocks(t, "upgrade.md") {
		if block.Host != "" {
			ovn.run(t, block.Text)
		}
	}
	ovn.run(t, "ovn-vpc drift --exit-code")
	export := ovn.run(t, "ovn-vpc export")
	ovn.run(t, "ovn-vpc validate -f "+writeTempFile(t, export))
	newRows := ovn.listStableValues(t)

	t.Run("SpecsKeepTheirValues", func(t *testing.T) {
		assertKept(t, listFields(t, readFile(t, fixture, "export.yaml")), listFields(t, export))
	})
	t.Run("RowsKeepTheirUUIDsAndAddresses", func(t *testing.T) {
		assertKept(t, oldRows, newRows)
		assertKept(t, oldBindings, ovn.listPortBindings(t))
	})

	fresh := newInstallation(t, binary)
	t.Run("RowsEqualThoseOfANewInstallation", func(t *testing.T) {
		fresh.run(t, "ovn-vpc apply -f "+writeTempFile(t, export)+" --override-expectations --wait sb")
		assert.Equal(t, fresh.dump(t, translate.Tables()...), ovn.dump(t, translate.Tables()...))
	})
	t.Run("ExpectationsHold", func(t *testing.T) {
		ovn.run(t, "ovn-vpc verify")
	})
	t.Run("OldFilesChangeNothing", func(t *testing.T) {
		tables := append(translate.Tables(), store.Table)
		before := ovn.dump(t, tables...)
		ovn.run(t, "ovn-vpc apply -f "+writeTempFile(t, readFile(t, fixture, "examples.yaml")))
		assert.Equal(t, before, ovn.dump(t, tables...))
	})
	t.Run("HistoryIsReadable", func(t *testing.T) {
		history := ovn.run(t, "ovn-vpc history allocated -o json")
		assertKept(t, listFields(t, readFile(t, fixture, "history.json")), listFields(t, history))
		revision := ovn.run(t, "ovn-vpc history allocated --show 1")
		assertKept(t, listFields(t, readFile(t, fixture, "revision-1.yaml")), listFields(t, revision))
	})
	t.Run("RollbackRestoresAnOldRevision", func(t *testing.T) {
		ovn.run(t, "ovn-vpc rollback allocated --to 1 --wait sb")
		ovn.run(t, "ovn-vpc plan --exit-code -f "+writeTempFile(t, readFile(t, "testdata", "allocated-1.yaml")))
		ovn.run(t, "ovn-vpc drift --exit-code")
		remaining := ovn.listStableValues(t)
		assert.Less(t, len(remaining), len(newRows), "the rollback deletes a tier")
		assertKept(t, remaining, newRows)
	})
	t.Run("ChangeRecordsTheNewFormat", func(t *testing.T) {
		const printFormat = "ovn-nbctl find Copp name=ovn-vpc/default/format | grep -oE 'version..:[0-9]+'"
		assert.Equal(t, fresh.run(t, printFormat), ovn.run(t, printFormat))
	})
	t.Run("ReleasedAddressesAreTakenLast", func(t *testing.T) {
		ovn.run(t, "ovn-vpc create attachment teams/new --set tier=small")
		assert.Contains(t, ovn.run(t, "ovn-vpc get attachment teams/new -o yaml"), "10.202.2.6")
		ovn.run(t, "ovn-vpc delete attachment teams/new")
	})
	t.Run("OldListingsAreNotTakenOver", func(t *testing.T) {
		// The old version did not record whether a prune of cli has listed a resource, so its files may still have it.
		ovn.run(t, `
			echo '{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: applied, vpc: teams}, spec: {tier: app}}' > copy.yaml
			echo 'items: []' > none.yaml
			ovn-vpc apply -f copy.yaml --prune --manager newcomer
			ovn-vpc apply -f none.yaml --prune-in '*' --manager newcomer
			ovn-vpc get attachment teams/applied`)
	})
	t.Run("FirstPruneDeletesNoMoreThanTheOldVersion", func(t *testing.T) {
		prunedByOld := slices.Collect(strings.Lines(readFile(t, fixture, "pruned.txt")))
		structure := writeTempFile(t, readFile(t, "testdata", "teams.yaml"))

		var pruned []string
		for _, manager := range []string{"team-b", "server", "orchestrator", "cli", "cli-create"} {
			var result api.Result
			output := ovn.run(t, "ovn-vpc apply --prune -o json -f "+structure+" --manager "+manager)
			require.NoError(t, json.Unmarshal([]byte(output), &result))
			for _, vpc := range result.VPCs {
				for _, change := range vpc.Changes {
					if change.Action == api.ActionDelete {
						pruned = append(pruned, fmt.Sprintln(manager, change.Kind, change.Name))
					}
				}
			}
		}

		assert.Subset(t, prunedByOld, pruned)
		assert.Contains(t, pruned, "cli Attachment applied\n", "the files of the old version still count")
		assert.NotContains(t, pruned, "server Attachment put\n", "no file has listed this resource")
	})
}

// installation is a sandbox with the new version of ovn-vpc.
type installation struct {
	*sandbox.Sandbox
	binary string
}

func newInstallation(t *testing.T, binary string) installation {
	return installation{labtest.NewTestSandbox(t, sandbox.Options{}), binary}
}

// restore replaces the northbound database file, which keeps the UUIDs. It returns when ovn-northd has processed it.
func (i installation) restore(t *testing.T, path string) {
	compressed, err := gzip.NewReader(strings.NewReader(readFile(t, path)))
	require.NoError(t, err)
	database, err := io.ReadAll(compressed)
	require.NoError(t, err)
	require.NoError(t, i.Down(t.Context()))
	require.NoError(t, os.WriteFile(filepath.Join(i.Dir(), "nb.db"), database, 0o600))
	require.NoError(t, i.Start(t.Context()))
}

// run runs a shell script in an empty directory, and returns its standard output. Each command must succeed.
func (i installation) run(t *testing.T, script string) string {
	t.Helper()
	stdout, err := i.try(t, script)
	require.NoError(t, err)
	return stdout
}

// try is like run, but returns an error with the script's output if a command fails.
func (i installation) try(t *testing.T, script string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	shell.Dir = t.TempDir()
	shell.Env = slices.Concat(os.Environ(), i.Env(),
		[]string{"OVN_VPC_SERVER=", "PATH=" + filepath.Dir(i.binary) + ":" + os.Getenv("PATH")})
	var stderr bytes.Buffer
	shell.Stderr = &stderr
	stdout, err := shell.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, stdout, &stderr)
	}
	return string(stdout), nil
}

func (i installation) selectRows(t *testing.T, tables ...string) []nbdb.Row {
	db, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: i.NB()})
	require.NoError(t, err)
	defer db.Close()
	var queries []nbdb.Query
	for _, table := range tables {
		queries = append(queries, nbdb.Query{Table: table})
	}
	results, err := db.Select(t.Context(), queries...)
	require.NoError(t, err)
	return slices.Concat(results...)
}

func (i installation) dump(t *testing.T, tables ...string) string {
	var text strings.Builder
	require.NoError(t, nbdump.Write(&text, nbdb.Fragment{Rows: i.selectRows(t, tables...)}))
	return text.String()
}

// listStableValues returns a line with the UUID and the stableColumns of each row. Each address of a switch
// port has a line of its own, because a port may gain one, such as that of the VPC's resolver.
func (i installation) listStableValues(t *testing.T) (lines []string) {
	for _, row := range i.selectRows(t, slices.Collect(maps.Keys(stableColumns))...) {
		line := row.Table() + " " + row.ID()
		for _, name := range stableColumns[row.Table()] {
			column, key, hasKey := strings.Cut(name, ":")
			value := nbdb.Columns(row)[column]
			if hasKey {
				pairs, _ := value.(map[string]string) // nil if the column is empty
				value = pairs[key]
			}
			line += fmt.Sprintf(" %s=%v", name, value)
		}
		lines = append(lines, line)
		if port, ok := row.(*nbdb.LogicalSwitchPort); ok {
			for address := range strings.FieldsSeq(strings.Join(port.Addresses, " ")) {
				lines = append(lines, fmt.Sprintf("port %s has the address %s", port.Name, address))
			}
		}
	}
	return lines
}

// listPortBindings returns a line for each port in the southbound database. Replacing such a row interrupts the guest.
func (i installation) listPortBindings(t *testing.T) []string {
	csv, err := i.SBCtl(t.Context(), "--format=csv", "--no-headings", "--columns=_uuid,logical_port,tunnel_key", "list", "Port_Binding")
	require.NoError(t, err)
	return slices.Collect(strings.Lines(csv))
}

// listFields returns a line for each value in a stream of YAML or JSON documents, with the name of its resource.
func listFields(t *testing.T, text string) (lines []string) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document map[string]any
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return lines
		}
		require.NoError(t, err)
		metadata, _ := document["metadata"].(map[string]any)
		lines = append(lines, flatten(fmt.Sprint(document["kind"], " ", metadata["vpc"], "/", metadata["name"], " "), document)...)
	}
}

func flatten(path string, value any) (lines []string) {
	switch value := value.(type) {
	case map[string]any:
		for key, child := range value {
			lines = append(lines, flatten(path+"."+key, child)...)
		}
	case []any:
		lines = append(lines, fmt.Sprintf("%s has %d items", path, len(value)))
		for index, child := range value {
			lines = append(lines, flatten(fmt.Sprintf("%s[%d]", path, index), child)...)
		}
	default:
		lines = append(lines, fmt.Sprintf("%s = %v", path, value))
	}
	return lines
}

// assertKept checks that all wanted lines are present. A new version may add fields and rows.
func assertKept(t *testing.T, want, got []string) {
	t.Helper()
	require.NotEmpty(t, want)
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("missing or changed: %s", line)
		}
	}
}

func readFile(t *testing.T, path ...string) string {
	data, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(data)
}

func writeTempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "specs.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
