package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// setChangeOptions adds the query parameters of a write.
func (c *Client) setChangeOptions(query url.Values, req request) {
	if req.readOnly {
		return
	}
	if c.change.DryRun {
		query.Set("dryRun", "true")
	}
	if c.change.PlanDigest != "" {
		query.Set("planDigest", c.change.PlanDigest)
	}
	if !req.overridable {
		return
	}
	if c.options.OverrideExpectations {
		query.Set("overrideExpectations", "true")
	}
	if c.change.Message != "" {
		query.Set("message", c.change.Message)
	}
	if c.change.Openings != nil && !req.opensNothing {
		setAllowedOpenings(query, *c.change.Openings)
	}
}

// sendWrite sends a write and waits for its propagation. The result is never nil.
func (c *Client) sendWrite(ctx context.Context, req request) (*api.Result, error) {
	var r api.ResultBody
	resp, err := c.send(ctx, req)
	switch {
	case err == nil:
		if err = decodeJSON(resp, &r); err == nil {
			err = c.waitForPropagation(ctx, req.wait, r.Pending)
		}
	case resp != nil:
		// An error response lists the committed transactions in the same field as a result. Its
		// diagnostics are already in err.
		if decodeJSON(resp, &r) != nil {
			r.Result = api.Result{}
		}
		r.Diagnostics = nil
	}
	if r.VPCs == nil {
		r.VPCs = []api.VPCResult{}
	}
	return &r.Result, err
}

// waitForPropagation waits until a pending change has propagated or the context is about to expire.
// The server limits the wait per request, so the client polls by applying an empty set.
func (c *Client) waitForPropagation(ctx context.Context, wait api.Wait, p *api.Pending) error {
	for p != nil {
		if waitTimeout(ctx) < minWait || !sleepContext(ctx, c.retryDelay) {
			return propagationError(wait, fmt.Errorf("%s: %w", p, context.DeadlineExceeded))
		}
		body, err := encodeSet(&model.Set{})
		if err != nil {
			return err
		}
		req := request{method: http.MethodPost, path: "/v1/apply", body: body, wait: wait, readOnly: true}
		if p.Selective && len(p.Chassis) > 0 { // an empty set would concern all chassis
			req.query = url.Values{"waitChassis": {strings.Join(p.Chassis, ",")}}
		} else if p.Selective {
			req.wait = api.WaitSB
		}
		resp, err := c.send(ctx, req)
		if err != nil {
			return propagationError(wait, err)
		}
		var r api.ResultBody
		if err := decodeJSON(resp, &r); err != nil {
			return err
		}
		if r.Pending == nil {
			return nil
		}
		if r.Pending.For == wait && (p.Northd || !r.Pending.Northd) { // a short poll must not blame ovn-northd for its own increment
			p = r.Pending
		}
	}
	return nil
}

// propagationError uses the engine's wording, so that the CLI prints the same message with and
// without a server.
func propagationError(wait api.Wait, err error) error {
	return fmt.Errorf("the change is in the northbound database, but waiting for %s failed: %w", wait, err)
}
