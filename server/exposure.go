package server

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

func (s *Server) addExposureRoutes(routes *router) {
	params := []*huma.Param{vpcParam()}
	responses := responsesWith(schemaOf[api.ExposureReport](routes.doc), http.StatusOK)
	routes.add(route{
		method: http.MethodGet, path: "/v1/exposure", id: "exposure", tag: "analysis",
		summary:   "List what external networks can reach",
		params:    params,
		responses: responses,
		problems:  problemStatuses(http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity),
		handle:    s.handleExposure,
	})
	routes.add(route{
		method: http.MethodPost, path: "/v1/exposure", id: "exposure-documents", tag: "analysis",
		summary:   "List the exposure as if the documents were applied",
		params:    params,
		body:      documentsBody(),
		responses: responses,
		problems:  problemStatuses(bodyProblems(http.StatusNotFound, http.StatusConflict)...),
		handle:    s.handleExposure,
	})
}

func (s *Server) handleExposure(c *requestContext) (*response, error) {
	set, warnings, err := s.readAnalysisInput(c)
	if err != nil {
		return nil, err
	}
	report, err := s.previewAnalyzer(c).Exposure(c, set, c.stringParam("vpc"))
	if err != nil {
		return nil, err
	}
	report.Diagnostics = append(warnings, report.Diagnostics...)
	return &response{body: report}, nil
}
