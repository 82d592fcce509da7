package server

import (
	"cmp"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

func (s *Server) addTraceRoute(routes *router) {
	body := inputSchemaOf[api.TraceRequest](routes.doc)
	routes.doc.registry.SchemaFromRef(body.Ref).Properties["items"] = documentsSchema("Trace as if these documents were applied.")

	routes.add(route{
		method: http.MethodPost, path: "/v1/trace", id: "trace", tag: "analysis", analyzes: true,
		summary: "Trace a packet and show the rules that match it",
		description: "An endpoint is an attachment, a tier, a virtual IP, an IP address or outside. " +
			"A path in a peer that the caller may not view shows only whether the peer allows the packet. " +
			"A path to a public address of another VPC goes on in that VPC, or has the outcome unknown if the caller may not view it. " +
			"Use attachment/NAME, tier/NAME or virtualip/NAME if a name is ambiguous. Traffic has the form tcp/443 and defaults to ping. " +
			"A caller who may view all VPCs can omit the VPC if there is only one, or if only one has the traced address.",
		params:    analysisPruneParams(),
		body:      map[string]*huma.Schema{jsonType: body},
		responses: responsesWith(schemaOf[api.TraceReport](routes.doc), http.StatusOK),
		problems:  problemStatuses(bodyProblems(http.StatusNotFound, http.StatusConflict)...),
		handle:    s.handleTrace,
	})

	const forms = ": tier/NAME for the guests without security groups, TIER[GROUPS], peer/VPC or outside"
	routes.add(route{
		method: http.MethodGet, path: "/v1/vpcs/{vpc}/trace-sample", id: "getTraceSample", tag: "analysis", analyzes: true, role: auth.Viewer,
		summary:     "Get a trace query for a pair of endpoints of reach",
		description: "The trace of that packet shows why reach lists traffic between the endpoints, or why it lists none." + unstable,
		params:      []*huma.Param{queryParam("from", "source"+forms, filterSchema()), queryParam("to", "destination"+forms, filterSchema())},
		responses:   responsesWith(schemaOf[api.TraceSample](routes.doc), http.StatusOK),
		problems:    problemStatuses(http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity),
		handle:      s.handleTraceSample,
	})
}

func (s *Server) handleTraceSample(c *requestContext) (*response, error) {
	// As for each route below a VPC, a missing VPC is reported first.
	if err := s.checkVPCExists(c, c.pathParam("vpc")); err != nil {
		return nil, err
	}

	from, fromErr := api.ParseEndpoint(c.stringParam("from"))
	to, toErr := api.ParseEndpoint(c.stringParam("to"))
	if err := cmp.Or(fromErr, toErr); err != nil {
		return nil, problem.New(problem.Malformed, "%s", err)
	}

	sample, err := s.previewAnalyzer(c).SampleTrace(c, c.pathParam("vpc"), from, to)
	return &response{body: sample}, err
}

func (s *Server) handleTrace(c *requestContext) (*response, error) {
	var request api.TraceRequest
	if err := c.decodeBody(&request); err != nil {
		return nil, err
	}
	if request.VPC != "" && !c.principal.CanView(request.VPC) {
		return nil, problem.New(problem.Forbidden, "the role %s is required in the VPC", auth.Viewer)
	}
	if max(len(request.VPC), len(request.From), len(request.To), len(request.Traffic)) > maxParamBytes {
		return nil, problem.New(problem.Invalid, "vpc, from, to and traffic must not exceed %d bytes", maxParamBytes)
	}

	set, diags, err := s.loadInlineDocuments(c, request.Items)
	if err != nil {
		return nil, err
	}
	if set == nil && c.prunes() {
		return nil, problem.New(problem.Invalid, "prune=true requires documents in items")
	}

	// Without a VPC, the trace looks for one among all VPCs, unless the documents have exactly one.
	switch q := request.TraceQuery; {
	case q.VPC == "" && set != nil && len(set.VPCs()) == 1:
		request.VPC = set.VPCs()[0]
	case q.VPC == "" && !c.principal.HasGlobalRole(auth.Viewer):
		return nil, problem.New(problem.Forbidden, "the role %s is required in the VPC", auth.Viewer)
	}

	request.Set = set
	report, err := s.previewAnalyzer(c).Trace(c, request.TraceQuery)
	if err != nil {
		return nil, err
	}
	report.Diagnostics = append(diags, report.Diagnostics...)
	return &response{body: report}, nil
}
