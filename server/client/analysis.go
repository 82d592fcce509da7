package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Trace traces a packet and reports the rules that match it. If q.Set is not nil, the trace runs as
// if the set had been applied, and rules from the set are reported with their file positions.
func (c *Client) Trace(ctx context.Context, q api.TraceQuery) (*api.TraceReport, error) {
	set := cmp.Or(q.Set, &model.Set{})
	items, err := encodeItems(set)
	if err != nil {
		return nil, err
	}
	body, err := encodeJSON(api.TraceRequest{TraceQuery: q, Items: items})
	if err != nil {
		return nil, err
	}

	query := url.Values{}
	c.setAnalysisPrune(query, set)

	report := &api.TraceReport{}
	req := request{method: http.MethodPost, path: "/v1/trace", query: query, body: body, readOnly: true}
	if err := c.sendAndDecode(ctx, req, report); err != nil {
		return nil, locateError(set, err)
	}

	report.Diagnostics = locateDiagnostics(set, report.Diagnostics)
	report.Locate(set)
	return report, nil
}

// Explain maps the OVN rows that text mentions back to resources. The text can be a row UUID, an
// ACL name, or a line from ovn-controller's log, ovn-trace or ovn-sbctl lflow-list. If set is not
// nil, it also searches the rows that the set would create, and reports file positions.
//
// With [model.AllVPCs] it searches all VPCs, which is much slower for stage hints and flows if there are many.
func (c *Client) Explain(ctx context.Context, vpc, text string, set *model.Set) ([]api.Explanation, error) {
	set = cmp.Or(set, &model.Set{})
	items, err := encodeItems(set)
	if err != nil {
		return nil, err
	}
	body, err := encodeJSON(api.ExplainRequest{Text: text, VPC: vpc, Items: items})
	if err != nil {
		return nil, err
	}

	var found api.ExplainBody
	req := request{method: http.MethodPost, path: "/v1/explain", body: body, readOnly: true}
	if err := c.sendAndDecode(ctx, req, &found); err != nil {
		return nil, locateError(set, err)
	}

	for i := range found.Items {
		found.Items[i].Locate(set)
	}
	return found.Items, nil
}

// Reach reports which traffic is allowed between endpoints. If set is not nil, Reach evaluates the
// state that applying the set would produce.
func (c *Client) Reach(ctx context.Context, set *model.Set, opts api.ReachOptions) (*api.ReachReport, error) {
	query := vpcQuery(opts.VPC)
	for name, endpoints := range map[string][]api.Endpoint{"from": opts.From, "to": opts.To} {
		var refs []string
		for _, e := range endpoints {
			refs = append(refs, e.Reference())
		}
		if len(refs) > 0 {
			query.Set(name, strings.Join(refs, ","))
		}
	}
	if opts.By != "" {
		query.Set("by", string(opts.By))
	}
	if opts.Traffic != nil {
		query.Set("traffic", opts.Traffic.String())
	}
	if opts.Rules {
		query.Set("rules", "true")
	}
	if opts.OmitProtocols {
		query.Set("omitProtocols", "true")
	}

	r := &api.ReachReport{}
	set, err := c.fetchReport(ctx, "/v1/reach", query, set, r)
	if err != nil {
		return nil, err
	}

	r.Diagnostics = locateDiagnostics(set, r.Diagnostics)
	for _, result := range r.VPCs {
		result.Locate(set.Get)
	}
	return r, nil
}

// Exposure lists what external networks can reach in a VPC, or in all VPCs if vpc is empty. If set
// is not nil, Exposure evaluates the state that applying the set would produce.
func (c *Client) Exposure(ctx context.Context, set *model.Set, vpc string) (*api.ExposureReport, error) {
	r := &api.ExposureReport{}
	set, err := c.fetchReport(ctx, "/v1/exposure", vpcQuery(vpc), set, r)
	if err != nil {
		return nil, err
	}
	r.Diagnostics = locateDiagnostics(set, r.Diagnostics)
	for _, e := range r.Items {
		e.Locate(set.Get)
	}
	return r, nil
}

// Verify checks the Expectation resources of a VPC, or of all VPCs if vpc is empty. If set is not
// nil, Verify evaluates the state that applying the set would produce. With [model.Set].AnalyzeWithPrune,
// the report's diagnostics have errors exactly if [Client.Apply] with prune would reject the set.
func (c *Client) Verify(ctx context.Context, set *model.Set, vpc string) (*api.VerifyReport, error) {
	query := vpcQuery(vpc)
	if set != nil && set.AnalyzeWithPrune && c.change.ApprovePrune {
		query.Set("yes", "true")
	}

	r := &api.VerifyReport{}
	set, err := c.fetchReport(ctx, "/v1/verify", query, set, r)
	if err != nil {
		return nil, err
	}
	r.Diagnostics = locateDiagnostics(set, r.Diagnostics)
	for i := range r.Expectations {
		r.Expectations[i].Locate(set.Get)
	}
	return r, nil
}

// setAnalysisPrune passes on [model.Set].AnalyzeWithPrune, with the manager that decides what a prune deletes.
func (c *Client) setAnalysisPrune(query url.Values, set *model.Set) {
	if set.AnalyzeWithPrune {
		setPrune(query, set)
		c.setManager(query)
	}
}

// fetchReport requests an analysis of the stored state, overlaid with set if that is not nil. It
// returns set, or an empty set instead of nil, for resolving file positions.
func (c *Client) fetchReport(ctx context.Context, path string, query url.Values, set *model.Set, into any) (*model.Set, error) {
	req := request{method: http.MethodGet, path: path, query: query, readOnly: true}
	if set == nil {
		set = &model.Set{}
	} else {
		body, err := encodeSet(set)
		if err != nil {
			return nil, err
		}
		req.method = http.MethodPost
		req.body = body
		c.setAnalysisPrune(query, set)
	}
	return set, locateError(set, c.sendAndDecode(ctx, req, into))
}
