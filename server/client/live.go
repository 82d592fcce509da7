package client

import (
	"context"
	"maps"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Drops returns the latest denied packets of a VPC. To follow them, call it every second or two, and
// pass the previous Cursor as after. Otherwise after is "".
func (c *Client) Drops(ctx context.Context, q api.TrafficFilter, after string) (*api.DropList, error) {
	query := trafficFilterQuery(q)
	if after != "" {
		query.Set("after", after)
	}
	list := &api.DropList{}
	return list, c.sendToVPC(ctx, q.VPC, request{method: http.MethodGet, path: "/drops", query: query, readOnly: true}, list)
}

// Connections returns the recorded connections of a VPC. The list's Coverage says whether the VPC is
// recorded at all, and which connections can be missing.
func (c *Client) Connections(ctx context.Context, q api.TrafficFilter) (*api.ConnectionList, error) {
	query := trafficFilterQuery(q)
	list := &api.ConnectionList{}
	return list, c.sendToVPC(ctx, q.VPC, request{method: http.MethodGet, path: "/connections", query: query, readOnly: true}, list)
}

func trafficFilterQuery(q api.TrafficFilter) url.Values {
	query := url.Values{
		"attachment": {q.Attachment},
		"tier":       {q.Tier},
		"direction":  {string(q.Direction)},
		"protocol":   {string(q.Protocol)},
	}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })

	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Since != 0 {
		query.Set("since", strconv.Itoa(int(math.Ceil(q.Since.Seconds())))+"s")
	}
	if q.Address.IsValid() {
		query.Set("address", q.Address.String())
	}
	if q.Port != 0 {
		query.Set("port", strconv.Itoa(int(q.Port)))
	}
	return query
}

// Hits returns the connections, packets and bytes of each rule of a VPC.
func (c *Client) Hits(ctx context.Context, vpc string) (*api.HitReport, error) {
	report := &api.HitReport{}
	return report, c.sendToVPC(ctx, vpc, request{method: http.MethodGet, path: "/hits", readOnly: true}, report)
}
