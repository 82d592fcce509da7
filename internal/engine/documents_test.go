package engine_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// shop is the VPC that most tests start with. Tier db admits only tcp/5432 from tier app.
var shop = vpc("shop", "10.0.0.0/16") + acl("app") + acl("db", allowSQL) +
	tier("app", "10.0.1.0/24", "acl: app") + tier("db", "10.0.2.0/24", "acl: db")

const allowSQL = "number: 10, protocol: tcp, ports: [5432], tiers: [app]"

// Common additions to shop. Both expectations hold, and leakyACL breaks expectClosed.
var (
	webTier      = tier("web", "10.0.3.0/24")
	expectClosed = expectation("closed", "outside", "db", "all", "deny")
	expectServed = expectation("served", "app", "db", "tcp/5432", "allow")
	leakyACL     = acl("db", "number: 10, protocol: tcp, ports: [22, 5432]")
	vpnGateway   = attachment("vpn", "app", "allowedAddresses: [192.0.2.0/24]")
)

// id parses "Kind name" or "Kind vpc/name". The default VPC is shop.
func id(text string) model.ID {
	kind, name, _ := strings.Cut(text, " ")
	parsed := model.ID{Kind: model.Kind(kind), Name: name}
	if vpc, name, ok := strings.Cut(name, "/"); ok {
		parsed.VPC, parsed.Name = vpc, name
	} else if !parsed.Kind.Global() {
		parsed.VPC = "shop"
	}
	return parsed
}

// document returns the YAML of a resource. It ignores empty fields.
func document(resource string, fields ...string) string {
	r := id(resource)
	metadata := "name: " + r.Name
	if r.VPC != "" {
		metadata += ", vpc: " + r.VPC
	}
	spec := strings.Join(slices.DeleteFunc(fields, func(field string) bool { return field == "" }), ", ")
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n", r.Kind, metadata, spec)
}

func offering(name, limits string) string {
	if limits == "" {
		return document("VPCOffering " + name)
	}
	return document("VPCOffering "+name, "limits: {"+limits+"}")
}

func vpc(name, cidrs string, fields ...string) string {
	return document("VPC "+name, append(fields, "cidrs: ["+cidrs+"]")...)
}

func shopWith(field string) string { return vpc("shop", "10.0.0.0/16", field) }

func tier(name, cidrs string, fields ...string) string {
	return document("Tier "+name, append(fields, "cidrs: ["+cidrs+"]")...)
}

func acl(name string, rules ...string) string {
	if len(rules) == 0 {
		return document("ACL " + name)
	}
	return document("ACL "+name, "rules: [{"+strings.Join(rules, "}, {")+"}]")
}

func securityGroup(name string, rules ...string) string {
	return strings.Replace(acl(name, rules...), "kind: ACL", "kind: SecurityGroup", 1)
}

func member(name, tier, groups string) string {
	return attachment(name, tier, "securityGroups: ["+groups+"]")
}

func virtualIP(name, tier, attachments string, fields ...string) string {
	return document("VirtualIP "+name, append(fields, "tier: "+tier, "attachments: ["+attachments+"]")...)
}

func attachment(name, tier string, fields ...string) string {
	return document("Attachment "+name, append(fields, "tier: "+tier)...)
}

// attachments returns attachments named prefix0, prefix1 and so on.
func attachments(prefix, tier string, count int) string {
	var text strings.Builder
	for i := range count {
		text.WriteString(attachment(fmt.Sprint(prefix, i), tier))
	}
	return text.String()
}

func expectation(name, from, to, traffic, expect string) string {
	return document("Expectation "+name, "from: "+from, "to: "+to, "traffic: "+traffic, "expect: "+expect)
}

// publicNetwork returns the network named public, with a pool from 203.0.113.first to 203.0.113.last.
func publicNetwork(first, last int, fields ...string) string {
	return document("ExternalNetwork public", append(fields, "physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a, b]",
		fmt.Sprintf("routablePrefixes: [10.0.0.0/16], pools: [203.0.113.%d-203.0.113.%d]", first, last))...)
}

var corpNetwork = document("ExternalNetwork corp",
	"physicalNetwork: q, cidrs: [192.168.0.0/24], chassis: [a, b], routablePrefixes: [10.0.0.0/16]")

func gateway(name string, fields ...string) string {
	return document("Gateway "+name, append(fields, "network: public")...)
}

func privateGateway(name string, fields ...string) string {
	return document("Gateway "+name, append(fields, "network: corp, type: private")...)
}

func floatingIP(name string, fields ...string) string { return document("FloatingIP "+name, fields...) }

func portForward(name, ports, attachment string, fields ...string) string {
	return document("PortForward "+name, append(fields, "ports: ["+ports+"]", "attachment: "+attachment)...)
}

func publicBalancer(name string, fields ...string) string {
	return document("LoadBalancer "+name, append(fields, "scheme: public, listeners: [{port: 80}]")...)
}

func internalBalancer(name, tier string, fields ...string) string {
	return document("LoadBalancer "+name, append(fields, "scheme: internal, listeners: [{protocol: udp, port: 53}]", "tier: "+tier)...)
}

// load panics on invalid text, so that tables and goroutines can call it.
func load(text string) *model.Set {
	set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(text)})
	if found.HasErrors() {
		panic(found.String() + "\n" + text)
	}
	return set
}

func encode(t require.TestingT, resources []*model.Resource) string {
	var documents []model.Document
	for _, r := range resources {
		documents = append(documents, model.NewDocument(r))
	}
	var text strings.Builder
	require.NoError(t, manifest.EncodeYAML(&text, documents...))
	return text.String()
}
