package manifest_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// TestLeadingCommentDoesNotAffectLoading loads random streams of valid and malformed documents. A
// comment that looks like an anchor must not change the resources, diagnostics or positions.
func TestLeadingCommentDoesNotAffectLoading(t *testing.T) {
	attachment := "apiVersion: ovn-vpc/v1\nkind: Attachment\nmetadata: {name: a-%d, vpc: shop}\nspec: {tier: web}\n"
	bodies := []string{
		attachment, attachment, attachment, attachment, attachment,
		"# leading comment\n" + attachment, attachment + "# trailing comment\n", attachment + "...\n", attachment + "...\n" + attachment,
		"apiVersion: ovn-vpc/v1\nkind: Tier\nmetadata: {name: t-%d, vpc: shop, labels: {a: \"% &x\"}}\nspec:\n  cidrs:\n  - 10.0.%d.0/24\n",
		"apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata:\n  name: &name v-%d\nspec: {cidrs: [10.0.0.0/8]}\n",
		"apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: *name}\nspec: {cidrs: [10.0.0.0/8]}\n",
		"%YAML 1.2\n", "%TAG ! tag:example.org:\n", "...\n", "\n", "null\n", "text\n", "| \n  block\n", "[1, 2]\n", "{a: \n", "a: 'open\n", "a: \"open\n",
		"\ta: 1\n", "a: b: c\n", "- a\nb\n",
		`{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "v-%d"}, "spec": {"cidrs": ["10.0.0.0\/8"]}}` + "\n",
		"kind: Attachment\nspec: {tier: 5, wrong: 1}\n", "a: 1\na: 2\n", "!!binary x\n", "? a\n: b\n", "<<: {kind: VPC}\n",
	}
	rapid.Check(t, func(t *rapid.T) {
		var text strings.Builder
		for i := range rapid.IntRange(1, 30).Draw(t, "documents") {
			body := rapid.SampledFrom(bodies).Draw(t, "body")
			if i > 0 || !rapid.Bool().Draw(t, "omitMarker") {
				text.WriteString("---\n")
			}
			text.WriteString(strings.ReplaceAll(body, "%d", strconv.Itoa(i)))
		}
		set, diags := manifest.Load(manifest.Input{Name: "t.yaml", Data: []byte("# and\n" + text.String())})
		other, otherDiags := manifest.Load(manifest.Input{Name: "t.yaml", Data: []byte("# &\n" + text.String())})
		require.Equal(t, otherDiags.String(), diags.String())
		require.Len(t, set.Resources, len(other.Resources))
		for i, r := range set.Resources {
			require.Equal(t, other.Resources[i].Metadata, r.Metadata)
			require.Equal(t, other.Resources[i].Spec, r.Spec)
			line, column := r.Source.Pos("spec")
			otherLine, otherColumn := other.Resources[i].Source.Pos("spec")
			require.Equal(t, [2]int{otherLine, otherColumn}, [2]int{line, column})
		}
	})
}

func TestAnchorsAreScopedToTheirDocument(t *testing.T) {
	const text = "apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: &name shop}\nspec: {cidrs: [10.0.0.0/8]}\n---\nkind: *name\n"
	_, diags := manifest.Load(manifest.Input{Name: "t.yaml", Data: []byte(text)})
	require.Contains(t, diags.String(), "unknown anchor 'name'")
}

func TestTagDirectivesAreRejected(t *testing.T) {
	const document = "%TAG !e! tag:example.org:\n--- {spec: !e!a {}}\n"
	id := model.ID{Kind: model.KindACL, VPC: "v", Name: "a"}
	for _, before := range []string{
		"", "\ufeff", "\ufeff\ufeff", "\n\ufeff", "%YAML 1.1\n", "# %TAG\n",
		"#\r", "#\r\n", "#\u0085", "#\u2028", "#\u2029", "~\r...\r",
	} {
		input := manifest.Input{Data: []byte(before + document)}
		_, load := manifest.Load(input)
		_, loadOne := manifest.LoadOne(input, id)
		_, loadRule := manifest.LoadRule(input, id)
		for _, diags := range []diag.Diagnostics{load, loadOne, loadRule, manifest.CheckPatch(input, model.Placeholder(id))} {
			require.Contains(t, diags.String(), "%TAG is not supported", "after %q", before)
		}
	}

	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(document) {
		utf16 = append(utf16, c, 0)
	}
	_, diags := manifest.Load(manifest.Input{Data: utf16})
	require.Contains(t, diags.String(), "%TAG is not supported")

	_, diags = manifest.LoadOne(manifest.Input{Data: []byte("# %TAG\nmetadata:\n  description: >-\n    %TAG\nspec: {}\n")}, id)
	require.Empty(t, diags)
}

func TestDeepBlocksAreRejectedBeforeParsing(t *testing.T) {
	for _, level := range []string{"- ", "? ", "  "} {
		for _, lineBreak := range []string{"\n", "\r", "\u2028"} {
			_, diags := manifest.Load(manifest.Input{Data: []byte("a:" + lineBreak + strings.Repeat(level, 201) + "b\n")})
			require.Contains(t, diags.String(), "indented by more than 400 columns")
		}
	}
	_, diags := manifest.Load(manifest.Input{Data: []byte("items: []" + strings.Repeat(" ", 500) + "# comment\n")})
	require.Empty(t, diags.Errors())
}

func TestLoadRejectsTruncatedJSON(t *testing.T) {
	whole := `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop", "labels": {"a": "b"}}, ` +
		`"spec": {"cidrs": ["10.0.0.0/16", "10.1.0.0/16"]}}`
	for _, before := range []string{"", whole + "\n"} {
		second := strings.ReplaceAll(whole, "shop", "other")
		for i := 1; i < len(second); i++ {
			_, diags := manifest.Load(manifest.Input{Name: "cut.json", Data: []byte(before + second[:i])})
			require.True(t, diags.HasErrors(), second[:i])
		}
	}
}

// TestLoadIgnoresByteOrderMarks simulates concatenated files that each start with a byte order mark.
// The marks must not shift positions.
func TestLoadIgnoresByteOrderMarks(t *testing.T) {
	const mark = "\ufeff"
	document := func(name string) string {
		return "apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: " + name + "}\nspec: {cidrs: [10.0.0.0/16]}\n"
	}
	text := mark + document("a") + "---\n" + mark + document("b") + mark + "---\n" + document("c")
	set, diags := manifest.Load(manifest.Input{Name: "x", Data: []byte(text)})
	require.Empty(t, diags)
	require.Len(t, set.Resources, 3)
	_, diags = manifest.Load(manifest.Input{Name: "x", Data: []byte(text + "---\n" + mark + "kind: VCP\n")})
	require.Equal(t, []int{16, 16}, []int{diags[0].Line, diags[1].Line})
	require.Equal(t, []int{1, 7}, []int{diags[0].Column, diags[1].Column})
}

func TestLoadAcceptsAllLineBreaks(t *testing.T) {
	const text = "# comment\n---\napiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: a}\nspec: {cidrs: [10.0.0.0/16]}\n"
	for _, lineBreak := range []string{"\r\n", "\r"} {
		set, diags := manifest.Load(manifest.Input{Name: "x", Data: []byte(strings.ReplaceAll(text, "\n", lineBreak))})
		require.Empty(t, diags)
		require.Equal(t, "x:5:18", set.Resources[0].Source.String())
	}
}
