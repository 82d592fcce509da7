package model_test

import (
	"fmt"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func ExampleValidate() {
	set, diags := manifest.Load(manifest.Input{Name: "shop.yaml", Data: []byte(`
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec: {cidrs: [10.0.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec: {cidrs: [10.0.1.0/24], acl: default-alow}
`)})
	stored := model.NewGraph() // an empty database
	diags = append(diags, model.Validate(set.Resources, stored.Get, nil)...)
	fmt.Print(diags)
	// Output:
	// shop.yaml:10:35: error: Tier shop/web: spec.acl: ACL shop/default-alow not found (did you mean default-allow?)
}

func ExampleResource_Check() {
	spec := model.NewSpec(model.KindVPC).(*model.VPCSpec)
	spec.CIDRs = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}
	spec.MTU = 100
	vpc := &model.Resource{Kind: model.KindVPC, Metadata: model.Metadata{Name: "shop"}, Spec: spec}
	fmt.Print(vpc.Check())
	// Output:
	// error: VPC shop: spec.mtu: 100 is out of range (must be between 576 and 9000 bytes)
}
