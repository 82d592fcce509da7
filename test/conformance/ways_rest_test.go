package conformance_test

import (
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// request is a request to the REST API.
type request struct {
	Method, Path string
	Body         map[string]any
}

func collectionPath(id model.ID) string {
	info, _ := id.Kind.Info()
	if info.Global {
		return "/v1/" + info.Path
	}
	return "/v1/vpcs/" + id.VPC + "/" + info.Path
}

func sendPut(s *site, c change, m mode) *outcome {
	path := collectionPath(c.id()) + "/" + c.id().Name
	if c.Delete != "" {
		return s.send(m, request{Method: http.MethodDelete, Path: path})
	}
	return s.send(m, request{Method: http.MethodPut, Path: path, Body: c.document()})
}

// sendPostOrPatch uses the change's own request if it has one.
func sendPostOrPatch(s *site, c change, m mode) *outcome {
	id := c.id()
	previous, exists := s.desired[id]
	switch {
	case c.Request != nil:
		return s.send(m, *c.Request)
	case c.Delete != "":
		return s.send(m, request{Method: http.MethodPost, Path: "/v1/delete", Body: map[string]any{"items": []any{api.Reference(id)}}})
	case !exists:
		return s.send(m, request{Method: http.MethodPost, Path: collectionPath(id), Body: c.document()})
	}
	return s.send(m, request{Method: http.MethodPatch, Path: collectionPath(id) + "/" + id.Name, Body: buildMergePatch(previous.document(), c.document())})
}

// buildMergePatch returns the JSON merge patch (RFC 7396) from one object to another.
func buildMergePatch(from, to map[string]any) map[string]any {
	patch := map[string]any{}
	for key := range from {
		patch[key] = nil
	}
	for key, value := range to {
		old, wasObject := from[key].(map[string]any)
		object, isObject := value.(map[string]any)
		switch {
		case reflect.DeepEqual(from[key], value):
			delete(patch, key)
		case wasObject && isObject:
			patch[key] = buildMergePatch(old, object)
		default:
			patch[key] = value
		}
	}
	return patch
}

func (s *site) send(m mode, r request) *outcome {
	query := "?report=true"
	if m == dryRun {
		query = "?dryRun=true"
	}
	var body io.Reader
	if r.Body != nil {
		body = strings.NewReader(toJSON(r.Body))
	}
	req, err := http.NewRequestWithContext(s.ctx, r.Method, s.server.URL()+r.Path+query, body)
	require.NoError(s.t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	o := s.parseResponse(data)
	require.Equal(s.t, len(o.Errors) > 0, resp.StatusCode >= http.StatusBadRequest, "%v: %s", r, data)
	return o
}
