package manifest_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// generateAttachments returns YAML for a VPC with one tier and n attachments.
func generateAttachments(n int) []byte {
	var b bytes.Buffer
	b.WriteString("apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: shop}\nspec: {cidrs: [10.0.0.0/8]}\n")
	b.WriteString("---\napiVersion: ovn-vpc/v1\nkind: Tier\nmetadata: {name: web, vpc: shop}\nspec: {cidrs: [10.1.0.0/16]}\n")
	addr := netip.MustParseAddr("10.1.0.2")
	for i := range n {
		fmt.Fprintf(&b, "---\napiVersion: ovn-vpc/v1\nkind: Attachment\nmetadata:\n  name: web-%d\n  vpc: shop\n", i)
		fmt.Fprintf(&b, "spec:\n  tier: web\n  addresses: [%s]\n  chassis: h%d\n", addr, i%9)
		addr = addr.Next()
	}
	return b.Bytes()
}

func BenchmarkLoad10000Attachments(b *testing.B) {
	data := generateAttachments(10000)
	b.ReportAllocs()
	for b.Loop() {
		_, diags := manifest.Load(manifest.Input{Name: "a.yaml", Data: data})
		require.Empty(b, diags)
	}
}

func BenchmarkCheck10000Attachments(b *testing.B) {
	set, _ := manifest.Load(manifest.Input{Name: "a.yaml", Data: generateAttachments(10000)})
	for b.Loop() {
		diags := model.Validate(set.Resources, set.Get, func(string) bool { return true })
		require.Empty(b, diags)
	}
}

// TestLoadRejectsLargeGarbage checks that large invalid inputs (10 MB in long mode) are rejected
// with bounded memory and output. Quadratic time would exceed the timeout of go test.
func TestLoadRejectsLargeGarbage(t *testing.T) {
	const maxAllocatedPerByte = 200 // yaml.v3 needs about 100 for a text of tiny values
	size := testflag.Size(256<<10, 10<<20)
	random := rand.New(rand.NewPCG(testflag.Seed(), 2))
	noise := func(alphabet string) []byte {
		data := make([]byte, size)
		for i := range data {
			data[i] = alphabet[random.IntN(len(alphabet))]
		}
		return data
	}
	raw := make([]byte, size)
	for i := range raw {
		raw[i] = byte(random.IntN(256))
	}
	texts := map[string][]byte{
		"binary":      raw,
		"zeros":       make([]byte, size),
		"letters":     noise("abcdefghijklmnopqrstuvwxyz"),
		"words":       noise("abcde "),
		"lines":       noise("abcdefghijklmnopqrs \n"),
		"punctuation": noise("{}[]:,-&*!|>'\"#%@`?ab \n"),
		"documents":   bytes.Repeat([]byte("---\n"), size/4),
		"scalars":     bytes.Repeat([]byte("--- x\n"), size/6),
		"keys":        bytes.Repeat([]byte("a: b\n"), size/5),
		"unique keys": generateDistinctKeys(size),
		"pairs":       bytes.Repeat([]byte("a: "), size/3),
		"anchors":     bytes.Repeat([]byte("&a "), size/3),
		"aliases":     append([]byte("a: &a 1\nb: ["), bytes.Repeat([]byte("*a,"), size/3)...),
		"questions":   bytes.Repeat([]byte("? "), size/2),
		"comments":    bytes.Repeat([]byte("# x\n"), size/4),
		"quotes":      bytes.Repeat([]byte("\""), size),
		"directives":  bytes.Repeat([]byte("%YAML 1.2\n"), size/10),
	}
	for _, c := range "[{-(!&*" {
		texts["all "+string(c)] = bytes.Repeat([]byte(string(c)), size)
		texts["spaced "+string(c)] = bytes.Repeat([]byte(string(c)+" "), size/2)
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		data := texts[name]
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			set, diags := manifest.Load(manifest.Input{Name: "x", Data: data})
			runtime.ReadMemStats(&after)
			require.Empty(t, set.Resources)
			require.NotEmpty(t, diags)
			require.Less(t, len(diags.String()), 1<<20)
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(maxAllocatedPerByte*len(data)))
		})
	}
}

func generateDistinctKeys(size int) []byte {
	var b bytes.Buffer
	for i := 0; b.Len() < size; i++ {
		fmt.Fprintf(&b, "key%d: value\n", i)
	}
	return b.Bytes()
}

