package client

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Validate checks the resources of a set against each other and against the stored resources. It
// returns validation errors as diagnostics; the error is only for failed requests.
//
// The check runs in the client, so it also works for a set that was loaded with errors.
func (c *Client) Validate(ctx context.Context, set *model.Set) (diag.Diagnostics, error) {
	var filters []api.Filter
	for _, kind := range model.Kinds() {
		if kind.Lifecycle() == model.Shared {
			filters = append(filters, api.Filter{Kind: kind})
		}
	}
	for _, vpc := range set.VPCs() {
		filters = append(filters, api.Filter{VPC: vpc})
	}
	if slices.ContainsFunc(set.Resources, func(r *model.Resource) bool { return r.Kind.Lifecycle() == model.Shared }) {
		filters = []api.Filter{{}} // a shared resource can affect any VPC
	}
	all := slices.Clone(set.Resources)
	stored := map[model.ID]*model.Resource{}
	for _, filter := range filters {
		objects, _, err := c.listAll(ctx, filterQuery(filter))
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			stored[o.Resource.ID()] = o.Resource
			if set.Get(o.Resource.ID()) == nil {
				all = append(all, o.Resource)
			}
		}
	}
	return model.Validate(all, func(id model.ID) *model.Resource { return stored[id] }, func(string) bool { return true }), nil
}

// locateDiagnostics gives diagnostics their positions in the set's files and sorts them, in place.
func locateDiagnostics(set *model.Set, diags diag.Diagnostics) diag.Diagnostics {
	for i := range diags {
		diags[i] = set.Relocate(diags[i])
	}
	diags.Sort()
	return diags
}

// locateError applies locateDiagnostics to an *api.InvalidError and returns other errors unchanged.
func locateError(set *model.Set, err error) error {
	if invalid, ok := err.(*api.InvalidError); ok { //nolint:errorlint // a wrapped error must keep its context
		return &api.InvalidError{Diagnostics: locateDiagnostics(set, invalid.Diagnostics)}
	}
	return err
}
