// Package view renders resources, plans and reports for the command line. It performs no I/O other
// than writing its output; the caller selects the format.
//
// Start with [Printer], and the helpers in format.go. Most other files print the result of the command
// that they are named after. Two kinds of output span several files:
//
//   - Resources: resources.go prints the tables of "get" from the columns in columns.go, and describe.go
//     prints the details. external.go, group.go and routing.go add more kinds.
//   - Changes: plan.go prints what would change, and result.go what has changed. change.go prints one
//     resource, and rows.go the rows of OVN.
package view

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Printer writes results to standard output, and warnings and notices to standard error.
// It is not safe for concurrent use.
type Printer struct {
	// Out receives results. It retains the first write error, so callers need to check only Flush.
	Out *bufio.Writer
	// Err receives warnings and notices.
	Err io.Writer
	// Color enables ANSI colors on Out.
	Color bool
}

// Printf writes formatted text to standard output.
func (p *Printer) Printf(format string, args ...any) { _, _ = fmt.Fprintf(p.Out, format, args...) }

// Noticef writes one formatted line to standard error.
func (p *Printer) Noticef(format string, args ...any) {
	_, _ = fmt.Fprintf(p.Err, format+"\n", args...)
}

// PrintJSON prints v as indented JSON.
func (p *Printer) PrintJSON(v any) {
	encoder := json.NewEncoder(p.Out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(v); err != nil {
		p.Noticef("error: writing JSON: %v", err)
	}
}

// PrintJSONLines prints each item as JSON on one line.
func PrintJSONLines[T any](p *Printer, items []T) {
	encoder := json.NewEncoder(p.Out)
	for _, item := range items {
		_ = encoder.Encode(item) // Out retains the error
	}
}

// PrintJSONList prints a slice as {"items": [...]}.
func (p *Printer) PrintJSONList(items any) { p.PrintJSON(map[string]any{"items": items}) }

// PrintDiagnostics writes one line per diagnostic and a summary to standard error.
// It writes nothing if diags is empty.
func (p *Printer) PrintDiagnostics(diags diag.Diagnostics) {
	if len(diags) == 0 {
		return
	}
	var lines strings.Builder
	for _, d := range diags {
		lines.WriteString(stripControl(d.String()) + "\n")
	}
	p.Noticef("%s%s", &lines, SummarizeDiagnostics(diags))
}

// PrintWarning writes a single diagnostic to standard error, without a summary.
func (p *Printer) PrintWarning(d diag.Diagnostic) {
	p.Noticef("%s", stripControl(joinLines(d.String())))
}

// printTable prints rows in aligned columns. Empty cells are shown as "-".
func (p *Printer) printTable(indent string, rows [][]string) {
	table := tabwriter.NewWriter(p.Out, 0, 0, 3, ' ', 0)
	for _, cells := range rows {
		for i, c := range cells {
			cells[i] = cmp.Or(c, "-")
		}
		_, _ = fmt.Fprintf(table, "%s%s\n", indent, strings.Join(cells, "\t"))
	}
	_ = table.Flush() // p.Out retains the error
}

// Foreground colors, as ECMA-48 SGR parameters.
const (
	red     = "31"
	green   = "32"
	yellow  = "33"
	magenta = "35"
	cyan    = "36"
)

// colorize wraps text in a color if colors are enabled.
func (p *Printer) colorize(color, text string) string {
	if !p.Color || color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}
