package manifest

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Setting is one entry of a configuration file. File, Line and Column locate its value.
type Setting struct {
	Key, Value   string
	File         string
	Line, Column int
}

// Reject returns an error at the position of the setting.
func (s Setting) Reject(problem, fix string) diag.Diagnostic {
	return diag.Diagnostic{
		Severity: diag.LevelError, File: s.File, Line: s.Line, Column: s.Column, Field: s.Key, Problem: problem, Fix: fix,
	}
}

// LoadSettings loads a configuration file: a mapping from some of the given keys to strings that are
// not empty. The input may be empty. It returns the valid entries in order, and an error for each
// other entry. The errors do not quote values, which may be misplaced secrets.
func LoadSettings(input Input, keys []string) ([]Setting, diag.Diagnostics) {
	doc, count, diags := parseLastDocument(input)
	if count == 0 {
		return nil, diags
	}

	// If there are several documents, the error points to the last one.
	locate := func(key string, n *yaml.Node) Setting {
		return Setting{Key: key, Value: n.Value, File: doc.file, Line: doc.lineOffset + n.Line, Column: n.Column}
	}
	if count > 1 {
		return nil, diag.Diagnostics{locate("", doc.root).Reject("expected only one document", `remove the line "---" above`)}
	}
	if doc.root.Kind != yaml.MappingNode {
		return nil, diag.Diagnostics{locate("", doc.root).Reject("expected a mapping", `write one "KEY: VALUE" per line`)}
	}

	var settings []Setting
	seen := map[string]bool{}
	for pair := range slices.Chunk(doc.root.Content, 2) {
		key := pair[0].Value
		value := resolveAlias(pair[1])
		switch {
		case !slices.Contains(keys, key):
			fix := diag.Suggest(key, keys, "use one of "+strings.Join(keys, ", "))
			diags = append(diags, locate("", pair[0]).Reject("unknown key "+diag.Quote(key), fix))
		case seen[key]:
			diags = append(diags, locate(key, pair[0]).Reject("duplicate key", "remove one of them"))
		case value.Kind != yaml.ScalarNode:
			diags = append(diags, locate(key, value).Reject("expected a string, got "+describeNode(value), ""))
		case isNull(value) || value.Value == "":
			diags = append(diags, locate(key, pair[0]).Reject("must not be empty", "omit the key to use the default"))
		default:
			settings = append(settings, locate(key, value))
		}
		seen[key] = true
	}
	return settings, diags.Limit()
}
