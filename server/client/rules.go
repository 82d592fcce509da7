package client

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// StoredRule is an ACL rule as stored by the server.
type StoredRule struct {
	model.Rule
	// Created reports whether the request created the rule instead of replacing it.
	Created bool
	// WriteReport is as in [StoredResource].
	api.WriteReport
}

// AddRule adds a rule to an ACL. If rule.Number is zero, the server appends the rule and assigns a
// number. If the number is already in use, the error satisfies [IsAlreadyExists].
//
// AddRule is not idempotent, so it is not retried after a lost response. [Client.PutRule] is.
func (c *Client) AddRule(ctx context.Context, acl model.ID, rule model.Rule, wait api.Wait) (*StoredRule, error) {
	return c.writeRule(ctx, acl, request{method: http.MethodPost, wait: wait, overridable: true}, rule)
}

// PutRule creates or replaces the rule with the number rule.Number.
func (c *Client) PutRule(ctx context.Context, acl model.ID, rule model.Rule, wait api.Wait) (*StoredRule, error) {
	req := request{method: http.MethodPut, path: "/" + strconv.Itoa(rule.Number), wait: wait, idempotent: true, overridable: true}
	return c.writeRule(ctx, acl, req, rule)
}

// DeleteRule deletes the rule with the given number. It returns an [*api.NotFoundError] if
// there is no such rule. After a retry, this can mean that an earlier attempt deleted the rule.
func (c *Client) DeleteRule(ctx context.Context, acl model.ID, number int, wait api.Wait) (*api.Result, error) {
	path, err := rulesPath(acl)
	if err != nil {
		return nil, err
	}
	path += "/" + strconv.Itoa(number)
	return c.sendWrite(ctx, request{method: http.MethodDelete, path: path, wait: wait, idempotent: true, overridable: true})
}

// writeRule sends a rule to req.path, which is relative to the ACL's rule collection.
func (c *Client) writeRule(ctx context.Context, acl model.ID, req request, rule model.Rule) (*StoredRule, error) {
	path, err := rulesPath(acl)
	if err != nil {
		return nil, err
	}
	req.path = path + req.path
	if req.body, err = encodeJSON(rule); err != nil {
		return nil, err
	}

	resp, err := c.send(ctx, req)
	if err != nil {
		return nil, err
	}
	var body api.StoredRule
	if err := decodeJSON(resp, &body); err != nil {
		return nil, err
	}
	return &StoredRule{Rule: body.Rule, Created: resp.header.Get("Location") != "", WriteReport: body.WriteReport}, nil
}

func rulesPath(acl model.ID) (string, error) {
	if acl.Kind != model.KindACL {
		return "", fmt.Errorf("cannot edit rules of %s: not an ACL", acl)
	}
	path, err := resourcePath(acl)
	return path + "/rules", err
}
