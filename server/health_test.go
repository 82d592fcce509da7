package server_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

const unmappedNetwork = `{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public},
  spec: {physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [hv1, hv2]}}`

const gatewayAndBalancer = `{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: red}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: red}, spec: {network: public}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: red}, spec: {cidrs: [10.0.1.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: red}, spec: {tier: t}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: b, vpc: red},
  spec: {scheme: internal, tier: t, listeners: [{port: 80}], backends: [a]}}`

// startWithUnmappedChassis returns a server whose network names hv1, which has no bridge mapping, and hv2, which is not registered.
func startWithUnmappedChassis(t *testing.T) (f *fixture, asOwner, asTenant []string) {
	f, tokens := serveWithTokens(t, sandbox.Options{},
		auth.Principal{Name: "owner", Role: auth.Admin, VPCs: []string{"*"}},
		auth.Principal{Name: "tenant", Role: auth.Editor, VPCs: []string{"red"}})
	asOwner = []string{"Authorization", "Bearer " + tokens["owner"], "Content-Type", yamlType}
	asTenant = []string{"Authorization", "Bearer " + tokens["tenant"], "Content-Type", yamlType}
	_, err := f.sandbox.SBCtl(t.Context(), "chassis-add", "hv1", "geneve", "192.0.2.1", "--", "create", "Chassis_Private", "name=hv1", "nb_cfg=1000")
	require.NoError(t, err)
	f.waitReady()
	f.request("POST", "/v1/apply", unmappedNetwork, asOwner...).requireStatus(http.StatusOK)
	return f, asOwner, asTenant
}

func TestTenantsDoNotSeeTheUplinksOfHosts(t *testing.T) {
	f, asOwner, asTenant := startWithUnmappedChassis(t)
	for _, r := range []struct{ method, path, body string }{
		{"GET", "/v1/externalnetworks", ""},
		{"GET", "/v1/externalnetworks/public", ""},
		{"POST", "/v1/plan", gatewayAndBalancer},
	} {
		const secret = "has no bridge mapping"
		require.Contains(t, f.request(r.method, r.path, r.body, asOwner...).requireStatus(http.StatusOK).text, secret)
		require.NotContains(t, f.request(r.method, r.path, r.body, asTenant...).requireStatus(http.StatusOK).text, secret)
	}
}

func TestFailuresAndDrainsAreReported(t *testing.T) {
	f, asOwner, _ := startWithUnmappedChassis(t)
	f.request("POST", "/v1/apply?wait=sb", gatewayAndBalancer, asOwner...).requireStatus(http.StatusOK)
	_, err := f.sandbox.SBCtl(t.Context(), "lsp-bind", "cr-red/gateway.g/gw", "hv1")
	require.NoError(t, err)
	_, err = f.engine.Drain(t.Context(), "hv1", api.WaitNone)
	require.NoError(t, err)

	metrics := f.request("GET", "/metrics", "", asOwner...).requireStatus(http.StatusOK).text
	for _, sample := range []string{
		`uplink_state{chassis="hv1",network="public",state="down"} 1`,
		`uplink_state{chassis="hv2",network="public",state="down"} 0`,
		`chassis_drained{chassis="hv1",network="public",reason="maintenance"} 1`,
		`chassis_drained{chassis="hv2",network="public",reason="maintenance"} 0`,
		`gateways{network="public",state="down"} 1`,
		`gateways{network="public",state="up"} 0`,
		`gateways_without_standby{network="public"} 1`,
		`backends{health="unchecked"} 1`,
		`backends_losing_connections{health_check="false"} 1`,
		`backends_losing_connections{health_check="true"} 0`,
	} {
		require.Contains(t, metrics, "\novn_vpc_"+sample+"\n")
	}

	var chassis api.ChassisList
	f.request("GET", "/v1/chassis?probe=false", "", asOwner...).requireStatus(http.StatusOK).decodeInto(&chassis)
	require.Contains(t, chassis.Items[0].Uplinks[0].Drained, model.DrainMaintenance)

	drains := f.runDoctor("drains", asOwner...)
	require.Equal(t, api.CheckWarning, drains.Status)
	require.Equal(t, `chassis "hv1" is drained (maintenance) on ExternalNetwork public`, drains.Findings[0].Problem)
}

func TestMissingRoutesServiceIsAMetric(t *testing.T) {
	f, asOwner, _ := startWithUnmappedChassis(t)
	_, err := f.sandbox.SBCtl(t.Context(), "set", "Chassis", "hv1", "other_config:ovn-bridge-mappings=q:br-ex")
	require.NoError(t, err)
	const routedNetwork = `{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: routed},
  spec: {mode: routed, physicalNetwork: q, cidrs: [198.51.100.0/24], blockedPrefixes: [172.16.0.0/12], chassis: [hv1, hv2]}}`
	f.request("POST", "/v1/apply", routedNetwork, asOwner...).requireStatus(http.StatusOK)

	metrics := f.request("GET", "/metrics", "", asOwner...).requireStatus(http.StatusOK).text
	require.Contains(t, metrics, `uplink_without_agent{chassis="hv1",network="routed"} 1`)
	require.Contains(t, metrics, `uplink_without_agent{chassis="hv2",network="routed"} 0`)
	require.NotContains(t, metrics, `uplink_without_agent{chassis="hv1",network="public"}`)
}
