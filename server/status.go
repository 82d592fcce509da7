package server

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// addStatusRoutes registers the routes that describe the OVN deployment, which all VPCs share.
func (s *Server) addStatusRoutes(routes *router) {
	add := func(rt route, schema *huma.Schema, read func(*requestContext) (any, error)) {
		rt.method = http.MethodGet
		rt.tag = "status"
		rt.description = "Requires the role viewer in all VPCs."
		rt.responses = responsesWith(schema, http.StatusOK)
		rt.problems = problemStatuses(rt.problems...)
		rt.handle = func(c *requestContext) (*response, error) {
			if err := c.requireRole(auth.Viewer, model.AllVPCs); err != nil {
				return nil, err
			}
			body, err := read(c)
			return &response{body: body}, err
		}
		routes.add(rt)
	}

	probeParam := queryParam("probe", "send a probe; use false for polling, which relies on earlier probes", withDefault(boolSchema(), true))
	add(route{path: "/v1/chassis", id: "listChassis", summary: "List the chassis and probe their liveness",
		params: []*huma.Param{probeParam}, problems: []int{http.StatusUnprocessableEntity}},
		schemaOf[api.ChassisList](routes.doc), s.listChassis)

	add(route{path: "/v1/capacity", id: "getCapacity", summary: "Get the usage of OVN's tunnel keys"}, schemaOf[api.Capacity](routes.doc),
		func(c *requestContext) (any, error) {
			used, limit, err := s.engine.Capacity(c)
			return api.Capacity{Datapaths: api.Usage{Used: used, Limit: limit}}, err
		})

	add(route{path: "/v1/doctor", id: "doctor", summary: "Check the installation and suggest fixes"}, schemaOf[api.DoctorReport](routes.doc),
		func(c *requestContext) (any, error) {
			return doctor.Run(c, s.engine, doctor.Options{Credentials: s.listCredentials(), DriftPass: s.driftLoop.LastPass()}), nil
		})

	routes.add(route{
		method: http.MethodGet, path: "/v1/southbound", id: "getSouthbound", tag: "status",
		summary:     "Check that the southbound database answers",
		description: "Every caller may ask, because the status of each VPC depends on that database. No probe is sent.",
		responses:   responsesWith(schemaOf[api.SouthboundStatus](routes.doc), http.StatusOK),
		problems:    problemStatuses(),
		handle: func(c *requestContext) (*response, error) {
			status := api.SouthboundStatus{State: s.engine.Prober().ReadSouthboundState(c)}
			if status.State == api.SouthboundAvailable && s.hasNorthdFailed.Load() {
				status.State = api.SouthboundStale
			}
			return &response{status: http.StatusOK, body: status}, nil
		},
	})
}

func (s *Server) listChassis(c *requestContext) (any, error) {
	list := s.engine.Prober().ProbeChassis
	if probe, isSet := c.query["probe"].(bool); isSet && !probe {
		list = s.engine.Prober().ReadChassis
	}
	chassis, err := list(c)
	return api.ChassisList{Items: chassis}, err
}

// listCredentials returns the valid credentials, sorted by name.
func (s *Server) listCredentials() (credentials []doctor.Credential) {
	for _, p := range s.authenticator.Principals() {
		credentials = append(credentials, doctor.Credential{Name: p.Name, Offering: p.Offering, IsTenant: p.Role == auth.Editor})
	}
	slices.SortFunc(credentials, func(a, b doctor.Credential) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Offering, b.Offering))
	})
	return credentials
}
