package client

import (
	"context"
	"net/http"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// ServerVersion returns the version of the server's binary. It needs no credentials.
func (c *Client) ServerVersion(ctx context.Context) (*api.BuildInfo, error) {
	info := &api.BuildInfo{}
	return info, c.sendAndDecode(ctx, request{method: http.MethodGet, path: "/version", readOnly: true}, info)
}
