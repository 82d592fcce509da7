package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// parseJSON parses a stream of JSON values into YAML nodes, preserving key order and positions. It
// returns false if data is not JSON, and stops when it has more than maxRoots values. yaml.v3 cannot be used
// for this, because it does not support the `\/` escape or surrogate pairs.
func parseJSON(data []byte, maxRoots int) ([]*yaml.Node, bool) {
	p := newJSONParser(data)
	var roots []*yaml.Node
	for len(roots) <= maxRoots {
		node, err := p.parseValue()
		if errors.Is(err, io.EOF) {
			return roots, true
		}
		if err != nil {
			return nil, false
		}
		roots = append(roots, node)
	}
	return roots, true
}

func mayBeJSON(data []byte) bool {
	trimmed := bytes.TrimLeft(data, " \t\r\n")
	return len(trimmed) > 0 && (trimmed[0] == '{' || trimmed[0] == '[')
}

// findJSONError locates the syntax error in data that starts like a JSON object, with a quoted key.
// For such input yaml.v3 reports only the line of the opening bracket. The problem is empty for any
// other data.
func findJSONError(data []byte) (line, column int, problem string) {
	if !regexp.MustCompile(`^\s*(\[\s*)?\{\s*"`).Match(data) {
		return 0, 0, ""
	}

	decoder := json.NewDecoder(bytes.NewReader(data))
	for decoder.Decode(new(json.RawMessage)) == nil {
		continue // skip the valid values
	}
	validBytes := int(decoder.InputOffset())

	var syntaxErr *json.SyntaxError
	if !errors.As(json.Unmarshal(data[validBytes:], new(json.RawMessage)), &syntaxErr) {
		return 0, 0, ""
	}

	p := newJSONParser(data)
	p.advanceTo(max(validBytes+int(syntaxErr.Offset)-1, 0))
	return p.line, p.column, syntaxErr.Error()
}

// maxJSONDepth limits the parser's recursion. The lower maxDepth is enforced after parsing.
const maxJSONDepth = 1000

// jsonParser converts JSON tokens to YAML nodes.
type jsonParser struct {
	decoder      *json.Decoder
	data         []byte
	depth        int
	offset       int // the index in data that line and column refer to
	line, column int
}

func newJSONParser(data []byte) *jsonParser {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return &jsonParser{decoder: decoder, data: data, line: 1, column: 1}
}

// parseValue parses the next value. It returns io.EOF at the end of the input.
func (p *jsonParser) parseValue() (*yaml.Node, error) {
	start := int(p.decoder.InputOffset())
	token, err := p.decoder.Token()
	if err != nil {
		return nil, err
	}

	// start is the end of the previous token. Skip the separators to get the position of this one.
	for bytes.IndexByte([]byte(" \t\r\n:,"), p.data[start]) >= 0 {
		start++
	}
	p.advanceTo(start)

	node := &yaml.Node{Kind: yaml.ScalarNode, Line: p.line, Column: p.column}
	switch value := token.(type) {
	case json.Delim:
		return node, p.parseCollection(node, value)
	case string:
		node.Tag = "!!str"
		node.Value = value
	case json.Number:
		node.Value = value.String()
	case bool:
		node.Tag = "!!bool"
		node.Value = fmt.Sprint(value)
	default:
		node.Tag = "!!null"
		node.Value = "null"
	}
	return node, nil
}

// parseCollection parses the rest of an object or array. It gives lists of scalars the flow style,
// so that EncodeYAML writes them on one line.
func (p *jsonParser) parseCollection(node *yaml.Node, open json.Delim) error {
	p.depth++
	if p.depth > maxJSONDepth {
		return errors.New("nested too deeply")
	}
	defer func() { p.depth-- }()

	node.Kind = yaml.MappingNode
	if open == '[' {
		node.Kind = yaml.SequenceNode
	}

	allScalars := true
	for p.decoder.More() {
		element, err := p.parseValue()
		if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		allScalars = allScalars && element.Kind == yaml.ScalarNode
		node.Content = append(node.Content, element)
	}

	isScalarList := node.Kind == yaml.SequenceNode && allScalars
	if isScalarList || len(node.Content) == 0 {
		node.Style = yaml.FlowStyle
	}

	_, err := p.decoder.Token() // the closing bracket
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// advanceTo moves the current position forward to offset.
func (p *jsonParser) advanceTo(offset int) {
	skipped := p.data[p.offset:offset]
	if last := bytes.LastIndexByte(skipped, '\n'); last >= 0 {
		p.line += bytes.Count(skipped, []byte("\n"))
		p.column = 1
		skipped = skipped[last+1:]
	}
	p.column += utf8.RuneCount(skipped)
	p.offset = offset
}
