package server

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

func (s *Server) addDeleteRoute(routes *router) {
	routes.add(route{
		method: http.MethodPost, path: "/v1/delete", id: "deleteResources", tag: "apply",
		summary:     "Delete multiple resources",
		description: "Fails with 409 if other resources depend on one of them, unless cascade is set." + unstable,
		params:      slices.Concat(writeParams(), []*huma.Param{cascadeParam(), managerParam(), planDigestParam()}),
		body:        map[string]*huma.Schema{jsonType: inputSchemaOf[api.DeleteRequest](routes.doc)},
		responses:   responsesWith(schemaOf[api.ResultBody](routes.doc), http.StatusOK, http.StatusAccepted),
		problems:    problemStatuses(bodyProblems(http.StatusNotFound)...),
		handle:      s.handleBulkDelete,
	})
}

func cascadeParam() *huma.Param {
	return queryParam("cascade", "also delete dependent resources", boolSchema())
}

func (s *Server) handleBulkDelete(c *requestContext) (*response, error) {
	var request api.DeleteRequest
	if err := c.requireRoleInAnyVPC(auth.Editor); err != nil {
		return nil, err
	}
	if err := c.decodeBody(&request); err != nil {
		return nil, err
	}
	if len(request.Items) > manifest.MaxRequestDocuments {
		return nil, problem.New(problem.Invalid, "the request has more than %d items (split it)", manifest.MaxRequestDocuments)
	}

	unique := map[model.ID]bool{}
	scopes := map[string]bool{}
	for _, item := range request.Items {
		kind, ok := model.ParseKind(string(item.Kind))
		if !ok {
			return nil, problem.New(problem.Invalid, "unknown kind %q", item.Kind)
		}
		r := model.Resource{Kind: kind, Metadata: model.Metadata{Name: item.Name, VPC: item.VPC}}
		if !c.principal.HasRole(auth.Editor, r.Scope()) {
			return nil, problem.New(problem.Forbidden, "%s: the role %s is required in every VPC of the request", r.ID(), auth.Editor)
		}
		if isBuiltin(r.ID()) {
			return nil, problem.New(problem.Invalid, "%s is built in and cannot be deleted", r.ID())
		}
		if max(len(item.Name), len(item.VPC)) > maxParamBytes {
			return nil, problem.New(problem.Invalid, "the name or vpc of an item exceeds %d bytes", maxParamBytes)
		}

		unique[r.ID()] = true
		scopes[r.Scope()] = true
	}
	if err := c.checkVPCCount(len(scopes), maxDeletionVPCs); err != nil {
		return nil, err
	}

	ids := slices.SortedFunc(maps.Keys(unique), model.CompareIDs)
	if len(ids) == 0 {
		return s.resultResponse(c, &api.Result{VPCs: []api.VPCResult{}, DryRun: c.boolParam("dryRun")}, nil)
	}
	return s.deleteResources(c, ids...)
}

// deleteResource handles DELETE of a single resource.
func (s *Server) deleteResource(c *requestContext, col collection) (*response, error) {
	id := col.resourceID(c)
	conditions, err := parsePreconditions(c.request.Header)
	if err != nil {
		return nil, err
	}

	remove := func(current *model.Resource) (*model.Resource, error) {
		if err := conditions.check(current); err != nil {
			return nil, err
		}
		if current == nil {
			return nil, &api.NotFoundError{ID: id}
		}
		return nil, nil // no resource, which deletes it
	}
	edited, pending, err := s.executeEdit(c, engine.Edit{ID: id, Cascade: c.boolParam("cascade"), Change: remove})

	// A resource whose record is lost is not found, but may still have rows. deleteResources finds those by
	// scanning the tables. It is routine to delete a Runtime resource, such as an attachment, that is already
	// gone, so for those kinds the client must ask for the scan.
	mayScan := col.Lifecycle != model.Runtime || c.boolParam("overwriteCorrupt")
	if errors.As(err, new(*api.NotFoundError)) && mayScan {
		return s.deleteResources(c, id)
	}
	if err != nil {
		return nil, err
	}
	return &response{status: acceptedIfPending(pending, http.StatusOK), body: api.ResultBody{Result: edited.Result, Pending: pending}}, nil
}

// deleteResources deletes resources by ID, including those whose record is lost or corrupt.
func (s *Server) deleteResources(c *requestContext, ids ...model.ID) (*response, error) {
	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	result, err := e.Delete(c, ids, c.boolParam("cascade"), api.WaitNone)
	return s.resultResponse(c, result, err)
}
