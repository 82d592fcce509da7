package server

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// patchResource handles PATCH of a single resource. Its route is in resource.go.
func (s *Server) patchResource(c *requestContext, col collection) (*response, error) {
	id := col.resourceID(c)
	conditions, err := parsePreconditions(c.request.Header)
	if err != nil {
		return nil, err
	}

	data, err := c.readBody(api.MediaTypeMergePatch, jsonType)
	if err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) {
		return nil, problem.New(problem.Malformed, "patch must be a JSON object")
	}
	if err := rejectDuplicateKeys(data); err != nil {
		return nil, err
	}

	// If another writer changes the resource first, the engine calls Change again, so that change is not lost.
	return s.writeResource(c, engine.Edit{ID: id, Change: func(current *model.Resource) (*model.Resource, error) {
		if err := conditions.check(current); err != nil {
			return nil, err
		}
		if current == nil {
			return nil, &api.NotFoundError{ID: id}
		}
		if diags := manifest.CheckPatch(manifest.Input{Data: data}, current); diags.HasErrors() {
			return nil, loadError(diags)
		}

		// The patch is decoded only now, because CheckPatch limits its size, and applyTo uses it up.
		patch, err := decodeObject(data)
		if err != nil {
			return nil, fmt.Errorf("patching %s: %w", id, err)
		}
		return mergePatch(patch).applyTo(current)
	}})
}

// mergePatch is a JSON merge patch (RFC 7396).
type mergePatch map[string]any

// decodeObject decodes a JSON object, and keeps the text of its numbers.
func decodeObject(data []byte) (map[string]any, error) {
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err := decoder.Decode(&object)
	return object, err
}

// applyTo returns the patched resource, checked like the body of a PUT. It changes the patch.
func (p mergePatch) applyTo(r *model.Resource) (*model.Resource, error) {
	// A stored resource can have values that another mode or tier rejects. A patch of those fields must not inherit them.
	spec, _ := p["spec"].(map[string]any)
	if mode, ok := spec["mode"].(string); ok {
		r = r.PrepareForMode(model.NetworkMode(mode))
	}
	if tier, ok := spec["tier"].(string); ok {
		r = r.PrepareForTier(tier)
	}

	original, err := model.MarshalDocument(r)
	if err != nil {
		return nil, fmt.Errorf("patching %s: %w", r.ID(), err)
	}
	document, err := decodeObject(original)
	if err != nil {
		return nil, fmt.Errorf("patching %s: %w", r.ID(), err)
	}

	p.mergeInto(document)
	patched, err := encodeUnescaped(document)
	if err != nil {
		return nil, fmt.Errorf("patching %s: %w", r.ID(), err)
	}

	result, err := parseResource(patched, r.ID(), true)
	if err != nil {
		return nil, err
	}
	result.ResetOmittedGateways()
	return result, nil
}

// mergeInto changes target as in RFC 7396, section 2. An array is copied with any nulls in it, so
// that the loader can reject them: dropping "cidrs": null would widen a rule.
func (p mergePatch) mergeInto(target map[string]any) {
	for key, value := range p {
		switch value := value.(type) {
		case nil:
			delete(target, key)
		case map[string]any:
			child, isObject := target[key].(map[string]any)
			if !isObject {
				child = value // merging an object into itself only removes its nulls, and saves a copy
				target[key] = child
			}
			mergePatch(value).mergeInto(child)
		default:
			target[key] = value
		}
	}
}
