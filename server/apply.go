package server

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// addApplyRoutes registers the routes that validate, plan and apply documents.
func (s *Server) addApplyRoutes(routes *router) {
	planParams := []*huma.Param{
		queryParam("prune", "in the VPCs of the documents, delete the resources that this manager's documents listed before "+
			"and now omit, unless another manager's still list them; the manager then lists all resources in the documents", boolSchema()),
		pruneInParam(),
		managerParam(),
		queryParam("createOnly", "fail with 409 if any of the documents' resources exists", boolSchema()),
		queryParam("delete", "resources in the VPCs of the documents to delete in the same transaction, whatever their manager; "+
			"comma-separated, each as KIND/VPC/NAME; those that do not exist are ignored",
			&huma.Schema{Type: huma.TypeString, Examples: []any{"acl/shop/old"}}),
	}
	confirmParam := queryParam("confirmWithin",
		"roll back structural changes unless they are confirmed within this time, 1s to 24h",
		&huma.Schema{Type: huma.TypeString, Pattern: `^[0-9]{1,5}[smh]$`, Examples: []any{"60s"}})
	connectionsParam := queryParam("connections", "add the recorded connections that the changes would deny", boolSchema())
	keepParam := queryParam("keepConnections",
		"fail with 422 if the changes would deny a recorded connection, or if that cannot be verified", boolSchema())
	problems := problemStatuses(bodyProblems(http.StatusNotFound)...)

	routes.add(route{
		method: http.MethodPost, path: "/v1/validate", id: "validate", tag: "apply", analyzes: true,
		summary: "Validate documents on their own and against the stored resources",
		description: "The status is 200 if validation has finished, even if the diagnostics include errors. " +
			"It is 422 if checks were skipped because the documents exceed a limit. " +
			"Also warns about configuration that is valid but probably unintended.",
		params:    []*huma.Param{queryParam("strict", "report lint warnings as errors", boolSchema())},
		body:      documentsBody(),
		responses: responsesWith(schemaOf[api.ValidationBody](routes.doc), http.StatusOK),
		problems:  problemStatuses(bodyProblems()...),
		handle:    s.handleValidate,
	})

	routes.add(route{
		method: http.MethodPost, path: "/v1/plan", id: "plan", tag: "apply", analyzes: true,
		summary:     "Preview the changes that applying documents would make",
		description: "Nothing is stored.",
		params:      slices.Concat(planParams, []*huma.Param{overwriteCorruptParam(), connectionsParam}),
		body:        documentsBody(),
		responses:   responsesWith(schemaOf[api.Plan](routes.doc), http.StatusOK),
		problems:    problems,
		handle:      s.handlePlan,
	})

	routes.add(route{
		method: http.MethodPost, path: "/v1/apply", id: "apply", tag: "apply",
		summary:     "Create or update resources from documents",
		description: "Each VPC is changed in one atomic transaction. On failure, the problem's vpcs field shows which were committed.",
		params:      slices.Concat(planParams, []*huma.Param{yesParam(), confirmParam, keepParam, planDigestParam()}, writeParams()),
		body:        documentsBody(),
		responses:   responsesWith(schemaOf[api.ResultBody](routes.doc), http.StatusOK, http.StatusAccepted),
		problems:    problems,
		handle:      s.handleApply,
	})
}

func pruneInParam() *huma.Param {
	return queryParam("pruneIn", "comma-separated patterns of the VPCs in which the documents are all that this manager has; "+
		"the prune also covers the matching VPCs without documents, if the caller may view them; implies prune",
		&huma.Schema{Type: huma.TypeString, MinLength: new(1), Examples: []any{"shop,shop-*"}})
}

// prunes reports whether the query asks for a prune.
func (c *requestContext) prunes() bool { return c.boolParam("prune") || c.stringParam("pruneIn") != "" }

