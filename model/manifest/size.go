package manifest

import (
	"bytes"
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
	// maxJSONElements is higher, because an export in JSON is a single document. It counts keys as well as their values.
	maxJSONElements = 4_000_000
)

// checkJSONElements returns an error if the chunk has too many keys and values of JSON, and nil otherwise.
func (c chunk) checkJSONElements() diag.Diagnostics {
	count := 0
	for _, indicator := range []string{"[", "{", ",", `":`} {
		count += bytes.Count(c.data, []byte(indicator))
	}

	if count <= maxJSONElements {
		return nil
	}
	return c.rejectSize(fmt.Sprintf("document has more than %d keys and values", maxJSONElements), splitDocument)
}

const splitDocument = `split it into several files, or into YAML documents that are separated by "---"`

// checkElements returns an error if the chunk has too many elements of YAML, and nil otherwise.
func (c chunk) checkElements() diag.Diagnostics {
	if CountElements(c.data) <= MaxElements {
		return nil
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
			// These are indicators only before white space, which includes line breaks outside ASCII.
			if i+1 == len(data) || data[i+1] <= ' ' || data[i+1] > '~' {
				count++
			}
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
