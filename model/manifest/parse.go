package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file is the first step of loading: it turns the bytes of an input into documents. Callers use checkEncoding,
// splitChunks and parseDocuments, in that order. The checks here stop input that would harm the YAML parser itself.

// checkEncoding returns an error if the input is not UTF-8 text, and nil otherwise.
func checkEncoding(input Input) diag.Diagnostics {
	allowsDEL := mayBeJSON(input.Data) // JSON encoders do not escape it (RFC 8259, 7)
	line := 1
	column := 1
	for offset := 0; offset < len(input.Data); {
		r, size := utf8.DecodeRune(input.Data[offset:])
		isControl := r < ' ' && r != '\n' && r != '\r' && r != '\t'
		isForbiddenDEL := r == 0x7f && !allowsDEL

		problem := ""
		switch {
		case r == utf8.RuneError && size == 1:
			problem = fmt.Sprintf("invalid UTF-8 byte %#02x", input.Data[offset])
		case isControl || isForbiddenDEL:
			problem = fmt.Sprintf("control character %#02x", input.Data[offset])
		}
		if problem != "" {
			const fix = "provide YAML or JSON encoded as UTF-8, or as UTF-16 with a byte order mark"
			return diag.Diagnostics{newSyntaxError(input.Name, line, column, "input is not text: "+problem, fix)}
		}

		offset = offset + size
		column = column + 1
		if r == '\n' {
			line = line + 1
			column = 1
		}
	}
	return nil
}

// chunk is a part of an input that can be parsed independently. It usually holds one document.
type chunk struct {
	file       string
	lineOffset int // number of lines before the chunk
	data       []byte
	limits     limits
}

// splitChunks splits the input before each "---" line, so that a syntax error in one document does
// not hide the errors in the next. This is safe because such a line always starts a document, even
// inside a scalar (YAML 1.2.2, 9.1.2 and 9.2). Chunks without content are omitted. It returns an error if there are too many.
func splitChunks(input Input, limits limits) ([]chunk, diag.Diagnostics) {
	data := stripVersionDirectives(stripByteOrderMarks(input.Data))
	var (
		chunks                 []chunk
		offset, line           int // of the current line
		start, startLine       int // of the current chunk
		inDocument, hasContent bool
	)

	for text := range bytes.Lines(data) {
		isMarker := isDocumentMarker(text)
		if isMarker && inDocument {
			if hasContent {
				chunks = append(chunks, chunk{input.Name, startLine, data[start:offset], limits})
			}
			start = offset
			startLine = line
			hasContent = false
		}

		// Blank lines, comments and directives neither start a document nor count as content.
		if trimmed := bytes.TrimSpace(text); len(trimmed) > 0 && trimmed[0] != '#' && text[0] != '%' {
			inDocument = true
			hasContent = hasContent || !isMarker || len(trimmed) > 3 // content can follow a marker, as in "--- {a: b}"
		}

		if hasContent && len(chunks) == limits.documents {
			return nil, limits.rejectDocuments(input.Name)
		}

		offset = offset + len(text)
		line = line + 1
	}

	if hasContent {
		chunks = append(chunks, chunk{input.Name, startLine, data[start:], limits})
	}
	return chunks, nil
}

// isDocumentMarker reports whether a line starts with "---" as a word of its own.
func isDocumentMarker(line []byte) bool {
	if !bytes.HasPrefix(line, []byte("---")) {
		return false
	}
	return len(line) == 3 || strings.IndexByte(" \t\r\n", line[3]) >= 0
}

// stripByteOrderMarks removes the byte order marks that concatenating files leaves at the start of
// lines. YAML 1.2.2 (5.2) allows them, but yaml.v3 accepts one only at the start of the input.
func stripByteOrderMarks(data []byte) []byte {
	mark := []byte("\n\ufeff")
	if !bytes.Contains(data, mark) {
		return data // avoid a copy
	}
	return bytes.ReplaceAll(data, mark, []byte("\n"))
}

// versionDirective matches a line such as "%YAML 1.2". Its group is the rest, up to the "---" that must follow.
var versionDirective = regexp.MustCompile(`(?m)^%YAML[ \t]+1\.\d+((?:\s+#.*)*\s*\n---)`)

// stripVersionDirectives removes the %YAML directives, and keeps the line numbers. yaml.v3 rejects
// version 1.2, and splitChunks would leave a directive at the end of the preceding document.
func stripVersionDirectives(data []byte) []byte {
	if !bytes.Contains(data, []byte("%YAML")) {
		return data // avoid a copy
	}
	return versionDirective.ReplaceAll(data, []byte("$1"))
}