// parsePruneIn returns the patterns of the parameter pruneIn, if there is one.
func (c *requestContext) parsePruneIn() ([]string, error) {
	if c.stringParam("pruneIn") == "" {
		return nil, nil
	}
	if c.query["prune"] == false {
		return nil, problem.New(problem.Malformed, "query parameter pruneIn cannot be combined with prune=false")
	}

	patterns := strings.Split(c.stringParam("pruneIn"), ",")
	if err := model.CheckPruneIn(patterns); err != nil {
		return nil, problem.New(problem.Malformed, "invalid query parameter pruneIn: %s", err)
	}
	return patterns, nil
}

func yesParam() *huma.Param {
	return queryParam("yes", "approve a prune or a cascading rollback that deletes attachments or floating IPs, or releases public "+
		"addresses, and an apply or a rollback that moves guests, in a VPC with deletionProtection; "+
		"without it, the request fails with 422", boolSchema())
}

func (s *Server) handleValidate(c *requestContext) (*response, error) {
	set, diags, err := c.readDocuments(auth.Viewer)
	if err != nil {
		return nil, err
	}
	if diags, err = s.validateAgainstStore(c, set, diags); err != nil {
		return nil, err
	}
	if diags.HasFatal() { // the diagnostics are not a complete result
		return nil, &api.InvalidError{Diagnostics: diags}
	}

	if !diags.HasErrors() {
		warnings, err := s.engine.Analyzer().Lint(c, set)
		if err != nil {
			return nil, err
		}
		if c.boolParam("strict") {
			warnings = warnings.AsErrors()
		}
		diags = append(diags, warnings...)
		diags.Sort()
	}
	return &response{body: api.ValidationBody{Diagnostics: diags.Limit()}}, nil
}

func (s *Server) handlePlan(c *requestContext) (*response, error) {
	set, diags, err := s.readValidDocuments(c, auth.Viewer)
	if err != nil {
		return nil, err
	}

	e := s.planEngine(c)
	if err := c.parseApplyOptions(&e.ChangeOptions); err != nil {
		return nil, err
	}
	if c.boolParam("connections") {
		e.ConnectionCheck = api.ReportConnections
	}

	p, err := e.Plan(c, set, c.prunes())
	if err != nil {
		return nil, err
	}
	p.Diagnostics = append(diags, p.Diagnostics...)
	return &response{body: p}, nil
}

func (s *Server) handleApply(c *requestContext) (*response, error) {
	if err := c.requireRoleInAnyVPC(auth.Editor); err != nil {
		return nil, err
	}

	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	if err := c.parseApplyOptions(&e.ChangeOptions); err != nil {
		return nil, err
	}
	if c.boolParam("keepConnections") {
		e.ConnectionCheck = api.KeepConnections
	}

	set, diags, err := s.readValidDocuments(c, auth.Editor)
	if err != nil {
		return nil, err
	}

	result, err := e.Apply(c, set, c.prunes(), api.WaitNone)
	if result != nil {
		result.Diagnostics = append(diags, result.Diagnostics...)
	}
	return s.resultResponse(c, result, err)
}

// resultResponse converts the outcome of an engine write to a response. It waits for propagation if requested.
// Handlers therefore pass api.WaitNone to the engine: see wait.go.
func (s *Server) resultResponse(c *requestContext, result *api.Result, err error) (*response, error) {
	c.recordResult(result)
	if err != nil {
		return nil, withPartialResult(err, result)
	}
	pending := s.bumpAndAwait(c, result.WaitScope)
	return &response{status: acceptedIfPending(pending, http.StatusOK), body: api.ResultBody{Result: *result, Pending: pending}}, nil
}

// withPartialResult attaches the committed parts of a failed change to err.
func withPartialResult(err error, result *api.Result) error {
	if result == nil || len(result.VPCs) == 0 {
		return err
	}

	p := problem.FromError(err)
	p.VPCs = result.VPCs
	p.Unconfirmed = result.Unconfirmed
	return errors.Join(p, err) // the client gets p, and the log keeps the cause
}
