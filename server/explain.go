package server

import (
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

func (s *Server) addExplainRoute(routes *router) {
	body := &huma.Schema{Type: huma.TypeObject, AdditionalProperties: false, Required: []string{"text"}, Properties: map[string]*huma.Schema{
		"text": {Type: huma.TypeString, Description: "a row UUID or its first 8 digits, an OVN ACL name, " +
			"or lines from the ovn-controller log, ovn-trace or ovn-sbctl lflow-list"},
		"vpc":   {Type: huma.TypeString, Description: "search only the rows of this VPC"},
		"items": documentsSchema("documents whose rows are searched in addition to the stored resources"),
	}}

	routes.add(route{
		method: http.MethodPost, path: "/v1/explain", id: "explain", tag: "analysis", analyzes: true,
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
	if request.VPC != model.AllVPCs {
		if !model.VPCID(request.VPC).HasValidNames() {
			return nil, problem.New(problem.Invalid, "vpc must be a DNS label (RFC 1123) of 1 to 63 lowercase letters, digits or hyphens")
		}
		if err := c.requireRole(auth.Viewer, request.VPC); err != nil {
			return nil, err
		}
	}

	set, _, err := s.loadInlineDocuments(c, request.Items)
	if err != nil {
		return nil, err
	}

	analyzer := s.previewAnalyzer(c)
	var explanations []api.Explanation
	if request.VPC == model.AllVPCs && !c.principal.HasGlobalRole(auth.Viewer) {
		explanations, err = analyzer.ExplainVisible(c, request.Text, set)
	} else {
		explanations, err = analyzer.Explain(c, request.VPC, request.Text, set)
	}
	if err != nil {
		return nil, err
	}

	explanations = slices.DeleteFunc(explanations, func(x api.Explanation) bool { return !c.principal.CanView(x.VPC) })
	return &response{body: api.ExplainBody{Items: explanations}}, nil
}
