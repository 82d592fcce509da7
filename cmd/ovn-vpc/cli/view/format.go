package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// FormatCount returns a count with a regular noun, such as "1 error" or "2 errors".
func FormatCount(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}

// SummarizeDiagnostics returns a summary such as "1 error, 0 warnings".
func SummarizeDiagnostics(diags diag.Diagnostics) string {
	errorCount := len(diags.Errors())
	return FormatCount(errorCount, "error") + ", " + FormatCount(len(diags)-errorCount, "warning")
}

// SummarizeKinds counts the resources by kind, as in "1 VPC, 3 tiers".
func SummarizeKinds(set *model.Set) string {
	counts := map[model.Kind]int{}
	for _, r := range set.Resources {
		counts[r.Kind]++
	}

	var parts []string
	for _, kind := range model.Kinds() {
		if n := counts[kind]; n > 0 {
			parts = append(parts, formatKindCount(n, kind))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no resources")
}

// formatKindCount returns a text such as "1 VPC" or "3 tiers".
func formatKindCount(n int, kind model.Kind) string {
	if n == 1 {
		return "1 " + kind.Noun()
	}
	return strconv.Itoa(n) + " " + kind.Noun() + "s"
}

// pluralizeKind returns the kind's plural with the kind's capitalization, such as "ACLs".
func pluralizeKind(kind model.Kind) string {
	// Kind.Plural is in lower case. Take the part that both words share from the kind, and only the ending from the plural.
	stem := string(kind)
	plural := kind.Plural()
	for !strings.HasPrefix(plural, strings.ToLower(stem)) {
		stem = stem[:len(stem)-1]
	}
	return stem + plural[len(stem):]
}

// formatValue formats a decoded JSON value or an OVSDB column value on one line.
func formatValue(v any) string {
	switch x := v.(type) {
	case nil:
		return "(none)"
	case string:
		return cmp.Or(quoteIfNeeded(x), `""`)
	case float64:
		return strconv.FormatFloat(x, 'f', -1, 64)
	case []any:
		parts := make([]string, len(x))
		for i, e := range x {
			parts[i] = formatValue(e)
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case []string:
		return "[" + strings.Join(x, ", ") + "]"
	case map[string]string:
		return formatPairs(x, "=")
	case map[string]int:
		return formatPairs(x, "=")
	case map[string]any:
		return formatPairs(x, ": ")
	}
	return fmt.Sprint(v)
}

func formatPairs[V any](pairs map[string]V, separator string) string {
	var parts []string
	for key, value := range pairs {
		parts = append(parts, key+separator+formatValue(value))
	}
	slices.Sort(parts)
	return "{" + strings.Join(parts, ", ") + "}"
}

func formatList[T fmt.Stringer](values []T) string { return joinFunc(values, T.String) }

func joinFunc[T any](values []T, format func(T) string) string {
	parts := make([]string, len(values))
	for i, v := range values {
		parts[i] = format(v)
	}
	return strings.Join(parts, ",")
}

func formatMap(m map[string]string) string {
	return joinFunc(slices.Sorted(maps.Keys(m)), func(k string) string { return k + "=" + m[k] })
}

func formatBool(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// formatTime formats t in UTC. It returns "" for the zero time.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// quoteIfNeeded quotes text that has invisible characters, or white space at its ends.
func quoteIfNeeded(text string) string {
	if strings.TrimSpace(text) != text || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

func joinLines(s string) string { return strings.ReplaceAll(strings.TrimSpace(s), "\n", "; ") }
