package manifest

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The limits on a document, which is parsed as a whole. The server applies the first two to an entire request.
const (
	// MaxElements limits the memory for parsing YAML. A parsed value takes about 200 bytes, but can be
	// written with two.
	MaxElements = 1_000_000
	// MaxComments does the same for comments. The parser also searches them whenever a block ends.
	MaxComments = 100_000
)

// limits holds the limits that are lower for a request than for files.
type limits struct {
	documents int // also limits the resources in all documents
	values    int // the keys and values of one chunk, each of which becomes a node
}

var (
	// fileLimits admit an export of about MaxFileSize, which in JSON is a single document.
	fileLimits = limits{documents: 150_000, values: 4_000_000}
	// requestLimits admit 8 MiB of resources in compact JSON, and keep the nodes of any body at about 300 MB.
	requestLimits = limits{documents: MaxRequestDocuments, values: 1_500_000}
)

// checkValues returns an error if count exceeds the chunk's limit on values, and nil otherwise.
func (c chunk) checkValues(count int) diag.Diagnostics {
	if count <= c.limits.values {
		return nil
	}
	return c.rejectSize(fmt.Sprintf("document has more than %d keys and values", c.limits.values), splitDocument)
}

// rejectDocuments returns the error for an input with too many documents.
func (l limits) rejectDocuments(file string) diag.Diagnostics {
	return diag.Diagnostics{{
		Severity: diag.LevelError, Code: diag.CodeLimit, File: file, Fatal: true,
		Problem: fmt.Sprintf("input has more than %d documents", l.documents), Fix: "split it, and apply the parts separately",
	}}
}

const splitDocument = `split it into several files, or into YAML documents that are separated by "---"`

// checkElements returns an error if the chunk has too many elements or values of YAML, and nil otherwise.
func (c chunk) checkElements() diag.Diagnostics {
	if CountElements(c.data) <= MaxElements {
		return c.checkValues(countYAMLValues(c.data))
	}
	return c.rejectSize(fmt.Sprintf("document has more than %d list items and keys", MaxElements), splitDocument)
}

// checkComments returns an error if the chunk has too many comments, and nil otherwise.
func (c chunk) checkComments() diag.Diagnostics {
	if CountComments(c.data) <= MaxComments {
		return nil
	}
	return c.rejectSize(fmt.Sprintf("document has more than %d comments", MaxComments), "remove them")
}

func (c chunk) rejectSize(problem, fix string) diag.Diagnostics {
	return diag.Diagnostics{{
		Severity: diag.LevelError, Code: diag.CodeLimit, Fatal: true,
		File: c.file, Line: c.lineOffset + 1, Column: 1, Problem: problem, Fix: fix,
	}}
}

// CountElements estimates the list items and keys in JSON or YAML, without parsing it. Each follows
// or precedes one of the counted indicators. Indicators inside strings make the estimate too high.
func CountElements(data []byte) (count int) {
	for i, c := range data {
		switch c {
		case ',', '[', '{':
			count++
		case '-', '?', ':':
			if precedesSpace(data, i) {
				count++
			}
		}
	}
	return count
}

// precedesSpace reports whether white space may follow data[i], including the line breaks outside ASCII.
// Outside of brackets, only then is a "-", "?" or ":" an indicator.
func precedesSpace(data []byte, i int) bool {
	return i+1 == len(data) || data[i+1] <= ' ' || data[i+1] > '~'
}

// countYAMLValues returns an upper bound on the nodes of some YAML, without parsing it. Except for the
// root, a node exists only where an indicator makes room for it, even if nothing is written there:
//
//	"- a"         an item
//	"a: ", "? "   a key and a value
//	"{a,b}"       a key and a value after each "{" or ","
//	"[?a,'b':c]"  a mapping, a key and a value after each "[" or ","
//
// It does not look for strings and comments. Only a parser knows where they end, and a mistake would hide values.
func countYAMLValues(data []byte) int {
	count := 1
	isPair := false // the current item in brackets has been counted as a mapping
	for i, c := range data {
		switch c {
		case ',', '[', '{':
			count += 2
			isPair = false
		case ']', '}':
			isPair = false
		case '-':
			if precedesSpace(data, i) {
				count++
			}
		case '?', ':':
			if precedesSpace(data, i) {
				count += 2
			} else if !isPair {
				count++
				isPair = true
			}
		}
	}
	return count
}

// countJSONValues returns the number of keys and values in a stream of JSON, without parsing it. At the top level,
// it takes values that nothing separates, as in "truefalse", for one. The limit on documents covers those.
func countJSONValues(data []byte) (count int) {
	inString := false
	inLiteral := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case inString && c == '\\':
			i++
		case inString:
			inString = c != '"'
		case c == '"' || c == '[' || c == '{':
			count++
			inString = c == '"'
			inLiteral = false
		case c <= ' ' || c == ',' || c == ':' || c == ']' || c == '}':
			inLiteral = false
		case !inLiteral:
			count++
			inLiteral = true
		}
	}
	return count
}

// CountComments estimates the comments in YAML as the lines that contain "#".
func CountComments(data []byte) (count int) {
	inComment := false
	for _, c := range data {
		switch {
		case c == '#' && !inComment:
			inComment = true
			count++
		case c < ' ' || c > '~': // includes the line breaks outside ASCII
			inComment = false
		}
	}
	return count
}
