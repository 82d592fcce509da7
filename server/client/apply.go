package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Plan returns the changes that [Client.Apply] would make, without making them.
func (c *Client) Plan(ctx context.Context, set *model.Set, prune bool) (*api.Plan, error) {
	body, err := encodeSet(set)
	if err != nil {
		return nil, err
	}
	query := c.applyQuery(set, prune)
	if c.change.ConnectionCheck != api.IgnoreConnections {
		query.Set("connections", "true")
	}

	p := &api.Plan{}
	req := request{method: http.MethodPost, path: "/v1/plan", query: query, body: body, readOnly: true}
	if err := c.sendAndDecode(ctx, req, p); err != nil {
		return nil, locateError(set, err)
	}

	p.Diagnostics = locateDiagnostics(set, p.Diagnostics)
	for _, part := range p.VPCs {
		locateImpacts(set, part.Impacts())
	}
	return p, nil
}

// Apply creates or updates the resources of a set. With prune, it also deletes resources in the
// set's VPCs that the set lacks, if the sets of this manager have listed them and no other manager lists them.
// In a VPC with deletion protection, that or the move of a guest may need [api.ChangeOptions].ApprovePrune.
//
// [model.Set].PruneIn extends the prune to other VPCs. Without it, the prune of a named manager
// is rejected if that manager lists resources in a VPC that the set lacks.
//
// A field that a resource omits gets its default, except for the [model.Kind.KeptFields].
//
// Apply can take several transactions. If one fails, the result is returned along with the error
// and shows which were committed.
func (c *Client) Apply(ctx context.Context, set *model.Set, prune bool, wait api.Wait) (*api.Result, error) {
	query := c.applyQuery(set, prune)
	body, err := encodeSet(set)
	if err != nil {
		return nil, err
	}

	if c.change.ApprovePrune {
		query.Set("yes", "true")
	}
	if c.change.ConnectionCheck == api.KeepConnections {
		query.Set("keepConnections", "true")
	}
	if within := c.options.ConfirmWithin; within != 0 {
		query.Set("confirmWithin", strconv.Itoa(int(within.Seconds()))+"s")
	}

	req := request{method: http.MethodPost, path: "/v1/apply", query: query, body: body, wait: wait, overridable: true}
	r, err := c.sendWrite(ctx, req)
	r.Diagnostics = locateDiagnostics(set, r.Diagnostics)
	locateImpacts(set, r.Impacts())
	return r, locateError(set, err)
}

// locateImpacts adds the positions in the set's files to the rules that the impacts name. The server does not
// know these files.
func locateImpacts(set *model.Set, impacts []api.Impact) {
	for _, impact := range impacts {
		if impact.Reach != nil {
			impact.Reach.Locate(impact.VPC, set.Get)
		}
		if impact.Connections != nil {
			impact.Connections.Locate(impact.VPC, set.Get)
		}
	}
}

// Delete deletes resources. If other resources still use one of them, Delete returns an
// [*api.InvalidError], or with cascade deletes those too.
func (c *Client) Delete(ctx context.Context, ids []model.ID, cascade bool, wait api.Wait) (*api.Result, error) {
	items := make([]api.Reference, len(ids))
	for i, id := range ids {
		items[i] = api.Reference(id)
	}
	body, err := encodeJSON(api.DeleteRequest{Items: items})
	if err != nil {
		return nil, err
	}

	query := url.Values{"cascade": {strconv.FormatBool(cascade)}}
	c.setManager(query)
	c.setOverwriteCorrupt(query)
	req := request{method: http.MethodPost, path: "/v1/delete", query: query, body: body, wait: wait, overridable: true}
	return c.sendWrite(ctx, req)
}

// Replace overwrites a resource that still has the given version, which is [StoredResource].Version
// or the [model.Version] of a listed resource. Otherwise the error matches [api.ErrModified].
// With [model.NoVersion], the resource must not exist, and is created.
// Unlike [Client.Put], it returns the changes.
func (c *Client) Replace(ctx context.Context, r *model.Resource, version string, wait api.Wait) (*api.Result, error) {
	body, err := encodeResource(r)
	if err != nil {
		return nil, err
	}

	query := url.Values{}
	c.setOverwriteCorrupt(query)
	c.setManager(query)
	query.Set("version", version)
	req := request{method: http.MethodPost, path: "/v1/replace", query: query, body: body, wait: wait, overridable: true}
	result, err := c.sendWrite(ctx, req)
	if errors.As(err, new(*PreconditionError)) {
		err = api.Modified(r.ID())
	}

	// The server does not know r's file, so the positions are added here.
	set := &model.Set{}
	set.Add(r)
	result.Diagnostics = locateDiagnostics(set, result.Diagnostics)
	locateImpacts(set, result.Impacts())
	return result, locateError(set, err)
}

// Drift reports the OVN rows that differ from the stored resources of a VPC, or of all VPCs if vpc
// is empty. With repair, it also corrects the rows, one VPC at a time.
func (c *Client) Drift(ctx context.Context, vpc string, repair bool, wait api.Wait) (*api.DriftReport, error) {
	req := request{method: http.MethodGet, path: "/v1/drift", query: vpcQuery(vpc), readOnly: true}
	if repair {
		req = request{method: http.MethodPost, path: "/v1/drift/repair", query: vpcQuery(vpc), wait: wait}
	}

	var r api.DriftBody
	if err := c.sendAndDecode(ctx, req, &r); err != nil {
		return nil, err
	}

	if !repair && wait.Enabled() {
		return &r.DriftReport, c.waitForEarlierChanges(ctx, wait)
	}
	return &r.DriftReport, c.waitForPropagation(ctx, wait, r.Pending)
}

// applyQuery returns the query parameters that Plan and Apply share.
func (c *Client) applyQuery(set *model.Set, prune bool) url.Values {
	query := url.Values{}
	if prune {
		setPrune(query, set)
	}
	if c.change.CreateOnly {
		query.Set("createOnly", "true")
	}

	var deleted []string
	for _, id := range c.change.Delete {
		deleted = append(deleted, strings.ToLower(string(id.Kind))+"/"+id.VPC+"/"+id.Name)
	}
	if len(deleted) > 0 {
		query.Set("delete", strings.Join(deleted, ","))
	}

	c.setOverwriteCorrupt(query)
	c.setManager(query)
	return query
}

func setPrune(query url.Values, set *model.Set) {
	query.Set("prune", "true")
	if len(set.PruneIn) > 0 {
		query.Set("pruneIn", strings.Join(set.PruneIn, ","))
	}
}

func (c *Client) setManager(query url.Values) {
	if c.options.Manager != "" {
		query.Set("manager", c.options.Manager)
	}
}

func (c *Client) setOverwriteCorrupt(query url.Values) {
	if c.options.OverwriteCorrupt {
		query.Set("overwriteCorrupt", "true")
	}
}

// setAllowedOpenings makes the server reject a change that opens any other traffic.
func setAllowedOpenings(query url.Values, allowed []api.Opening) {
	query.Set("keepClosed", "true")
	var lines []string
	for _, o := range allowed {
		lines = append(lines, o.String())
	}
	if len(lines) > 0 {
		query.Set("allowOpen", strings.Join(lines, "\n"))
	}
}
