package manifest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestTabInBlankLineIsAcceptedOrNamed(t *testing.T) {
	// The tab in the annotation is valid, and must not get the blame.
	const head = "apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata:\n  name: v\n  annotations:\n    a: |\n      b\n      \t\n      c\n"
	lines := []string{"spec:\n", "  mtu: 1400\n", "\n", "  # comment\n", "  cidrs:\n", "  - 10.1.0.0/16\n", "  - 'fd00::/48'\n"}

	for _, blank := range []string{"\t\n", "  \t \n", "\t\r\n", "\t\n\t\n"} {
		for i := range len(lines) + 1 {
			before := head + strings.Join(lines[:i], "")
			text := before + blank + strings.Join(lines[i:], "")
			if _, diags := manifest.Load(manifest.Input{Data: []byte(text)}); len(diags) > 0 {
				assert.Contains(t, diags[0].Problem, "a blank line has a tab", "%q", text)
				assert.Equal(t, 1+strings.Count(before, "\n"), diags[0].Line, "%q", text)
			}
		}
	}

	_, diags := manifest.Load(manifest.Input{Data: []byte(head + "spec: @\n")})
	require.NotContains(t, diags.String(), "a blank line has a tab")
}

// TestSyntaxErrorHasItsLine puts each mistake into the middle and at the end of a long ACL. The line with the
// mistake is marked with "#!".
func TestSyntaxErrorHasItsLine(t *testing.T) {
	const head = "apiVersion: ovn-vpc/v1\nkind: ACL\nmetadata: {name: web, vpc: shop}\nspec:\n  rules:\n"
	const rule = "    - protocol: tcp\n      ports: [80]\n"
	const lastRule = "    - description: \"last\"\n"

	for _, c := range []struct{ mistake, problem string }{
		{"   - protocol: udp #!\n", "did not find expected key"},
		{"     cidrs: [10.0.0.0/8] #!\n", "did not find expected '-' indicator"},
		{"     action: deny #!\n" + strings.Repeat("\n# comment\n", 100), "did not find expected '-' indicator"},
		{"       action: deny #!\n", "did not find expected key"},
		{"      action:deny #!\n", "could not find expected ':'"},
		{"      action: deny: true #!\n", "mapping values are not allowed"},
		{"    - protocol:udp\n      action: deny #!\n", `missing ": " to the line above`},
		{"      cidrs: [10.0.0.0/8 #!\n", "did not find expected ',' or ']'"},
		{"    - {protocol: udp, ports: [53} #!\n", "did not find expected ',' or ']'"},
		{"      description: \"open #!\n", "a quote is not closed"},
		{"      cidrs: *office #!\n", "unknown anchor"},
		{"      action:\u00a0deny #!\n", "no-break space"},
		{"    - action:\u00a0deny\n      protocol: udp #!\n", "no-break space"},
		{"\taction: deny #!\n", "tab used for indentation"},
		{"      cidrs: [0.0.0.0/0, ::/0] #!\n", "starts with a colon"},
		{"      cidrs: [::/0] #!\n", "starts with a colon"},
		{"      cidrs: [\n        0.0.0.0/0,\n        ::/0, #!\n      ]\n", "starts with a colon"},
	} {
		for _, before := range []string{"", "items: []\n---\n"} {
			for _, after := range []string{"", strings.Repeat(rule, 40) + lastRule} {
				for _, newline := range []string{"\n", "\r\n", "\r"} {
					text := before + head + strings.Repeat(rule, 27) + c.mistake + after
					line := 1 + strings.Count(text[:strings.Index(text, "#!")], "\n")

					_, diags := manifest.Load(manifest.Input{Name: "acl", Data: []byte(strings.ReplaceAll(text, "\n", newline))})
					require.Len(t, diags, 1, c.mistake)
					assert.Contains(t, diags.String(), fmt.Sprintf("acl:%d:", line), c.mistake)
					assert.Contains(t, diags.String(), c.problem, c.mistake)
					assert.True(t, diags.HasFatal(), c.mistake)
				}
			}
		}
	}
}

// TestLocatingSyntaxErrorHasBoundedCost uses an error that the parser notices only after many lines.
func TestLocatingSyntaxErrorHasBoundedCost(t *testing.T) {
	countAllocations := func(text string) float64 {
		return testing.AllocsPerRun(1, func() { manifest.Load(manifest.Input{Data: []byte(text)}) })
	}
	valid := "items: []\nstatus:\n" + strings.Repeat("  - a\n", 2000)
	invalid := valid + "  - [a\n" + strings.Repeat("    b\n", 2000)
	require.Less(t, countAllocations(invalid), 11*countAllocations(valid))
}

func TestAddressThatEndsWithColonGetsAdviceToQuoteIt(t *testing.T) {
	const text = "apiVersion: ovn-vpc/v1\nkind: Attachment\nmetadata: {name: a, vpc: v}\nspec:\n  tier: t\n  addresses:\n  - fd00:1::\n"
	_, diags := manifest.Load(manifest.Input{Data: []byte(text)})
	require.Len(t, diags, 1)
	require.Equal(t, "quote a value that ends with a colon", diags[0].Fix)
}

func TestSyntaxErrorOnFirstLine(t *testing.T) {
	for _, first := range []string{`apiVersion: "ovn-vpc/v1`, "metadata: {name: shop", "a: b: c"} {
		_, diags := manifest.Load(manifest.Input{Data: []byte(first + "\nkind: VPC\nspec: {}\n")})
		require.Len(t, diags, 1, first)
		assert.Equal(t, 1, diags[0].Line, first)
	}
}
