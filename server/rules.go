package server

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/aclrules"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

const rulesPattern = "/v1/vpcs/{vpc}/acls/{name}/rules"

// addRuleRoutes registers the routes that read and write single rules of an ACL.
func (s *Server) addRuleRoutes(routes *router) {
	rule := schemaOf[api.StoredRule](routes.doc)
	result := schemaOf[api.ResultBody](routes.doc)
	body := jsonOrYAML(inputSchemaOf[model.Rule](routes.doc))
	writeProblems := bodyProblems(http.StatusNotFound, http.StatusConflict)

	for _, rt := range []route{
		{
			method: http.MethodGet, path: rulesPattern, id: "listRules", role: auth.Viewer,
			summary:     "List the rules of an ACL",
			description: "The rules are sorted by number.",
			responses:   responsesWith(schemaOf[api.RuleList](routes.doc), http.StatusOK),
			problems:    problemStatuses(http.StatusNotFound, http.StatusConflict),
			handle:      s.listRules,
		}, {
			method: http.MethodGet, path: rulesPattern + "/{number}", id: "getRule", role: auth.Viewer,
			summary:     "Get a rule",
			description: "A rule is identified by its number.",
			responses:   responsesWith(rule, http.StatusOK),
			problems:    problemStatuses(http.StatusNotFound, http.StatusConflict),
			handle:      s.getRule,
		}, {
			method: http.MethodPost, path: rulesPattern, id: "createRule", role: auth.Editor,
			summary:     "Add a rule to an ACL",
			description: "The number defaults to the last rule's number plus 1. Fails with 409 if the number is in use.",
			params:      writeParams(),
			body:        body,
			responses:   responsesWith(rule, http.StatusCreated, http.StatusAccepted),
			headers:     []string{"Location"},
			problems:    problemStatuses(writeProblems...),
			handle:      s.createRule,
		}, {
			method: http.MethodPut, path: rulesPattern + "/{number}", id: "putRule", role: auth.Editor,
			summary:     "Create or replace a rule",
			description: "The body may omit the number. The operation is idempotent.",
			params:      writeParams(),
			body:        body,
			responses:   responsesWith(rule, http.StatusOK, http.StatusCreated, http.StatusAccepted),
			headers:     []string{"Location"},
			problems:    problemStatuses(writeProblems...),
			handle:      s.putRule,
		}, {
			method: http.MethodDelete, path: rulesPattern + "/{number}", id: "deleteRule", role: auth.Editor,
			summary:     "Delete a rule",
			description: "The other rules keep their numbers.",
			params:      writeParams(),
			responses:   responsesWith(result, http.StatusOK, http.StatusAccepted),
			problems:    problemStatuses(http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity),
			handle:      s.deleteRule,
		},
	} {
		rt.tag = "rules"
		routes.add(rt)
	}
}

func aclID(c *requestContext) model.ID {
	return model.ID{Kind: model.KindACL, VPC: c.pathParam("vpc"), Name: c.pathParam("name")}
}

// parseRuleNumber returns the rule number in the path. It accepts only the canonical decimal form.
func parseRuleNumber(c *requestContext) (int, error) {
	text := c.pathParam("number")
	number, err := strconv.Atoi(text)
	if err != nil || strconv.Itoa(number) != text || number < 1 || number > math.MaxInt32 {
		return 0, problem.New(problem.NotFound, "invalid rule number %q", text)
	}
	return number, nil
}

func ruleNotFound(id model.ID, number int) *api.Problem {
	return problem.New(problem.NotFound, "rule %d not found in %s", number, id)
}

// loadRules returns the rules of the ACL in the path.
func (s *Server) loadRules(c *requestContext) ([]model.Rule, error) {
	acl, err := s.loadObject(c, aclID(c))
	if err != nil {
		return nil, err
	}
	return aclrules.Of(acl.Resource), nil
}

func (s *Server) listRules(c *requestContext) (*response, error) {
	rules, err := s.loadRules(c)
	if err != nil {
		return nil, err
	}
	return &response{body: api.RuleList{Items: rules}}, nil
}

func (s *Server) getRule(c *requestContext) (*response, error) {
	number, err := parseRuleNumber(c)
	if err != nil {
		return nil, err
	}
	rules, err := s.loadRules(c)
	if err != nil {
		return nil, err
	}

	i, exists := model.FindRule(rules, number)
	if !exists {
		return nil, ruleNotFound(aclID(c), number)
	}
	return &response{body: api.StoredRule{Rule: rules[i]}}, nil
}

