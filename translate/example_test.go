package translate_test

import (
	"fmt"
	"log"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This example translates an ACL with one rule. The last two rows are its default actions. The
// Ethernet address in each match restricts the row to routed traffic.
func ExampleTranslator_Fragment() {
	const specs = `
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec: {cidrs: [10.0.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80, 443]}
`
	set, diags := manifest.Load(manifest.Input{Name: "shop.yaml", Data: []byte(specs)})
	if diags.HasErrors() {
		log.Fatal(diags)
	}
	graph := model.NewGraph(set.Resources...)
	web := graph.Get(model.ID{Kind: model.KindACL, VPC: "shop", Name: "web"})

	fragment, err := translate.New("default", graph).Fragment(web)
	if err != nil {
		log.Fatal(err)
	}
	for _, row := range fragment.Rows {
		if acl, ok := row.(*nbdb.ACL); ok {
			fmt.Printf("%s %d (%s) %s\n", acl.Direction, acl.Priority, acl.Match, acl.Action)
		}
	}
	// Output:
	// to-lport 30000 (eth.src == 0e:58:00:00:00:00/ff:fe:00:00:00:00 && tcp && tcp.dst == {80, 443}) allow-related
	// to-lport 100 (eth.src == 0e:58:00:00:00:00/ff:fe:00:00:00:00 && ip) drop
	// from-lport 100 (eth.dst == 0e:58:00:00:00:00/ff:fe:00:00:00:00 && ip) allow-related
	// from-lport 30000 (pkt.mark == 0xe580 && eth.src == 0e:58:00:00:00:00/ff:fe:00:00:00:00 && tcp && tcp.dst == {80, 443}) pass
	// from-lport 100 (pkt.mark == 0xe580 && eth.src == 0e:58:00:00:00:00/ff:fe:00:00:00:00 && ip) drop
}

func ExampleParseRuleKey() {
	if rule, ok := translate.ParseRuleKey("acl-rule/shop/db/ingress/20"); ok {
		fmt.Printf("%+v\n", rule)
	}
	// Output: {VPC:shop ACL:db Direction:ingress Number:20 SecurityGroup: GroupRule:0}
}
