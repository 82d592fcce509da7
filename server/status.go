package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// addStatusRoutes registers the routes that describe the OVN deployment, which all VPCs share.
func (s *Server) addStatusRoutes(routes *router) {
	add := func(name, id, summary string, schema *huma.Schema, read func(context.Context) (any, error), problems ...int) {
		routes.add(route{
			method: http.MethodGet, path: "/v1/" + name, id: id, tag: "status",
			summary:     summary,
			description: "Requires the role viewer in all VPCs.",
			responses:   responsesWith(schema, http.StatusOK),
			problems:    problemStatuses(problems...),
			handle: func(c *requestContext) (*response, error) {
				if err := c.requireRole(auth.Viewer, model.AllVPCs); err != nil {
					return nil, err
				}
				body, err := read(c)
				return &response{body: body}, err
			},
		})
	}
	add("chassis", "listChassis", "List the chassis and probe their liveness", schemaOf[api.ChassisList](routes.doc),
		func(ctx context.Context) (any, error) {
			chassis, err := s.engine.Chassis(ctx)
			return api.ChassisList{Items: chassis}, err
		}, http.StatusUnprocessableEntity)
	add("capacity", "getCapacity", "Get the usage of OVN's tunnel keys", schemaOf[api.Capacity](routes.doc),
		func(ctx context.Context) (any, error) {
			used, limit, err := s.engine.Capacity(ctx)
			return api.Capacity{Datapaths: api.Usage{Used: used, Limit: limit}}, err
		})
	add("doctor", "doctor", "Check the installation and suggest fixes", schemaOf[api.DoctorReport](routes.doc),
		func(ctx context.Context) (any, error) {
			return doctor.Run(ctx, s.engine, s.authenticator.Offerings()...), nil
		})
}
