package soak_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// externalNetworks has the keys in cluster.hosts of the hosts outside the VPCs.
var externalNetworks = []string{"public", "office", "routed"}

// checkDrain moves all gateways away from their chassis and back. After each move, the host outside
// is the first to send on each idle connection, as during a download.
func (c *cluster) checkDrain(t *testing.T, streams []*stream) {
	for _, step := range []struct{ command, active string }{{"drain hv3", "hv2"}, {"undrain hv3", "hv3"}} {
		_, err := c.run(t.Context(), command{args: step.command})
		require.NoError(t, err)
		c.waitForGateways(t, step.active)

		for _, s := range streams {
			s.waitForReply(t)
			if c.isExternal(s) {
				assert.NoError(t, transferByte(s.idleClient, s.idleServer), "%s: after %s", s.name, step.command)
			}
			s.checkIdleConnection(t)
		}
	}
}

func (c *cluster) isExternal(s *stream) bool {
	return slices.ContainsFunc(externalNetworks, func(name string) bool { return c.hosts[name] == s.client })
}

// checkDeployment replaces the backend of the public load balancers. The former backend keeps its idle connections.
func (c *cluster) checkDeployment(t *testing.T, streams []*stream) {
	for _, backends := range []string{"backend,next", "next"} {
		for _, balancer := range []string{"www4", "www6", "second4", "second6"} {
			_, err := c.run(t.Context(), command{args: "patch loadbalancer quiet/" + balancer + " --set backends=" + backends})
			require.NoError(t, err)
		}
		require.NoError(t, c.lab.WaitHV(t.Context()))

		for _, s := range streams {
			s.checkIdleConnection(t)
		}
	}
}
