package server

import (
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// collection provides the REST paths of a kind.
type collection struct{ model.KindInfo }

func collectionOf(kind model.Kind) collection {
	info, _ := kind.Info()
	return collection{info}
}

// listPattern returns the route pattern of the collection.
func (c collection) listPattern() string {
	if c.Global {
		return "/v1/" + c.Path
	}
	return "/v1/vpcs/{vpc}/" + c.Path
}

// itemPattern returns the route pattern of a single resource.
func (c collection) itemPattern() string {
	if c.Kind == model.KindVPC {
		return c.listPattern() + "/{vpc}"
	}
	return c.listPattern() + "/{name}"
}

// resourcePath returns the URL path of a resource.
func resourcePath(id model.ID) string {
	c := collectionOf(id.Kind)
	if c.Global {
		return "/v1/" + c.Path + "/" + id.Name
	}
	return "/v1/vpcs/" + id.VPC + "/" + c.Path + "/" + id.Name
}

// resourceID returns the ID in a request's path. The name is empty for requests to the collection.
func (c collection) resourceID(req *requestContext) model.ID {
	if c.Kind == model.KindVPC {
		return model.ID{Kind: c.Kind, Name: req.pathParam("vpc")}
	}
	return model.ID{Kind: c.Kind, VPC: req.pathParam("vpc"), Name: req.pathParam("name")}
}

// addResourceRoutes registers the routes that read and write single resources of a kind.
func (s *Server) addResourceRoutes(routes *router, col collection) {
	stored := kindSchema(col.Kind)
	patch := routes.doc.schemas.Kind(col.Kind, schema.Patch)
	ifNoneMatch := headerParam("If-None-Match", "* to create only; fails with 412 if the resource already exists")
	result := schemaOf[api.ResultBody](routes.doc)
	name := col.Path
	kind := string(col.Kind)
	writeProblems := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}

	routes.add(route{
		method: http.MethodGet, path: col.itemPattern(), id: "get" + kind, tag: name, role: auth.Viewer,
		summary:     "Get the specified " + kind,
		description: "The ETag header can be used as If-Match of a later change.",
		responses:   responsesWith(stored, http.StatusOK),
		headers:     []string{"ETag"},
		problems:    problemStatuses(http.StatusNotFound, http.StatusConflict),
		handle:      func(c *requestContext) (*response, error) { return s.getResource(c, col) },
	})

	routes.add(route{
		method: http.MethodPut, path: col.itemPattern(), id: "put" + kind, tag: name, role: auth.Editor,
		summary:     "Create or replace the specified " + kind,
		description: "The body may omit the kind, name and VPC. The operation is idempotent.",
		params:      slices.Concat(matchParams(), []*huma.Param{ifNoneMatch}, writeParams()),
		body:        jsonOrYAML(routes.doc.schemas.Kind(col.Kind, schema.Input)),
		responses:   responsesWith(stored, http.StatusOK, http.StatusCreated, http.StatusAccepted),
		headers:     []string{"ETag", "Location"},
		problems:    problemStatuses(bodyProblems(writeProblems...)...),
		handle:      func(c *requestContext) (*response, error) { return s.putResource(c, col) },
	})

	routes.add(route{
		method: http.MethodPatch, path: col.itemPattern(), id: "patch" + kind, tag: name, role: auth.Editor,
		summary: "Partially update the specified " + kind,
		description: "The body is a JSON merge patch (RFC 7396): null resets a field to its default, and a list is replaced as a whole. " +
			"For a restriction, which is a field whose absence means all or unlimited, null is an error: omit the field in a PUT instead.",
		params:    slices.Concat(matchParams(), writeParams()),
		body:      map[string]*huma.Schema{api.MediaTypeMergePatch: patch, jsonType: patch},
		responses: responsesWith(stored, http.StatusOK, http.StatusAccepted),
		headers:   []string{"ETag"},
		problems:  problemStatuses(bodyProblems(writeProblems...)...),
		handle:    func(c *requestContext) (*response, error) { return s.patchResource(c, col) },
	})

	routes.add(route{
		method: http.MethodDelete, path: col.itemPattern(), id: "delete" + kind, tag: name, role: auth.Editor,
		summary:     "Delete the specified " + kind,
		description: "Fails with 409 if other resources depend on it, unless cascade is set.",
		params:      slices.Concat(matchParams(), []*huma.Param{cascadeParam()}, writeParams()),
		responses:   responsesWith(result, http.StatusOK, http.StatusAccepted),
		problems:    problemStatuses(append(writeProblems, http.StatusUnprocessableEntity)...),
		handle:      func(c *requestContext) (*response, error) { return s.deleteResource(c, col) },
	})

	s.addCreateRoute(routes, col)
}

func (s *Server) getResource(c *requestContext, col collection) (*response, error) {
	o, err := s.loadObject(c, col.resourceID(c))
	if err != nil {
		return nil, err
	}
	return c.resourceResponse(engine.Edited{Object: o}, http.StatusOK, nil), nil
}

