package server

import (
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

func (s *Server) addReplaceACLRoute(routes *router) {
	routes.add(route{
		method: http.MethodPost, path: "/v1/vpcs/{vpc}/tiers/{tier}/acl", id: "replaceACL", tag: "tiers", role: auth.Editor,
		summary:     "Replace the ACL of a tier",
		description: "The tier's rules change in one transaction.",
		params:      slices.Concat(writeParams(), []*huma.Param{managerParam()}),
		body:        map[string]*huma.Schema{jsonType: schemaOf[api.ReplaceACLRequest](routes.doc)},
		responses:   responsesWith(schemaOf[api.ResultBody](routes.doc), http.StatusOK, http.StatusAccepted),
		problems:    problemStatuses(bodyProblems(http.StatusNotFound)...),
		handle:      s.replaceACL,
	})
}

func (s *Server) replaceACL(c *requestContext) (*response, error) {
	var request api.ReplaceACLRequest
	if err := c.decodeBody(&request); err != nil {
		return nil, err
	}
	if request.ACL == "" {
		return nil, problem.New(problem.Invalid, "acl is required: specify the name of the ACL to apply")
	}
	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	id := model.ID{Kind: model.KindTier, VPC: c.pathParam("vpc"), Name: c.pathParam("tier")}
	setACL := func(tier *model.Resource) *model.Resource { return model.WithACL(tier, request.ACL) }
	result, err := e.Update(c, id, api.OperationReplaceACL, setACL, api.WaitNone)
	return s.resultResponse(c, result, err)
}
