package server

import (
	"math"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// addLiveRoutes registers the routes that report the real traffic of a VPC.
func (s *Server) addLiveRoutes(routes *router) {
	const source = "The data come from the agents of the hypervisors with guests of the VPC. The server needs the southbound database."
	problems := problemStatuses(http.StatusNotFound, http.StatusUnprocessableEntity)

	routes.add(route{
		method: http.MethodGet, path: "/v1/vpcs/{vpc}/drops", id: "listDrops", tag: "analysis", role: auth.Viewer,
		summary: "List the latest denied packets",
		description: "To follow them, repeat the request every second or two, with the previous cursor as the parameter after. " +
			"The VPC must set spec.logDenied. " + source,
		params:    dropParams(),
		responses: responsesWith(schemaOf[api.DropList](routes.doc), http.StatusOK),
		problems:  problems,
		handle:    s.handleDrops,
	})

	routes.add(route{
		method: http.MethodGet, path: "/v1/vpcs/{vpc}/connections", id: "listConnections", tag: "analysis", role: auth.Viewer,
		summary: "List the recorded connections",
		description: "The VPC must set spec.logConnections. The field coverage says whether it does, and what the list cannot contain. " +
			source,
		params:    connectionParams(),
		responses: responsesWith(schemaOf[api.ConnectionList](routes.doc), http.StatusOK),
		problems:  problems,
		handle:    s.handleConnections,
	})

	routes.add(route{
		method: http.MethodGet, path: "/v1/vpcs/{vpc}/hits", id: "listHits", tag: "analysis", role: auth.Viewer,
		summary:     "Get the connections, packets and bytes of each rule",
		description: "A rule with the field recent may still be needed, although it has no hits. " + source,
		params:      []*huma.Param{queryParam("unused", "list only the rules that are known to have no hits, and no defaults", boolSchema())},
		responses:   responsesWith(schemaOf[api.HitReport](routes.doc), http.StatusOK),
		problems:    problems,
		handle:      s.handleHits,
	})
}

func dropParams() []*huma.Param {
	return append([]*huma.Param{
		queryParam("after", "cursor of an earlier response; list only the packets since then", stringSchema()),
		queryParam("limit", "list only this many of the latest packets (default 100; with after, 10000)", countSchema(api.MaxDropLimit)),
	}, trafficFilterParams("the source or destination port")...)
}

func connectionParams() []*huma.Param {
	limit := queryParam("limit", "list only this many connections, those seen last (default: all)", countSchema(api.MaxConnectionLimit))
	return append([]*huma.Param{limit}, trafficFilterParams("the server's port, or the port that the client has called")...)
}

// trafficFilterParams returns the filters that denied packets and connections have in common.
func trafficFilterParams(ports string) []*huma.Param {
	return []*huma.Param{
		queryParam("since", "list only what was seen at most this long ago",
			&huma.Schema{Type: huma.TypeString, Pattern: `^[1-9][0-9]{0,6}[smhd]$`, Examples: []any{"5m"}}),
		queryParam("attachment", "filter by attachment, as the sender or the receiver", nameSchema()),
		queryParam("tier", "filter by tier", nameSchema()),
		queryParam("direction", "filter by direction", enumSchema(model.Ingress, model.Egress)),
		queryParam("address", "filter by an IP address or CIDR, as the source or the destination", filterSchema()),
		queryParam("protocol", "filter by the name or number of the IP protocol", filterSchema()),
		queryParam("port", "filter by "+ports, countSchema(math.MaxUint16)),
	}
}

// countSchema accepts the integers from 1 to last.
func countSchema(last float64) *huma.Schema {
	return &huma.Schema{Type: huma.TypeInteger, Minimum: new(1.0), Maximum: &last}
}

func (s *Server) handleDrops(c *requestContext) (*response, error) {
	query, err := c.parseTrafficFilters()
	if err != nil {
		return nil, err
	}
	list, err := s.liveEngine(c).Drops(c, query, c.stringParam("after"))
	return &response{body: list}, err
}

func (s *Server) handleConnections(c *requestContext) (*response, error) {
	query, err := c.parseTrafficFilters()
	if err != nil {
		return nil, err
	}
	list, err := s.liveEngine(c).Connections(c, query)
	return &response{body: list}, err
}

// parseTrafficFilters reads the parameter limit, and those of trafficFilterParams.
func (c *requestContext) parseTrafficFilters() (api.TrafficFilter, error) {
	q := api.TrafficFilter{
		VPC:        c.pathParam("vpc"),
		Limit:      c.intParam("limit"),
		Attachment: c.stringParam("attachment"),
		Tier:       c.stringParam("tier"),
		Direction:  model.Direction(c.stringParam("direction")),
		Port:       uint16(c.intParam("port")),
	}

	var err error
	if text := c.stringParam("since"); text != "" {
		if q.Since, err = api.ParseAge(text); err != nil {
			return q, problem.New(problem.Malformed, "invalid query parameter since: %s", err)
		}
	}
	if text := c.stringParam("address"); text != "" {
		if q.Address, err = api.ParseAddressFilter(text); err != nil {
			return q, problem.New(problem.Malformed, "invalid query parameter address: %s", err)
		}
	}
	if text := c.stringParam("protocol"); text != "" {
		if q.Protocol, err = model.ParseProtocol(text); err != nil {
			return q, problem.New(problem.Malformed, "invalid query parameter protocol: %s", err)
		}
	}
	return q, nil
}

func (s *Server) handleHits(c *requestContext) (*response, error) {
	report, err := s.liveEngine(c).Hits(c, c.pathParam("vpc"))
	if err != nil {
		return nil, err
	}
	if c.boolParam("unused") {
		report.KeepUnused()
	}
	return &response{body: report}, nil
}

func (s *Server) liveEngine(c *requestContext) *engine.Engine {
	return s.engine.With(s.engineOptions(c, c.principal))
}
