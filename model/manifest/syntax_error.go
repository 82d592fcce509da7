package manifest

import (
	"bytes"
	"cmp"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The problems of yaml.v3 that have a more specific explanation.
const (
	problemBadCharacter = "cannot start any token"
	problemNoValue      = "did not find expected node content"
	problemLateColon    = "mapping values are not allowed in this context"
	problemOpenQuote    = "found unexpected end of stream"
)

// checkSyntax is the advice for a syntax error whose cause is unknown.
const checkSyntax = "check indentation, brackets and quotes near this line"

// noBreakSpace comes with text from web pages. It looks like a space, but YAML reads it like a letter.
const noBreakSpace = '\u00a0'

var (
	yamlErrorLine = regexp.MustCompile(`(?s)^line (\d+): (.*)$`)
	// leadingColons matches up to the start of a value such as ::/0. YAML 1.2 allows that value
	// inside brackets, but yaml.v3 does not.
	leadingColons = regexp.MustCompile(`(^|[\[,]|:\s)\s*::`)
)

// diagnoseSyntaxError converts the error of yaml.v3 for the chunk.
func (c chunk) diagnoseSyntaxError(err error) diag.Diagnostics {
	if line, column, problem := findJSONError(c.data); problem != "" {
		return c.reject(line, column, "invalid JSON: "+problem, checkSyntax)
	}

	line, problem := locateYAMLError(c.data)
	if text := getLine(c.data, line); isBlankWithTab(text) {
		return c.reject(line, 1+bytes.IndexByte(text, '\t'), "invalid YAML: a blank line has a tab", "remove the tab")
	}

	if strings.Contains(err.Error(), problemBadCharacter) {
		if line, column := findIndentationTab(c.data); line > 0 {
			return c.reject(line, column, "invalid YAML: tab used for indentation", "indent with spaces")
		}
	}

	problem = cmp.Or(problem, strings.TrimPrefix(err.Error(), "yaml: ")) // empty if only the last line break is missing

	fix := checkSyntax
	switch text := getLine(c.data, line); {
	case problem == problemNoValue && leadingColons.Match(text):
		problem = "a value inside brackets starts with a colon"
		fix = `quote the IPv6 address, as in "::/0"`
	case problem == problemOpenQuote:
		problem = "a quote is not closed"
		fix = "add the closing quote"
	case bytes.ContainsRune(text, noBreakSpace), bytes.ContainsRune(getLine(c.data, line-1), noBreakSpace):
		fix = "replace the no-break space, U+00A0, in this line or the one above with a space"
	case problem == problemLateColon: // a line without ": " is a text, which continues in the next line
		fix = `check the indentation, quote a value that contains ": ", or add a missing ": " to the line above`
	}
	return c.reject(line, 1, "invalid YAML: "+diag.TruncateValue(problem), fix)
}

// newSyntaxError returns an error that is fatal, because the set lacks the resources of the malformed document.
func newSyntaxError(file string, line, column int, problem, fix string) diag.Diagnostic {
	return diag.Diagnostic{
		Severity: diag.LevelError, Code: diag.CodeSyntax, Fatal: true,
		File: file, Line: line, Column: column, Problem: problem, Fix: fix,
	}
}

// reject returns a syntax error for a line of the chunk, which starts at 1.
func (c chunk) reject(line, column int, problem, fix string) diag.Diagnostics {
	return diag.Diagnostics{newSyntaxError(c.file, c.lineOffset+line, column, problem, fix)}
}

// maxErrorProbes limits how often locateYAMLError parses a part of the data. Two or three times are usual.
const maxErrorProbes = 8

// locateYAMLError returns the line and the problem of the syntax error that data has.
//
// yaml.v3 names the line on which the enclosing block starts. If the last rule of a long ACL lacks a space,
// that is the line of the first rule. The right line ends the shortest run of first lines that gives the
// same error. The parser reads only a little beyond that line, so the search starts where the parser stops.
func locateYAMLError(data []byte) (line int, problem string) {
	reader := &lineReader{data: data}
	whole := findYAMLError(reader)
	if whole.problem == problemOpenQuote {
		return whole.line, whole.problem
	}

	// The data up to ends[failing] gives the same error, and the data up to ends[passing] does not.
	// Go back in growing steps, and then bisect.
	ends := listContentEnds(data[:reader.offset])
	failing := len(ends) - 1
	passing := -1
	var passingError yamlError
	for probes := 0; probes < maxErrorProbes && failing-passing > 1; probes++ {
		step := 1 << probes
		i := max(failing-step, (passing+failing)/2)
		if found := findYAMLError(bytes.NewReader(data[:ends[i]])); found == whole {
			failing = i
		} else {
			passing = i
			passingError = found
		}
	}

	switch {
	case passingError.problem == problemOpenQuote && failing-passing == 1:
		// A quote that is not closed extends to the next quote, and the parser fails only there.
		return passingError.line, passingError.problem
	case failing < 0: // the error is in a comment
		return 1, whole.problem
	}
	return 1 + bytes.Count(data[:ends[failing]-1], []byte("\n")), whole.problem
}

// yamlError is an error of yaml.v3. The zero value means that there is none.
type yamlError struct {
	line    int // exact only for problemOpenQuote, where it is the line of the quote
	problem string
}

// findYAMLError parses text, and returns its first error.
func findYAMLError(text io.Reader) yamlError {
	// The first blank line is there because yaml.v3 never names line 1 as the start of a block. Without the second,
	// an error about the end of a run of lines could equal an error about the line that follows the run.
	_, err := parseYAML(io.MultiReader(strings.NewReader("\n"), text, strings.NewReader("\n")))
	if err == nil {
		return yamlError{}
	}

	message := strings.TrimPrefix(err.Error(), "yaml: ")
	match := yamlErrorLine.FindStringSubmatch(message)
	if match == nil {
		return yamlError{problem: message}
	}
	line, _ := strconv.Atoi(match[1]) // the pattern matches only digits
	return yamlError{line: line - 1, problem: match[2]}
}

// lineReader returns at most one line for each read, so that offset shows how far a parser has come.
type lineReader struct {
	data   []byte
	offset int
}

func (r *lineReader) Read(buffer []byte) (int, error) {
	if r.offset == len(r.data) {
		return 0, io.EOF
	}

	n := copy(buffer, r.data[r.offset:])
	if newline := bytes.IndexByte(buffer[:n], '\n'); newline >= 0 {
		n = newline + 1
	}
	r.offset += n
	return n, nil
}

// listContentEnds returns the offset after each line that can cause an error, unlike a comment or an empty line.
func listContentEnds(data []byte) (ends []int) {
	offset := 0
	for text := range bytes.Lines(data) {
		offset += len(text)
		trimmed := bytes.TrimSpace(text)
		hasContent := len(trimmed) > 0 && trimmed[0] != '#'
		if hasContent || isBlankWithTab(text) {
			ends = append(ends, offset)
		}
	}
	return ends
}

// isBlankWithTab reports whether a line has a tab and only white space. YAML 1.2.2 (6.6) allows
// such a line, but yaml.v3 rejects it in most places.
func isBlankWithTab(line []byte) bool {
	return bytes.ContainsRune(line, '\t') && len(bytes.TrimSpace(line)) == 0
}

// getLine returns the line with a number, which starts at 1, or nil if there is none.
func getLine(data []byte, number int) []byte {
	for text := range bytes.Lines(data) {
		number--
		if number == 0 {
			return text
		}
	}
	return nil
}

// findIndentationTab returns the position of the first tab that indents a non-blank line, or 0, 0.
func findIndentationTab(data []byte) (line, column int) {
	for text := range bytes.Lines(data) {
		line++
		text = bytes.TrimSuffix(text, []byte("\n"))
		indent := text[:len(text)-len(bytes.TrimLeft(text, " \t"))]
		if tab := bytes.IndexByte(indent, '\t'); tab >= 0 && len(indent) < len(text) {
			return line, tab + 1
		}
	}
	return 0, 0
}
