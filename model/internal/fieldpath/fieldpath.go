// Package fieldpath builds and parses the paths that identify fields in diagnostics, such as
// spec.rules[2].ports and metadata.labels["example.org/team"].
package fieldpath

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// maxPlainKeyBytes is the length above which a key is quoted and truncated.
const maxPlainKeyBytes = 255

// Index returns the path of element i of the list at path.
func Index(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

// Key returns the path of a key in the mapping at path. It quotes the key if necessary.
func Key(path, key string) string {
	unprintable := func(r rune) bool { return !strconv.IsPrint(r) }
	needsQuotes := key == "" ||
		strings.ContainsAny(key, ".[]\"/ ") ||
		len(key) > maxPlainKeyBytes ||
		strings.ContainsFunc(key, unprintable)

	switch {
	case needsQuotes:
		return path + "[" + diag.Quote(key) + "]"
	case path == "":
		return key
	}
	return path + "." + key
}

// OverlapsAny reports whether path is equal to, a parent of, or a child of any of the others.
func OverlapsAny(path string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return isWithin(path, other) || isWithin(other, path) })
}

// isWithin reports whether path is ancestor or lies below it. "spec.rules[2]" is within "spec.rules", but not "spec.rule".
func isWithin(path, ancestor string) bool {
	rest, ok := strings.CutPrefix(path, ancestor)
	if !ok {
		return false
	}
	return rest == "" || rest[0] == '.' || rest[0] == '['
}

// Step is one component of a path: a mapping key or a list index.
type Step struct {
	Key   string
	Index int // -1 for a mapping key
}

// Split returns the steps of a path, up to the first malformed step.
// The steps of spec.rules[2] are the keys "spec" and "rules", and the index 2.
func Split(path string) []Step {
	var steps []Step
	for path != "" {
		switch {
		case path[0] == '.':
			path = path[1:]

		case strings.HasPrefix(path, `["`): // a quoted key, such as ["example.org/team"]
			quoted, err := strconv.QuotedPrefix(path[1:])
			if err != nil {
				return steps
			}
			key, err := strconv.Unquote(quoted)
			if err != nil {
				return steps
			}
			steps = append(steps, Step{Key: key, Index: -1})
			path = strings.TrimPrefix(path[1+len(quoted):], "]")

		case path[0] == '[': // an index, such as [2]
			digits, rest, _ := strings.Cut(path[1:], "]")
			i, err := strconv.Atoi(digits)
			if err != nil {
				return steps
			}
			steps = append(steps, Step{Index: i})
			path = rest

		default: // a plain key, such as rules
			end := strings.IndexAny(path, ".[")
			if end < 0 {
				end = len(path)
			}
			steps = append(steps, Step{Key: path[:end], Index: -1})
			path = path[end:]
		}
	}
	return steps
}
