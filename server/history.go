package server

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// addHistoryRoutes registers the routes for revisions, rollback and confirmation.
func (s *Server) addHistoryRoutes(routes *router) {
	result := schemaOf[api.ResultBody](routes.doc)
	revisionParam := func(name, doc string) *huma.Param {
		return queryParam(name, doc, &huma.Schema{Type: huma.TypeInteger, Minimum: new(1.0)})
	}
	rollbackParams := []*huma.Param{
		revisionParam("to", "revision to restore (default: the revision before the latest change)"),
		queryParam("cascade", "also delete the attachments and floating IPs that depend on a resource that the rollback removes", boolSchema()),
	}
	preconditions := []*huma.Param{
		revisionParam("unconfirmed", "fail with 409 unless this revision is awaiting confirmation"), planDigestParam()}
	problems := problemStatuses(http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity)

	for _, rt := range []route{
		{
			method: http.MethodGet, path: "/v1/vpcs/{vpc}/history", id: "getHistory", role: auth.Viewer,
			summary:     "List the recent revisions of a VPC",
			description: "Revisions cover the VPC and its resources, except attachments and floating IPs.",
			responses:   responsesWith(schemaOf[api.History](routes.doc), http.StatusOK),
			problems:    problemStatuses(http.StatusNotFound),
			handle:      s.getHistory,
		}, {
			method: http.MethodGet, path: "/v1/vpcs/{vpc}/history/{number}", id: "getRevision", role: auth.Viewer,
			summary:     "Get the documents of a revision",
			description: "The YAML response is a multi-document stream. Fails with 404 if the revision is unknown or no longer retained.",
			responses:   responsesWith(listSchema(schemaRef("ResourceWatched")), http.StatusOK),
			problems:    problemStatuses(http.StatusNotFound),
			handle:      s.getRevision,
		}, {
			method: http.MethodGet, path: "/v1/vpcs/{vpc}/rollback", id: "planRollback", role: auth.Viewer, analyzes: true,
			summary:     "Preview a rollback",
			description: "Nothing is stored.",
			params:      rollbackParams,
			responses:   responsesWith(schemaOf[api.Plan](routes.doc), http.StatusOK),
			problems:    problems,
			handle:      s.planRollback,
		}, {
			method: http.MethodPost, path: "/v1/vpcs/{vpc}/rollback", id: "rollback", role: auth.Editor,
			summary:     "Roll a VPC back to an earlier revision",
			description: "Attachments and floating IPs are not rolled back, except for a revision's moves. A pending confirmation is canceled.",
			params:      slices.Concat(rollbackParams, preconditions, []*huma.Param{managerParam(), yesParam()}, writeParams()),
			responses:   responsesWith(result, http.StatusOK, http.StatusAccepted),
			problems:    problems,
			handle:      s.handleRollback,
		}, {
			method: http.MethodPost, path: "/v1/vpcs/{vpc}/confirm", id: "confirm", role: auth.Editor,
			summary: "Confirm the pending change",
			description: "Fails with 409 if no change is pending or the deadline has passed. " +
				"An expired change is rolled back; if that fails, it is confirmed.",
			params:    []*huma.Param{dryRunParam()},
			responses: responsesWith(schemaOf[api.Unconfirmed](routes.doc), http.StatusOK),
			problems:  problems,
			handle:    s.handleConfirm,
		},
	} {
		rt.tag = "history"
		routes.add(rt)
	}
}

func (s *Server) getHistory(c *requestContext) (*response, error) {
	h, err := s.engine.History(c, c.pathParam("vpc"))
	if err != nil {
		return nil, err
	}
	return &response{body: h}, nil
}

func (s *Server) getRevision(c *requestContext) (*response, error) {
	number, err := strconv.Atoi(c.pathParam("number"))
	if err != nil {
		return nil, problem.New(problem.NotFound, "invalid revision number %q", c.pathParam("number"))
	}

	state, err := s.engine.HistoryState(c, c.pathParam("vpc"), number)
	var invalid *api.InvalidError
	if errors.As(err, &invalid) {
		// The number is a part of the path, so an unknown revision is a 404 instead of a 422.
		p := problem.New(problem.NotFound, "%s", invalid)
		p.Diagnostics = invalid.Diagnostics
		return nil, p
	}
	if err != nil {
		return nil, err
	}

	list := api.ResourceList{Items: []model.Document{}}
	for _, r := range state {
		list.Items = append(list.Items, model.NewDocument(r))
	}
	return &response{body: list, yamlDocuments: list.Items}, nil
}

func (s *Server) planRollback(c *requestContext) (*response, error) {
	o := api.RollbackOptions{To: c.intParam("to"), Cascade: c.boolParam("cascade")}
	p, err := s.planEngine(c).PlanRollback(c, c.pathParam("vpc"), o)
	if err != nil {
		return nil, err
	}
	return &response{body: p}, nil
}

func (s *Server) handleRollback(c *requestContext) (*response, error) {
	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	o := api.RollbackOptions{To: c.intParam("to"), Cascade: c.boolParam("cascade"), Unconfirmed: c.intParam("unconfirmed")}
	result, err := e.Rollback(c, c.pathParam("vpc"), o, api.WaitNone)
	return s.resultResponse(c, result, err)
}

func (s *Server) handleConfirm(c *requestContext) (*response, error) {
	e, err := s.writeEngine(c)
	if err != nil {
		return nil, err
	}
	confirmed, err := e.Confirm(c, c.pathParam("vpc"))
	if err != nil {
		return nil, err
	}

	// A confirmation commits a transaction, but changes no resource.
	c.recordResult(&api.Result{VPCs: []api.VPCResult{{VPC: c.pathParam("vpc"), Committed: 1}}})
	return &response{body: confirmed}, nil
}

// parseConfirmWithin returns the confirmation timeout, or 0 if the request has none.
func (c *requestContext) parseConfirmWithin() (time.Duration, error) {
	text := c.stringParam("confirmWithin")
	if text == "" {
		return 0, nil
	}

	within, err := time.ParseDuration(text)
	if err != nil || within < api.MinConfirm || within > api.MaxConfirm {
		return 0, problem.New(problem.Malformed, "invalid confirmWithin %q: must be between %s and %s",
			text, api.MinConfirm, api.MaxConfirm)
	}
	return within, nil
}
