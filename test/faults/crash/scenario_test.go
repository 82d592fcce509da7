package crash_test

import (
	"fmt"
	"strings"
)

// scenario is a command that writes to the database, and the state from which it starts.
type scenario struct {
	name        string
	initial     string     // YAML that is applied first
	manualEdits [][]string // ovn-nbctl commands that run next
	spec        string     // YAML for the command; SPEC in args is replaced by its path
	args        []string
	// transactions is the number of write transactions that the command needs.
	transactions int
	// rerunExitCode is the command's exit code if its change is already complete.
	rerunExitCode int
	// northd runs ovn-northd in the sandbox.
	northd bool
	// Large scenarios run only in long mode, with few kills; rare ones with even fewer.
	large, rare bool
}

func resourceYAML(kind, vpc, name, spec string) string {
	if vpc != "" {
		vpc = ", vpc: " + vpc
	}
	return "---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + vpc + "}, spec: {" + spec + "}}\n"
}

// shopSpec returns a dual-stack VPC whose resources refer to each other.
func shopSpec() string {
	text := resourceYAML("VPCOffering", "", "small", "limits: {tiers: 9}") +
		resourceYAML("VPC", "", "shop", "cidrs: [10.1.0.0/16, 'fd01::/48'], offering: small") +
		resourceYAML("Tier", "shop", "web", "cidrs: [10.1.1.0/24, 'fd01:0:0:1::/64'], acl: front") +
		resourceYAML("Tier", "shop", "db", "cidrs: [10.1.2.0/24], acl: back") +
		resourceYAML("ACL", "shop", "front", "stateless: true, rules: [{protocol: tcp, ports: [80, 443]}, {tiers: [db]}]") +
		resourceYAML("ACL", "shop", "back", "rules: [{protocol: tcp, ports: [5432], tiers: [web]}, {protocol: icmp}]") +
		resourceYAML("AddressGroup", "shop", "office", "cidrs: [192.0.2.0/24]") +
		resourceYAML("SecurityGroup", "shop", "sql", "rules: [{tiers: [web]}, {tiers: [db], securityGroups: [sql], addressGroups: [office]}]") +
		resourceYAML("VirtualIP", "shop", "front", "tier: web, attachments: [w1, w3]") +
		resourceYAML("Expectation", "shop", "works", "from: web, to: db, traffic: tcp/5432, expect: allow")
	for i := range 8 {
		text += resourceYAML("Attachment", "shop", fmt.Sprintf("w%d", i), "tier: web") +
			resourceYAML("Attachment", "shop", fmt.Sprintf("d%d", i), "tier: db, securityGroups: [sql]")
	}
	return text
}

// modifiedShopSpec returns shopSpec with a changed rule and with tier "db" replaced by tier
// "store", which has the same CIDR.
func modifiedShopSpec() string {
	text := strings.ReplaceAll(shopSpec(), "name: db, vpc: shop", "name: store, vpc: shop")
	text = strings.NewReplacer("tier: db", "tier: store", "to: db", "to: store", "name: d", "name: s").Replace(text)
	text = strings.ReplaceAll(text, "tiers: [db]", "tiers: [store]")
	return strings.ReplaceAll(text, "ports: [80, 443]", "ports: [80, 8080-8090]")
}

// peerSpec returns a VPC and both sides of its peering with "shop".
func peerSpec(name, cidr string) string {
	return resourceYAML("VPC", "", name, "cidrs: ["+cidr+"]") + resourceYAML("Peering", name, "shop", "peer: shop") +
		resourceYAML("Peering", "shop", name, "peer: "+name)
}

// largeSpec returns a VPC with too many rows for one transaction.
func largeSpec() string {
	const tiers, perTier = 6, 1700
	var text strings.Builder
	text.WriteString(resourceYAML("VPC", "", "crowd", "cidrs: [10.2.0.0/16]"))
	for i := range tiers {
		text.WriteString(resourceYAML("Tier", "crowd", fmt.Sprintf("t%d", i), fmt.Sprintf("cidrs: [10.2.%d.0/21]", 8*i)))
		for j := range perTier {
			text.WriteString(resourceYAML("Attachment", "crowd", fmt.Sprintf("a%d-%d", i, j), fmt.Sprintf("tier: t%d", i)))
		}
	}
	return text.String()
}

func allScenarios() []scenario {
	apply := []string{"apply", "-f", "SPEC"}
	return []scenario{
		{name: "apply, new", spec: shopSpec(), args: apply, transactions: 2},
		{name: "apply, change", initial: shopSpec(), args: apply, transactions: 1,
			spec: strings.NewReplacer("ports: [80, 443]", "ports: [443]", "name: w7", "name: w8", "acl: front", "acl: default-allow").Replace(shopSpec())},
		{name: "apply, several VPCs", initial: shopSpec(), args: apply, transactions: 3,
			spec: strings.ReplaceAll(shopSpec(), "80, 443", "443") +
				resourceYAML("VPC", "", "empty", "cidrs: [10.1.0.0/16]") + resourceYAML("VPC", "", "another", "cidrs: [10.1.0.0/16]")},
		{name: "prune", initial: shopSpec(), args: append(apply, "--prune"), transactions: 1,
			spec: resourceYAML("VPC", "", "shop", "cidrs: [10.1.0.0/16, 'fd01::/48']") +
				resourceYAML("Tier", "shop", "web", "cidrs: [10.1.1.0/24, 'fd01:0:0:1::/64']")},
		{name: "prune, replace a tier", initial: shopSpec(), args: append(apply, "--prune"),
			spec: modifiedShopSpec(), transactions: 1, northd: true},
		{name: "prune, replace a peer", initial: shopSpec() + peerSpec("ops", "10.2.0.0/16"), args: append(apply, "--prune"),
			spec: shopSpec() + peerSpec("lab", "10.2.0.0/16") + peerSpec("zoo", "10.3.0.0/16"), transactions: 1, northd: true},
		{name: "delete an attachment", initial: shopSpec(), args: []string{"delete", "attachment", "shop/w3"}, transactions: 1, rerunExitCode: 1},
		{name: "delete all", initial: shopSpec(), args: []string{"delete", "vpc", "shop", "--cascade"}, transactions: 1, rerunExitCode: 1},
		{name: "patch", initial: shopSpec(), args: []string{"patch", "tier", "shop/db", "--set", "acl=default-allow"}, transactions: 1},
		{name: "repair", initial: shopSpec(), args: []string{"drift", "--repair"}, transactions: 1, manualEdits: [][]string{
			{"pg-del", "ovnvpc.shop._members"},
			{"acl-del", "shop/web"}, {"lsp-del", "shop/w1"}, {"ls-del", "shop/db"}, {"set", "Logical_Router_Port", "shop/web/gw", `mac="0e:58:00:00:00:09"`},
		}},
		{name: "apply, large", spec: largeSpec(), args: apply, transactions: 12, large: true},
		{name: "delete, large", initial: largeSpec(), args: []string{"delete", "vpc", "crowd", "--cascade"},
			transactions: 12, rerunExitCode: 1, large: true, rare: true},
	}
}
