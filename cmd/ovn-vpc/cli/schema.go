package cli

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const schemaLong = `Print a JSON Schema (draft-07) for spec files. No database is needed.

Editors use it to complete fields, show their documentation and mark mistakes.
With yaml-language-server, start a spec with this comment:

    # yaml-language-server: $schema=ovn-vpc.schema.json

Files named *.schema.json are skipped when -f reads a directory. The schema
checks single fields; "ovn-vpc validate" also checks how they fit together.`

const schemaExample = `  # Save the schema next to the specs
  ovn-vpc schema > ovn-vpc.schema.json`

func (a *app) newSchemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "schema",
		Short:   "Print a JSON Schema of the specs, for editors",
		Long:    schemaLong,
		Example: schemaExample,
		Args:    a.requireNoArgs(),
		Run:     func(*cobra.Command, []string) { a.printer.PrintJSON(schema.ForEditors()) },
	}
}

// The rest of this file implements "explain KIND.FIELD" (explain.go), which shows the same schema to people.

var (
	fieldPath = regexp.MustCompile(`^[A-Za-z][A-Za-z-]*(\.[][\w.-]*)?$`) // such as tier or acl.spec.rules[0].ports
	listIndex = regexp.MustCompile(`\[\d*]`)                             // such as [0] or []
)

// isFieldPath reports whether the argument of explain is meant as a kind or a field, possibly misspelled.
// The name of an OVN ACL contains a slash, and the name of a set starts with "ovnvpc".
func isFieldPath(text string) bool {
	if !fieldPath.MatchString(text) || strings.HasPrefix(text, "ovnvpc") {
		return false
	}
	_, isKind := model.ParseKind(text)
	return isKind || strings.Contains(text, ".") || diag.Closest(text, kindNames()) != ""
}

// lookupField resolves a path such as tier.spec.cidrs. It ignores list indexes, so that the path of a diagnostic works too.
func lookupField(text string) (model.Kind, []string, schema.Field, error) {
	path := listIndex.ReplaceAllString(strings.TrimSuffix(text, "."), "")
	words := strings.Split(path, ".")
	kind, ok := model.ParseKind(words[0])
	if !ok {
		kinds := kindNames()
		return "", nil, schema.Field{}, usageErrorf("unknown kind %q (%s)", words[0],
			diag.Suggest(words[0], kinds, "use one of "+strings.Join(kinds, ", ")))
	}

	field, err := schema.Describe(kind).Lookup(words[1:]...)
	if err != nil {
		err = &usageError{err}
	}
	return kind, words[1:], field, err
}

// explainField prints the documentation of a kind or field.
func (a *app) explainField(text string, recursive bool) error {
	kind, path, field, err := lookupField(text)
	if err != nil {
		return err
	}
	a.printOutput(field, func() { a.printer.PrintField(kind, path, field, recursive) })
	return nil
}

// completeFieldPath completes a kind, or the last field of a path.
func completeFieldPath(_ *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	words := kindNames()
	if dot := strings.LastIndex(prefix, "."); dot >= 0 {
		words = nil
		if _, _, parent, err := lookupField(prefix[:dot]); err == nil {
			for _, field := range parent.Fields {
				words = append(words, prefix[:dot+1]+field.Name)
			}
		}
	}

	words = slices.DeleteFunc(words, func(word string) bool { return !strings.HasPrefix(word, prefix) })
	return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}
