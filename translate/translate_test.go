package translate_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestFragmentRejectsIncompleteResources(t *testing.T) {
	tier := model.NewSpec(model.KindTier).(*model.TierSpec)
	tier.ACL = "nope"
	web := &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{Name: "web", VPC: "shop"}, Spec: tier}
	vpc := &model.Resource{Kind: model.KindVPC, Metadata: model.Metadata{Name: "shop"}, Spec: model.NewSpec(model.KindVPC)}
	address := []netip.Addr{netip.MustParseAddr("10.0.1.5")}
	for _, c := range []struct {
		spec    model.Spec
		wantErr string
	}{
		{&model.AttachmentSpec{Tier: "nope", MAC: "0a:58:0a:00:01:05", Addresses: address}, "the record of Tier shop/nope is missing"},
		{&model.AttachmentSpec{Tier: "web", MAC: "0a:58:0a:00:01:05"}, "address or MAC is not allocated"},
		{&model.AttachmentSpec{Tier: "web", Addresses: address}, "address or MAC is not allocated"},
		{tier, "the record of ACL shop/nope is missing"},
	} {
		r := &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{Name: "x", VPC: "shop"}, Spec: c.spec}
		f, err := newTranslator([]*model.Resource{web, vpc}).Fragment(r)
		require.ErrorContains(t, err, "cannot translate Tier shop/x: "+c.wantErr)
		require.Empty(t, f)
	}
}

// The rules of the largest valid ACL must stay in order, below the system rows and above the
// defaults.
func TestLargestACLFitsPriorityRange(t *testing.T) {
	spec := model.NewSpec(model.KindACL).(*model.ACLSpec)
	for n := range 2 * model.MaxRules {
		direction := model.Ingress
		if n%2 == 1 {
			direction = model.Egress
		}
		spec.Rules = append(spec.Rules, model.Rule{Number: n + 1, Action: model.Allow, Direction: direction, Protocol: model.ProtoAll})
	}
	r := &model.Resource{Kind: model.KindACL, Metadata: model.Metadata{Name: "large", VPC: "shop"}, Spec: spec}
	require.Empty(t, r.Check())
	last := map[string]int{"from-lport": 30001, "to-lport": 30001, "copy": 30001}
	for _, row := range translateOne(t, r, newTranslator([]*model.Resource{model.Placeholder(model.VPCID("shop")).WithSpec(&model.VPCSpec{})})).Rows {
		if acl, ok := row.(*nbdb.ACL); ok {
			list := acl.Direction
			if translate.IsOpeningRow(acl.ExternalIDs[translate.KeyKey]) {
				list = "copy"
			}
			require.Less(t, acl.Priority, last[list])
			require.GreaterOrEqual(t, acl.Priority, 100)
			last[list] = acl.Priority
		}
	}
	require.Equal(t, map[string]int{"from-lport": 100, "to-lport": 100, "copy": 100}, last)
}

func TestParseRuleKey(t *testing.T) {
	for key, want := range map[string]translate.RuleKey{
		"acl-rule/shop/db/ingress/20":          {VPC: "shop", ACL: "db", Direction: model.Ingress, Number: 20},
		"acl-rule/shop/db/egress/7/ipv6":       {VPC: "shop", ACL: "db", Direction: model.Egress, Number: 7},
		"acl-default/shop/default-deny/egress": {VPC: "shop", ACL: "default-deny", Direction: model.Egress},
	} {
		row, ok := translate.ParseRuleKey(key)
		require.True(t, ok, key)
		require.Equal(t, want, row)
	}
	for _, key := range []string{"", "acl/shop/db", "acl-rule/shop/db/ingress", "acl-rule/shop/db/ingress/x",
		"acl-rule/shop/db/ingress/0", "tier-acl/shop/web/from-lport/32012"} {
		_, ok := translate.ParseRuleKey(key)
		require.False(t, ok, key)
	}
}

// A VPC can have thousands of attachments, so the setting must reach the agents through its tiers alone.
func TestLogConnectionsChangesOnlyTiers(t *testing.T) {
	const documents = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.1.0.0/16], logConnections: %t}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.1.1.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: t, addresses: [10.1.1.5], mac: "0a:58:0a:01:01:05"}}`
	translateKind := func(kind model.Kind, logConnections bool) nbdb.Fragment {
		resources := loadInputs(t, manifest.Input{Name: "v.yaml", Data: fmt.Appendf(nil, documents, logConnections)})
		i := slices.IndexFunc(resources, func(r *model.Resource) bool { return r.Kind == kind })
		return translateOne(t, resources[i], newTranslator(resources))
	}
	require.Equal(t, translateKind(model.KindAttachment, false), translateKind(model.KindAttachment, true))
	require.NotEqual(t, translateKind(model.KindTier, false), translateKind(model.KindTier, true))
}