// parseDocuments returns the non-null documents up to the first syntax error, and that error.
func (c chunk) parseDocuments() (docs []document, diags diag.Diagnostics) {
	roots, diags := c.parseRoots()
	if len(roots) > c.limits.documents {
		return nil, c.limits.rejectDocuments(c.file)
	}

	for _, root := range roots {
		if !isNull(root) {
			docs = append(docs, document{file: c.file, root: root, lineOffset: c.lineOffset})
		}
	}
	return docs, diags
}

// parseRoots parses the chunk as JSON, or else as YAML.
func (c chunk) parseRoots() ([]*yaml.Node, diag.Diagnostics) {
	if mayBeJSON(c.data) {
		if diags := c.checkValues(countJSONValues(c.data)); diags != nil {
			return nil, diags
		}
		if roots, isJSON := parseJSON(c.data, c.limits.documents); isJSON {
			return roots, nil
		}
	}

	rejections := slices.Concat(c.checkElements(), c.checkComments(), c.checkTagDirectives(), c.checkIndentation())
	if len(rejections) > 0 {
		return nil, rejections
	}

	roots, err := parseYAML(bytes.NewReader(c.data))
	if err != nil {
		return roots, c.diagnoseSyntaxError(err)
	}
	return roots, nil
}

// yamlLineBreaks are the characters that end a line for yaml.v3, which follows YAML 1.1 in this.
const yamlLineBreaks = "\n\r\u0085\u2028\u2029"

// checkTagDirectives returns an error if a line starts with %TAG, and nil otherwise. yaml.v3 copies the
// directive's prefix into every node that uses it, which can exhaust memory before checkComplexity runs.
// The chunk must have passed checkEncoding, because yaml.v3 also reads UTF-16.
func (c chunk) checkTagDirectives() diag.Diagnostics {
	directive := []byte("%TAG")
	for offset := 0; ; offset += len(directive) {
		distance := bytes.Index(c.data[offset:], directive)
		if distance < 0 {
			return nil
		}
		offset += distance

		before := bytes.TrimRight(c.data[:offset], "\ufeff")
		previous, _ := utf8.DecodeLastRune(before)
		startsLine := len(before) == 0 || strings.ContainsRune(yamlLineBreaks, previous)
		if startsLine {
			line := bytes.Count(before, []byte("\n")) + 1
			return c.reject(line, 1, "the YAML directive %TAG is not supported", "remove the directive and the tags that use it")
		}
	}
}

// maxIndentation is enough for maxDepth levels of four columns.
const maxIndentation = 4 * maxDepth

// checkIndentation returns an error if a line is indented too far, and nil otherwise. That limits the
// nesting of blocks before parsing: yaml.v3 searches the preceding comments for each block that ends.
// Indicators count as indentation, because "- - - a" is nested three levels deep.
func (c chunk) checkIndentation() diag.Diagnostics {
	line := 1
	columns := 0
	inIndentation := true
	for _, r := range string(c.data) {
		switch {
		case strings.ContainsRune(yamlLineBreaks, r):
			columns = 0
			inIndentation = true
			if r == '\n' {
				line++
			}
		case columns == 0: // after a byte order mark, yaml.v3 may skip any first character
			columns++
		case inIndentation && strings.ContainsRune(" \t-?:", r):
			columns++
		default:
			inIndentation = false
		}

		if columns > maxIndentation {
			return c.reject(line, 1, fmt.Sprintf("line is indented by more than %d columns", maxIndentation), "check the indentation")
		}
	}
	return nil
}

// parseYAML returns the root node of each document up to the first error.
func parseYAML(source io.Reader) (roots []*yaml.Node, err error) {
	// yaml.v3 panics on some malformed input that its scanner accepts.
	defer func() {
		if recovered := recover(); recovered != nil {
			err = fmt.Errorf("yaml: %v", recovered)
		}
	}()

	stream := yaml.NewDecoder(source)
	for {
		var node yaml.Node
		switch err := stream.Decode(&node); {
		case errors.Is(err, io.EOF):
			return roots, nil
		case err != nil:
			return roots, err
		case node.Kind == yaml.DocumentNode && len(node.Content) > 0:
			roots = append(roots, node.Content[0])
		}
	}
}
