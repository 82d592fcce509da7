package reach_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
)

// TestGolden analyzes VPC v of each archive. Keywords in the archive's comment select the output:
// "attachments" reports by attachment, "views" adds the graph and JSON formats, and "diff" compares
// the directories before/ and after/.
func TestGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "want", renderArchive)
}

func renderArchive(t *testing.T, archive *txtar.Archive) []byte {
	hasKeyword := func(word string) bool { return strings.Contains(string(archive.Comment), word) }
	if hasKeyword("diff") {
		before, after := loadArchiveDir(t, archive, "before/"), loadArchiveDir(t, archive, "after/")
		require.True(t, must(reach.Diff(context.Background(), after, after, api.EndpointTier)).Empty())
		describe := func(by api.EndpointKind) string {
			d := must(reach.Diff(context.Background(), before, after, by))
			summary.AddLines(d, func(api.Decision) bool { return true })
			return d.String()
		}
		return []byte(describe(api.EndpointTier) + "== by attachment\n" + describe(api.EndpointAttachment))
	}
	p := loadArchiveDir(t, archive, "")
	o := reach.Options{Rules: true}
	if hasKeyword("attachments") {
		o.By = api.EndpointAttachment
	}
	r, err := p.Reach(context.Background(), o)
	require.NoError(t, err)
	o.Rules = false
	short, err := p.Reach(context.Background(), o)
	require.NoError(t, err)
	require.Equal(t, view.FormatReachTable(r), view.FormatReachTable(short))
	out := view.FormatReachTable(r) + "\n" + view.FormatReachRuleTable(r)
	for _, note := range r.Notes {
		out += "note: " + note + "\n"
	}
	if hasKeyword("views") {
		data, err := json.MarshalIndent(r, "", " ")
		require.NoError(t, err)
		out += "\n" + view.FormatMermaid(r) + "\n" + view.FormatDOT(r) + "\n" + string(data) + "\n"
	}
	return []byte(out)
}

// loadArchiveDir returns the policy of VPC v from a directory of an archive, or nil if it has no
// files.
func loadArchiveDir(t require.TestingT, archive *txtar.Archive, dir string) *reach.Policy {
	var inputs []manifest.Input
	for _, f := range archive.Files {
		if name, ok := strings.CutPrefix(f.Name, dir); ok && f.Name != "want" {
			inputs = append(inputs, manifest.Input{Name: name, Data: f.Data})
		}
	}
	if len(inputs) == 0 {
		return nil
	}
	return loadPolicy(t, inputs...)
}

func loadPolicy(t require.TestingT, inputs ...manifest.Input) *reach.Policy {
	set, found := manifest.Load(inputs...)
	found = append(found, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return true })...)
	require.Empty(t, found.Errors(), found.String())
	p, err := reach.New("v", set.Resources)
	require.NoError(t, err)
	return p
}

// must returns the result of a query that can fail only if its context ends.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
