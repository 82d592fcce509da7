package server_test

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestOpenAPIDocumentIsComplete(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	r := f.request("GET", "/openapi.json", "").requireStatus(200)
	var doc struct {
		OpenAPI string
		Tags    []struct{ Name, Description string }
		Paths   map[string]map[string]struct {
			OperationID, Description string
			Tags                     []string
			Parameters               []struct{ Name, Description string }
			Responses                map[string]json.RawMessage
		}
		Components struct{ Schemas map[string]json.RawMessage }
	}
	require.NoError(t, json.Unmarshal([]byte(r.text), &doc))
	require.Equal(t, "3.1.0", doc.OpenAPI)
	require.NotEmpty(t, doc.Paths["/v1/vpcs/{vpc}/tiers/{name}"]["put"].Responses["201"])
	tags := map[string]string{}
	for _, tag := range doc.Tags {
		tags[tag.Name] = tag.Description
	}
	for path, operations := range doc.Paths {
		for method, o := range operations {
			assert.Regexp(t, `^[a-z][A-Za-z]+$`, o.OperationID, "%s %s", method, path)
			assert.NotEmpty(t, o.Description, "%s has no description", o.OperationID)
			assert.NotEmpty(t, tags[o.Tags[0]], "listTags does not describe %s", o.Tags[0])
			for _, p := range o.Parameters {
				assert.NotEmpty(t, p.Description, "%s: %s has no description", o.OperationID, p.Name)
			}
			require.NotEmpty(t, o.Responses, "%s %s", method, path)
		}
	}
	for name, raw := range doc.Components.Schemas {
		var s struct {
			Properties map[string]struct{ Description string }
		}
		require.NoError(t, json.Unmarshal(raw, &s))
		for property, p := range s.Properties {
			assert.NotEmpty(t, p.Description, "%s.%s needs a doc tag", name, property)
		}
	}
	for _, kind := range model.Kinds() {
		require.NotEmpty(t, doc.Components.Schemas[string(kind)])
	}
	for name, field := range map[string]string{"RouteSpec": "destination", "GatewaySpec": "network", "Listener": "port"} {
		require.Contains(t, string(doc.Components.Schemas[name+"Input"]), `"required":["`+field+`"]`)
	}
	for _, ref := range regexp.MustCompile(`#/components/schemas/([^"]+)`).FindAllStringSubmatch(r.text, -1) {
		require.Contains(t, doc.Components.Schemas, ref[1])
	}
}
