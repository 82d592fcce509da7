package server

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// collection provides the REST paths of a kind.
type collection struct{ model.KindInfo }

func collectionOf(kind model.Kind) collection {
	info, _ := kind.Info()
	return collection{info}
}

// pattern is the route of a collection.
func (c collection) pattern() string {
	if c.Global {
		return "/v1/" + c.Path
	}
	return "/v1/vpcs/{vpc}/" + c.Path
}

// one is the route of a single resource.
func (c collection) one() string {
	if c.Kind == model.KindVPC {
		return c.pattern() + "/{vpc}"
	}
	return c.pattern() + "/{name}"
}

// location is the path of a resource.
func location(id model.ID) string {
	c := collectionOf(id.Kind)
	if c.Global {
		return "/v1/" + c.Path + "/" + id.Name
	}
	return "/v1/vpcs/" + id.VPC + "/" + c.Path + "/" + id.Name
}

// id is the resource that a call to a route of the collection is about, without
// a name where the route has none.
func (c collection) id(x *exchange) model.ID {
	if c.Kind == model.KindVPC {
		return model.ID{Kind: c.Kind, Name: x.path("vpc")}
	}
	return model.ID{Kind: c.Kind, VPC: x.path("vpc"), Name: x.path("name")}
}

// resourceBody is a resource as it is answered.
type resourceBody struct {
	model.Document
	Pending *api.Pending `json:"pending,omitempty"`
}

// resultBody is what was done, as it is answered.
type resultBody struct {
	api.Result
	Pending *api.Pending `json:"pending,omitempty"`
}

// resourceRoutes are those of a kind.
func (s *Server) resourceRoutes(rs *routes, col collection) {
	documents := map[string]*huma.Schema{jsonType: kindSchema(col.Kind), yamlType: kindSchema(col.Kind)}
	patch := &huma.Schema{Type: huma.TypeObject, Description: "a JSON merge patch (RFC 7396) of the resource: metadata.labels, metadata.description, metadata.annotations and spec"}
	found := map[int]*huma.Schema{http.StatusOK: kindSchema(col.Kind)}
	changed := map[int]*huma.Schema{http.StatusOK: kindSchema(col.Kind), http.StatusAccepted: kindSchema(col.Kind)}
	put := map[int]*huma.Schema{http.StatusOK: kindSchema(col.Kind), http.StatusCreated: kindSchema(col.Kind), http.StatusAccepted: kindSchema(col.Kind)}
	result := schemaOf[resultBody](rs.doc)
	name, kind := col.Path, string(col.Kind)
	clash := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	rs.add(route{method: http.MethodGet, path: col.one(), id: "get-" + name, tag: name, summary: "Read one " + kind, role: Viewer,
		responses: found, headers: []string{"ETag"}, problems: problemStatuses(http.StatusNotFound, http.StatusConflict),
		handle: func(c *exchange) (*answer, error) { return s.get(c, col) }})
	rs.add(route{method: http.MethodPut, path: col.one(), id: "put-" + name, tag: name, summary: "Create or replace one " + kind, role: Editor,
		description: "What the path says may be left out of the document. The same again changes nothing.",
		params:      slices.Concat(matchParams(), []*huma.Param{header("If-None-Match", "*: 412 if the resource is there")}, gateParams(), waitParams()),
		body:        documents, responses: put, headers: []string{"ETag", "Location"}, problems: problemStatuses(bodyProblems(clash...)...),
		handle: func(c *exchange) (*answer, error) { return s.put(c, col) }})
	rs.add(route{method: http.MethodPatch, path: col.one(), id: "patch-" + name, tag: name, summary: "Change parts of one " + kind, role: Editor,
		params: slices.Concat(matchParams(), gateParams(), waitParams()), body: map[string]*huma.Schema{mergePatchType: patch, jsonType: patch},
		responses: changed, headers: []string{"ETag"}, problems: problemStatuses(bodyProblems(clash...)...),
		handle: func(c *exchange) (*answer, error) { return s.patch(c, col) }})
	rs.add(route{method: http.MethodDelete, path: col.one(), id: "delete-" + name, tag: name, summary: "Delete one " + kind, role: Editor,
		params:    slices.Concat(matchParams(), []*huma.Param{query("cascade", "delete its users too", flag())}, breakParams(), waitParams()),
		responses: map[int]*huma.Schema{http.StatusOK: result, http.StatusAccepted: result},
		problems:  problemStatuses(append(clash, http.StatusUnprocessableEntity)...),
		handle:    func(c *exchange) (*answer, error) { return s.remove(c, col) }})
	s.createRoute(rs, col)
}

