package cli

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	cliReference      = "../../../docs/reference/cli.md"
	resourceReference = "../../../docs/reference/resources.md"
)

// kindReference returns the path of a kind's reference page.
func kindReference(kind model.Kind) string {
	return "../../../docs/reference/kinds/" + strings.ToLower(string(kind)) + ".md"
}

// The reference pages contain generated sections between "<!-- begin NAME -->" and "<!-- end -->".
// Run this test with -update to regenerate them.
func TestDocsAreUpToDate(t *testing.T) {
	pages := []string{cliReference, resourceReference}
	for _, kind := range model.Kinds() {
		page := kindReference(kind)
		require.Contains(t, readFile(t, page), "<!-- begin "+string(kind)+" -->")
		require.Contains(t, readFile(t, resourceReference), "(kinds/"+filepath.Base(page)+")", "the list of kinds is incomplete")
		pages = append(pages, page)
	}
	require.Contains(t, readFile(t, cliReference), "<!-- begin commands -->")
	require.Contains(t, readFile(t, cliReference), "<!-- begin flags -->")
	section := regexp.MustCompile(`(?s)<!-- begin ([A-Za-z]+) -->\n.*?<!-- end -->`)
	for _, path := range pages {
		got := readFile(t, path)
		want := section.ReplaceAllStringFunc(got, func(match string) string {
			name := section.FindStringSubmatch(match)[1]
			return "<!-- begin " + name + " -->\n" + generateSection(t, name) + "\n<!-- end -->"
		})
		if testflag.Update() {
			require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
			continue
		}
		require.Equal(t, want, got, "%s is out of date: run this test with -update", path)
	}
}

func readFile(t *testing.T, path string) string {
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

// generateSection returns the Markdown for "commands", "flags" (global flags), "options" (DHCP
// options), or the name of a kind.
func generateSection(t *testing.T, name string) string {
	var b strings.Builder
	root := newTestApp(io.Discard, io.Discard).newRootCommand()
	switch name {
	case "commands":
		writeCommands(&b, root)
	case "flags":
		writeFlagTable(&b, root.PersistentFlags())
	case "options":
		b.WriteString("\n| Option | Value |\n|---|---|\n")
		types := dhcpopt.Types()
		for _, option := range slices.Sorted(maps.Keys(types)) {
			fmt.Fprintf(&b, "| `%s` | %s |\n", option, types[option])
		}
	case "metadata":
		writeFieldTable(t, &b, model.KindTier, "metadata")
	default:
		writeFieldTable(t, &b, model.Kind(name), "spec")
	}
	return b.String()
}

// writeFieldTable documents a top-level field of a kind.
func writeFieldTable(t *testing.T, b *strings.Builder, kind model.Kind, name string) {
	require.Contains(t, model.Kinds(), kind, "unknown section")
	parent, err := schema.Describe(kind).Lookup(name)
	require.NoError(t, err)
	b.WriteString("\n| Field | Type | Description |\n|---|---|---|\n")
	writeFieldRows(b, name, parent)
}

func writeFieldRows(b *strings.Builder, path string, parent schema.Field) {
	if strings.HasPrefix(parent.Type, "list of ") {
		path += "[]"
	}
	for _, f := range parent.Fields {
		typeName := f.Type
		if f.Absent != "" {
			typeName += ", [restriction](../resources.md#empty-values)"
		}
		fmt.Fprintf(b, "| `%s.%s` | %s | %s |\n", path, f.Name, typeName, f.Description)
		writeFieldRows(b, path+"."+f.Name, f)
	}
}

// Run this test with -update to regenerate the schema that the examples refer to.
func TestDocsSchemaIsUpToDate(t *testing.T) {
	const path = "../../../examples/ovn-vpc.schema.json"
	var out bytes.Buffer
	a := newTestApp(&out, io.Discard)
	a.newSchemaCommand().Run(nil, nil)
	require.NoError(t, a.printer.Out.Flush())
	if testflag.Update() {
		require.NoError(t, os.WriteFile(path, out.Bytes(), 0o644))
	}
	require.True(t, out.String() == readFile(t, path), "%s is out of date: run make docs", path)
}

// writeCommands documents all commands below parent. Commands that only contain subcommands have
// no example and are skipped.
func writeCommands(b *strings.Builder, parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		if cmd.HasExample() && !cmd.Hidden {
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			flags.AddFlagSet(cmd.LocalFlags())
			for p := parent; p.HasParent(); p = p.Parent() {
				flags.AddFlagSet(p.PersistentFlags())
			}
			fmt.Fprintf(b, "\n### %s\n\n```text\n%s\n```\n\n%s\n", cmd.CommandPath(), cmd.UseLine(), cmd.Long)
			writeFlagTable(b, flags)
			fmt.Fprintf(b, "\n```sh%s\n```\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
		}
		writeCommands(b, cmd)
	}
}

func writeFlagTable(b *strings.Builder, flags *pflag.FlagSet) {
	if flags.HasFlags() {
		b.WriteString("\n| Flag | Description |\n|---|---|\n")
	}
	escape := strings.NewReplacer("|", `\|`).Replace
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		syntax, usage := "--"+f.Name, f.Usage
		if f.Shorthand != "" {
			syntax = "-" + f.Shorthand + ", " + syntax
		}
		if f.NoOptDefVal == "" { // the flag takes a value
			syntax += " " + strings.NewReplacer("stringArray", "string", "stringSlice", "strings").Replace(f.Value.Type())
		}
		if !slices.Contains([]string{"", "false", "[]", "0", "0s"}, f.DefValue) {
			usage += " (default `" + f.DefValue + "`)"
		}
		fmt.Fprintf(b, "| `%s` | %s |\n", escape(syntax), escape(usage))
	})
}

func TestEveryCommandHasHelpAndExamples(t *testing.T) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		require.NotEmpty(t, cmd.Short, cmd.CommandPath())
		if !cmd.HasSubCommands() && !cmd.Hidden {
			require.NotEmpty(t, cmd.Long, cmd.CommandPath())
			require.NotEmpty(t, cmd.Example, cmd.CommandPath())
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newTestApp(io.Discard, io.Discard).newRootCommand())
}

func TestTextAndTableAreSynonyms(t *testing.T) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		if output := cmd.Flags().Lookup("output"); output != nil && (output.DefValue == outputText || output.DefValue == outputTable) {
			for _, format := range []string{outputText, outputTable} {
				require.NoError(t, output.Value.Set(format), cmd.CommandPath())
				require.Equal(t, output.DefValue, output.Value.String(), cmd.CommandPath())
			}
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newTestApp(io.Discard, io.Discard).newRootCommand())
}

// The examples of all kinds refer to each other, so they are validated together.
func TestDocumentedSpecsAreValid(t *testing.T) {
	block := regexp.MustCompile("(?s)```yaml\n(.*?)```")
	var inputs []manifest.Input
	for _, kind := range model.Kinds() {
		path := kindReference(kind)
		page := readFile(t, path)
		introduction, _, _ := strings.Cut(page, "\n## ")
		require.Contains(t, introduction, "\nkind: "+string(kind)+"\n", "%s must start with an example", path)
		for _, match := range block.FindAllStringSubmatch(page, -1) {
			inputs = append(inputs, manifest.Input{Name: path, Data: []byte(match[1])})
		}
	}
	set, diags := manifest.Load(inputs...)
	diags = append(diags, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return true })...)
	require.Empty(t, diags, diags.String())
}
