package server_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

func TestOnlyReadsReportPlugErrors(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer agent.Close()
	f := newFixture(t, sandbox.Options{})
	announcement := fmt.Sprintf(`other_config:ovn-cms-options="ovn-vpc-agent=default:plugs@%s"`, agent.URL)
	_, err := f.sandbox.SBCtl(t.Context(), "chassis-add", "hv1", "geneve", "192.0.2.1", "--", "set", "Chassis", "hv1", announcement)
	require.NoError(t, err)
	f.waitReady()
	f.createShop()

	const path = "/v1/vpcs/shop/attachments/vm"
	written := f.request("PUT", path+"?wait=sb", `{"spec": {"tier": "web", "chassis": "hv1", "plug": {"type": "tap"}}}`)
	require.NotContains(t, written.requireStatus(http.StatusCreated).text, "plugError")
	require.Contains(t, f.request("GET", path, "").requireStatus(http.StatusOK).text, "does not answer")
}