// get answers with one resource.
func (s *Server) get(c *exchange, col collection) (*answer, error) {
	id := col.id(c)
	found, err := s.engine.Get(c, api.Filter{Kind: id.Kind, VPC: c.path("vpc"), Name: id.Name})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, &api.NotFoundError{ID: id}
	}
	return s.resource(c, found[0], http.StatusOK, nil), nil
}

// shown is a resource as somebody may see it: of the VPCs that use an offering
// those alone that they may view.
func shown(who Principal, o *api.Object) model.Document {
	status := o.Status
	if offering, ok := status.(*model.OfferingStatus); ok {
		users := slices.DeleteFunc(slices.Clone(offering.UsedBy), func(vpc string) bool { return !who.may(Viewer, vpc) })
		status = &model.OfferingStatus{UsedBy: users}
	}
	return model.Envelope(o.Resource, status)
}

// resource is the answer that shows a resource.
func (s *Server) resource(c *exchange, o api.Object, status int, pending *api.Pending) *answer {
	return &answer{status: statusOf(pending, status), header: map[string]string{"ETag": `"` + model.Version(o.Resource) + `"`},
		body: resourceBody{shown(principalOf(c), &o), pending}}
}

// put creates or replaces a resource.
func (s *Server) put(c *exchange, col collection) (*answer, error) {
	id := col.id(c)
	conditions, err := preconditionsOf(c.request.Header)
	if err != nil {
		return nil, err
	}
	r, err := c.document(id)
	if err != nil {
		return nil, err
	}
	return s.write(c, engine.Edit{ID: id, Change: func(now *model.Resource) (*model.Resource, error) {
		if err := conditions.check(now); err != nil {
			return nil, err
		}
		return r, nil
	}})
}

// write carries out an edit that leaves a resource, and answers with it.
func (s *Server) write(c *exchange, e engine.Edit) (*answer, error) {
	edited, pending, err := s.edit(c, e)
	if err != nil {
		return nil, err
	}
	if edited.Existed || hasAdoptedRows(edited) {
		return s.resource(c, edited.Object, http.StatusOK, pending), nil
	}
	a := s.resource(c, edited.Object, http.StatusCreated, pending)
	a.header["Location"] = location(e.ID)
	return a, nil
}

// hasAdoptedRows reports whether an edit restored the lost record of existing rows.
func hasAdoptedRows(edited engine.Edited) bool {
	return slices.ContainsFunc(edited.Result.VPCs, func(v api.VPCResult) bool {
		return slices.ContainsFunc(v.Changes, func(c api.ResourceChange) bool {
			return c.Action == api.ActionRepair && c.ID() == edited.Object.Resource.ID()
		})
	})
}

