package server

import (
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

func (s *Server) addExplainRoute(routes *router) {
	body := &huma.Schema{Type: huma.TypeObject, Required: []string{"text"}, Properties: map[string]*huma.Schema{
		"text": {Type: huma.TypeString, Description: "a row UUID or its first 8 digits, an OVN ACL name, " +
			"or lines from the ovn-controller log, ovn-trace or ovn-sbctl lflow-list"},
		"items": documentsSchema("documents whose rows are searched in addition to the stored resources"),
	}}
	routes.add(route{
		method: http.MethodPost, path: "/v1/explain", id: "explain", tag: "analysis",
		summary:     "Find the resource and rule behind an OVN row, flow or log line",
		description: "Only rows of VPCs that the caller may view are returned.",
		body:        map[string]*huma.Schema{jsonType: body},
		responses:   responsesWith(schemaOf[api.ExplainBody](routes.doc), http.StatusOK),
		problems:    problemStatuses(bodyProblems(http.StatusNotFound, http.StatusConflict)...),
		handle:      s.handleExplain,
	})
}

// handleExplain omits results in VPCs that the caller may not view.
func (s *Server) handleExplain(c *requestContext) (*response, error) {
	var request api.ExplainRequest
	if err := c.decodeBody(&request); err != nil {
		return nil, err
	}
	set, _, err := s.loadInlineDocuments(c, request.Items)
	if err != nil {
		return nil, err
	}
	analyzer := s.previewAnalyzer(c)
	explain := analyzer.ExplainVisible
	if c.principal.HasGlobalRole(auth.Viewer) {
		explain = analyzer.Explain
	}
	explanations, err := explain(c, request.Text, set)
	if err != nil {
		return nil, err
	}
	explanations = slices.DeleteFunc(explanations, func(x api.Explanation) bool { return !c.principal.CanView(x.VPC) })
	return &response{body: api.ExplainBody{Items: explanations}}, nil
}