// loadObject returns a resource with its status, or an *api.NotFoundError.
func (s *Server) loadObject(c *requestContext, id model.ID) (api.Object, error) {
	objects, err := s.engine.Get(c, api.Filter{Kind: id.Kind, VPC: id.Scope(), Name: id.Name})
	if err != nil {
		return api.Object{}, err
	}
	if len(objects) == 0 || !c.principal.CanViewResource(objects[0].Resource) {
		return api.Object{}, &api.NotFoundError{ID: id}
	}
	return objects[0], nil
}

func (c *requestContext) resourceResponse(edited engine.Edited, status int, pending *api.Pending) *response {
	o := edited.Object
	document := c.principal.Redact(&o)
	return &response{
		status: acceptedIfPending(pending, status),
		header: map[string]string{"ETag": `"` + document.Metadata.Version + `"`},
		body:   api.ResourceBody{Document: document, WriteReport: newWriteReport(edited, pending)},
	}
}

func newWriteReport(edited engine.Edited, pending *api.Pending) api.WriteReport {
	return api.WriteReport{Pending: pending, Diagnostics: edited.Result.Diagnostics, Impacts: edited.Result.Impacts()}
}

func (s *Server) putResource(c *requestContext, col collection) (*response, error) {
	id := col.resourceID(c)
	conditions, err := parsePreconditions(c.request.Header)
	if err != nil {
		return nil, err
	}
	r, err := c.readResource(id)
	if err != nil {
		return nil, err
	}

	return s.writeResource(c, engine.Edit{ID: id, Change: func(current *model.Resource) (*model.Resource, error) {
		if err := conditions.check(current); err != nil {
			return nil, err
		}
		return r.KeepSuspension(current), nil
	}})
}

// writeResource executes an edit that creates or updates a resource, and responds with the result.
func (s *Server) writeResource(c *requestContext, e engine.Edit) (*response, error) {
	edited, pending, err := s.executeEdit(c, e)
	if err != nil {
		return nil, err
	}

	if edited.Existed || hasAdoptedRows(edited) {
		return c.resourceResponse(edited, http.StatusOK, pending), nil
	}
	resp := c.resourceResponse(edited, http.StatusCreated, pending)
	resp.header["Location"] = resourcePath(e.ID)
	return resp, nil
}

// hasAdoptedRows reports whether the resource still had its OVN rows, and the edit has only restored its
// lost record. That does not count as a creation.
func hasAdoptedRows(edited engine.Edited) bool {
	return slices.ContainsFunc(edited.Result.VPCs, func(v api.VPCResult) bool {
		return slices.ContainsFunc(v.Changes, func(c api.ResourceChange) bool {
			return c.Action == api.ActionRepair && c.ID() == edited.Object.Resource.ID()
		})
	})
}

// refreshStatus reads a status that depends on OVN again after a wait. If the read
// fails, the earlier status stays.
func (s *Server) refreshStatus(c *requestContext, o *api.Object) {
	id := o.Resource.ID()
	if !health.ChangesWithPropagation(o.Resource) {
		return
	}

	reader := s.engine.With(engine.Options{SkipAgents: true, SkipQuotas: true})
	current, err := reader.Get(c, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	if err != nil {
		s.log.InfoContext(c, "failed to refresh status after waiting", "request", c.id, "error", err)
		return
	}

	// If another writer has changed the resource during the wait, the response must still show this request's version.
	if len(current) == 1 && model.Version(current[0].Resource) == model.Version(o.Resource) {
		*o = current[0]
	}
}

// executeEdit commits an edit with the caller's permissions and waits for propagation if requested.
func (s *Server) executeEdit(c *requestContext, edit engine.Edit) (engine.Edited, *api.Pending, error) {
	c.recordTarget(edit.ID)
	if isBuiltin(edit.ID) {
		return engine.Edited{}, nil, api.Invalid(diag.Diagnostics{
			model.Placeholder(edit.ID).FieldError("metadata.name", "is built in and cannot be changed", "choose another name")})
	}

	e, err := s.writeEngine(c)
	if err != nil {
		return engine.Edited{}, nil, err
	}
	edit.Bump = c.waitStage().Enabled()
	edited, err := e.Edit(c, edit)
	c.recordResult(&edited.Result)
	if err != nil {
		return edited, nil, withPartialResult(err, &edited.Result)
	}

	if !edit.Bump {
		return edited, nil, nil
	}
	waiting := c.startWaiting()
	pending := s.awaitPropagation(waiting, edited.NBCfg, edited.Result.WaitScope)
	s.refreshStatus(waiting, &edited.Object)
	return edited, pending, nil
}

func isBuiltin(id model.ID) bool { return id.Kind == model.KindACL && model.IsBuiltinACL(id.Name) }
