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
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// The merge library needs quadratic time in the depth of a patch and in the size
// of its objects.
const (
	maxPatchDepth = 10
	maxPatchKeys  = 1000 // of one object
)

// patch merges a patch into a resource.
func (s *Server) patch(c *exchange, col collection) (*answer, error) {
	id := col.id(c)
	conditions, err := preconditionsOf(c.request.Header)
	if err != nil {
		return nil, err
	}
	data, _, err := c.body(mergePatchType, jsonType)
	if err != nil {
		return nil, err
	}
	patch, err := parsePatch(data)
	if err != nil {
		return nil, err
	}
	return s.write(c, engine.Edit{ID: id, Change: func(now *model.Resource) (*model.Resource, error) {
		if err := conditions.check(now); err != nil {
			return nil, err
		}
		if now == nil {
			return nil, &api.NotFoundError{ID: id}
		}
		return patch.applyTo(now)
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
		return nil, newProblem(slugMalformed, "the patch is not a JSON object")
	}
	p := &mergePatch{placeholder: rand.Text()}
	err := cmp.Or(unambiguous(data), p.prepareValue(object, 0, false))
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
		return newProblem(slugInvalid, "the patch has more than %d levels, or more than %d keys in one object", maxPatchDepth, maxPatchKeys)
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
	document, err := json.Marshal(model.Envelope(r, nil))
	if err == nil {
		document, err = jsonpatch.MergePatch(document, p.data)
	}
	if err != nil {
		return nil, fmt.Errorf("patching %s: %w", r.ID(), err)
	}
	return parse(bytes.ReplaceAll(document, []byte(`"`+p.placeholder+`"`), []byte("null")), r.ID(), true)
}
