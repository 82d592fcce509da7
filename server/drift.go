package server

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

func (s *Server) addDriftRoutes(routes *router) {
	report := schemaOf[api.DriftBody](routes.doc)
	routes.add(route{
		method: http.MethodGet, path: "/v1/drift", id: "getDrift", tag: "drift",
		summary:     "Compare the OVN rows with the stored specs",
		description: "Compares the northbound rows with the stored specs. Nothing is changed.",
		params:      []*huma.Param{vpcParam()},
		responses:   responsesWith(report, http.StatusOK),
		problems:    problemStatuses(http.StatusNotFound),
		handle:      s.getDrift,
	})

	routes.add(route{
		method: http.MethodPost, path: "/v1/drift/repair", id: "repairDrift", tag: "drift",
		summary:     "Repair OVN rows that differ from the stored specs",
		description: "Restores the northbound rows from the stored specs. Unmanaged rows are preserved.",
		params:      append(waitParams(), vpcParam(), dryRunParam()),
		responses:   responsesWith(report, http.StatusOK, http.StatusAccepted),
		problems:    problemStatuses(http.StatusNotFound, http.StatusUnprocessableEntity),
		handle:      s.repairDrift,
	})

	routes.add(route{
		method: http.MethodGet, path: "/v1/drift/summary", id: "getDriftSummary", tag: "drift",
		summary:     "Get the latest result of the periodic drift check for each VPC",
		description: "The result comes from this server's memory. Use GET /v1/drift for the current findings of a VPC.",
		responses:   responsesWith(schemaOf[api.DriftSummary](routes.doc), http.StatusOK),
		problems:    problemStatuses(),
		handle: func(c *requestContext) (*response, error) {
			return &response{status: http.StatusOK, body: s.driftLoop.Summary(c.principal)}, nil
		},
	})
}

func (s *Server) getDrift(c *requestContext) (*response, error) {
	return s.driftReport(c, auth.Viewer, false)
}

func (s *Server) repairDrift(c *requestContext) (*response, error) {
	return s.driftReport(c, auth.Admin, true)
}

func (s *Server) driftReport(c *requestContext, role auth.Role, repair bool) (*response, error) {
	if err := c.requireRole(role, c.stringParam("vpc")); err != nil {
		return nil, err
	}

	options := s.engine.Options
	options.User = c.principal.Name
	options.Request = c.describeRequest()
	options.DryRun = c.boolParam("dryRun")
	report, err := s.engine.With(options).Drift(c, c.stringParam("vpc"), repair, api.WaitNone)
	if report != nil {
		c.recordResult(&report.Result)
	}
	if err != nil {
		return nil, err
	}

	// A VPC that does not exist has no findings either.
	if vpc := c.stringParam("vpc"); vpc != "" && len(report.Findings) == 0 {
		if err := s.checkVPCExists(c, vpc); err != nil {
			return nil, err
		}
	}

	pending := s.bumpAndAwait(c, engine.ScopeOfDrift(c.stringParam("vpc"), report))
	return &response{status: acceptedIfPending(pending, http.StatusOK), body: api.DriftBody{DriftReport: *report, Pending: pending}}, nil
}
