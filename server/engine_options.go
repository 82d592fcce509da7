package server

import (
	"cmp"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// The server has one engine. For each request, a handler gets a copy from this file, with the caller's
// permissions and the options of the query. The query parameters for those options are defined here too.

// previewAnalyzer returns the analyzer for requests that may include documents.
func (s *Server) previewAnalyzer(c *requestContext) *analysis.Analyzer {
	return s.engine.With(s.engineOptions(c, auth.PreviewAuthorizer{Principal: c.principal})).Analyzer()
}

// planEngine returns the engine for plans. A plan fails if the caller could not apply it,
// except that viewers, who can apply nothing, may plan on behalf of others.
func (s *Server) planEngine(c *requestContext) *engine.Engine {
	p := c.principal
	if p.Role == auth.Viewer {
		reviewer := auth.ReviewAuthorizer{PreviewAuthorizer: auth.PreviewAuthorizer{Principal: p}}
		return s.engine.With(s.engineOptions(c, reviewer))
	}
	return s.engine.With(s.engineOptions(c, p))
}

// writeEngine returns the engine for writes, with the caller's permissions and the
// options of the query.
func (s *Server) writeEngine(c *requestContext) (*engine.Engine, error) {
	o := s.engineOptions(c, c.principal)
	o.User = c.principal.Name
	o.Request = c.describeRequest()
	o.DryRun = c.boolParam("dryRun")
	o.Report = c.boolParam("report")
	o.Message = c.stringParam("message")
	o.PlanDigest = c.stringParam("planDigest")
	o.ApprovePrune = c.boolParam("yes")
	if err := api.CheckMessage(o.Message); err != nil {
		return nil, problem.New(problem.Malformed, "invalid query parameter message: %s", err)
	}
	o.AwaitsChassis = c.waitStage() == api.WaitHV

	openings, err := c.parseAllowedOpenings()
	if err != nil {
		return nil, err
	}
	if c.boolParam("keepClosed") || len(openings) > 0 {
		o.Openings = &openings
	}

	o.ConfirmWithin, err = c.parseConfirmWithin()
	return s.engine.With(o), err
}

func (s *Server) engineOptions(c *requestContext, a plan.Authorizer) engine.Options {
	return engine.Options{
		Manager:              cmp.Or(c.stringParam("manager"), s.engine.Manager),
		Authorizer:           a,
		HideHosts:            !c.principal.HasGlobalRole(auth.Viewer),
		MaxPlanSize:          c.planSizeLimit(),
		OverrideExpectations: c.boolParam("overrideExpectations"),
		OverwriteCorrupt:     c.boolParam("overwriteCorrupt"),
	}
}

// listEngine returns an engine that lists only the caller's VPCs. It appends to warnings for each
// corrupt record that it skips and the caller may view.
func (s *Server) listEngine(c *requestContext, warnings *diag.Diagnostics) *engine.Engine {
	return s.engine.With(engine.Options{Authorizer: c.principal, Skipped: func(vpc string, d diag.Diagnostic) {
		if id, _ := model.ParseID(d.Resource); c.principal.CanView(vpc) && c.principal.CanViewResource(model.Placeholder(id)) {
			*warnings = append(*warnings, d)
		}
	}})
}

func managerParam() *huma.Param {
	return queryParam("manager", `name of the tool or person that makes the change (default "server").`+unstable,
		&huma.Schema{Type: huma.TypeString, Pattern: model.ManagerPattern})
}

// writeParams returns the parameters of every route that changes resources.
func writeParams() []*huma.Param {
	message := &huma.Schema{Type: huma.TypeString, MaxLength: new(api.MaxMessageLength)}
	return append(waitParams(),
		dryRunParam(),
		queryParam("report", "respond with the traffic that the change opens and closes; dryRun and keepClosed imply it", boolSchema()),
		queryParam("message", "reason for the change, for the history and the audit trail; one line", message),
		queryParam("overrideExpectations", "proceed even if expectations are violated, and record that in the history", boolSchema()),
		overwriteCorruptParam(),
		queryParam("keepClosed", "reject the change if it opens traffic that allowOpen does not list", boolSchema()),
		queryParam("allowOpen", "traffic that the change may open, one line of a plan per line, "+
			"such as `shop: outside -> web tcp 22 from 192.0.2.0/24`; a line may omit the VPC if the request concerns only one; "+
			"implies keepClosed", stringSchema()))
}

func dryRunParam() *huma.Param {
	return queryParam("dryRun", "authorize, validate and respond as usual, but store nothing and do not wait", boolSchema())
}

func planDigestParam() *huma.Param {
	return queryParam("planDigest", "planDigest of a dry run; fail with 409 if the request would now delete or overwrite something else",
		&huma.Schema{Type: huma.TypeString, Pattern: `^[0-9a-f]{32}$`, Examples: []any{"5d41402abc4b2a76b9719d911017c592"}})
}

func overwriteCorruptParam() *huma.Param {
	return queryParam("overwriteCorrupt", "overwrite or delete a corrupt record instead of failing with 409; "+
		"also required to DELETE an attachment or floating IP whose record is lost", boolSchema())
}

// parseApplyOptions adds the parameters createOnly and delete to o.
func (c *requestContext) parseApplyOptions(o *api.ChangeOptions) error {
	o.CreateOnly = c.boolParam("createOnly")
	if c.stringParam("delete") == "" {
		return nil
	}

	for item := range strings.SplitSeq(c.stringParam("delete"), ",") {
		word, path, _ := strings.Cut(item, "/")
		vpc, name, _ := strings.Cut(path, "/")
		kind, isKnown := model.ParseKind(word)
		id := model.ID{Kind: kind, VPC: vpc, Name: name}
		if !isKnown || vpc == "" || !id.HasValidNames() {
			return problem.New(problem.Malformed, "invalid item %q in query parameter delete: must be KIND/VPC/NAME", diag.Truncate(item))
		}
		o.Delete = append(o.Delete, id)
	}
	return nil
}

// parseAllowedOpenings parses the allowOpen parameter, which has one opening per line.
func (c *requestContext) parseAllowedOpenings() ([]api.Opening, error) {
	var openings []api.Opening
	names := 0
	for line := range strings.Lines(c.stringParam("allowOpen")) {
		if len(openings) == maxOpenings {
			return nil, problem.New(problem.Malformed, "query parameter allowOpen must have at most %d lines", maxOpenings)
		}
		o, err := api.ParseOpening(strings.TrimSpace(line))
		if err != nil {
			return nil, problem.New(problem.Malformed, "invalid query parameter allowOpen: %s", err)
		}

		names += len(o.From) + len(o.To)
		if names > maxOpeningNames {
			return nil, problem.New(problem.Malformed, "query parameter allowOpen must have at most %d sources and destinations", maxOpeningNames)
		}
		openings = append(openings, o)
	}
	return openings, nil
}
