package server

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func (s *Server) addVerifyRoutes(routes *router) {
	routes.addReport(route{
		id:      "verify",
		summary: "Verify the stored expectations",
		description: "A violated expectation is not an error: check holds in each result. " +
			"To verify the stored state, a server with a southbound database probes ovn-northd, unless nothing has changed since its last probe.",
		params:    []*huma.Param{vpcParam()},
		responses: responsesWith(schemaOf[api.VerifyReport](routes.doc), http.StatusOK),
		handle:    s.handleVerify,
	}, "Verify expectations as if the documents were applied", yesParam())
}

func (s *Server) handleVerify(c *requestContext) (*response, error) {
	set, warnings, err := s.readAnalysisInput(c)
	if err != nil {
		return nil, err
	}

	verify := s.previewAnalyzer(c).Verify
	if c.prunes() {
		e := s.planEngine(c)
		e.ApprovePrune = c.boolParam("yes")
		verify = e.VerifyApply
	}
	report, err := verify(c, set, c.stringParam("vpc"))
	if err != nil {
		return nil, err
	}
	report.Diagnostics = append(warnings, report.Diagnostics...)
	return &response{body: report}, nil
}
