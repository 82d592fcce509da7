package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

func TestPutKeepsGatewayOfLargerTierAndNullResetsIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	const path = "/v1/vpcs/shop/tiers/web"
	f.request("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.0.0.0/16"]}}`).requireStatus(201)
	f.request("PUT", path, `{"spec": {"cidrs": ["10.0.1.0/24"]}}`).requireStatus(201)

	grown := f.request("PUT", path, `{"spec": {"cidrs": ["10.0.0.0/23"]}}`).requireStatus(200)
	require.Contains(t, grown.text, `"10.0.1.1"`)

	reset := f.request("PATCH", path, `{"spec": {"gatewayAddresses": null}}`).requireStatus(200)
	require.Contains(t, reset.text, `"10.0.0.1"`)
}
