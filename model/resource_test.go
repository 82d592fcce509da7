package model_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestParseID(t *testing.T) {
	for _, id := range []model.ID{{Kind: model.KindVPC, Name: "shop"}, {Kind: model.KindTier, VPC: "shop", Name: "web"}, {Kind: model.KindTier, Name: "web"}} {
		got, ok := model.ParseID(id.String())
		require.True(t, ok)
		require.Equal(t, id, got)
	}
	for _, text := range []string{"", "Tier", "tier shop/web", "no resource"} {
		_, ok := model.ParseID(text)
		require.False(t, ok, text)
	}
}

func TestUsersListsReferringResources(t *testing.T) {
	set := mustLoad(t, `
items:
- {apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: gold}, spec: {}}
- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16], offering: gold}}
- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: other}, spec: {cidrs: [10.0.0.0/16]}}
- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.0.0/24], acl: l}}
- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: other}, spec: {cidrs: [10.0.0.0/24]}}
- {apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: l, vpc: shop}, spec: {rules: [{tiers: [web]}]}}
- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: shop}, spec: {tier: web}}
- {apiVersion: ovn-vpc/v1, kind: Expectation, metadata: {name: e, vpc: shop}, spec: {from: a, to: web, expect: allow}}
`)
	require.Equal(t, []string{"other", "shop"}, set.VPCs())
	users := func(kind model.Kind, vpc, name string) string {
		var ids []model.ID
		for _, user := range model.Users(model.NewGraph(set.Resources...), model.ID{Kind: kind, VPC: vpc, Name: name}) {
			ids = append(ids, user.ID())
		}
		return fmt.Sprint(ids)
	}
	require.Equal(t, "[VPC shop]", users(model.KindVPCOffering, "", "gold"))
	require.Equal(t, "[ACL shop/l Tier shop/web Attachment shop/a Expectation shop/e]", users(model.KindVPC, "", "shop"))
	require.Equal(t, "[ACL shop/l Attachment shop/a Expectation shop/e]", users(model.KindTier, "shop", "web"))
	require.Equal(t, "[Expectation shop/e]", users(model.KindAttachment, "shop", "a"))
	require.Equal(t, "[Tier shop/web]", users(model.KindACL, "shop", "l"))
	require.Equal(t, "[]", users(model.KindTier, "other", "web"))
}

func TestParseStoredRejectsUnknownValues(t *testing.T) {
	for spec, kind := range map[string]model.Kind{
		`{"defaults":{"egress":"later"}}`: model.KindACL,
		`{"scheme":"later"}`:              model.KindLoadBalancer,
		`{"sessionAffinity":"later"}`:     model.KindLoadBalancer,
		`{"type":"later"}`:                model.KindGateway,
		`{"mode":"later"}`:                model.KindExternalNetwork,
	} {
		_, err := model.ParseStored(kind, []byte(`{"metadata":{"name":"a"},"spec":`+spec+`}`))
		require.ErrorContains(t, err, `"later"`, spec)
	}
}

func TestParseStoredRejectsMalformedData(t *testing.T) {
	for _, text := range []string{
		``, `null`, `{}`, `{"metadata":{"name":"a"},"spec":null}`, `{"metadata":{"name":"a"},"spec":{"cidr":1}}`,
		`{"metadata":{"name":"a"},"spec":{}} x`, `{"metadata":{"name":"a"},"spec":{"cidrs":["x"]}}`, `{"status":{},"spec":{}}`,
	} {
		_, err := model.ParseStored(model.KindTier, []byte(text))
		require.Error(t, err, text)
	}
	_, err := model.ParseStored("Pod", []byte(`{}`))
	require.Error(t, err)
	for _, rule := range []string{`{"action":"drop"}`, `{"direction":"in"}`, `{"protocol":"x"}`, `{"ports":[0]}`, `{"ports":["5-1"]}`, `{"log":"loud"}`} {
		_, err := model.ParseStored(model.KindACL, []byte(`{"metadata":{"name":"a","vpc":"v"},"spec":{"rules":[`+rule+`]}}`))
		require.Error(t, err, rule)
	}
}
