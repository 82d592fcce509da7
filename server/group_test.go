package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const groupPath = redPath + "/securitygroups/g"

// newGroupTenancy adds the security group g with the member vm, and the address group office.
func newGroupTenancy(t *testing.T) tenancy {
	f := newTenancy(t)
	f.requestAs("tenant", "PUT", redPath+"/addressgroups/office", `{"spec": {"cidrs": ["192.0.2.0/24"]}}`).requireStatus(201)
	f.requestAs("tenant", "PUT", groupPath, `{"spec": {}}`).requireStatus(201)
	f.requestAs("tenant", "PUT", vmPath, vmDocument(`, "securityGroups": ["g"]`)).requireStatus(201)
	return f
}

func TestEmptyGroupListsAreRejected(t *testing.T) {
	f := newGroupTenancy(t)
	const aclPath = redPath + "/acls/l"
	f.requestAs("tenant", "PUT", aclPath, `{"spec": {}}`).requireStatus(201)
	requireInvalid := func(method, path, body, field string) {
		t.Helper()
		require.Contains(t, f.requestAs("tenant", method, path, body).requireStatus(422).text, `"field": "`+field)
	}
	for _, value := range []string{"null", "[]", "[null]", `[""]`, `["unknown"]`} {
		for _, field := range []string{"securityGroups", "addressGroups", "cidrs"} {
			requireInvalid("PATCH", groupPath, `{"spec": {"rules": [{"`+field+`": `+value+`}]}}`, "spec.rules[0]."+field)
		}
		requireInvalid("POST", aclPath+"/rules", `{"addressGroups": `+value+`}`, "addressGroups")
		requireInvalid("PUT", vmPath, vmDocument(`, "securityGroups": `+value), "spec.securityGroups")
		requireInvalid("PUT", redPath+"/peerings/p", `{"spec": {"peer": "blue", "cidrs": `+value+`}}`, "spec.cidrs")
	}
	requireInvalid("PATCH", groupPath, `{"spec": {"rules": [null]}}`, "spec.rules[0]")
	requireInvalid("PATCH", vmPath, `{"spec": {"securityGroups": []}}`, "spec.securityGroups")

	f.requestAs("tenant", "POST", aclPath+"/rules", `{"addressGroups": ["office"]}`).requireStatus(201)
	f.requestAs("tenant", "DELETE", redPath+"/addressgroups/office", "").requireStatus(409)
	f.requestAs("tenant", "DELETE", groupPath, "").requireStatus(409)
	f.requestAs("tenant", "PUT", vmPath, vmDocument("")).requireStatus(200)
	f.requestAs("tenant", "DELETE", groupPath, "").requireStatus(200)
	f.requireNoDrift()
}

func TestClientCreatesAndWatchesGroupsAndRouting(t *testing.T) {
	f := newGroupTenancy(t)
	rule := model.GroupRule{Protocol: model.ProtoICMP, ICMP: model.NewICMP(8, -1), SecurityGroups: []string{"g"}}
	for kind, spec := range map[model.Kind]model.Spec{
		model.KindAddressGroup:  &model.AddressGroupSpec{},
		model.KindSecurityGroup: &model.SecurityGroupSpec{Rules: []model.GroupRule{rule}},
		model.KindVirtualIP:     &model.VirtualIPSpec{Tier: "a", Attachments: []string{"vm"}},
		model.KindPeering:       &model.PeeringSpec{Peer: "blue"},
	} {
		c, next := f.watchAsTenant(kind)
		if kind == model.KindAddressGroup || kind == model.KindSecurityGroup {
			next(client.Added)
		}
		next(client.Synced)
		created, err := c.Create(t.Context(), &model.Resource{Kind: kind, Metadata: model.Metadata{VPC: "red"}, Spec: spec}, client.CreateOptions{})
		require.NoError(t, err)
		require.NotNil(t, created.Status)
		require.Equal(t, created.Resource.Spec, next(client.Added).Object.Resource.Spec)
		_, err = c.DeleteOne(t.Context(), created.Resource.ID(), client.WriteOptions{})
		require.NoError(t, err)
		next(client.Deleted)
	}
	require.Contains(t, f.requestAs("root", "GET", "/metrics", "").text, `tier="a",vpc="red"} 252`, "a member counts once")
	require.Contains(t, f.requestAs("tenant", "PATCH", groupPath, `{"spec": {"rules": [{"protocol": "all"}]}}`).text, `"members": 1`)
}

func TestGroupDeletionCannotChangeAnInternalPlug(t *testing.T) {
	f := newGroupTenancy(t)
	f.requestAs("tenant", "PUT", redPath+"/securitygroups/h", `{"spec": {}}`).requireStatus(201)
	f.requestAs("root", "PATCH", vmPath, plugPatch).requireStatus(200)
	for _, groups := range []string{`["g"]`, `["g", "h"]`} {
		f.requestAs("root", "PATCH", vmPath, `{"spec": {"securityGroups": `+groups+`}}`).requireStatus(200)
		f.requestAs("tenant", "DELETE", groupPath+"?cascade=true", "").requireRoleError("spec.plug.type", auth.Admin)
	}
	f.requestAs("tenant", "PUT", redPath+"/virtualips/v", `{"spec": {"tier": "a", "attachments": ["vm"]}}`).
		requireRoleError("spec.plug.type", auth.Admin)
}
