package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Get returns all resources that match the filter, with their status, sorted by kind, VPC and name.
// The result includes the built-in ACLs. Corrupt resources and unknown kinds are skipped, and reported
// to Options.OnCorrupt and Options.OnUnknownKind.
//
// Get also returns the Manager of each resource, which is an unstable part of the API. A program that must
// work with later servers uses [Collection.List] instead.
func (c *Client) Get(ctx context.Context, filter api.Filter) ([]api.Object, error) {
	query := filterQuery(filter)
	query.Set("builtins", "true")
	query.Set("managers", "true")
	objects, diags, err := c.listAll(ctx, query, decodeAllItems)
	c.reportCorrupt(diags...)
	return objects, err
}

// Export returns the resources needed to recreate a VPC in an empty database. An empty vpc selects
// all VPCs. It fails if a record is corrupt, or if the client does not know a kind.
func (c *Client) Export(ctx context.Context, vpc string) ([]*model.Resource, error) {
	var items api.ResourceList
	err := c.sendAndDecode(ctx, request{method: http.MethodGet, path: "/v1/export", query: vpcQuery(vpc), readOnly: true}, &items)
	if err != nil {
		return nil, err
	}

	var resources []*model.Resource
	for _, d := range items.Items {
		o, isKnown := toObject(d)
		if !isKnown {
			return nil, fmt.Errorf("cannot export %s, because its kind is unknown: upgrade to the server's version", o.Resource.ID())
		}
		resources = append(resources, o.Resource)
	}
	return resources, nil
}

// pageDecoder decodes one page of a resource list.
type pageDecoder func(*response) (api.ResourceList, error)

// decodeAllItems is a pageDecoder that fails if any item is unreadable.
func decodeAllItems(resp *response) (page api.ResourceList, err error) {
	err = decodeJSON(resp, &page)
	return page, err
}

// listAll fetches every page of a resource list. The diagnostics describe skipped resources.
func (c *Client) listAll(ctx context.Context, query url.Values, decode pageDecoder) (out []api.Object, diags diag.Diagnostics, err error) {
	if !hasValidVPC(query) {
		return nil, nil, nil
	}

	for {
		resp, err := c.send(ctx, request{method: http.MethodGet, path: "/v1/resources", query: query, readOnly: true})
		if err != nil {
			return nil, nil, err
		}
		page, err := decode(resp)
		if err != nil {
			return nil, nil, err
		}

		diags = append(diags, page.Diagnostics...)
		out = append(out, c.toObjects(page)...)
		if page.Continue == "" {
			return out, diags, nil
		}
		query.Set("continue", page.Continue)
	}
}

func (c *Client) reportCorrupt(diags ...diag.Diagnostic) {
	if c.options.OnCorrupt != nil {
		for _, d := range diags {
			c.options.OnCorrupt(d)
		}
	}
}

func filterQuery(filter api.Filter) url.Values {
	query := url.Values{}
	set := func(name, value string) {
		if value != "" {
			query.Set(name, value)
		}
	}

	set("kind", strings.ToLower(string(filter.Kind)))
	set("vpc", filter.VPC)
	set("name", filter.Name)
	set("tier", filter.Tier)
	set("chassis", filter.Chassis)
	set("labels", filter.Selector.String())
	set("address", filter.Address)
	if filter.Up != nil {
		query.Set("up", strconv.FormatBool(*filter.Up))
	}
	return query
}

// vpcQuery returns a query that selects one VPC, or all VPCs if vpc is empty.
func vpcQuery(vpc string) url.Values {
	if vpc == "" {
		return url.Values{}
	}
	return url.Values{"vpc": {vpc}}
}

// hasValidVPC reports whether the query's vpc parameter is absent or a valid name. The server
// rejects an invalid name as a bad request, but the client treats it as a VPC that does not exist,
// like the engine.
func hasValidVPC(query url.Values) bool {
	vpc := query.Get("vpc")
	return vpc == "" || model.VPCID(vpc).HasValidNames()
}
