package api_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"gopkg.in/yaml.v3"
)

const (
	jsonType    = "application/json"
	yamlType    = "application/yaml"
	eventType   = "text/event-stream"
	problemType = "application/problem+json"
)

// document holds the parts of an OpenAPI document that the tests use.
type document struct {
	Paths      map[string]map[string]*operation
	Components struct{ Schemas map[string]*schema }
	operations []*operation // sorted, so that a seed is reproducible
}

// operation is an OpenAPI operation.
type operation struct {
	OperationID string
	Parameters  []struct {
		Required bool
		Name, In string
		Schema   *schema
	}
	RequestBody struct {
		Content map[string]struct{ Schema *schema }
	}
	Responses map[string]struct {
		Headers map[string]any
		Content map[string]any
	}

	method, path    string
	responseSchemas map[string]*jsonschema.Schema // keyed by status code + media type
}

func (op *operation) name() string { return op.method + " " + op.path }

// isRuleOperation reports whether the operation addresses the rules of an ACL.
func (op *operation) isRuleOperation() bool { return strings.Contains(op.path, "/rules") }

// schema holds the JSON Schema keywords that the generator uses.
type schema struct {
	Ref        string `json:"$ref"`
	Type       any
	Enum       []any
	Properties map[string]*schema
	Required   []string
	Items      *schema
	OneOf      []*schema
	AllOf      []*schema
	AnyOf      []*schema
}

// componentName returns the name of the component that $ref points to.
func (s *schema) componentName() string { return s.Ref[strings.LastIndex(s.Ref, "/")+1:] }

// allowsType reports whether the schema accepts values of a JSON type.
func (s *schema) allowsType(name string) bool {
	types, ok := s.Type.([]any)
	return s.Type == name || ok && slices.Contains(types, any(name))
}

// closeSchemas makes the schemas in a part of the document reject the fields and values that they do not list.
func closeSchemas(node any) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			closeSchemas(child)
		}
	case map[string]any:
		for _, child := range node {
			closeSchemas(child)
		}
		if node["type"] == "object" && node["properties"] != nil && node["additionalProperties"] == nil {
			node["additionalProperties"] = false
		}
		if values := node["x-extensible-enum"]; values != nil {
			node["enum"] = values
		}
	}
}

func parseDocument(data []byte) (*document, error) {
	d := &document{}
	if err := json.Unmarshal(data, d); err != nil {
		return nil, err
	}
	root, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	closeSchemas(root)
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft2020)
	compiler.AssertFormat()
	if err := compiler.AddResource("openapi.json", root); err != nil {
		return nil, err
	}
	compile := func(path ...string) (*jsonschema.Schema, error) {
		var pointer strings.Builder
		for _, part := range path {
			pointer.WriteString("/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(part))
		}
		return compiler.Compile("openapi.json#" + (&url.URL{Fragment: pointer.String()}).EscapedFragment())
	}
	for path, item := range d.Paths {
		for method, op := range item {
			op.method, op.path, op.responseSchemas = strings.ToUpper(method), path, map[string]*jsonschema.Schema{}
			for status, documented := range op.Responses {
				for mediaType := range documented.Content {
					op.responseSchemas[status+mediaType], err = compile("paths", path, method, "responses", status, "content", mediaType, "schema")
					if err != nil {
						return nil, err
					}
				}
			}
			d.operations = append(d.operations, op)
		}
	}
	slices.SortFunc(d.operations, func(x, y *operation) int { return strings.Compare(x.OperationID+x.path, y.OperationID+y.path) })
	return d, nil
}

// resourceKind returns the kind of the resources at the operation's path, or "" if there is none.
func (d *document) resourceKind(op *operation) string {
	for _, method := range []string{"put", "post"} {
		other := d.Paths[op.path][method]
		if other == nil || other.RequestBody.Content[jsonType].Schema == nil {
			continue
		}
		name := other.RequestBody.Content[jsonType].Schema.componentName()
		if s := d.Components.Schemas[name]; s != nil && s.Properties["spec"] != nil {
			return strings.TrimSuffix(name, "Input")
		}
	}
	return ""
}

// response is an HTTP response whose body has been read.
type response struct {
	*http.Response
	body []byte
}

