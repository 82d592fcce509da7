package manifest_test

import (
	"fmt"
	"log"
	"os"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func ExampleLoad() {
	set, diags := manifest.Load(manifest.Input{Name: "web.yaml", Data: []byte(`
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec: {cidrs: [10.0.1.0/24]}
`)})
	if diags.HasErrors() {
		log.Fatal(diags)
	}
	tier := set.Resources[0]
	spec := tier.Spec.(*model.TierSpec)
	fmt.Println(tier.ID(), spec.GatewayAddresses, spec.ACL)
	// Output: Tier shop/web [10.0.1.1] default-deny
}

func ExampleLoad_errors() {
	_, diags := manifest.Load(manifest.Input{Name: "web.yaml", Data: []byte(`
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec:
  cidrs: [10.0.1.1/24]
  gateway: 10.0.1.1
`)})
	fmt.Print(diags)
	// Output:
	// web.yaml:6:11: error: Tier shop/web: spec.cidrs[0]: "10.0.1.1/24" has host bits set (use 10.0.1.0/24)
	// web.yaml:7:3: error: Tier shop/web: spec.gateway: unknown field (valid fields: cidrs, gatewayAddresses, reserved, acl, dhcp)
}

func ExampleEncodeYAML() {
	body := manifest.Input{Data: []byte(`{"spec": {"cidrs": ["10.0.0.0/16"]}}`)}
	vpc, diags := manifest.LoadOne(body, model.VPCID("shop"))
	if diags.HasErrors() {
		log.Fatal(diags)
	}
	if err := manifest.EncodeYAML(os.Stdout, model.NewDocument(vpc)); err != nil {
		log.Fatal(err)
	}
	// Output:
	// apiVersion: ovn-vpc/v1
	// kind: VPC
	// metadata:
	//   name: shop
	// spec:
	//   cidrs: [10.0.0.0/16]
	//   distributedRouting: true
	//   mtu: 1442
}
