package server_test

import (
	"fmt"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const (
	publicPath    = "/v1/externalnetworks/public"
	gatewayPath   = redPath + "/gateways/g"
	publicNetwork = `{"apiVersion": "ovn-vpc/v1", "kind": "ExternalNetwork", "metadata": {"name": "public"}, "spec": {
		"physicalNetwork": "p", "cidrs": ["203.0.113.0/24"], "chassis": ["hv1", "hv2"], "routablePrefixes": ["10.0.0.0/8"],
		"vpcs": ["blue", "red"]}}`
)

// newConnectedTenancy connects red and the other tenant, blue, to the network public. Only blue may
// use the network blue-office.
func newConnectedTenancy(t *testing.T) tenancy {
	f := newTenancy(t)
	for _, put := range [][2]string{
		{publicPath, publicNetwork},
		{"/v1/externalnetworks/blue-office", `{"spec": {"physicalNetwork": "o", "cidrs": ["198.51.100.0/24", "203.0.113.128/25"],
			"chassis": ["hv1"], "vpcs": ["blue*"]}}`},
		{"/v1/vpcs/blue", vpcDocument("blue", "")},
		{"/v1/vpcs/blue/tiers/a", `{"spec": {"cidrs": ["10.0.1.0/24"]}}`},
		{"/v1/vpcs/blue/gateways/g", `{"spec": {"network": "public", "addresses": ["203.0.113.9"], "routedTiers": ["a"]}}`},
		{gatewayPath, `{"spec": {"network": "public"}}`},
		{vmPath, vmDocument(`, "chassis": "hv1"`)},
	} {
		f.requestAs("root", "PUT", put[0], put[1]).requireStatus(201)
	}
	return f
}

func redDocument(kind, name, spec string) string {
	return fmt.Sprintf(`{"apiVersion": "ovn-vpc/v1", "kind": %q, "metadata": {"name": %q, "vpc": "red"}, "spec": {%s}}`, kind, name, spec)
}

// watchAsTenant returns a client, and a function that requires the type of the next event of a kind.
func (f tenancy) watchAsTenant(kind model.Kind) (*client.Client, func(client.EventType) client.Event) {
	c, err := client.New(client.Options{URL: f.url, Token: func() (string, error) { return f.tokens["tenant"], nil }})
	require.NoError(f.t, err)
	next, stop := iter.Pull2(c.Watch(f.t.Context(), client.WatchOptions{Filter: api.Filter{Kind: kind}}))
	f.t.Cleanup(func() { stop(); c.Close() })
	return c, func(want client.EventType) client.Event {
		f.t.Helper()
		event, err, _ := next()
		require.NoError(f.t, err)
		require.Equal(f.t, want, event.Type)
		return event
	}
}

func TestOnlyGlobalAdminsWriteExternalNetworks(t *testing.T) {
	f := newConnectedTenancy(t)
	commits := f.nb.commits.Load()
	for _, caller := range []string{"tenant", "admin", "global-operator"} {
		f.requestAs(caller, "PUT", publicPath, publicNetwork).requireStatus(403)
		f.requestAs(caller, "DELETE", publicPath+"?cascade=true", "").requireStatus(403)
		f.requestAs(caller, "POST", "/v1/apply", publicNetwork).requireStatus(403)
		f.requestAs(caller, "POST", "/v1/delete?cascade=true", `{"items": [{"kind": "extnet", "name": "public"}]}`).requireStatus(403)
		f.requestAs(caller, "POST", "/v1/delete?cascade=true",
			`{"items": [{"kind": "extnet", "name": "public", "vpc": "red"}]}`).requireStatus(404)
	}
	for _, route := range []string{"/v1/plan", "/v1/validate", "/v1/exposure"} {
		f.requestAs("admin", "POST", route, publicNetwork).requireStatus(403)
	}
	require.Equal(t, commits, f.nb.commits.Load())

	// Drift of the network neither blocks a tenant nor is repaired by it.
	_, err := f.sandbox.NBCtl(t.Context(), "set", "Logical_Switch_Port", "external.public/localnet", "options:network_name=other")
	require.NoError(t, err)
	f.requestAs("admin", "POST", "/v1/drift/repair?vpc=red", "").requireStatus(200)
	f.requestAs("tenant", "DELETE", redPath+"?cascade=true", "").requireStatus(200)
	require.Contains(t, f.requestAs("root", "GET", "/v1/drift", "").text, "ExternalNetwork public")
}

func TestTenantCannotPoseAsAnotherHost(t *testing.T) {
	f := newConnectedTenancy(t)
	setMAC := func(mac string) string { return `{"spec": {"mac": "` + mac + `"}}` }
	f.requestAs("tenant", "PATCH", gatewayPath, setMAC("0e:5b:00:00:00:01")).requireStatus(200)
	for _, mac := range []string{"12:00:00:00:00:01", "00:00:5e:00:01:01", "0e:58:0a:00:01:01", "0a:58:0a:00:01:05", "0f:5a:00:00:00:01"} {
		f.requestAs("tenant", "PATCH", gatewayPath, setMAC(mac)).requireStatus(422)
	}
}

func TestGatewayChassisNeedsAnOperator(t *testing.T) {
	f := newConnectedTenancy(t)
	pinned := redDocument("Gateway", "g", `"network": "public", "chassis": ["hv2"], "routedTiers": ["a"]`)
	f.requestAs("root", "DELETE", "/v1/vpcs/blue/gateways/g", "").requireStatus(200)
	f.requireForbidden("tenant", gatewayPath, pinned, "spec.chassis", auth.Operator)
	f.requestAs("operator", "PUT", gatewayPath, pinned).requireStatus(200)
	f.requestAs("tenant", "PATCH", gatewayPath, `{"spec": {"chassis": null}}`).requireRoleError("spec.chassis", auth.Operator)
	f.requestAs("tenant", "POST", redPath+"/rollback", "").requireRoleError("spec.chassis", auth.Operator)

	// The editor can still change the gateway directly, by a dependent update, and by a cascade.
	f.requestAs("tenant", "PATCH", gatewayPath, `{"spec": {"snat": false}}`).requireStatus(200)
	f.requestAs("tenant", "PATCH", redPath, `{"spec": {"mtu": 1400}}`).requireStatus(200)
	f.requestAs("tenant", "DELETE", redPath+"/tiers/a?cascade=true", "").requireStatus(200)
	f.requestAs("tenant", "DELETE", gatewayPath, "").requireStatus(200)
}

func TestInternalPlugDoesNotBlockExternalResources(t *testing.T) {
	f := newConnectedTenancy(t)
	f.requestAs("root", "PUT", redPath+"/attachments/host", `{"spec": {"tier": "a", "plug": {"type": "internal"}}}`).requireStatus(201)
	f.requestAs("tenant", "PUT", redPath+"/loadbalancers/b",
		`{"spec": {"scheme": "public", "listeners": [{"port": 80}], "backends": ["vm"], "healthCheck": {}}}`).requireStatus(201)
	f.requestAs("tenant", "DELETE", vmPath, "").requireStatus(200)
	f.requestAs("tenant", "DELETE", gatewayPath+"?cascade=true", "").requireStatus(200)
}

func TestReadsHideOtherTenantsOfANetwork(t *testing.T) {
	f := newConnectedTenancy(t)
	for _, path := range []string{publicPath, "/v1/externalnetworks", "/v1/resources"} {
		require.Contains(t, f.requestAs("global-operator", "GET", path, "").text, "blue")
		text := f.requestAs("tenant", "GET", path, "").requireStatus(200).text
		require.Contains(t, text, "203.0.113.0/24")
		require.NotContains(t, text, "blue")
	}
	require.Contains(t, f.requestAs("global-operator", "GET", "/v1/export?vpc=red", "").text, "blue")
	require.NotContains(t, f.requestAs("tenant", "GET", "/v1/export?vpc=red", "").requireStatus(200).text, "blue")
	f.requestAs("tenant", "GET", "/v1/externalnetworks/blue-office", "").requireProblem(404, "not-found")

	_, next := f.watchAsTenant(model.KindExternalNetwork)
	require.Equal(t, []string{"red"}, next(client.Added).Object.Resource.Spec.(*model.ExternalNetworkSpec).VPCs)
	next(client.Synced)
	f.requestAs("root", "PATCH", "/v1/externalnetworks/blue-office", `{"spec": {"vpcs": ["*"]}}`).requireStatus(200)
	next(client.Added)
	f.requestAs("root", "PATCH", "/v1/externalnetworks/blue-office", `{"spec": {"vpcs": ["blue"]}}`).requireStatus(200)
	next(client.Deleted)

	etag := f.requestAs("tenant", "GET", publicPath, "").header.Get("ETag")
	f.requestAs("root", "PATCH", publicPath, `{"spec": {"vpcs": ["blue", "red", "green"]}}`).requireStatus(200)
	require.Equal(t, etag, f.requestAs("tenant", "GET", publicPath, "").header.Get("ETag"))
}

func TestDiagnosticsHideOtherTenantsOfANetwork(t *testing.T) {
	f := newConnectedTenancy(t)
	requireHidden := func(items, message, secret string) {
		t.Helper()
		body := `{"items": [` + items + `]}`
		for _, route := range []string{"/v1/validate", "/v1/exposure", "/v1/plan", "/v1/apply"} {
			text := f.requestAs("tenant", "POST", route, body).text
			require.NotRegexp(t, secret, text, route)
			if route == "/v1/apply" {
				require.Contains(t, text, message)
			}
		}
	}
	requireHidden(redDocument("FloatingIP", "f", `"address": "203.0.113.9"`), "another VPC", "blue")
	requireHidden(redDocument("PortForward", "p", `"address": "203.0.113.9", "ports": [22], "attachment": "vm"`), "another VPC", "blue")
	requireHidden(redDocument("Gateway", "g", `"network": "public", "routedTiers": ["a"]`), "another VPC", "blue")
	requireHidden(redDocument("Gateway", "h", `"network": "glue-office", "type": "private"`), "one of public", "blue")

	const officeAddresses = `198\.51\.100|128/25`
	requireHidden(redDocument("Gateway", "h", `"network": "blue-office", "type": "private"`)+","+
		redDocument("Gateway", "g", `"network": "public"`), "does not admit", officeAddresses)
	requireHidden(redDocument("FloatingIP", "f", `"network": "blue-office"`), "must be the network", officeAddresses)
	f.requestAs("tenant", "DELETE", gatewayPath, "").requireStatus(200)
	requireHidden(redDocument("Gateway", "g", `"network": "blue-office"`)+","+
		redDocument("FloatingIP", "f", `"address": "192.0.2.1"`), "does not admit", officeAddresses)

	// The preconditions of a valid plan must not name the VPCs whose prefixes were compared.
	requireHidden(redDocument("Gateway", "g", `"network": "public"`), "create", "blue")
	f.requestAs("root", "PATCH", "/v1/vpcs/blue/tiers/a", `{"spec": {"cidrs": ["10.0.2.0/24"], "gatewayAddresses": null}}`).requireStatus(200)
	requireHidden(redDocument("Gateway", "g", `"network": "public", "routedTiers": ["a"]`), "update", "blue")
}

func TestFloatingIPLifecycle(t *testing.T) {
	f := newConnectedTenancy(t)
	f.requestAs("tenant", "PUT", redPath+"/attachments/other", `{"spec": {"tier": "a"}}`).requireStatus(201)
	c, next := f.watchAsTenant(model.KindFloatingIP)
	next(client.Synced)
	request := &model.Resource{Kind: model.KindFloatingIP, Metadata: model.Metadata{VPC: "red"}, Spec: &model.FloatingIPSpec{}}
	created, err := c.Create(t.Context(), request, client.CreateOptions{IdempotencyKey: "k"})
	require.NoError(t, err)
	require.Regexp(t, "^f-", next(client.Added).Object.Resource.Metadata.Name)
	held := created.Status.(*model.FloatingIPStatus)
	require.Equal(t, "held", held.State)

	for _, attachment := range []any{"vm", "other", nil, "vm"} {
		patch := map[string]any{"spec": map[string]any{"attachment": attachment}}
		patched, err := c.Patch(t.Context(), created.Resource.ID(), patch, client.WriteOptions{})
		require.NoError(t, err)
		status := patched.Status.(*model.FloatingIPStatus)
		require.Equal(t, held.Address, status.Address)
		require.Equal(t, attachment != nil, status.TargetAddress.IsValid())
		require.Equal(t, patched.Resource.Spec, next(client.Modified).Object.Resource.Spec)
	}
	f.requestAs("tenant", "DELETE", vmPath, "").requireStatus(200)
	require.Equal(t, created.Resource.Spec, next(client.Modified).Object.Resource.Spec)

	replayed, err := c.Create(t.Context(), request, client.CreateOptions{IdempotencyKey: "k"})
	require.NoError(t, err)
	require.True(t, replayed.Replayed)
	require.Equal(t, held, replayed.Status)
	_, err = c.DeleteOne(t.Context(), created.Resource.ID(), client.WriteOptions{})
	require.NoError(t, err)
	next(client.Deleted)
	f.requireNoDrift()
}

func TestWritesWarnAboutDisruptions(t *testing.T) {
	const path, warning = redPath + "/floatingips/f", `"code": "disruption"`
	f := newConnectedTenancy(t)
	c, _ := f.watchAsTenant(model.KindFloatingIP)
	stopped := f.requestAs("tenant", "PUT", path+"?dryRun=true", `{"spec": {"attachment": "vm"}}`)
	require.Contains(t, stopped.text, `"attachment": "vm"`)
	require.NotContains(t, stopped.text, warning)

	f.nbctl("set", "Logical_Switch_Port", "red/vm", "up=true")
	renumbered := f.requestAs("tenant", "PATCH", vmPath+"?dryRun=true", `{"spec": {"addresses": ["10.0.1.77"]}}`)
	require.Contains(t, renumbered.text, "cuts off 1 running guest: IPv4 for up to 1h")
	created := f.requestAs("tenant", "PUT", path, `{"spec": {"attachment": "vm"}}`).requireStatus(201)
	require.Contains(t, created.text, warning)
	require.NotContains(t, f.requestAs("tenant", "PUT", path, created.text).requireStatus(200).text, "diagnostics")

	id := model.ID{Kind: model.KindFloatingIP, VPC: "red", Name: "f"}
	held, err := c.Patch(t.Context(), id, map[string]any{"spec": map[string]any{"attachment": nil}}, client.WriteOptions{})
	require.NoError(t, err)
	require.Contains(t, held.Diagnostics.String(), "no longer leads to Attachment red/vm")

	f.requestAs("tenant", "PATCH", path, `{"spec": {"attachment": "vm"}}`).requireStatus(200)
	require.Contains(t, f.requestAs("tenant", "DELETE", vmPath, "").requireStatus(200).text, warning)
}

func TestMetricsCountPublicAndVirtualAddresses(t *testing.T) {
	f := newConnectedTenancy(t)
	_, next := f.watchAsTenant(model.KindLoadBalancer)
	next(client.Synced)
	f.requestAs("tenant", "PUT", redPath+"/loadbalancers/b",
		`{"spec": {"scheme": "internal", "tier": "a", "listeners": [{"port": 80}], "backends": ["vm"], "healthCheck": {}}}`).requireStatus(201)
	next(client.Added) // metrics have the same source as watches
	text := f.requestAs("root", "GET", "/metrics", "").text
	require.Contains(t, text, `ovn_vpc_external_network_addresses_free{cidr="203.0.113.0/24",network="public"} 251`)
	require.Contains(t, text, `ovn_vpc_tier_addresses_free{cidr="10.0.1.0/24",tier="a",vpc="red"} 250`, "a guest, a VIP and a probe source")
}
