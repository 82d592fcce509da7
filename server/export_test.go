package server

import (
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	pathpkg "path"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Checker validates the status, media type and body of a response against the OpenAPI document.
// Undocumented routes must respond with 404 or 405.
type Checker func(*http.Request, *http.Response, []byte) error

// NewChecker returns a Checker for the routes of s.
func NewChecker(s *Server) Checker {
	routes := s.newRouter()
	for _, component := range routes.doc.registry.Map() {
		closeSchema(component)
		component.PrecomputeMessages() // required by huma.Validate
	}
	for _, item := range routes.doc.Paths {
		for _, op := range []*huma.Operation{item.Get, item.Put, item.Patch, item.Post, item.Delete} {
			if op == nil {
				continue
			}
			for _, response := range op.Responses {
				for _, media := range response.Content {
					closeSchema(media.Schema)
				}
			}
		}
	}
	return func(r *http.Request, response *http.Response, body []byte) error {
		_, pattern := routes.mux.Handler(&http.Request{Method: r.Method, URL: r.URL})
		_, path, _ := strings.Cut(pattern, " ")
		item := routes.doc.Paths[path]
		if item == nil || r.URL.EscapedPath() != pathpkg.Clean(r.URL.EscapedPath()) {
			if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusMethodNotAllowed {
				return nil
			}
			return fmt.Errorf("%s %s: %d from an undocumented route %q", r.Method, r.URL, response.StatusCode, pattern)
		}
		op := map[string]*huma.Operation{"GET": item.Get, "PUT": item.Put, "PATCH": item.Patch, "POST": item.Post, "DELETE": item.Delete}[r.Method]
		if err := routes.doc.validateResponse(op, response, body); err != nil {
			return fmt.Errorf("%s %s: %d: %w: %s", r.Method, r.URL, response.StatusCode, err, body)
		}
		return nil
	}
}

func (d *openAPIDocument) validateResponse(op *huma.Operation, response *http.Response, body []byte) error {
	documented := op.Responses[strconv.Itoa(response.StatusCode)]
	if documented == nil {
		return fmt.Errorf("the status is not documented")
	}
	mediaType, _, err := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if err != nil {
		return err
	}
	media := documented.Content[mediaType]
	if media == nil {
		return fmt.Errorf("the type %s is not documented", mediaType)
	}
	if mediaType != jsonType && mediaType != api.MediaTypeProblem {
		return nil
	}
	var value any
	if err := json.Unmarshal(body, &value); err != nil {
		return err
	}
	result := &huma.ValidateResult{}
	huma.Validate(d.registry, media.Schema, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, value, result)
	if len(result.Errors) > 0 {
		return fmt.Errorf("the body does not match the schema: %v", result.Errors)
	}
	return nil
}

// closeSchema makes a response schema reject the fields and values that it does not document.
func closeSchema(s *huma.Schema) {
	if s == nil {
		return
	}
	if s.Type == huma.TypeObject && s.AdditionalProperties == nil && s.Properties != nil {
		s.AdditionalProperties = false
	}
	if values, isOpen := s.Extensions[schema.KnownValues].([]any); isOpen {
		s.Enum = values
	}
	values, _ := s.AdditionalProperties.(*huma.Schema)
	for _, child := range slices.Concat(s.AnyOf, s.OneOf, s.AllOf, slices.Collect(maps.Values(s.Properties)), []*huma.Schema{s.Items, values}) {
		closeSchema(child)
	}
}