// refreshStatus reads a Runtime resource's status again after a wait. If the read
// fails, the earlier status stays.
func (s *Server) refreshStatus(c *exchange, o *api.Object) {
	id := o.Resource.ID()
	if id.Kind.Lifecycle() != model.Runtime {
		return
	}
	now, err := s.engine.Get(c, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	if err != nil {
		s.log.InfoContext(c, "the status is that of before the wait", "request", c.id, "error", err)
		return
	}
	if len(now) == 1 && model.Version(now[0].Resource) == model.Version(o.Resource) {
		*o = now[0]
	}
}

// edit executes an edit for the caller, and waits as long as the request asks.
func (s *Server) edit(c *exchange, edit engine.Edit) (engine.Edited, *api.Pending, error) {
	if isBuiltin(edit.ID) {
		return engine.Edited{}, nil, api.Invalid(model.Diagnostics{
			model.Placeholder(edit.ID).Fault("metadata.name", "is built in and can't be changed", "choose another name")})
	}
	e, err := s.writeEngine(c)
	if err != nil {
		return engine.Edited{}, nil, err
	}
	edit.Bump = c.wait().Enabled()
	edited, err := e.Edit(c, edit)
	if err != nil {
		return edited, nil, withResult(err, &edited.Result)
	}
	pending := s.await(c, edited.NBCfg)
	if edit.Bump {
		s.refreshStatus(c, &edited.Object)
	}
	return edited, pending, nil
}

func isBuiltin(id model.ID) bool { return id.Kind == model.KindACL && model.BuiltinName(id.Name) }

// remove deletes a resource.
func (s *Server) remove(c *exchange, col collection) (*answer, error) {
	id := col.id(c)
	conditions, err := preconditionsOf(c.request.Header)
	if err != nil {
		return nil, err
	}
	edited, pending, err := s.edit(c, engine.Edit{ID: id, Cascade: c.flag("cascade"), Change: func(now *model.Resource) (*model.Resource, error) {
		if err := conditions.check(now); err != nil {
			return nil, err
		}
		if now == nil {
			return nil, &api.NotFoundError{ID: id}
		}
		return nil, nil
	}})
	// Finding the rows of a lost record takes table scans. Repeated deletions of
	// Runtime resources are routine, so they scan only on request.
	if is[*api.NotFoundError](err) && (col.Lifecycle != model.Runtime || c.flag("repair")) {
		return s.deleteResources(c, id)
	}
	if err != nil {
		return nil, err
	}
	return &answer{status: statusOf(pending, http.StatusOK), body: resultBody{edited.Result, pending}}, nil
}

// deleteResources also deletes resources whose record is lost or corrupt.
func (s *Server) deleteResources(c *exchange, ids ...model.ID) (*answer, error) {
	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	result, err := e.Delete(c, ids, c.flag("cascade"), api.WaitNone)
	return s.result(c, result, err)
}

// document reads the body as the resource that the path names.
func (c *exchange) document(id model.ID) (*model.Resource, error) {
	data, _, err := c.body(jsonType, yamlType)
	if err != nil {
		return nil, err
	}
	return parse(data, id, true)
}

// parse reads one document, which has to be of this kind and VPC and, if that is
// fixed, have this name.
func parse(data []byte, id model.ID, fixed bool) (*model.Resource, error) {
	r, found := model.LoadOne(model.Input{Data: data}, id)
	if r == nil {
		return nil, unread(found)
	}
	field, given, known := "", "", ""
	switch {
	case r.Kind != id.Kind:
		field, given, known = "kind", string(r.Kind), string(id.Kind)
	case r.Metadata.VPC != id.VPC:
		field, given, known = "metadata.vpc", r.Metadata.VPC, id.VPC
	case fixed && r.Metadata.Name != id.Name:
		field, given, known = "metadata.name", r.Metadata.Name, id.Name
	}
	if field != "" {
		found = model.Diagnostics{r.Fault(field, fmt.Sprintf("is %q, and %q in the path", given, known), "leave it out")}
	}
	if found.HasErrors() {
		return nil, unread(found)
	}
	return r, nil
}

// unread is the error for documents with faults: a text that is no YAML at all
// is malformed, all else is invalid.
func unread(found model.Diagnostics) error {
	for _, d := range found {
		if d.Code == model.CodeSyntax {
			p := newProblem(slugMalformed, "%s", d.Problem)
			p.Diagnostics = found
			return p
		}
	}
	return &api.InvalidError{Diagnostics: found}
}
