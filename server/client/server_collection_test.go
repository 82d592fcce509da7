package client_test

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

func TestLiteralsAreStoredLikeYAML(t *testing.T) {
	f := newFixture(t)
	c := f.newClient()
	web := model.Metadata{VPC: "shop", Name: "web"}
	_, err := c.VPCs().Create(f.ctx, model.Metadata{Name: "shop"},
		&model.VPCSpec{CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}}, client.CreateOptions{})
	require.NoError(t, err)
	_, err = c.ACLs().Create(f.ctx, web,
		&model.ACLSpec{Rules: []model.Rule{{Protocol: model.ProtoICMP, ICMP: &model.ICMP{Type: new(3)}}}}, client.CreateOptions{})
	require.NoError(t, err)
	_, err = c.Tiers().Create(f.ctx, web, &model.TierSpec{CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}, client.CreateOptions{})
	require.NoError(t, err)
	nic, err := c.Attachments().Create(f.ctx, web, &model.AttachmentSpec{Tier: "web"}, client.CreateOptions{})
	require.NoError(t, err)
	require.Equal(t, new(true), nic.Spec.PortSecurity)

	result, err := f.engine.Apply(f.ctx, f.loadYAML(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: web, vpc: shop}, spec: {rules: [{protocol: icmp, icmp: {type: 3}}]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.1.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web, vpc: shop}, spec: {tier: web}}
`), false, api.WaitNone)
	require.NoError(t, err)
	require.False(t, result.Changed())

	nic, err = c.Attachments().Put(f.ctx, web, &model.AttachmentSpec{Tier: "web", PortSecurity: new(false)}, client.WriteOptions{})
	require.NoError(t, err)
	require.False(t, nic.Spec.HasPortSecurity())
}

func TestListedItemsHaveUsableVersions(t *testing.T) {
	f := newFixture(t)
	_, err := f.engine.Apply(f.ctx, f.loadYAML(exampleResources), false, api.WaitNone)
	require.NoError(t, err)
	attachments := f.newClient().Attachments()
	listed, err := attachments.List(f.ctx, api.Filter{VPC: "shop"})
	require.NoError(t, err)
	require.Len(t, listed, 1)
	got, err := attachments.Get(f.ctx, "shop", "web-1")
	require.NoError(t, err)
	require.Equal(t, got, listed[0])

	unchanged := client.WriteOptions{Version: listed[0].Version}
	_, err = attachments.Patch(f.ctx, "shop", "web-1", map[string]any{"spec": map[string]any{"hostname": "a"}}, unchanged)
	require.NoError(t, err)
	_, err = attachments.Delete(f.ctx, "shop", "web-1", unchanged)
	require.ErrorAs(t, err, new(*client.PreconditionError))
}

func TestErrorPredicates(t *testing.T) {
	f := newFixture(t)
	_, err := f.engine.Apply(f.ctx, f.loadYAML(exampleResources), false, api.WaitNone)
	require.NoError(t, err)
	c := f.newClient()
	wrongURL := f.newProxiedClient(client.Options{}, func(s http.Handler) http.Handler { return http.StripPrefix("/v1", s) })
	attachments := c.Attachments()
	existing := model.Metadata{VPC: "shop", Name: "web-1"}
	spec := &model.AttachmentSpec{Tier: "web"}
	acl := model.ID{Kind: model.KindACL, VPC: "shop", Name: "web"}
	errorOf := func(_ any, err error) error { return err }

	for name, test := range map[string]struct {
		err              error
		notFound, exists bool
	}{
		"get":           {err: errorOf(attachments.Get(f.ctx, "shop", "nosuch")), notFound: true},
		"no VPC":        {err: errorOf(attachments.Get(f.ctx, "nosuch", "web-1")), notFound: true},
		"invalid name":  {err: errorOf(attachments.Get(f.ctx, "shop", "No Such")), notFound: true},
		"delete":        {err: errorOf(attachments.Delete(f.ctx, "shop", "nosuch", client.WriteOptions{})), notFound: true},
		"delete rule":   {err: errorOf(c.DeleteRule(f.ctx, acl, 7, api.WaitNone)), notFound: true},
		"create":        {err: errorOf(attachments.Create(f.ctx, existing, spec, client.CreateOptions{})), exists: true},
		"create only":   {err: errorOf(attachments.Put(f.ctx, existing, spec, client.WriteOptions{CreateOnly: true})), exists: true},
		"add rule":      {err: errorOf(c.AddRule(f.ctx, acl, model.Rule{Number: 10}, api.WaitNone)), exists: true},
		"stale version": {err: errorOf(attachments.Put(f.ctx, existing, spec, client.WriteOptions{Version: "old"}))},
		"in use":        {err: errorOf(c.Tiers().Delete(f.ctx, "shop", "web", client.WriteOptions{}))},
		"wrong URL":     {err: errorOf(wrongURL.Attachments().Get(f.ctx, "shop", "web-1"))},
	} {
		require.Error(t, test.err, name)
		require.Equal(t, test.notFound, client.IsNotFound(test.err), "%s: %v", name, test.err)
		require.Equal(t, test.exists, client.IsAlreadyExists(test.err), "%s: %v", name, test.err)
	}
}
