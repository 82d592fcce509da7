package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/munnerz/goautoneg"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// Media types of request and response bodies.
const (
	jsonType = "application/json"
	yamlType = "application/yaml"
	// formType is the default of curl -d. Such bodies are read as JSON.
	formType = "application/x-www-form-urlencoded"
)

// requestContext is the input of a handler: a request with its caller and validated query.
type requestContext struct {
	context.Context
	request   *http.Request
	principal auth.Principal
	id        string         // request ID, for logs
	query     map[string]any // values are string, bool or int64

	wantsYAML bool // respond with YAML instead of JSON
	compact   bool // do not indent JSON

	// releaseGarbageLimit is set between readBody and releaseBody, if the body is large.
	releaseGarbageLimit func()
}

// response is the result of a successful handler.
type response struct {
	status        int // defaults to 200
	header        map[string]string
	body          any
	yamlDocuments []model.Document // if set, a YAML response is this multi-document stream instead of body
}

func (c *requestContext) pathParam(name string) string { return c.request.PathValue(name) }

func (c *requestContext) stringParam(name string) string {
	text, _ := c.query[name].(string)
	return text
}

func (c *requestContext) boolParam(name string) bool {
	set, _ := c.query[name].(bool)
	return set
}

func (c *requestContext) intParam(name string) int {
	n, _ := c.query[name].(int64)
	return int(n)
}

// newRequestContext negotiates the response type and validates the query.
func (rt *route) newRequestContext(r *http.Request, id string) (*requestContext, error) {
	c := &requestContext{Context: r.Context(), request: r, principal: callerOf(r).Principal, id: id}
	if accept := r.Header.Get("Accept"); accept != "" {
		c.compact = strings.Contains(accept, jsonType) // programs ask for JSON; curl and browsers do not
		switch goautoneg.Negotiate(accept, []string{jsonType, yamlType, api.MediaTypeProblem}) {
		case yamlType:
			c.wantsYAML = true
		case "":
			return nil, problem.New(problem.NotAcceptable, "the Accept header must allow %s or %s", jsonType, yamlType)
		}
	}

	var err error
	if c.query, err = parseQuery(r.URL.RawQuery, rt.params); err != nil {
		return nil, err
	}

	if r.Method == http.MethodPost && len(r.Header.Values("If-Match")) > 0 {
		return nil, problem.New(problem.Malformed, "If-Match is only supported for PUT, PATCH and DELETE of a resource (remove the header)")
	}
	if timeout, err := time.ParseDuration(c.stringParam("timeout")); err == nil && timeout > maxWaitTimeout {
		return nil, problem.New(problem.Malformed, "timeout must not exceed %s", maxWaitTimeout)
	}
	return c, nil
}

// parseQuery converts a query string to typed values. It rejects unknown and repeated parameters.
func parseQuery(raw string, params []*huma.Param) (map[string]any, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, problem.New(problem.Malformed, "invalid query string: %s", err)
	}

	query := map[string]any{}
	for name, given := range values {
		i := slices.IndexFunc(params, func(p *huma.Param) bool { return p.In == "query" && p.Name == name })
		if i < 0 {
			return nil, problem.New(problem.Malformed, "unknown query parameter %q", name)
		}
		if len(given) > 1 {
			return nil, problem.New(problem.Malformed, "query parameter %s is specified %d times", name, len(given))
		}
		if len(given[0]) > maxParamBytes && !isListParam(name) {
			return nil, problem.New(problem.Malformed, "query parameter %s exceeds %d bytes", name, maxParamBytes)
		}

		if query[name], err = parseQueryValue(params[i], given[0]); err != nil {
			return nil, err
		}
	}
	return query, nil
}

// parseQueryValue converts and validates a value according to the parameter's schema.
func parseQueryValue(p *huma.Param, text string) (value any, err error) {
	switch p.Schema.Type {
	case huma.TypeInteger:
		if value, err = strconv.ParseInt(text, 10, 64); err != nil {
			err = errors.New("must be an integer")
		}
	case huma.TypeBoolean:
		value = text == "true"
		if text != "true" && text != "false" {
			err = errors.New("must be true or false")
		}
	default:
		value = text
	}
	if err != nil {
		return nil, problem.New(problem.Malformed, "invalid value %q for query parameter %s: %s", text, p.Name, err)
	}

	result := &huma.ValidateResult{}
	huma.Validate(nil, p.Schema, huma.NewPathBuffer(nil, 0), huma.ModeWriteToServer, value, result)
	var detail *huma.ErrorDetail
	if errors.As(errors.Join(result.Errors...), &detail) {
		return nil, problem.New(problem.Malformed, "invalid value %q for query parameter %s: %s", text, p.Name, detail.Message)
	}
	return value, nil
}

// writeResponse encodes the complete response before sending it, so that an encoding error can
// still be reported.
func (c *requestContext) writeResponse(w http.ResponseWriter, resp *response) error {
	var body bytes.Buffer
	var err error
	mediaType := jsonType
	switch {
	case c.wantsYAML && resp.yamlDocuments != nil:
		mediaType = yamlType
		err = encodeYAML(&body, resp.yamlDocuments...)
	case c.wantsYAML:
		mediaType = yamlType
		err = encodeYAML(&body, resp.body)
	default:
		err = encodeJSON(&body, resp.body)
		if err == nil && !c.compact && body.Len() <= maxFormattedBytes {
			compact := bytes.Clone(body.Bytes())
			body.Reset()
			err = json.Indent(&body, compact, "", "  ") // matches the CLI's output
		}
	}
	if err != nil {
		return fmt.Errorf("encoding response: %w", err)
	}

	header := w.Header()
	for name, value := range resp.header {
		header.Set(name, value)
	}
	header.Set("Content-Type", mediaType)
	header.Set("Cache-Control", "no-store")
	header.Set("Content-Length", strconv.Itoa(body.Len()))

	w.WriteHeader(max(resp.status, http.StatusOK))
	_, _ = body.WriteTo(w) // fails only if the client has disconnected
	return nil
}

// encodeJSON appends a value as one line of compact JSON.
func encodeJSON(body *bytes.Buffer, value any) error {
	encoder := json.NewEncoder(body)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

// encodeYAML appends a stream of documents. A document above maxFormattedBytes remains JSON, which
// is valid YAML. An error instead would hide the result of a change that is already committed.
func encodeYAML[T any](body *bytes.Buffer, documents ...T) error {
	for i, document := range documents {
		if i > 0 {
			body.WriteString("---\n")
		}

		start := body.Len()
		if err := encodeJSON(body, document); err != nil {
			return err
		}
		if body.Len()-start > maxFormattedBytes {
			continue
		}

		// Replace the JSON that was just appended with its YAML form.
		compact := json.RawMessage(bytes.Clone(body.Bytes()[start:]))
		body.Truncate(start)
		if err := manifest.EncodeYAML(body, compact); err != nil {
			return err
		}
	}
	return nil
}
