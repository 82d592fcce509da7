package aclgen_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/aclgen"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
)

// TestGolden generates the ACLs for VPC v of each archive. The file "connections" has lines of the form
//
//	STATE CLIENT SERVER PROTOCOL PORT|TYPE [via=ADDRESS:PORT] [hop=ATTACHMENT]
//
// An endpoint is ADDRESS, ATTACHMENT=ADDRESS, or outside=ADDRESS for merged addresses. A line with {FIRST..LAST} is
// repeated for each number. The output must apply without a new warning, and a second run must not change it.
func TestGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "want", func(t *testing.T, archive *txtar.Archive) []byte {
		files := map[string][]byte{}
		for _, f := range archive.Files {
			files[f.Name] = f.Data
		}
		stored := model.NewGraph()
		apply(t, stored, files["vpc.yaml"])
		start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		list := &api.ConnectionList{Coverage: api.Coverage{LogConnections: true, Since: start, CompleteSince: start}}
		for _, line := range expandLines(string(files["connections"])) {
			list.Items = append(list.Items, parseConnection(t, stored, line))
		}

		first, err := aclgen.Generate(aclgen.Input{VPC: "v", Stored: stored.All(), List: list})
		require.NoError(t, err)
		warnedBefore := listWarnings(t, stored)
		applied := apply(t, stored, first.YAML)
		for place, warning := range listWarnings(t, stored) {
			id, _ := model.ParseID(warning.Resource)
			if _, isOld := warnedBefore[place]; !isOld && applied.Get(id) != nil {
				t.Error(warning)
			}
		}

		second, err := aclgen.Generate(aclgen.Input{VPC: "v", Stored: stored.All(), List: list})
		require.NoError(t, err)
		require.Equal(t, removeComments(first.YAML), removeComments(second.YAML))
		require.NotContains(t, string(second.YAML), "rules that deny")
		return first.YAML
	})
}

func TestHeaderNamesWhatIsMissing(t *testing.T) {
	stored := model.NewGraph()
	apply(t, stored, []byte("{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.1.0.0/16]}}"))
	list := &api.ConnectionList{Coverage: api.Coverage{
		Unanswered: []api.Unanswered{{Chassis: "hv1", Reason: "refused\nkind: Tier"}},
		Gaps:       []api.Gap{api.NewGap(api.GapStopped, []string{"db-1"}, time.Time{})},
	}}
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	result, err := aclgen.Generate(aclgen.Input{VPC: "v", Stored: stored.All(), List: list, Start: start})
	require.NoError(t, err)
	require.Empty(t, removeComments(result.YAML))
	require.Equal(t, 1, result.Reviews)
	for _, text := range []string{"REVIEW: the recording is incomplete", `chassis "hv1"`, "db-1", "last seen before 2026-03-01T12:00:00Z"} {
		require.Contains(t, string(result.YAML), text)
	}
}

// apply validates documents and puts them in the graph.
func apply(t *testing.T, stored *model.Graph, documents []byte) *model.Set {
	set, found := manifest.Load(manifest.Input{Name: "input", Data: documents})
	require.Empty(t, found.String(), "%s", documents)
	found, err := model.ValidateSet(t.Context(), set, stored, func(desired *model.Graph) model.View { return desired })
	require.NoError(t, err)
	require.Empty(t, found.Errors().String(), "%s", documents)
	for _, r := range set.Resources {
		withoutSource := *r
		withoutSource.Source = nil
		stored.Put(&withoutSource)
	}
	return set
}

// listWarnings returns the linter's warnings by resource and field.
func listWarnings(t *testing.T, stored *model.Graph) map[string]diag.Diagnostic {
	warnings, err := lint.Check(t.Context(), "v", stored.All(), nil)
	require.NoError(t, err)
	byPlace := map[string]diag.Diagnostic{}
	for _, warning := range warnings {
		byPlace[warning.Resource+" "+warning.Field] = warning
	}
	return byPlace
}

func removeComments(documents []byte) string {
	return regexp.MustCompile(`(?m)^ *#.*\n`).ReplaceAllString(string(documents), "")
}

func expandLines(text string) (lines []string) {
	pattern := regexp.MustCompile(`\{(\d+)\.\.(\d+)}`)
	for line := range strings.Lines(text) {
		match := pattern.FindStringSubmatch(line)
		if match == nil {
			lines = append(lines, line)
			continue
		}
		first, _ := strconv.Atoi(match[1])
		last, _ := strconv.Atoi(match[2])
		for n := first; n <= last; n++ {
			lines = append(lines, strings.ReplaceAll(line, match[0], fmt.Sprint(n)))
		}
	}
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "#") })
}

func parseConnection(t *testing.T, stored *model.Graph, line string) api.Connection {
	words := strings.Fields(line)
	c := api.Connection{State: api.ConnectionState(words[0]), Client: parseEndpoint(words[1]), Server: parseEndpoint(words[2])}
	require.NotZero(t, c.State.Strength(), line)
	c.Protocol = model.Protocol(words[3])
	number, err := strconv.Atoi(words[4])
	require.NoError(t, err)
	if c.Protocol.IsICMP() {
		c.ICMPType = uint8(number)
	} else {
		c.Port = uint16(number)
	}
	for _, word := range words[5:] {
		if via, ok := strings.CutPrefix(word, "via="); ok {
			c.Via = netip.MustParseAddrPort(via)
		} else {
			c.NextHop.Attachment = strings.TrimPrefix(word, "hop=")
		}
	}
	for _, e := range []*api.ConnectionEndpoint{&c.Client, &c.Server, &c.NextHop} {
		e.Tier = findTier(stored, *e)
	}
	return c
}

func parseEndpoint(text string) api.ConnectionEndpoint {
	name, address, hasName := strings.Cut(text, "=")
	switch {
	case !hasName:
		return api.ConnectionEndpoint{Address: netip.MustParseAddr(text)}
	case name == "outside":
		return api.ConnectionEndpoint{Address: netip.MustParseAddr(address), Merged: true}
	}
	return api.ConnectionEndpoint{Address: netip.MustParseAddr(address), Attachment: name}
}

// findTier returns the tier of a stored attachment, or else the tier that contains the address.
func findTier(stored *model.Graph, e api.ConnectionEndpoint) string {
	if r := stored.Get(model.ID{Kind: model.KindAttachment, VPC: "v", Name: e.Attachment}); r != nil {
		return r.Spec.(*model.AttachmentSpec).Tier
	}
	if entry, _ := model.RoutingTableOf(stored, "v").Lookup(e.Address); entry.Type == model.RouteTier {
		return entry.Owner.Metadata.Name
	}
	return ""
}
