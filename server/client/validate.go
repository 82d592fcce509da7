package client

import (
	"context"
	"errors"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Validate checks the resources of a set against each other and against the stored resources. It
// returns validation errors as diagnostics; the error is only for failed requests.
//
// A set that package manifest has loaded is checked in the client, so it may already have errors.
// Resources that were built in Go are sent to the server, which fills in their defaults and also
// warns about configuration that is probably unintended.
func (c *Client) Validate(ctx context.Context, set *model.Set) (diag.Diagnostics, error) {
	isBuiltInGo := func(r *model.Resource) bool { return r.Source == nil }
	if slices.ContainsFunc(set.Resources, isBuiltInGo) {
		var body api.ValidationBody
		_, err := c.fetchReport(ctx, "/v1/validate", nil, set, &body)
		if invalid, ok := errors.AsType[*api.InvalidError](err); ok { // the set is far over a limit
			return invalid.Diagnostics, nil
		}
		if err != nil {
			return nil, err
		}
		return locateDiagnostics(set, body.Diagnostics), nil
	}

	// Validation in the client needs the stored resources. Start with the shared ones and the set's own VPCs.
	var needed []api.Filter
	for _, kind := range model.Kinds() {
		if kind.Lifecycle() == model.Shared {
			needed = append(needed, api.Filter{Kind: kind})
		}
	}
	view := &recordingView{vpcs: map[string]bool{}}
	for _, vpc := range set.VPCs() {
		view.vpcs[vpc] = true
		needed = append(needed, api.Filter{VPC: vpc})
	}

	// Validation may look into a VPC that is not loaded, such as a peer. The view notes that, and the next
	// iteration loads the VPC and validates again, as the engine does.
	stored := model.NewGraph()
	for {
		if err := c.loadInto(ctx, stored, needed, set); err != nil {
			return nil, err
		}

		view.missing = nil
		diags, err := model.ValidateSet(ctx, set, stored, func(desired *model.Graph) model.View {
			view.graph = desired
			return view
		})
		if err != nil {
			return nil, err
		}

		if len(view.missing) == 0 {
			return omitHiddenResources(diags, stored, set), nil
		}
		needed = view.missing
	}
}

// omitHiddenResources removes the errors that a Shared resource is missing although a stored resource uses it.
// For example, a tenant does not see the closed network to which an admin has connected its VPC.
func omitHiddenResources(diags diag.Diagnostics, stored *model.Graph, set *model.Set) diag.Diagnostics {
	problems := map[string]bool{}
	for _, vpc := range set.VPCs() {
		for _, r := range stored.InScope(vpc) {
			for _, ref := range r.Refs() {
				if ref.To.Kind.Lifecycle() == model.Shared {
					problems[ref.To.String()+" not found"] = true
				}
			}
		}
	}
	return slices.DeleteFunc(diags, func(d diag.Diagnostic) bool { return problems[d.Problem] })
}

// loadInto adds the resources that match the filters to a graph. It skips VPCs outside the set that
// the caller may not view, such as the peer of another tenant.
func (c *Client) loadInto(ctx context.Context, graph *model.Graph, filters []api.Filter, set *model.Set) error {
	for _, filter := range filters {
		objects, _, err := c.listAll(ctx, filterQuery(filter), decodeAllItems)
		response, isResponse := errors.AsType[*Error](err)
		isForbidden := isResponse && response.Type == api.ProblemForbidden
		if isForbidden && filter.VPC != "" && !slices.Contains(set.VPCs(), filter.VPC) {
			continue
		}
		if err != nil {
			return err
		}

		for _, o := range objects {
			graph.Put(o.Resource)
		}
	}
	return nil
}

// recordingView is a model.View that records which other VPCs its reads need.
type recordingView struct {
	graph   *model.Graph
	vpcs    map[string]bool // VPCs that are loaded or in missing
	all     bool            // all VPCs are loaded or in missing
	missing []api.Filter
}

func (v *recordingView) Get(id model.ID) *model.Resource {
	v.requireVPC(id.Scope())
	return v.graph.Get(id)
}

func (v *recordingView) Referrers(to model.ID, index model.Index) []*model.Resource {
	v.requireUsers(to)
	return v.graph.Referrers(to, index)
}

func (v *recordingView) Count(to model.ID, index model.Index) int {
	v.requireUsers(to)
	return v.graph.Count(to, index)
}

func (v *recordingView) Holders(claim model.Claim) []model.ID {
	v.requireUsers(claim.Within)
	return v.graph.Holders(claim)
}

// requireUsers requires the VPCs that can use a resource. Any VPC can use a Shared resource.
func (v *recordingView) requireUsers(id model.ID) {
	if id.Kind.Lifecycle() == model.Shared && !v.all {
		v.all = true
		v.missing = []api.Filter{{}} // the empty filter selects everything
	}
	v.requireVPC(id.Scope())
}

func (v *recordingView) requireVPC(vpc string) {
	if vpc != "" && !v.all && !v.vpcs[vpc] {
		v.vpcs[vpc] = true
		v.missing = append(v.missing, api.Filter{VPC: vpc})
	}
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
