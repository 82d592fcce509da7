package model_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestNewGraphEqualsAPutOfEachResource(t *testing.T) {
	set, found := manifest.Load(manifest.Input{Data: []byte(`
--- {apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: gold}, spec: {}}
--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16], offering: gold}}
--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: other}, spec: {cidrs: [10.0.0.0/16], offering: gold}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.0.0.0/24]}}
--- {apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: g, vpc: v}, spec: {rules: [{securityGroups: [g]}]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: t, addresses: [10.0.0.5], securityGroups: [g]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: b, vpc: v}, spec: {tier: t, addresses: [10.0.0.5], securityGroups: [g]}}
--- {apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: c, vpc: v}, spec: {tier: t, addresses: [10.0.0.6], securityGroups: [g]}}
`)})
	require.Empty(t, found)

	// The resources are out of order, and the last one replaces another.
	resources := slices.Clone(set.Resources)
	slices.Reverse(resources)
	resources = append(resources, resources[0].WithSpec(&model.AttachmentSpec{Tier: "t"}))

	want := model.NewGraph()
	for _, r := range resources {
		want.Put(r)
	}
	got := model.NewGraph(resources...)

	require.Equal(t, want.All(), got.All())
	for _, r := range resources {
		for _, ref := range r.Refs() {
			require.Equal(t, want.Referrers(ref.To, ref.Index), got.Referrers(ref.To, ref.Index), ref)
			require.Equal(t, want.Count(ref.To, ref.Index), got.Count(ref.To, ref.Index), ref)
		}
		for _, claim := range r.Claims() {
			require.Equal(t, want.Holders(claim), got.Holders(claim), claim)
		}
	}
}
