package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Drain moves the gateways of all external networks away from a chassis, until [Client.Undrain] is called. It requires
// the role admin in all VPCs. The result has a warning for each gateway that moves. The error is
// an [*api.InvalidError] if no network names the chassis, or if it is the last usable chassis of a network.
func (c *Client) Drain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error) {
	return c.changeDrain(ctx, "/v1/drain", chassis, wait)
}

// Undrain undoes [Client.Drain]. Gateways still avoid the chassis on the networks on which its uplink is down.
func (c *Client) Undrain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error) {
	return c.changeDrain(ctx, "/v1/undrain", chassis, wait)
}

func (c *Client) changeDrain(ctx context.Context, path, chassis string, wait api.Wait) (*api.Result, error) {
	query := url.Values{"chassis": {chassis}}
	return c.sendWrite(ctx, request{method: http.MethodPost, path: path, query: query, wait: wait, idempotent: true})
}
