package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// A document is one resource in JSON or YAML. The handlers use this file to read documents from a request:
// one for the routes of a single resource (resource.go), and many for apply.go and the analyses.

// readResource parses the body as the resource with the given ID.
func (c *requestContext) readResource(id model.ID) (*model.Resource, error) {
	data, err := c.readBody(jsonType, yamlType)
	if err != nil {
		return nil, err
	}
	defer c.releaseBody()
	return parseResource(data, id, true)
}

// parseResource parses one document, taking omitted identity fields from id. The kind and VPC must
// match id, and so must the name if matchName is set.
func parseResource(data []byte, id model.ID, matchName bool) (*model.Resource, error) {
	r, diags := manifest.LoadOne(manifest.Input{Data: data}, id)
	if r == nil {
		return nil, loadError(diags)
	}

	var field, inBody, inPath string
	switch {
	case r.Kind != id.Kind:
		field = "kind"
		inBody = string(r.Kind)
		inPath = string(id.Kind)
	case r.Metadata.VPC != id.VPC:
		field = "metadata.vpc"
		inBody = r.Metadata.VPC
		inPath = id.VPC
	case matchName && r.Metadata.Name != id.Name:
		field = "metadata.name"
		inBody = r.Metadata.Name
		inPath = id.Name
	}
	if field != "" {
		diags = diag.Diagnostics{r.FieldError(field, fmt.Sprintf("%q does not match %q in the URL", inBody, inPath), "omit the field")}
	}

	if diags.HasErrors() {
		return nil, loadError(diags)
	}
	return r, nil
}

// loadError converts the loader's diagnostics to an error: 400 for a syntax error, 422 otherwise.
func loadError(diags diag.Diagnostics) error {
	for _, d := range diags {
		if d.Code == diag.CodeSyntax {
			p := problem.New(problem.Malformed, "%s", d.Problem)
			p.Diagnostics = diags
			return p
		}
	}
	return &api.InvalidError{Diagnostics: diags}
}

// readDocuments calls loadDocuments on the request body.
func (c *requestContext) readDocuments(role auth.Role) (*model.Set, diag.Diagnostics, error) {
	data, err := c.readBody(jsonType, yamlType)
	if err != nil {
		return nil, nil, err
	}
	return c.loadDocuments(role, data)
}

// loadDocuments parses documents and checks that the caller has the role for each. If the
// diagnostics include errors, the set may only be used for further validation.
func (c *requestContext) loadDocuments(role auth.Role, data []byte) (*model.Set, diag.Diagnostics, error) {
	set, diags, err := manifest.LoadRequest(c, manifest.Input{Data: data})
	c.releaseBody()
	if err != nil {
		return nil, nil, err
	}
	if diags.HasFatal() {
		return nil, nil, loadError(diags)
	}

	if c.prunes() {
		diags = manifest.RejectEmpty(diags)
		set.AnalyzeWithPrune = true
	}
	if set.PruneIn, err = c.parsePruneIn(); err != nil {
		return nil, nil, err
	}

	for _, r := range set.Resources {
		isShared := r.Kind.Lifecycle() == model.Shared
		if isShared && !c.principal.HasRole(role, model.SharedScope) {
			return nil, nil, problem.New(problem.Forbidden,
				"%s: the role %s is required in all VPCs (remove it from the documents)", r.ID(), auth.Admin)
		}
		if !c.principal.HasRole(role, r.Scope()) {
			return nil, nil, problem.New(problem.Forbidden, "%s: the role %s is required in every VPC of the request", r.ID(), role)
		}
		// A Shared resource is validated against all VPCs, and the diagnostics name them.
		if isShared && !c.principal.HasGlobalRole(role) {
			return nil, nil, problem.New(problem.Forbidden,
				"%s: the role %s is required in all VPCs (remove it from the documents)", r.ID(), role)
		}
	}
	return set, diags, c.checkVPCCount(len(set.VPCs()), maxDocumentVPCs)
}

// validateAgainstStore validates documents against the stored resources and merges the result with
// diags, the loader's diagnostics.
func (s *Server) validateAgainstStore(c *requestContext, set *model.Set, diags diag.Diagnostics) (diag.Diagnostics, error) {
	e := s.engine.With(engine.Options{Authorizer: auth.PreviewAuthorizer{Principal: c.principal}})
	stored, err := e.Validate(c, set)
	if err != nil {
		return nil, err
	}

	// The engine validates against all VPCs. A diagnostic about a VPC that the caller may not view
	// would let a tenant find out which names are in use there.
	stored = slices.DeleteFunc(stored, func(d diag.Diagnostic) bool { return d.RevealedVPC != "" && !c.principal.CanView(d.RevealedVPC) })
	if diags.HasErrors() {
		stored = stored.Errors()
	}

	all := append(diag.Diagnostics{}, append(diags, stored...)...)
	all.Sort()
	return all, nil
}

// readValidDocuments is like readDocuments but fails if the documents have errors.
func (s *Server) readValidDocuments(c *requestContext, role auth.Role) (*model.Set, diag.Diagnostics, error) {
	set, diags, err := c.readDocuments(role)
	if err != nil {
		return nil, nil, err
	}
	return set, diags, s.rejectInvalid(c, set, diags)
}

// rejectInvalid returns an error if the loader's diagnostics include one. It adds the results of
// validating against the store, so that the client sees all errors at once.
func (s *Server) rejectInvalid(c *requestContext, set *model.Set, diags diag.Diagnostics) error {
	if !diags.HasErrors() {
		return nil
	}
	all, err := s.validateAgainstStore(c, set, diags)
	if err != nil {
		return err
	}
	return &api.InvalidError{Diagnostics: all}
}

// analysisPruneParams returns the parameters of the routes that analyze documents as if they were applied.
func analysisPruneParams() []*huma.Param {
	return []*huma.Param{
		queryParam("prune", "evaluate the state after an apply of the documents with prune=true, by the same manager", boolSchema()),
		pruneInParam(),
		managerParam(),
	}
}

// readAnalysisInput authorizes a reach or verify request. For a POST, it returns the documents to
// analyze and their warnings.
func (s *Server) readAnalysisInput(c *requestContext) (*model.Set, diag.Diagnostics, error) {
	vpc := c.stringParam("vpc")
	if c.request.Method != http.MethodPost {
		return nil, nil, c.requireRole(auth.Viewer, vpc)
	}
	// Without the parameter, the analysis covers only the VPCs of the documents.
	if vpc != "" && !c.principal.CanView(vpc) {
		return nil, nil, roleRequired(auth.Viewer, vpc)
	}
	return s.readValidDocuments(c, auth.Viewer)
}

// loadInlineDocuments parses the items field of a request, which the caller must be allowed to
// view. It returns a nil set if there are no items, except that an empty list is valid input for pruneIn.
func (s *Server) loadInlineDocuments(c *requestContext, items json.RawMessage) (*model.Set, diag.Diagnostics, error) {
	isUnusedList := string(items) == "[]" && c.stringParam("pruneIn") == ""
	if len(items) == 0 || string(items) == "null" || isUnusedList {
		return nil, nil, nil
	}

	list, err := encodeUnescaped(map[string]json.RawMessage{"items": items})
	if err != nil {
		return nil, nil, problem.New(problem.Invalid, "invalid items: %s", err)
	}
	set, diags, err := c.loadDocuments(auth.Viewer, list)
	if err != nil {
		return nil, nil, err
	}
	return set, diags, s.rejectInvalid(c, set, diags)
}