// checkResponse returns an error if a response violates the OpenAPI document, HTTP or RFC 9457.
func (d *document) checkResponse(r *request, resp *response) error {
	if resp.StatusCode >= http.StatusInternalServerError {
		return errors.New("server error")
	}
	mediaType, _, err := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if err != nil {
		return fmt.Errorf("invalid Content-Type %q: %w", resp.Header.Get("Content-Type"), err)
	}
	if id := r.header.Get("X-Request-Id"); resp.Header.Get("X-Request-Id") == "" || r.echoID && resp.Header.Get("X-Request-Id") != id {
		return fmt.Errorf("unexpected X-Request-Id %q", resp.Header.Get("X-Request-Id"))
	}
	if r.path == "/" { // mutatePath has emptied the only segment of a path such as /healthz
		if resp.StatusCode != http.StatusOK || mediaType != "text/html" {
			return errors.New("the root path must serve the web console")
		}
		return nil
	}
	if r.op == nil {
		if resp.StatusCode != http.StatusNotFound && resp.StatusCode != http.StatusMethodNotAllowed {
			return errors.New("undocumented operation must return 404 or 405")
		}
		if resp.StatusCode == http.StatusMethodNotAllowed && resp.Header.Get("Allow") == "" {
			return errors.New("missing header Allow")
		}
		return d.checkProblem(resp, mediaType, r.method == http.MethodHead)
	}
	documented, ok := r.op.Responses[strconv.Itoa(resp.StatusCode)]
	if !ok {
		return errors.New("the status is not documented")
	}
	bodySchema := r.op.responseSchemas[strconv.Itoa(resp.StatusCode)+mediaType]
	if bodySchema == nil {
		return fmt.Errorf("media type %s is not documented", mediaType)
	}
	if resp.StatusCode >= http.StatusBadRequest {
		if err := d.checkProblem(resp, mediaType, r.method == http.MethodHead); err != nil || r.method == http.MethodHead {
			return err
		}
	} else {
		for name := range documented.Headers {
			// Location is required only with status 201, and Idempotency-Replayed is optional.
			if resp.Header.Get(name) == "" && name != "Idempotency-Replayed" && (name != "Location" || resp.StatusCode == http.StatusCreated) {
				return fmt.Errorf("missing header %s", name)
			}
		}
	}
	if r.method == http.MethodHead {
		return nil
	}
	return d.checkBody(r, resp, mediaType, bodySchema)
}

func (d *document) checkBody(r *request, resp *response, mediaType string, bodySchema *jsonschema.Schema) error {
	switch {
	case mediaType == eventType:
		return checkEvents(resp.body, bodySchema)
	case mediaType == yamlType:
		documents, err := readYAML(resp.body)
		if err != nil {
			return fmt.Errorf("invalid YAML response: %w", err)
		}
		if r.op.OperationID == "exportResources" || r.op.OperationID == "getRevision" { // a YAML stream instead of a list
			return bodySchema.Validate(map[string]any{"items": documents})
		}
		if len(documents) != 1 {
			return fmt.Errorf("got %d YAML documents, want 1", len(documents))
		}
		return bodySchema.Validate(documents[0])
	case strings.HasSuffix(mediaType, "json"):
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(resp.body))
		if err != nil {
			return fmt.Errorf("invalid JSON response: %w", err)
		}
		return bodySchema.Validate(value)
	}
	return bodySchema.Validate(string(resp.body))
}

// readYAML decodes a YAML stream into JSON values.
func readYAML(data []byte) ([]any, error) {
	documents := []any{}
	for decoder := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var value any
		if err := decoder.Decode(&value); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		text, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		if value, err = jsonschema.UnmarshalJSON(bytes.NewReader(text)); err != nil {
			return nil, err
		}
		documents = append(documents, value)
	}
}

// checkEvents validates the event types and the resources in a watch stream.
func checkEvents(body []byte, eventSchema *jsonschema.Schema) error {
	for block := range strings.SplitSeq(string(body), "\n\n") {
		name, data := "", ""
		for line := range strings.SplitSeq(block, "\n") {
			if value, ok := strings.CutPrefix(line, "event: "); ok {
				name = value
			} else if value, ok := strings.CutPrefix(line, "data: "); ok {
				data = value
			}
		}
		if name == "" {
			continue
		}
		value, err := jsonschema.UnmarshalJSON(strings.NewReader(data))
		if err != nil {
			return fmt.Errorf("invalid JSON in event: %w", err)
		}
		if err := eventSchema.Validate(value); err != nil {
			return err
		}
	}
	return nil
}

// checkProblem validates the problem details of an error response. A response to HEAD has no body,
// so only its media type is checked.
func (d *document) checkProblem(resp *response, mediaType string, head bool) error {
	if mediaType != problemType {
		return fmt.Errorf("error response has media type %s", mediaType)
	}
	if head {
		return nil
	}
	var p struct {
		Type, Title, Detail, Instance string
		Status                        int
		Diagnostics                   []struct{ Severity, Problem string }
	}
	if err := json.Unmarshal(resp.body, &p); err != nil {
		return fmt.Errorf("invalid JSON in problem details: %w", err)
	}
	slug, ok := strings.CutPrefix(p.Type, "urn:ovn-vpc:problem:")
	switch {
	case !ok || slug == "":
		return fmt.Errorf("invalid problem type %q", p.Type)
	case p.Status != resp.StatusCode:
		return fmt.Errorf("problem status %d differs from the HTTP status", p.Status)
	case p.Title == "" || p.Detail == "":
		return errors.New("problem has no title or no detail")
	case p.Instance != resp.Header.Get("X-Request-Id"):
		return fmt.Errorf("problem instance %q differs from X-Request-Id", p.Instance)
	case (slug == "in-use" || slug == "taken") && len(p.Diagnostics) == 0:
		return errors.New("problem has no diagnostics")
	}
	for _, diag := range p.Diagnostics {
		if diag.Severity == "" || diag.Problem == "" {
			return errors.New("diagnostic has no severity or no message")
		}
	}
	return nil
}
