package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// History tells of the last changes of a VPC's structure.
func (c *Client) History(ctx context.Context, vpc string) (*api.History, error) {
	h := &api.History{}
	return h, c.about(ctx, vpc, call{method: http.MethodGet, path: "/history", reads: true}, h)
}

// HistoryState are the VPC, tiers, lists and expectations of a VPC as they were
// after the change of a number.
func (c *Client) HistoryState(ctx context.Context, vpc string, number int) ([]*model.Resource, error) {
	var items list
	if err := c.about(ctx, vpc, call{method: http.MethodGet, path: "/history/" + strconv.Itoa(number), reads: true}, &items); err != nil {
		return nil, err
	}
	return items.resources()
}

// PlanRollback is what Rollback would do.
func (c *Client) PlanRollback(ctx context.Context, vpc string, o api.RollbackOptions) (*api.Plan, error) {
	p := &api.Plan{}
	return p, c.about(ctx, vpc, call{method: http.MethodGet, path: "/rollback", query: rollbackQuery(o), reads: true}, p)
}

// Rollback brings a VPC's structure back to what it was. Its attachments stay as
// they are.
func (c *Client) Rollback(ctx context.Context, vpc string, o api.RollbackOptions, wait api.Wait) (*api.Result, error) {
	path, err := pathTo(model.ID{Kind: model.KindVPC, Name: vpc})
	if err != nil {
		return nil, err
	}
	query := rollbackQuery(o)
	if o.Unconfirmed != 0 {
		query.Set("unconfirmed", strconv.Itoa(o.Unconfirmed))
	}
	if o.ConfirmOpens {
		confirmOpens(query, o.Openings)
	}
	c.asManager(query)
	return c.change(ctx, call{method: http.MethodPost, path: path + "/rollback", query: query, wait: wait, breaks: true})
}

func rollbackQuery(o api.RollbackOptions) url.Values {
	query := url.Values{}
	if o.To != 0 {
		query.Set("to", strconv.Itoa(o.To))
	}
	if o.Cascade {
		query.Set("cascade", "true")
	}
	return query
}

// Confirm lets the change of a VPC that waits for its confirmation stand. One
// that comes too late is an *api.ConflictError.
func (c *Client) Confirm(ctx context.Context, vpc string) (*api.Unconfirmed, error) {
	u := &api.Unconfirmed{}
	return u, c.about(ctx, vpc, call{method: http.MethodPost, path: "/confirm"}, u)
}

// about sends a call whose path is below that of a VPC.
func (c *Client) about(ctx context.Context, vpc string, req call, into any) error {
	path, err := pathTo(model.ID{Kind: model.KindVPC, Name: vpc})
	if err != nil {
		return err
	}
	req.path = path + req.path
	a, err := c.do(ctx, req)
	if err != nil {
		return err
	}
	return decode(a, into)
}
