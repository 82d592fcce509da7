package manifest_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/manifest"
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
