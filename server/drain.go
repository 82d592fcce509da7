package server

import (
	"context"
	"net/http"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// drainFunc is Engine.Drain or Engine.Undrain.
type drainFunc func(e *engine.Engine, ctx context.Context, chassis string, wait api.Wait) (*api.Result, error)

// addDrainRoutes registers the routes for the maintenance of a gateway chassis. The chassis is a
// query parameter, because its name need not be a valid segment of a path.
func (s *Server) addDrainRoutes(routes *router) {
	const needsAgents = "On a routed network, fails with 409 unless the agents of the chassis between which gateways move report."
	add := func(rt route, change drainFunc) {
		chassis := queryParam("chassis", "name of the chassis, as in spec.chassis of an external network", stringSchema())
		chassis.Required = true
		chassis.Schema.Examples = []any{"hv1"}

		rt.method = http.MethodPost
		rt.tag = "maintenance"
		rt.description += " Requires the role admin in all VPCs. Repeating the request changes nothing."
		rt.params = append(waitParams(), chassis, dryRunParam())
		rt.responses = responsesWith(schemaOf[api.ResultBody](routes.doc), http.StatusOK, http.StatusAccepted)
		rt.problems = problemStatuses(http.StatusUnprocessableEntity)
		rt.handle = func(c *requestContext) (*response, error) { return s.changeDrain(c, change) }
		routes.add(rt)
	}

	add(route{
		path: "/v1/drain", id: "drainChassis",
		summary: "Move all gateways away from a chassis",
		description: "Pauses the traffic of the gateways that move. Fails with 422 if no external network " +
			"names the chassis, and with 409 if it is the last usable or working chassis of a network. " + needsAgents,
	}, (*engine.Engine).Drain)
	add(route{
		path: "/v1/undrain", id: "undrainChassis",
		summary: "Let gateways return to a drained chassis",
		description: "Pauses the traffic of the gateways that return. They still avoid a chassis whose uplink is down. " +
			needsAgents,
	}, (*engine.Engine).Undrain)
}

func (s *Server) changeDrain(c *requestContext, change drainFunc) (*response, error) {
	chassis := c.stringParam("chassis")
	c.recordChassis(chassis)
	if err := c.requireRole(auth.Admin, model.AllVPCs); err != nil {
		return nil, err
	}
	if chassis == "" {
		return nil, problem.New(problem.Malformed, "query parameter chassis is required")
	}

	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	result, err := change(e, c, chassis, api.WaitNone)
	return s.resultResponse(c, result, err)
}
