package upgrade_test

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// patches has arguments of "patch" that change rows, for the kinds that have a field which fits any resource.
var patches = map[model.Kind][]string{
	model.KindVPC:             {"mtu=1400", "logDenied=true", "dns.enabled=true"},
	model.KindTier:            {"acl=default-deny", "dhcp.leaseTime=2h"},
	model.KindACL:             {"defaults.ingress=reject"},
	model.KindAttachment:      {"bandwidth.egress=1Gbps", "hostname=renamed", "enabled=false"},
	model.KindExternalNetwork: {"mtu=1400", "chassis=hv3,hv2,hv1"},
	model.KindVPCOffering:     {"limits.vpcs=99"},
}

// testFirstChanges makes random changes of all kinds before the repair. Each change must leave every VPC either
// as it was or without drift, and must succeed exactly if it succeeds after the repair.
func testFirstChanges(t *testing.T, binary, fixture string) {
	random := testflag.Rand(t.Name())
	resources := loadResources(t, readFile(t, fixture, "export.yaml"))
	outdated := installation{labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}), binary}
	repaired := installation{labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}), binary}

	for range testflag.Cases(1, 10) {
		outdated.restore(t, filepath.Join(fixture, "nb.db.gz"))
		repaired.restore(t, filepath.Join(fixture, "nb.db.gz"))
		repaired.run(t, "ovn-vpc drift --repair")
		untouched := outdated.groupRowsByVPC(t)
		numVPCs := len(untouched)

		kinds := model.Kinds()
		random.Shuffle(len(kinds), func(i, k int) { kinds[i], kinds[k] = kinds[k], kinds[i] })
		for _, kind := range kinds {
			command := "ovn-vpc " + drawChange(random, resources[kind])
			require.Equal(t, repaired.findExitCode(t, command), outdated.findExitCode(t, command), command)

			rows := outdated.groupRowsByVPC(t)
			for vpc, original := range untouched {
				if rows[vpc] != nil && !reflect.DeepEqual(original, rows[vpc]) {
					_, err := outdated.try(t, "ovn-vpc drift --exit-code --vpc "+vpc)
					require.NoError(t, err, "%s has upgraded only a part of the VPC", command)
					delete(untouched, vpc)
				}
			}
		}
		require.Less(t, len(untouched), numVPCs-2, "most changes must write")
	}
}

// loadResources returns the resources of an export by kind.
func loadResources(t *testing.T, export string) map[model.Kind][]*model.Resource {
	loaded, found := manifest.Load(manifest.Input{Name: "export.yaml", Data: []byte(export)})
	require.False(t, found.HasErrors(), found)
	byKind := map[model.Kind][]*model.Resource{}
	for _, r := range loaded.Resources {
		byKind[r.Kind] = append(byKind[r.Kind], r)
	}
	return byKind
}

// drawChange returns the arguments of a command that changes or deletes one of some resources, or adds a guest to it.
func drawChange(random *rand.Rand, resources []*model.Resource) string {
	r := resources[random.IntN(len(resources))]
	subject := strings.ToLower(r.ID().String())

	var changes []string
	for _, patch := range patches[r.Kind] {
		changes = append(changes, fmt.Sprintf("patch %s --set %s --override-expectations", subject, patch))
	}
	if r.Kind.Lifecycle() != model.Shared {
		changes = append(changes, fmt.Sprintf("delete %s --cascade --yes --override-expectations", subject))
	}
	if r.Kind == model.KindTier {
		changes = append(changes, fmt.Sprintf("create attachment %s/first --set tier=%s", r.Scope(), r.Metadata.Name))
	}
	return changes[random.IntN(len(changes))]
}

func (i installation) findExitCode(t *testing.T, command string) int {
	_, err := i.try(t, command)
	if err == nil {
		return 0
	}
	var exit *exec.ExitError
	require.ErrorAs(t, err, &exit)
	t.Log(err)
	return exit.ExitCode()
}

// groupRowsByVPC returns the columns of the OVN rows of each VPC, by UUID.
func (i installation) groupRowsByVPC(t *testing.T) map[string]map[string]any {
	byVPC := map[string]map[string]any{}
	for _, row := range i.selectRows(t, append(translate.Tables(), store.Table)...) {
		resource, isTranslated := translate.ResourceOf(row)
		vpc := resource.Scope()
		if !isTranslated || vpc == model.SharedScope {
			continue
		}
		if byVPC[vpc] == nil {
			byVPC[vpc] = map[string]any{}
		}
		byVPC[vpc][row.ID()] = nbdb.Columns(row)
	}
	return byVPC
}
