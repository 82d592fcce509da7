package server_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestWaitReturnsAcceptedUntilChangePropagates(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, sandbox.Options{})
	f.createShop()
	d := f.request("PUT", attachmentsPath+"/web-1?wait=sb&timeout=60s", `{"spec": {"tier": "web"}}`).requireStatus(201).document()
	require.Nil(t, d.Pending)
	out, err := f.sandbox.SBCtl(t.Context(), "--bare", "--columns=logical_port", "find", "Port_Binding", `logical_port="shop/web-1"`)
	require.NoError(t, err)
	require.Contains(t, out, "shop/web-1", "the change must have reached the southbound database")
	f.request("PATCH", "/v1/vpcs/shop/tiers/web?wait=sb&timeout=1m", `{"spec": {"acl": "default-allow"}}`).requireStatus(200)

	// Add a chassis that never updates nb_cfg.
	_, err = f.sandbox.SBCtl(t.Context(), "chassis-add", "hv9", "geneve", "192.0.2.9",
		"--", "--id=@p", "create", "Chassis_Private", "name=hv9")
	require.NoError(t, err)
	f.request("PUT", attachmentsPath+"/web-1?wait=hv&timeout=60s", `{"spec": {"tier": "web"}}`).requireStatus(200)
	put := f.request("PUT", attachmentsPath+"/web-2?wait=hv&timeout=2s", `{"spec": {"tier": "web", "chassis": "hv9"}}`).requireStatus(202)
	require.NotEmpty(t, put.header.Get("Location"))
	pending := put.document().Pending
	require.Equal(t, api.WaitHV, pending.For)
	require.Greater(t, pending.Target, pending.Reached)
	require.Equal(t, []string{"hv9"}, pending.Chassis)
	f.request("GET", attachmentsPath+"/web-2", "").requireStatus(200)

	require.NoError(t, f.sandbox.Stop(t.Context(), "northd"))
	for _, c := range []struct{ method, path, body string }{
		{"POST", attachmentsPath, `{"spec": {"tier": "web"}}`},
		{"PATCH", "/v1/vpcs/shop", `{"metadata": {"labels": {"a": "b"}}}`},
		{"PATCH", "/v1/vpcs/shop/tiers/web", `{"spec": {"acl": "open"}}`},
		{"POST", "/v1/apply", `{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"name": "other", "vpc": "shop"}}`},
		{"POST", "/v1/delete", `{"items": [{"kind": "ACL", "vpc": "shop", "name": "other"}]}`},
		{"POST", "/v1/drift/repair", ""},
		{"DELETE", attachmentsPath + "/web-2", ""},
	} {
		r := f.request(c.method, c.path+"?wait=sb&timeout=1s", c.body).requireStatus(http.StatusAccepted)
		require.Contains(t, r.text, `"pending": {`)
	}
	f.request("GET", attachmentsPath+"/web-2", "").requireProblem(404, "not-found")
	f.requireNoDrift()

	// Requests succeed even if port bindings cannot be read.
	require.NoError(t, f.sandbox.Stop(t.Context(), "sb"))
	require.Contains(t, f.request("GET", attachmentsPath, "").requireStatus(200).itemNames(), "web-1")
	f.request("PATCH", attachmentsPath+"/web-1", `{"spec": {"hostname": "x"}}`).requireStatus(200)
}

func TestServerRecoversFromDatabaseOutage(t *testing.T) {
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	require.NoError(t, sandbox.Stop(t.Context(), "nb"))
	f := serveInsecure(t, sandbox)
	r := f.request("GET", "/v1/vpcs", "")
	r.requireProblem(503, "unavailable")
	require.NotEmpty(t, r.header.Get("Retry-After"))
	f.request("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`).requireProblem(503, "unavailable")
	f.request("GET", "/healthz", "").requireStatus(200)
	f.request("GET", "/readyz", "").requireProblem(503, "unavailable")

	require.NoError(t, sandbox.Start(t.Context()))
	f.waitReady()
	f.createShop()
	f.request("POST", attachmentsPath, `{"spec": {"tier": "web"}}`).requireStatus(201)

	require.NoError(t, sandbox.Stop(t.Context(), "nb"))
	f.request("POST", attachmentsPath, `{"spec": {"tier": "web"}}`).requireProblem(503, "unavailable")
	f.request("GET", attachmentsPath, "").requireProblem(503, "unavailable")
	f.request("POST", "/v1/plan", `{"items": []}`).requireProblem(503, "unavailable")
	require.Eventually(t, func() bool {
		r, err := f.tryRequest("GET", "/readyz", "")
		return err == nil && r.status == 503
	}, testflag.Scale(time.Minute), 20*time.Millisecond)

	require.NoError(t, sandbox.Start(t.Context()))
	f.waitReady()
	require.Len(t, f.request("GET", attachmentsPath, "").itemNames(), 1)
	f.requireNoDrift()
}

func TestServerIsNotReadyUntilDatabaseIsInitialized(t *testing.T) {
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f := serveInsecure(t, sandbox)
	f.waitReady()
	_, err := sandbox.Binaries().Run(t.Context(), "ovsdb-client", "transact", sandbox.NB(),
		`["OVN_Northbound", {"op": "delete", "table": "NB_Global", "where": []}]`)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		r, err := f.tryRequest("GET", "/readyz", "")
		return err == nil && r.status == 503 && strings.Contains(r.text, "ovn-nbctl init")
	}, testflag.Scale(time.Minute), 20*time.Millisecond)
	f.request("GET", "/v1/vpcs", "").requireProblem(503, "unavailable")

	_, err = sandbox.NBCtl(t.Context(), "init")
	require.NoError(t, err)
	f.waitReady()
	f.createShop()
}

func TestWaitingForPropagationDoesNotBlockTheCaller(t *testing.T) {
	box := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f := startServer(t, box, server.Options{Insecure: true, OperatorLimits: server.Limits{Concurrency: 1}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "PUT", f.url+"/v1/vpcs/shop?wait=sb&timeout=60s",
		strings.NewReader(`{"spec": {"cidrs": ["10.10.0.0/16"]}}`))
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() {
		response, err := http.DefaultClient.Do(request)
		if err == nil {
			err = response.Body.Close()
		}
		ended <- err
	}()
	require.Eventually(t, func() bool {
		r, err := f.tryRequest("GET", "/v1/vpcs/shop", "")
		return err == nil && r.status == http.StatusOK
	}, testflag.Scale(30*time.Second), 20*time.Millisecond)
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled, "the write must still have been waiting")
}
