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

// This file has what the methods that write have in common: their options, and the wait for a committed change
// to propagate to the southbound database or the hypervisors. If the server's own wait times out, its response
// has an api.Pending, and the client continues to wait with further requests.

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
	if c.change.Report {
		query.Set("report", "true")
	}
	if c.change.Message != "" {
		query.Set("message", c.change.Message)
	}
	if c.change.Openings != nil {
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
func (c *Client) waitForPropagation(ctx context.Context, wait api.Wait, p *api.Pending) error {
	if err := c.pollPropagation(ctx, wait, p); err != nil {
		// This is the engine's wording, so that the CLI prints the same message with and without a server.
		return fmt.Errorf("the change is in the northbound database, but waiting for %s failed: %w", wait, err)
	}
	return nil
}

// waitForEarlierChanges is waitForPropagation for a caller that has changed nothing.
func (c *Client) waitForEarlierChanges(ctx context.Context, wait api.Wait) error {
	pending, err := c.sendEmptyWrite(ctx, wait, nil)
	if err == nil {
		err = c.pollPropagation(ctx, wait, pending)
	}
	if err != nil {
		return fmt.Errorf("waiting for %s failed: %w", wait, err)
	}
	return nil
}

// sendEmptyWrite applies an empty set, because only a write can wait for propagation.
func (c *Client) sendEmptyWrite(ctx context.Context, wait api.Wait, query url.Values) (*api.Pending, error) {
	body, err := encodeSet(&model.Set{})
	if err != nil {
		return nil, err
	}

	var r api.ResultBody
	req := request{method: http.MethodPost, path: "/v1/apply", query: query, body: body, wait: wait, readOnly: true}
	if err := c.sendAndDecode(ctx, req, &r); err != nil {
		return nil, err
	}
	return r.Pending, nil
}

// pollPropagation sends empty writes until p has propagated, because the server limits the wait per request.
func (c *Client) pollPropagation(ctx context.Context, wait api.Wait, p *api.Pending) error {
	for p != nil {
		if waitTimeout(ctx) < minWait || !waitToRetry(ctx, c.retryDelay) {
			return fmt.Errorf("%s: %w", p, context.DeadlineExceeded)
		}

		// A selective wait concerns only some chassis, but an empty write would wait for all. So name the chassis
		// that are still behind. If there are none, only the southbound database is left to wait for.
		stage := wait
		var query url.Values
		if p.Selective && len(p.Chassis) > 0 {
			query = url.Values{"waitChassis": {strings.Join(p.Chassis, ",")}}
		} else if p.Selective {
			stage = api.WaitSB
		}

		latest, err := c.sendEmptyWrite(ctx, stage, query)
		if err != nil {
			return err
		}
		if latest == nil {
			return nil
		}

		// Each poll increments nb_cfg, and a short one can end before ovn-northd has seen that. If ovn-northd
		// had already processed the real change, keep the earlier report, which does not blame it.
		blamesNorthdForPoll := latest.Northd && !p.Northd
		if latest.For == wait && !blamesNorthdForPoll {
			p = latest
		}
	}
	return nil
}
