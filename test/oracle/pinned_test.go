package oracle_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// A seed gives other cases as soon as the generator changes. So each file in testdata/pinned holds the case that
// a seed has found. After a description, the file has these sections:
//
//	vpc         the VPC whose plan is checked
//	packet      an oracle.Packet as JSON
//	resources   one on each line; "-" marks those that exist only before the edit, and "+" those only after it
//	counts      the lines of the test's report that the packet must count for; see exemption_test.go
//
// A failed check of an edit writes such a file, which "go test -artifacts" keeps.

func TestPinnedCases(t *testing.T) {
	files, err := filepath.Glob("testdata/pinned/*.txtar")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			archive, err := txtar.ParseFile(file)
			require.NoError(t, err)
			sections := map[string]string{}
			for _, f := range archive.Files {
				sections[f.Name] = strings.TrimSuffix(string(f.Data), "\n")
			}

			var p oracle.Packet
			require.NoError(t, json.Unmarshal([]byte(sections["packet"]), &p))
			before := loadPinnedState(t, sections["vpc"], sections["resources"], "-")
			after := loadPinnedState(t, sections["vpc"], sections["resources"], "+")
			e := newEdit("pinned", before, after)
			e.packets = []oracle.Packet{p}

			seen := coverage{}
			e.checkPredictions(seen)
			e.checkFloatingIPChanges(e.diffReach(), p, seen)
			for kind := range strings.SplitSeq(sections["counts"], "\n") {
				require.NotZero(t, seen[kind], "the case no longer counts for %q, but for:%s", kind, seen)
			}
		})
	}
}

// loadPinnedState returns the state that has the unmarked resources, and those with the given mark.
func loadPinnedState(t *testing.T, vpc, resources, mark string) *fixture {
	s := &oracle.Scenario{VPCs: []string{vpc}}
	for line := range strings.Lines(resources) {
		if text := strings.TrimPrefix(line, mark); strings.HasPrefix(text, "{") {
			var d oracle.Document
			require.NoError(t, json.Unmarshal([]byte(text), &d))
			s.Manifest = append(s.Manifest, d)
		}
	}
	return newFixture(t, s, loadGraph(t, s), vpc)
}

// saveCase writes the edit and a packet in the format of testdata/pinned, except for the counts.
func (e *edit) saveCase(p oracle.Packet) {
	formatLines := func(f *fixture) (lines []string) {
		for _, d := range f.scenario.Manifest {
			lines = append(lines, oracle.Format(d)+"\n")
		}
		return lines
	}
	before := formatLines(e.before)
	after := formatLines(e.after)

	var resources strings.Builder
	for _, line := range before {
		if !slices.Contains(after, line) {
			resources.WriteString("-")
		}
		resources.WriteString(line)
	}
	for _, line := range after {
		if !slices.Contains(before, line) {
			resources.WriteString("+" + line)
		}
	}

	packet, err := json.Marshal(p)
	require.NoError(e.t, err)
	archive := &txtar.Archive{Files: []txtar.File{
		{Name: "vpc", Data: []byte(e.change.VPC)},
		{Name: "packet", Data: packet},
		{Name: "resources", Data: []byte(resources.String())},
	}}
	require.NoError(e.t, os.WriteFile(filepath.Join(e.t.ArtifactDir(), "case.txtar"), txtar.Format(archive), 0o644))
}
