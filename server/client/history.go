package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// History returns the recent changes of a VPC's structure, newest first. The structure does not
// include attachments and floating IPs.
func (c *Client) History(ctx context.Context, vpc string) (*api.History, error) {
	h := &api.History{}
	return h, c.sendToVPC(ctx, vpc, request{method: http.MethodGet, path: "/history", readOnly: true}, h)
}

// HistoryState returns the resources that made up a VPC's structure after the change with the given
// number. It returns an [*api.InvalidError] if the history does not have that change.
func (c *Client) HistoryState(ctx context.Context, vpc string, number int) ([]*model.Resource, error) {
	var page api.ResourceList
	req := request{method: http.MethodGet, path: "/history/" + strconv.Itoa(number), readOnly: true}
	if err := c.sendToVPC(ctx, vpc, req, &page); err != nil {
		return nil, err
	}
	return resourcesOf(c.toObjects(page)), nil
}

// PlanRollback returns the changes that [Client.Rollback] would make, without making them.
func (c *Client) PlanRollback(ctx context.Context, vpc string, opts api.RollbackOptions) (*api.Plan, error) {
	p := &api.Plan{}
	return p, c.sendToVPC(ctx, vpc, request{method: http.MethodGet, path: "/rollback", query: rollbackQuery(opts), readOnly: true}, p)
}

// Rollback restores an earlier state of a VPC's structure. Attachments and floating IPs are not rolled back,
// except that the guests which the undone revisions have moved return.
// In a VPC with deletion protection, a cascade or a move may need [api.ChangeOptions].ApprovePrune.
func (c *Client) Rollback(ctx context.Context, vpc string, opts api.RollbackOptions, wait api.Wait) (*api.Result, error) {
	path, err := resourcePathOrNotFound(model.VPCID(vpc))
	if err != nil {
		return nil, err
	}

	query := rollbackQuery(opts)
	if opts.Unconfirmed != 0 {
		query.Set("unconfirmed", strconv.Itoa(opts.Unconfirmed))
	}
	if c.change.ApprovePrune {
		query.Set("yes", "true")
	}
	c.setManager(query)
	return c.sendWrite(ctx, request{method: http.MethodPost, path: path + "/rollback", query: query, wait: wait, overridable: true})
}

func rollbackQuery(opts api.RollbackOptions) url.Values {
	query := url.Values{}
	if opts.To != 0 {
		query.Set("to", strconv.Itoa(opts.To))
	}
	if opts.Cascade {
		query.Set("cascade", "true")
	}
	return query
}

// Confirm makes a VPC's unconfirmed change permanent and returns it; see Options.ConfirmWithin. It
// returns an [*api.ConflictError] if there is no such change or if the deadline has passed.
func (c *Client) Confirm(ctx context.Context, vpc string) (*api.Unconfirmed, error) {
	u := &api.Unconfirmed{}
	return u, c.sendToVPC(ctx, vpc, request{method: http.MethodPost, path: "/confirm"}, u)
}

// sendToVPC is like sendAndDecode for a path relative to a VPC.
func (c *Client) sendToVPC(ctx context.Context, vpc string, req request, into any) error {
	path, err := resourcePathOrNotFound(model.VPCID(vpc))
	if err != nil {
		return err
	}
	req.path = path + req.path
	return c.sendAndDecode(ctx, req, into)
}