func TestLogAcceptsBooleansAsStrings(t *testing.T) {
	for value, want := range map[string]model.Severity{`true`: model.SeverityInfo, `"true"`: model.SeverityInfo, `false`: "", `"false"`: ""} {
		document := `{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"name": "web", "vpc": "shop"},
			"spec": {"rules": [{"number": 10, "protocol": "tcp", "log": ` + value + `}]}}`
		set, diags := manifest.Load(manifest.Input{Name: "acl.json", Data: []byte(document)})
		require.Empty(t, diags, value)
		require.Equal(t, want, set.Resources[0].Spec.(*model.ACLSpec).Rules[0].Log, value)
	}
}

func TestLoadRejectsDeepNesting(t *testing.T) {
	var chain strings.Builder
	chain.WriteString("a0: &a0 {}\n")
	for i := range 5000 {
		fmt.Fprintf(&chain, "a%d: &a%d {<<: *a%d}\n", i+1, i+1, i)
	}
	for name, text := range map[string]string{
		"brackets": strings.Repeat("[", 9000) + strings.Repeat("]", 9000),
		"json":     `{"apiVersion":` + strings.Repeat("[", 200000) + strings.Repeat("]", 200000) + "}",
		"merges":   chain.String(),
	} {
		_, diags := manifest.Load(manifest.Input{Name: name, Data: []byte(text)})
		require.True(t, diags.HasErrors(), name)
	}
}

func TestDuplicateInUnnamedInputReportsLineAndColumn(t *testing.T) {
	vpc := "apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: shop}\nspec: {cidrs: [10.0.0.0/8]}\n"
	_, diags := manifest.Load(manifest.Input{Data: []byte(vpc + "---\n" + vpc)})
	require.Len(t, diags, 1)
	require.Equal(t, "duplicate VPC shop, first defined at line 3, column 18", diags[0].Problem)
}

func TestLoadStopsAfterTooManyErrors(t *testing.T) {
	_, diags := manifest.Load(manifest.Input{Name: "x", Data: bytes.Repeat([]byte("--- x\n"), 1500)})
	require.Len(t, diags, 1001)
	require.Equal(t, "error: too many problems: stopped reading after 1000 (fix the problems above and try again)", diags[1000].String())
}

// FuzzLoad checks that Load never panics, that every diagnostic has a position inside the input, and
// that valid input survives a round trip.
func FuzzLoad(f *testing.F) {
	paths, err := filepath.Glob("../testdata/*.txtar")
	require.NoError(f, err)
	for _, path := range paths {
		archive, err := txtar.ParseFile(path)
		require.NoError(f, err)
		for _, file := range archive.Files {
			f.Add(file.Data)
		}
	}
	for _, seed := range []string{"", "---", "\xff", "a: &a [*a]", "? ", "<<: *x", "!!binary x", "- - - -", "{\"a\":}", "%YAML 1.2\n---\n",
		"#\n  - a: b\n  - ", "&a *a : &b", "[]\n[]"} {
		f.Add([]byte(seed))
	}
	for _, shape := range denseShapes {
		f.Add(shape.repeat(2000))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var set *model.Set
		var diags diag.Diagnostics
		allocated := measureAllocation(func() { set, diags = manifest.Load(manifest.Input{Name: "fuzz", Data: data}) })
		requireBoundedMemory(t, data, allocated)

		if len(set.Resources)+len(diags) == 0 {
			require.Regexp(t, `(?s)\[.*\]`, string(data), `only an empty list has neither a resource nor a diagnostic`)
		}
		checked := model.Validate(set.Resources, set.Get, func(string) bool { return true })
		requireValidPositions(t, data, append(checked, diags...))
		if diags.HasErrors() {
			return
		}
		requireRoundTrip(t, set)
	})
}

// requireValidPositions checks that each diagnostic points to an existing line and column.
func requireValidPositions(t *testing.T, data []byte, diags diag.Diagnostics) {
	if bytes.ContainsAny(data, "\r\u0085\u2028\u2029") {
		return // yaml.v3 counts these as line breaks, but editors do not
	}
	lines := strings.Split(string(data), "\n")
	for _, d := range diags {
		if strings.HasPrefix(d.Problem, "too many problems") {
			continue // this diagnostic has no position
		}
		require.Equal(t, "fuzz", d.File, d)
		require.Positive(t, d.Line, d)
		require.LessOrEqual(t, d.Line, len(lines)+1, d) // yaml.v3 counts one more at the end
		require.Positive(t, d.Column, d)
		if d.Line <= len(lines) {
			require.LessOrEqual(t, d.Column, utf8.RuneCountInString(lines[d.Line-1])+1, d)
		}
	}
}
