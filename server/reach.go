package server

import (
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

func (s *Server) addReachRoutes(routes *router) {
	params := []*huma.Param{
		vpcParam(),
		queryParam("by", "type of endpoint to report on", withDefault(enumSchema(api.EndpointTier, api.EndpointAttachment), api.EndpointTier)),
		queryParam("from", "comma-separated sources: NAME, tier/NAME, TIER[GROUPS], attachment/NAME, group/NAME, peer/VPC, "+
			"an IP address or outside",
			stringSchema()),
		queryParam("to", "comma-separated destinations, in the same format as from", stringSchema()),
		queryParam("traffic", "restrict to this traffic, such as tcp/22 or icmp", stringSchema()),
		queryParam("rules", "include the matching rules", boolSchema()),
		queryParam("omitProtocols", "give traffic only as text, which makes the response much smaller", boolSchema()),
	}

	routes.addReport(route{
		id:          "reach",
		summary:     "Show which endpoints can reach each other",
		description: "The result is computed from the stored specs.",
		params:      params,
		responses:   responsesWith(schemaOf[api.ReachReport](routes.doc), http.StatusOK),
		handle:      s.handleReach,
	}, "Show reachability as if the documents were applied")
}

func (s *Server) handleReach(c *requestContext) (*response, error) {
	o, err := c.parseReachOptions()
	if err != nil {
		return nil, err
	}
	set, warnings, err := s.readAnalysisInput(c)
	if err != nil {
		return nil, err
	}

	report, err := s.previewAnalyzer(c).Reach(c, set, o)
	if err != nil {
		return nil, err
	}
	report.Diagnostics = append(warnings, report.Diagnostics...)
	return &response{body: report}, nil
}

func (c *requestContext) parseReachOptions() (api.ReachOptions, error) {
	o := api.ReachOptions{VPC: c.stringParam("vpc"), By: api.EndpointKind(c.stringParam("by")), Rules: c.boolParam("rules")}
	o.OmitProtocols = c.boolParam("omitProtocols")

	for name, endpoints := range map[string]*[]api.Endpoint{"from": &o.From, "to": &o.To} {
		if c.stringParam(name) == "" {
			continue
		}
		for word := range strings.SplitSeq(c.stringParam(name), ",") {
			endpoint, err := api.ParseEndpoint(word)
			if err != nil {
				return o, problem.New(problem.Malformed, "invalid query parameter %s: %s", name, err)
			}
			*endpoints = append(*endpoints, endpoint)
		}
	}

	if text := c.stringParam("traffic"); text != "" {
		set, err := traffic.Parse(text)
		if err != nil {
			return o, problem.New(problem.Malformed, "invalid query parameter traffic: %s", err)
		}
		o.Traffic = &set
	}
	return o, nil
}
