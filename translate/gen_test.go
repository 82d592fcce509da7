package translate_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

type object = map[string]any

// vpcPlaceholder is the VPC name in generated documents. newInput replaces it.
const vpcPlaceholder = "@VPC@"

// genDocuments generates the JSON documents of a complete VPC.
func genDocuments(t *rapid.T) []string {
	var docs []string
	add := func(kind, name string, spec object) {
		meta := object{"name": name}
		if !model.Kind(kind).Global() {
			meta["vpc"] = vpcPlaceholder
		}
		text, err := json.Marshal(object{"apiVersion": model.APIVersion, "kind": kind, "metadata": meta, "spec": spec})
		if err != nil {
			t.Fatal(err)
		}
		docs = append(docs, string(text))
	}
	add("VPC", vpcPlaceholder, object{"cidrs": []string{"10.0.0.0/8", "fd00:10::/32"}})
	tiers := rapid.IntRange(1, 4).Draw(t, "tiers")
	acls := []string{model.ACLDefaultAllow, model.ACLDefaultDeny}
	for i := range rapid.IntRange(0, 3).Draw(t, "ACLs") {
		// Reuse tier names, to check that ACLs and tiers do not collide.
		acls = append(acls, tierName(i))
		add("ACL", acls[len(acls)-1], object{
			"stateless": rapid.Bool().Draw(t, "stateless"),
			"defaults":  object{"ingress": genAction(t), "egress": genAction(t)},
			"rules":     genRules(t, tiers),
		})
	}
	for i := range tiers {
		prefixes := rapid.SliceOfNDistinct(rapid.SampledFrom(tierPrefixes(i)), 1, 4, rapid.ID).Draw(t, "prefixes")
		add("Tier", tierName(i), object{
			"cidrs": prefixes,
			"acl":   rapid.SampledFrom(acls).Draw(t, "ACL"),
			"dhcp":  object{"enabled": rapid.Bool().Draw(t, "dhcp"), "options": genDHCPOptions(t, prefixes)},
		})
		for k := range rapid.IntRange(0, 3).Draw(t, "attachments") {
			add("Attachment", fmt.Sprintf("%s-%d", tierName(i), k), genAttachment(t, i, k, prefixes))
		}
	}
	if rapid.Bool().Draw(t, "connected") {
		add("ExternalNetwork", vpcPlaceholder, genNetwork(t))
		add("Gateway", "g", genGateway(t))
	}
	return docs
}

// genNetwork generates an external network that only the generated VPC uses.
func genNetwork(t *rapid.T) object {
	mode := rapid.SampledFrom([]model.NetworkMode{model.NetworkBridged, model.NetworkRouted}).Draw(t, "mode")
	network := object{
		"mode": mode, "physicalNetwork": vpcPlaceholder, "chassis": []string{vpcPlaceholder + "-a", vpcPlaceholder + "-b"},
		"cidrs": []string{"203.0.113.0/24", "2001:db8:e::/64"}, "routablePrefixes": []string{"10.0.0.0/8", "fd00:10::/32"},
	}
	candidates := []string{"192.0.2.0/24", "192.0.2.1/32", "2001:db8:ffff::/48"}
	blocked := rapid.SliceOfNDistinct(rapid.SampledFrom(candidates), 0, len(candidates), rapid.ID).Draw(t, "blocked")
	if len(blocked) > 0 || mode == model.NetworkRouted {
		network["blockedPrefixes"] = append([]string{}, blocked...)
	}
	return network
}

func genGateway(t *rapid.T) object {
	gateway := object{
		"network": vpcPlaceholder, "addresses": []string{"203.0.113.10", "2001:db8:e::10"}, "snat": rapid.Bool().Draw(t, "SNAT"),
		"mac": "0e:5a:cb:00:71:0a",
	}
	if rapid.Bool().Draw(t, "routes a tier") {
		gateway["routedTiers"] = []string{tierName(0)}
	}
	if rapid.Bool().Draw(t, "private") {
		gateway["type"] = model.GatewayPrivate
		gateway["routes"] = []object{{"destination": "172.16.0.0/16"}}
	}
	return gateway
}

func tierName(i int) string { return fmt.Sprintf("tier-%d", i) }

func tierPrefixes(i int) []string {
	return []string{
		fmt.Sprintf("10.%d.0.0/24", i), fmt.Sprintf("10.%d.1.0/24", i),
		fmt.Sprintf("fd00:10:0:%d0::/64", i), fmt.Sprintf("fd00:10:0:%d1::/64", i),
	}
}

