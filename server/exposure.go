package server

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func (s *Server) addExposureRoutes(routes *router) {
	routes.addReport(route{
		id:          "exposure",
		summary:     "List what external networks can reach",
		description: "Covers floating IPs, port forwards, public load balancers and routed tiers. Also lists DNS forwarding.",
		params:      []*huma.Param{vpcParam()},
		responses:   responsesWith(schemaOf[api.ExposureReport](routes.doc), http.StatusOK),
		handle:      s.handleExposure,
	}, "List the exposure as if the documents were applied")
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
