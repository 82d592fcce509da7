package server

import (
	"errors"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

func (s *Server) addReplaceRoute(routes *router) {
	version := queryParam("version", "the resource's ETag without quotes, or "+model.NoVersion+
		" to create a resource that does not exist; fails with 412 unless that matches", stringSchema())
	version.Required = true

	routes.add(route{
		method: http.MethodPost, path: "/v1/replace", id: "replaceResource", tag: "apply",
		summary:     "Replace one resource of any kind if it is unchanged",
		description: "Like a conditional PUT, but the response lists the changes." + unstable,
		params:      slices.Concat([]*huma.Param{version, managerParam()}, writeParams()),
		body:        documentsBody(),
		responses:   responsesWith(schemaOf[api.ResultBody](routes.doc), http.StatusOK, http.StatusAccepted),
		problems:    problemStatuses(bodyProblems(http.StatusConflict, http.StatusPreconditionFailed)...),
		handle:      s.handleReplace,
	})
}

func (s *Server) handleReplace(c *requestContext) (*response, error) {
	if err := c.requireRoleInAnyVPC(auth.Editor); err != nil {
		return nil, err
	}
	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}

	set, warnings, err := s.readValidDocuments(c, auth.Editor)
	if err != nil {
		return nil, err
	}
	if len(set.Resources) != 1 {
		return nil, problem.New(problem.Invalid, "the body has %d resources (send exactly one)", len(set.Resources))
	}
	version := c.stringParam("version")
	if version == "" {
		return nil, problem.New(problem.Malformed, "query parameter version is required (use the resource's ETag)")
	}

	c.recordTarget(set.Resources[0].ID())
	result, err := e.Replace(c, set.Resources[0], version, api.WaitNone)
	if errors.Is(err, api.ErrModified) && version == model.NoVersion {
		return nil, problem.New(problem.Precondition, "%s already exists", set.Resources[0].ID())
	}
	if errors.Is(err, api.ErrModified) {
		return nil, problem.New(problem.Precondition, "%s", err)
	}

	result.Diagnostics = append(warnings, result.Diagnostics...)
	return s.resultResponse(c, result, err)
}