// readRule parses the body as a rule. If number is not zero, the body must have that number or
// none.
func (c *requestContext) readRule(number int) (*model.Rule, error) {
	data, err := c.readBody(jsonType, yamlType)
	if err != nil {
		return nil, err
	}
	rule, diags := manifest.LoadRule(manifest.Input{Data: data}, aclID(c))
	if diags.HasErrors() {
		return nil, loadError(diags)
	}

	if number != 0 && rule.Number != 0 && rule.Number != number {
		return nil, problem.New(problem.Invalid, "number %d does not match %d in the URL (omit the field)", rule.Number, number)
	}
	rule.Number = cmp.Or(rule.Number, number)
	return rule, nil
}

func (s *Server) createRule(c *requestContext) (*response, error) {
	requested, err := c.readRule(0)
	if err != nil {
		return nil, err
	}
	if c.request.Header.Get(api.HeaderIdempotencyKey) != "" && requested.Number == 0 {
		return nil, problem.New(problem.Malformed,
			"%s is not supported for rules (set a rule number to make retries safe)", api.HeaderIdempotencyKey)
	}

	// The rule's number and index depend on the stored ACL, so they are known only inside the edit.
	var rule model.Rule
	index := 0
	edited, pending, err := s.editRules(c, func(acl *model.Resource) (changed *model.Resource, err error) {
		if changed, index, err = aclrules.Add(acl, *requested); err == nil {
			rule = aclrules.Of(changed)[index]
		}
		return changed, err
	})
	if err != nil {
		return nil, relativeToRule(err, index)
	}
	return c.ruleResponse(&rule, http.StatusCreated, newWriteReport(edited, pending)), nil
}

func (s *Server) putRule(c *requestContext) (*response, error) {
	number, err := parseRuleNumber(c)
	if err != nil {
		return nil, err
	}
	rule, err := c.readRule(number)
	if err != nil {
		return nil, err
	}

	// The edit may run several times. Its last run decides the status.
	status := http.StatusOK
	index := 0
	edited, pending, err := s.editRules(c, func(acl *model.Resource) (changed *model.Resource, err error) {
		status = http.StatusCreated
		if _, exists := model.FindRule(aclrules.Of(acl), number); exists {
			status = http.StatusOK
		}
		changed, index, err = aclrules.Put(acl, *rule)
		return changed, err
	})
	if err != nil {
		return nil, relativeToRule(err, index)
	}
	return c.ruleResponse(rule, status, newWriteReport(edited, pending)), nil
}

// relativeToRule strips "spec.rules[index]." from the fields in validation errors, because the
// client sent only the rule.
func relativeToRule(err error, index int) error {
	var invalid *api.InvalidError
	if !errors.As(err, &invalid) || errors.As(err, new(*api.Problem)) {
		return err
	}

	diags := slices.Clone(invalid.Diagnostics)
	for i := range diags {
		diags[i].Field = strings.TrimPrefix(diags[i].Field, fmt.Sprintf("spec.rules[%d].", index))
	}
	return &api.InvalidError{Diagnostics: diags}
}

func (c *requestContext) ruleResponse(r *model.Rule, status int, report api.WriteReport) *response {
	resp := &response{status: acceptedIfPending(report.Pending, status), body: api.StoredRule{Rule: *r, WriteReport: report}}
	if status == http.StatusCreated {
		resp.header = map[string]string{"Location": resourcePath(aclID(c)) + "/rules/" + strconv.Itoa(r.Number)}
	}
	return resp
}

func (s *Server) deleteRule(c *requestContext) (*response, error) {
	number, err := parseRuleNumber(c)
	if err != nil {
		return nil, err
	}
	edited, pending, err := s.editRules(c, func(acl *model.Resource) (*model.Resource, error) { return aclrules.Remove(acl, number) })
	if err != nil {
		return nil, err
	}
	return &response{status: acceptedIfPending(pending, http.StatusOK), body: api.ResultBody{Result: edited.Result, Pending: pending}}, nil
}

// editRules applies change to the ACL in the path. change is called again if the edit is retried.
func (s *Server) editRules(c *requestContext, change func(*model.Resource) (*model.Resource, error)) (engine.Edited, *api.Pending, error) {
	id := aclID(c)
	for _, name := range []string{"If-Match", "If-None-Match"} {
		if c.request.Header.Get(name) != "" {
			return engine.Edited{}, nil, problem.New(problem.Malformed,
				"%s is not supported for rules (remove it, or PUT the whole ACL)", name)
		}
	}

	return s.executeEdit(c, engine.Edit{ID: id, SkipRepair: true, Change: func(current *model.Resource) (*model.Resource, error) {
		if current == nil {
			return nil, &api.NotFoundError{ID: id}
		}

		changed, err := change(current)
		switch {
		case errors.Is(err, aclrules.ErrExists):
			err = problem.New(problem.Exists, "%s", err)
		case errors.Is(err, aclrules.ErrNotFound):
			err = problem.New(problem.NotFound, "%s", err)
		case errors.Is(err, aclrules.ErrExhausted):
			err = problem.New(problem.Invalid, "%s", err)
		}
		return changed, err
	}})
}