func genAction(t *rapid.T) string {
	return rapid.SampledFrom([]string{"allow", "deny", "reject"}).Draw(t, "action")
}

// genDHCPOptions generates none or several options, to expose any dependence on map order.
func genDHCPOptions(t *rapid.T, prefixes []string) object {
	options := object{}
	if strings.Contains(strings.Join(prefixes, " "), "10.") && rapid.Bool().Draw(t, "options") {
		options = object{"ntp_server": "10.0.0.2", "default_ttl": 64, "tftp_server": "boot.example.org", "ip_forward_enable": true}
	}
	return options
}

func genAttachment(t *rapid.T, tier, k int, prefixes []string) object {
	var addresses []string
	for _, p := range rapid.SliceOfNDistinct(rapid.SampledFrom(prefixes), 1, len(prefixes), rapid.ID).Draw(t, "addresses") {
		base, _, _ := strings.Cut(p, "/")
		addresses = append(addresses, strings.TrimSuffix(base, "0")+fmt.Sprint(k+5))
	}
	return object{
		"tier": tierName(tier), "addresses": addresses, "mac": fmt.Sprintf("02:00:00:00:%02x:%02x", tier, k),
		"portSecurity": rapid.Bool().Draw(t, "port security"), "enabled": rapid.Bool().Draw(t, "enabled"),
	}
}

func genRules(t *rapid.T, tiers int) []object {
	rules, number := []object{}, 0
	for range rapid.IntRange(0, 8).Draw(t, "rules") {
		number += rapid.SampledFrom([]int{1, 2, 10, 1000, 1000000}).Draw(t, "gap")
		rules = append(rules, genRule(t, number, tiers))
	}
	return rules
}

func genRule(t *rapid.T, number, tiers int) object {
	protocol := rapid.SampledFrom([]string{"all", "tcp", "udp", "sctp", "icmp", "icmpv6", "0", "47", "255"}).Draw(t, "protocol")
	rule := object{
		"number": number, "action": genAction(t), "protocol": protocol,
		"direction": rapid.SampledFrom([]string{"ingress", "egress"}).Draw(t, "direction"),
	}
	remotes := []string{"0.0.0.0/0", "10.0.0.0/8", "10.1.0.0/16", "192.0.2.1/32", "::/0", "fd00:10::/32", "2001:db8::1/128"}
	switch protocol {
	case "tcp", "udp", "sctp":
		rule["ports"] = rapid.SliceOfN(rapid.Custom(genPorts), 0, 4).Draw(t, "ports")
	case "icmp", "icmpv6":
		if rapid.Bool().Draw(t, "type given") {
			rule["icmp"] = object{"type": rapid.IntRange(0, 255).Draw(t, "type"), "code": rapid.IntRange(-1, 255).Draw(t, "code")}
		}
		// An ICMP rule whose prefixes all belong to the other family is invalid.
		if remotes = remotes[:4]; protocol == "icmpv6" {
			remotes = []string{"::/0", "fd00:10::/32"}
		}
	}
	rule["cidrs"] = rapid.SliceOfNDistinct(rapid.SampledFrom(remotes), 0, len(remotes), rapid.ID).Draw(t, "cidrs")
	var names []string
	for i := range tiers {
		names = append(names, tierName(i))
	}
	rule["tiers"] = rapid.SliceOfNDistinct(rapid.SampledFrom(names), 0, len(names), rapid.ID).Draw(t, "remote tiers")
	for _, selector := range []string{"ports", "cidrs", "tiers"} {
		if value, ok := rule[selector]; ok && reflect.ValueOf(value).Len() == 0 {
			delete(rule, selector) // an empty selector is invalid
		}
	}
	if rapid.Bool().Draw(t, "log") {
		rule["log"] = "warning"
	}
	if rapid.Bool().Draw(t, "described") {
		rule["description"] = rapid.SampledFrom([]string{"a & b", "<c>", "é, \"d\""}).Draw(t, "description")
	}
	return rule
}

func genPorts(t *rapid.T) string {
	first := rapid.IntRange(1, 65535).Draw(t, "first")
	last := rapid.IntRange(first, 65535).Draw(t, "last")
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, last)
}

// newInput joins the documents and substitutes the VPC name.
func newInput(docs []string, vpc string) manifest.Input {
	return manifest.Input{Name: vpc + ".yaml", Data: []byte(strings.ReplaceAll(strings.Join(docs, "\n---\n"), vpcPlaceholder, vpc))}
}
