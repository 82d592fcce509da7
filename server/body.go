package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// readBody returns the request body, which must be non-empty and have one of the media types. It
// checks the syntax of JSON bodies.
func (c *requestContext) readBody(types ...string) (data []byte, err error) {
	// A body without a type, or with the type that curl -d sends by default, is read as JSON.
	mediaType := formType
	hint := ""
	if header := c.request.Header.Get("Content-Type"); header != "" {
		if mediaType, _, err = mime.ParseMediaType(header); err != nil {
			return nil, problem.New(problem.UnsupportedMedia, "invalid Content-Type %q: %s", header, err)
		}
	}
	if mediaType == formType {
		mediaType = jsonType
		if slices.Contains(types, yamlType) {
			hint = " (to send YAML, set the header Content-Type: " + yamlType + "; with curl, also use --data-binary instead of -d)"
		}
	}

	if !slices.Contains(types, mediaType) {
		return nil, problem.New(problem.UnsupportedMedia, "unsupported Content-Type %s: must be %s", mediaType, strings.Join(types, " or "))
	}
	if c.request.Header.Get("Content-Encoding") != "" {
		return nil, problem.New(problem.UnsupportedMedia, "Content-Encoding is not supported (send the body uncompressed)")
	}

	data, err = c.receiveBody()
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return nil, problem.New(problem.TooLarge, "request body exceeds %d bytes", tooLarge.Limit)
	case err != nil:
		return nil, problem.New(problem.Malformed, "incomplete request body: %s", err)
	}

	if len(data) > largeBodyBytes {
		c.releaseGarbageLimit = limitGarbage()
	}

	data = textfile.Decode(data) // curl sends a file as it was saved
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return nil, problem.New(problem.Malformed, "request body is empty")
	case manifest.CountElements(data) > manifest.MaxElements:
		return nil, problem.New(problem.TooLarge, "request body has more than %d list items and keys (split the request)", manifest.MaxElements)
	case mediaType == yamlType && manifest.CountComments(data) > manifest.MaxComments:
		return nil, problem.New(problem.TooLarge, "request body has more than %d comments (remove them)", manifest.MaxComments)
	}

	if mediaType != yamlType && !json.Valid(data) {
		err := json.Unmarshal(data, new(json.RawMessage)) // json.Valid does not say what is wrong
		return nil, problem.New(problem.Malformed, "invalid JSON: %s%s%s", syntaxErrorPosition(err, data), err, hint)
	}
	return data, nil
}

// receiveBody returns the bytes of the body. No interim response interrupts their upload.
func (c *requestContext) receiveBody() ([]byte, error) {
	if _, info := withRequestInfo(c.request); info.stream != nil {
		info.stream.isUploading.Store(true)
		defer info.stream.isUploading.Store(false)
	}
	return io.ReadAll(c.request.Body)
}

// releaseBody says that the parsed form of the body is no longer needed. It is called when a handler has returned, and
// earlier if possible: under limitGarbage, the plan of a large body would take almost twice as long.
func (c *requestContext) releaseBody() {
	if c.releaseGarbageLimit != nil {
		c.releaseGarbageLimit()
		c.releaseGarbageLimit = nil
	}
}

// syntaxErrorPosition returns "line L, column C: " for a JSON syntax error and "" for other errors.
func syntaxErrorPosition(err error, text []byte) string {
	var syntax *json.SyntaxError
	if !errors.As(err, &syntax) {
		return ""
	}
	read := text[:min(int(syntax.Offset), len(text))]
	line := 1 + bytes.Count(read, []byte("\n"))
	lineStart := bytes.LastIndexByte(read, '\n') + 1
	column := utf8.RuneCount(read[lineStart:])
	return fmt.Sprintf("line %d, column %d: ", line, column)
}

// decodeBody decodes a JSON body into value. Resource documents use the model's loader instead.
func (c *requestContext) decodeBody(value any) error {
	data, err := c.readBody(jsonType)
	if err != nil {
		return err
	}
	return decodeStrict(data, value)
}

// decodeStrict is like json.Unmarshal but rejects unknown fields and duplicate keys.
func decodeStrict(data []byte, value any) error {
	if err := rejectDuplicateKeys(data); err != nil {
		return err
	}

	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(value)
	var typeErr *json.UnmarshalTypeError
	if errors.As(err, &typeErr) { // the original message names Go types
		err = fmt.Errorf("%s must not be a JSON %s", cmp.Or(typeErr.Field, "the top-level value"), typeErr.Value)
	}
	if err != nil {
		return problem.New(problem.Invalid, "invalid request body: %s", err)
	}
	return nil
}

// rejectDuplicateKeys returns an error if an object has a key twice. encoding/json would silently
// use the last value.
func rejectDuplicateKeys(data []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // avoids range errors for large numbers
	return scanForDuplicateKeys(decoder)
}

// scanForDuplicateKeys consumes one JSON value.
func scanForDuplicateKeys(d *json.Decoder) error {
	token, err := d.Token()
	if err != nil {
		return err
	}
	if token != json.Delim('{') && token != json.Delim('[') {
		return nil
	}

	seen := map[string]bool{}
	for d.More() {
		if token == json.Delim('{') {
			key, err := d.Token()
			if err != nil {
				return err
			}
			name, _ := key.(string)
			if seen[name] {
				return problem.New(problem.Invalid, "duplicate key %q in JSON object", name)
			}
			seen[name] = true
		}
		if err := scanForDuplicateKeys(d); err != nil {
			return err
		}
	}

	_, err = d.Token() // closing delimiter
	return err
}

// encodeUnescaped is like json.Marshal for a part of a body. json.Marshal would replace each "<" with six bytes.
func encodeUnescaped(value any) ([]byte, error) {
	var data bytes.Buffer
	err := encodeJSON(&data, value)
	return data.Bytes(), err
}
