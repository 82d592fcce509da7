package client

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxRoutesBytes leaves room for about 50,000 routes on one chassis.
const maxRoutesBytes = 8 << 20

// ReadRoutes asks agents for the routes of the routed networks. It omits the same agents as ReadStatus.
func (c *Client) ReadRoutes(ctx context.Context, urls map[string]string) Answers[api.AgentRoutes] {
	return getAll(ctx, c, urls, request[api.AgentRoutes]{
		path:     func(string) string { return api.AgentRoutesPath },
		maxBytes: maxRoutesBytes,
		check:    checkRoutes,
	})
}

func checkRoutes(routes *api.AgentRoutes) error {
	for i := range routes.Items {
		route := &routes.Items[i]
		if !route.Prefix.IsValid() {
			return errors.New("a route has no prefix")
		}
		route.Network = sanitize(route.Network)
		route.Gateway = sanitize(route.Gateway)
		route.Port = sanitize(route.Port)
		route.Error = sanitize(route.Error)
	}
	return nil
}
