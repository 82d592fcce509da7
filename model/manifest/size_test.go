package manifest_test

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestLargeInputIsRejectedBeforeParsing(t *testing.T) {
	for problem, text := range map[string]string{
		"more than 1000000 list items and keys": "a: [" + strings.Repeat("1,", manifest.MaxElements) + "]",
		"more than 4000000 keys and values":     "{" + strings.Repeat(`"a":1,`, 2_000_000) + `"a":1}`,
		"more than 100000 comments":             "a: b\n" + strings.Repeat("#\n\n", manifest.MaxComments+1),
		"more than 150000 documents":            strings.Repeat("--- a\n", 150_001),
	} {
		input := manifest.Input{Data: []byte(text)}
		allocations := testing.AllocsPerRun(1, func() {
			_, diags := manifest.Load(input)
			require.Contains(t, diags.String(), problem)
			require.True(t, diags.HasFatal())
		})
		require.Less(t, allocations, 1000.0, problem)
	}
}

// denseShape is an input with many values in few bytes.
type denseShape struct{ head, unit, tail string }

func (s denseShape) repeat(count int) []byte {
	return []byte(s.head + strings.Repeat(s.unit, count) + s.tail)
}

var denseShapes = []denseShape{
	// JSON streams need no commas, and some not even spaces.
	{"[] ", "1 ", ""}, {"[]", "0", ""}, {"[]", `""`, ""}, {"[]", "null", ""}, {"", "[]", ""}, {"{}", "-1", ""},
	{"[", "[[[]]],", "1]"}, {"{", `"a" :1,`, `"a":1}`}, {`["\\",`, `"\"",`, "1]"},
	// YAML makes a node of what is left out.
	{"{", "a,", "}"}, {"[", "?a,", "]"}, {"[", "?a,", "}"}, {"--- [", `"a":1,`, "]"}, {"[", "[?a]:b,", "]"}, {"[&a a,", "*a:b,", "]"},
	{"", "?\n", ""}, {"", "- - -\n", ""}, {"", "- a:\u2028", ""}, {"", "---\u2028", ""}, {"", "--- a\n", ""}, {"[", "&a !a ,", "]"},
}

func measureAllocation(run func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// requireBoundedMemory checks that the limits on values and bytes also limit the memory for loading an input.
func requireBoundedMemory(t *testing.T, data []byte, allocated int) {
	data = textfile.Decode(data)
	counted, parsed := manifest.CountValues(data)
	require.LessOrEqual(t, parsed, counted, "the parser builds nodes that were not counted")

	// The bound includes garbage. Locating a syntax error parses the input up to ten times.
	const bytesPerValue, bytesPerByte, bytesForDiagnostics, bytesForAliases = 4000, 200, 4 << 20, 500 << 20
	bound := bytesForDiagnostics + counted*bytesPerValue + len(data)*bytesPerByte
	if bytes.Contains(data, []byte("*")) {
		bound += bytesForAliases
	}
	require.Less(t, allocated, bound)
}

func TestDenseRequestsAreRejectedWithLittleMemory(t *testing.T) {
	testflag.FullOnly(t)
	id := model.ID{Kind: model.KindACL, VPC: "v", Name: "a"}
	loaders := []func(manifest.Input) diag.Diagnostics{
		func(input manifest.Input) diag.Diagnostics {
			_, diags, _ := manifest.LoadRequest(t.Context(), input)
			return diags
		},
		func(input manifest.Input) diag.Diagnostics {
			_, diags := manifest.LoadOne(input, id)
			return diags
		},
		func(input manifest.Input) diag.Diagnostics {
			_, diags := manifest.LoadRule(input, id)
			return diags
		},
		func(input manifest.Input) diag.Diagnostics { return manifest.CheckPatch(input, model.Placeholder(id)) },
	}

	for i, shape := range denseShapes {
		input := manifest.Input{Data: shape.repeat(min(1_500_001, 8<<20/len(shape.unit)))}
		load := loaders[i%len(loaders)] // all combinations would take too long
		var diags diag.Diagnostics
		allocated := measureAllocation(func() { diags = load(input) })
		require.NotEmpty(t, diags.FilterByCode(diag.CodeLimit), "%q: %s", shape, diags)
		require.Less(t, allocated, 50<<20, "%q", shape)
	}
}

// A client sends compact JSON, and the rules of ACLs have the most values for their size.
func TestLargestRequestOfRulesIsAccepted(t *testing.T) {
	testflag.FullOnly(t)
	rules := make([]string, 100)
	for i := range rules {
		rules[i] = fmt.Sprintf(`{"number":%d,"direction":"egress","action":"deny","protocol":"tcp","ports":[22,80],"tiers":["a"]}`, i+1)
	}

	var items []string
	for size := 0; size < 8<<20; size += len(items[len(items)-1]) {
		items = append(items, fmt.Sprintf(`{"apiVersion":"ovn-vpc/v1","kind":"ACL","metadata":{"name":"a","vpc":"v%d"},"spec":{"rules":[%s]}}`,
			len(items), strings.Join(rules, ",")))
	}

	set, diags, err := manifest.LoadRequest(t.Context(), manifest.Input{Data: []byte("[" + strings.Join(items, ",") + "]")})
	require.NoError(t, err)
	require.Empty(t, diags)
	require.Len(t, set.Resources, len(items))
}

// TestResourcesDoNotKeepTheirYAMLNodes guards the memory for a large file. With its nodes, an attachment needs over 4 KB.
func TestResourcesDoNotKeepTheirYAMLNodes(t *testing.T) {
	const count = 2000
	measureHeap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}

	before := measureHeap()
	set, diags := manifest.Load(manifest.Input{Data: generateAttachments(count)})
	require.Empty(t, diags)
	require.Less(t, (measureHeap()-before)/count, 2500)
	runtime.KeepAlive(set)
}
