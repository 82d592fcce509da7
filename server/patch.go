package server

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"

	jsonpatch "github.com/evanphx/json-patch/v5"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// The merge library needs quadratic time in the depth of a patch and in the size
// of its objects.
const (
	maxPatchDepth = 10
	maxPatchKeys  = 1000 // of one object
)

func (s *Server) patchResource(c *requestContext, col collection) (*response, error) {
	id := col.resourceID(c)
	conditions, err := parsePreconditions(c.request.Header)
	if err != nil {
		return nil, err
	}
	data, err := c.readBody(mergePatchType, jsonType)
	if err != nil {
		return nil, err
	}
	patch, err := parsePatch(data)
	if err != nil {
		return nil, err
	}
	return s.writeResource(c, engine.Edit{ID: id, Change: func(current *model.Resource) (*model.Resource, error) {
		if err := conditions.check(current); err != nil {
			return nil, err
		}
		if current == nil {
			return nil, &api.NotFoundError{ID: id}
		}
		return patch.applyTo(current)
	}})
}

// mergePatch is a JSON merge patch (RFC 7396).
type mergePatch struct {
	data []byte
	// placeholder is a random string that stands for null inside arrays. Contrary to
	// the RFC, the library drops such nulls, which would widen a rule with "cidrs": null.
	placeholder string
}

func parsePatch(data []byte) (*mergePatch, error) {
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&object) != nil || object == nil {
		return nil, problem.New(problem.Malformed, "patch must be a JSON object")
	}
	p := &mergePatch{placeholder: rand.Text()}
	err := cmp.Or(rejectDuplicateKeys(data), p.prepareValue(object, 0, false))
	if err == nil {
		p.data, err = json.Marshal(object)
	}
	return p, err
}

// prepareValue checks the limits and inserts the placeholders.
func (p *mergePatch) prepareValue(value any, depth int, inArray bool) error {
	children, isArray := value.([]any)
	object, _ := value.(map[string]any)
	if depth > maxPatchDepth || len(object) > maxPatchKeys {
		return problem.New(problem.Invalid, "patch exceeds %d nesting levels or %d keys per object", maxPatchDepth, maxPatchKeys)
	}
	for key, child := range object {
		if child == nil && inArray {
			object[key] = p.placeholder
		}
		children = append(children, child)
	}
	for _, child := range children {
		if err := p.prepareValue(child, depth+1, inArray || isArray); err != nil {
			return err
		}
	}
	return nil
}

// applyTo returns the patched resource, checked like the body of a PUT.
func (p *mergePatch) applyTo(r *model.Resource) (*model.Resource, error) {
	document, err := json.Marshal(model.NewDocument(r, nil))
	if err == nil {
		document, err = jsonpatch.MergePatch(document, p.data)
	}
	if err != nil {
		return nil, fmt.Errorf("patching %s: %w", r.ID(), err)
	}
	return parseResource(bytes.ReplaceAll(document, []byte(`"`+p.placeholder+`"`), []byte("null")), r.ID(), true)
}
