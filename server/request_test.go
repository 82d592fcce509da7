package server

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

func TestLargeResponsesAreNotFormatted(t *testing.T) {
	large := strings.Repeat("x", maxFormattedBytes)
	for _, wantsYAML := range []bool{false, true} {
		w := httptest.NewRecorder()
		c := &requestContext{wantsYAML: wantsYAML}
		require.NoError(t, c.writeResponse(w, &response{body: []string{large}}))
		require.Equal(t, "[\"large\"]\n", strings.Replace(w.Body.String(), large, "large", 1))
	}
}

func TestYAMLStreamWithALargeDocumentCanBeLoaded(t *testing.T) {
	rule := `{"protocol": "tcp", "description": "` + strings.Repeat("x", 200) + `"},`
	var resources []*model.Resource
	var documents []model.Document
	for name, count := range map[string]int{"small": 1, "large": 9000} {
		spec := `{"spec": {"rules": [` + strings.Repeat(rule, count) + `{"protocol": "udp"}]}}`
		r, diags := manifest.LoadOne(manifest.Input{Data: []byte(spec)}, model.ID{Kind: model.KindACL, VPC: "v", Name: name})
		require.Empty(t, diags.Errors())
		resources = append(resources, r)
		documents = append(documents, auth.Principal{}.Redact(&api.Object{Resource: r}))
	}
	w := httptest.NewRecorder()
	c := &requestContext{wantsYAML: true}
	require.NoError(t, c.writeResponse(w, &response{yamlDocuments: documents}))
	require.Equal(t, 1, strings.Count(w.Body.String(), "kind: ACL\n"))
	require.Equal(t, 1, strings.Count(w.Body.String(), `"kind":"ACL"`))

	set, diags := manifest.Load(manifest.Input{Data: w.Body.Bytes()})
	require.Empty(t, diags.Errors())
	require.Len(t, set.Resources, len(resources))
	for i, r := range resources {
		require.True(t, model.Equal(r, set.Resources[i]))
	}
}
