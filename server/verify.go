package server

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

func (s *Server) addVerifyRoutes(routes *router) {
	params := []*huma.Param{vpcParam()}
	responses := responsesWith(schemaOf[api.VerifyReport](routes.doc), http.StatusOK)
	routes.add(route{
		method: http.MethodGet, path: "/v1/verify", id: "verify", tag: "analysis",
		summary:   "Verify the stored expectations",
		params:    params,
		responses: responses,
		problems:  problemStatuses(http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity),
		handle:    s.handleVerify,
	})
	routes.add(route{
		method: http.MethodPost, path: "/v1/verify", id: "verify-documents", tag: "analysis",
		summary:   "Verify expectations as if the documents were applied",
		params:    params,
		body:      documentsBody(),
		responses: responses,
		problems:  problemStatuses(bodyProblems(http.StatusNotFound, http.StatusConflict)...),
		handle:    s.handleVerify,
	})
}

func (s *Server) handleVerify(c *requestContext) (*response, error) {
	set, warnings, err := s.readAnalysisInput(c)
	if err != nil {
		return nil, err
	}
	report, err := s.previewAnalyzer(c).Verify(c, set, c.stringParam("vpc"))
	if err != nil {
		return nil, err
	}
	report.Diagnostics = append(warnings, report.Diagnostics...)
	return &response{body: report}, nil
}
