package server_test

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestLostSouthboundDatabaseImprovesNoState(t *testing.T) {
	t.Run("Stopped", func(t *testing.T) {
		checkSouthboundLoss(t, func(s *sandbox.Sandbox) { require.NoError(t, s.Stop(t.Context(), "sb")) })
	})
	t.Run("Frozen", func(t *testing.T) {
		testflag.LongOnly(t) // each request waits for its timeout
		checkSouthboundLoss(t, func(s *sandbox.Sandbox) {
			require.NoError(t, s.Signal(t.Context(), "sb", syscall.SIGSTOP))
			t.Cleanup(func() { require.NoError(t, s.Signal(context.Background(), "sb", syscall.SIGCONT)) })
		})
	})
}

func TestSouthboundDatabaseIsStaleWithoutNorthd(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t) // a probe takes several seconds to give up
	box := labtest.NewTestSandbox(t, sandbox.Options{})
	_, err := box.SBCtl(t.Context(), "chassis-add", "hv1", "geneve", "192.0.2.1") // a server probes only if there is a chassis
	require.NoError(t, err)
	_, err = box.SBCtl(t.Context(), "--id=@c", "get", "Chassis", "hv1", "--", "create", "Chassis_Private", "name=hv1", "chassis=@c")
	require.NoError(t, err)

	f := startServer(t, box, server.Options{Insecure: true, ProbeInterval: time.Second})
	waitFor := func(state string) {
		hasState := func() bool { return strings.Contains(f.request("GET", "/v1/southbound", "").text, `"`+state+`"`) }
		require.Eventually(t, hasState, testflag.Scale(2*time.Minute), 100*time.Millisecond, state)
	}

	require.NoError(t, box.Stop(t.Context(), "northd"))
	waitFor("stale")
	require.NoError(t, box.Start(t.Context()))
	waitFor("available")
}

func readStatus[Status any](f *fixture, path string) Status {
	var resource struct{ Status Status }
	text := f.request("GET", path, "").requireStatus(http.StatusOK).text
	require.NoError(f.t, json.Unmarshal([]byte(text), &resource))
	return resource.Status
}

func checkSouthboundLoss(t *testing.T, lose func(*sandbox.Sandbox)) {
	const (
		network  = "/v1/externalnetworks/public"
		bound    = "/v1/vpcs/shop/attachments/bound"
		balancer = "/v1/vpcs/shop/loadbalancers/web"
		reason   = "the southbound database is not available"
	)
	f := newFixture(t, sandbox.Options{})
	f.createShop()
	for _, put := range [][2]string{
		{network, `{"physicalNetwork": "physnet", "cidrs": ["203.0.113.0/24"], "chassis": ["silent"]}`},
		{bound, `{"tier": "web"}`},
		{"/v1/vpcs/shop/attachments/stopped", `{"tier": "web"}`},
		{balancer, `{"scheme": "internal", "tier": "web", "listeners": [{"port": 80}], "backends": ["stopped"]}`},
	} {
		f.request("PUT", put[0]+"?wait=sb", `{"spec": `+put[1]+`}`).requireStatus(http.StatusCreated)
	}

	// The chassis has no ovn-controller, so nothing shows that it lives.
	_, err := f.sandbox.SBCtl(t.Context(), "chassis-add", "silent", "geneve", "192.0.2.1", "--",
		"lsp-bind", "shop/bound", "silent", "--", "set", "Port_Binding", "shop/bound", "up=true")
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		status := readStatus[model.AttachmentStatus](f, bound)
		return status.State == model.AttachmentUnknown && status.Up != nil && *status.Up
	}, servertest.Timeout, 10*time.Millisecond)
	require.True(t, readStatus[model.LoadBalancerStatus](f, balancer).Backends[0].LosesConnections)
	require.JSONEq(t, `{"state": "available"}`, f.request("GET", "/v1/southbound", "").text)

	lose(f.sandbox)

	assert.JSONEq(t, `{"state": "unavailable"}`, f.request("GET", "/v1/southbound", "").text)

	attachment := readStatus[model.AttachmentStatus](f, bound)
	assert.Equal(t, model.AttachmentUnknown, attachment.State)
	assert.Nil(t, attachment.Up)
	assert.Equal(t, reason, attachment.Reason)

	backend := readStatus[model.LoadBalancerStatus](f, balancer).Backends[0]
	assert.Equal(t, model.HealthUnknown, backend.Health)
	assert.Equal(t, reason, backend.Reason)

	uplinks := readStatus[model.ExternalNetworkStatus](f, network).Uplinks
	require.Len(t, uplinks, 1)
	assert.Equal(t, model.PathUnknown, uplinks[0].State)
	assert.Equal(t, reason, uplinks[0].Reason)

	metrics := f.request("GET", "/metrics", "").requireStatus(http.StatusOK).text
	assert.Contains(t, metrics, `ovn_vpc_backends{health="unknown"} 1`)
	assert.NotContains(t, metrics, "ovn_vpc_backends_losing_connections")
}
