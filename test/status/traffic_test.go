package status_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const publicSpecs = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [hv2]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: on-hv2}, spec: {network: public}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: b, vpc: on-hv2},
  spec: {scheme: internal, tier: web, listeners: [{protocol: udp, port: 53}], backends: [guest], healthCheck: {interval: 1, timeout: 1}}}
`

func TestGatewayAndBackendFollowTheirHost(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	l, e := startLab(t)
	host := l.Hypervisors[1]
	set, diags := manifest.Load(manifest.Input{Name: "test.yaml", Data: []byte(publicSpecs)})
	require.Empty(t, diags.Errors())
	result, err := e.Apply(t.Context(), set, false, api.WaitHV)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(result.Diagnostics), `chassis "hv2" has no bridge mapping`)

	// awaitStatus matches the gateway's state and reason, and the backend's health and reason.
	awaitStatus := func(pattern string) {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			objects, err := e.Get(t.Context(), api.Filter{VPC: "on-hv2"})
			require.NoError(c, err)
			var text string
			for _, o := range objects {
				switch status := o.Status.(type) {
				case *model.GatewayStatus:
					text += fmt.Sprintf("%s (%s), ", status.State, status.Reason)
				case *model.LoadBalancerStatus:
					text += fmt.Sprintf("%s (%s)", status.Backends[0].Health, status.Backends[0].Reason)
				}
			}
			require.Regexp(c, pattern, text)
		}, testflag.Scale(time.Minute), 50*time.Millisecond)
	}
	configure := func(args ...string) {
		_, err := host.Vsctl(t.Context(), args...)
		require.NoError(t, err)
	}
	awaitStatus(`^down \(.*no bridge mapping.*\), healthy`) // a UDP probe succeeds without an answer

	configure("add-br", "br-p", "--", "set", "Bridge", "br-p", "datapath_type=netdev",
		"--", "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=p:br-p")
	awaitStatus(`^up \(\)`)
	require.Empty(t, listProblems(t, e))

	report := sbdb.UplinkReport{"public": sbdb.UplinkNoCarrier}.MergeInto("")
	configure("set", "Open_vSwitch", ".", fmt.Sprintf("external_ids:%s=%q", sbdb.CMSOptions, report))
	awaitStatus(`^down \(.*no carrier\), healthy`)

	require.NoError(t, host.Kill(t.Context(), "controller"))
	readLiveness(t, e) // probes
	awaitStatus(`, unhealthy \(chassis "hv2" is unresponsive`)

	_, err = l.Sandbox().SBCtl(t.Context(), "chassis-del", "hv2")
	require.NoError(t, err)
	awaitStatus(`^down \(no chassis has claimed.*, unhealthy \(.*no chassis has bound`)
}
