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
//
// Text from a file, a server or the database must not control the terminal: a file named "a\r\x1b[2K" could erase
// the line of a plan that opens traffic. So Printf, Noticef and the tables pass every value through [diag.Escape].
// Only a format can start a new line. Output for programs, such as JSON, is exact.
type Printer struct {
	// Out receives results. It retains the first write error, so callers need to check only Flush.
	Out *bufio.Writer
	// Err receives warnings and notices.
	Err io.Writer
	// Color enables ANSI colors on Out.
	Color bool
}

// Printf writes formatted text to standard output. It escapes the arguments.
func (p *Printer) Printf(format string, args ...any) { p.PrintExact(formatEscaped(format, args...)) }

// Noticef writes one formatted line to standard error. It escapes the arguments.
func (p *Printer) Noticef(format string, args ...any) {
	_, _ = io.WriteString(p.Err, formatEscaped(format, args...)+"\n")
}

// PrintExact writes text to standard output without escaping it. It is for formats that programs read, such as YAML.
func (p *Printer) PrintExact(text string) { _, _ = p.Out.WriteString(text) }

// PrintLines writes text to standard output, and escapes everything but its line ends.
func (p *Printer) PrintLines(text string) {
	for line := range strings.Lines(text) {
		p.Printf("%s\n", strings.TrimSuffix(line, "\n"))
	}
}

// formatEscaped is like fmt.Sprintf, but escapes the text of each argument.
func formatEscaped(format string, args ...any) string {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the formats of the callers
	}

	escaped := make([]any, len(args))
	for i, arg := range args {
		switch arg.(type) {
		case int, coloredText: // the width for a "*" must remain an int, and colorize has escaped its text
			escaped[i] = arg
		default:
			escaped[i] = escapedValue{arg}
		}
	}
	return fmt.Sprintf(format, escaped...)
}

// escapedValue is an argument of formatEscaped.
type escapedValue struct{ value any }

// Format implements fmt.Formatter.
func (v escapedValue) Format(state fmt.State, verb rune) {
	_, _ = io.WriteString(state, diag.Escape(fmt.Sprintf(fmt.FormatString(state, verb), v.value)))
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
	for _, d := range diags {
		p.Noticef("%s", d)
	}
	p.Noticef("%s", SummarizeDiagnostics(diags))
}

// PrintWarning writes a single diagnostic to standard error, without a summary.
func (p *Printer) PrintWarning(d diag.Diagnostic) {
	p.Noticef("%s", joinLines(d.String()))
}

// printTable prints rows in aligned columns. Empty cells are shown as "-".
func (p *Printer) printTable(indent string, rows [][]string) {
	table := tabwriter.NewWriter(p.Out, 0, 0, 3, ' ', 0)
	for _, cells := range rows {
		for i, c := range cells {
			cells[i] = cmp.Or(diag.Escape(c), "-")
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

// coloredText is escaped text, with the terminal's sequences for its color. Printf writes it as it is.
type coloredText string

// colorize escapes text, and wraps it in a color if colors are enabled.
func (p *Printer) colorize(color, text string) coloredText {
	text = diag.Escape(text)
	if !p.Color || color == "" {
		return coloredText(text)
	}
	return coloredText("\x1b[" + color + "m" + text + "\x1b[0m")
}
