package cost

import (
	"fmt"
	"strings"
)

// The resources of a cloud that are the same in each.
const (
	// CloudNetwork is the external network that all VPCs of a cloud share.
	CloudNetwork = "public"
	// CloudAttachments is the number of attachments in a typical VPC of a cloud.
	CloudAttachments = 20
)

// CloudNetworkSpec defines CloudNetwork, with gateways on the chassis hv0 to hv3.
const CloudNetworkSpec = `---
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: public}
spec: {physicalNetwork: physnet1, cidrs: [100.64.0.0/16], blockedPrefixes: [192.168.0.0/16, 198.18.0.0/15], chassis: [hv0, hv1, hv2, hv3]}
`

// CloudSpecs returns the specs of typical VPCs, from vpc-FIRST up to but excluding vpc-END. They need CloudNetworkSpec.
func CloudSpecs(first, end int) string {
	var text strings.Builder
	for number := first; number < end; number++ {
		text.WriteString(CloudVPC{Number: number, Attachments: CloudAttachments, Groups: 2}.YAML())
	}
	return text.String()
}

// CloudVPC describes one VPC of a private cloud. It has the tiers web, app and db with an ACL of the same
// name, the security groups group-N, the attachments vm-N, the gateway internet, the floating IP fip,
// the load balancer www and the expectation no-web-to-db.
type CloudVPC struct {
	// Number names the VPC vpc-NUMBER. It also varies the rules, or ovn-northd would share the flows of all VPCs.
	Number      int
	Attachments int // at least 7
	Groups      int // at least 2
}

// YAML returns the specs. They leave the addresses to be allocated.
func (v CloudVPC) YAML() string {
	var text strings.Builder
	fmt.Fprintf(&text, "---\n{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: vpc-%d}, spec: {cidrs: [10.0.0.0/16]}}\n", v.Number)
	add := func(kind, name, spec string) {
		fmt.Fprintf(&text, "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: vpc-%d}, spec: {%s}}\n", kind, name, v.Number, spec)
	}
	ownPort := 10000 + v.Number
	sshFromOffice := fmt.Sprintf("protocol: tcp, ports: [22], cidrs: [198.18.%d.0/24]", v.Number%256)

	tiers := []struct{ name, ports, source string }{
		{name: "web", ports: "80, 443"},
		{name: "app", ports: "8080", source: ", tiers: [web]"},
		{name: "db", ports: "5432", source: ", tiers: [app]"},
	}
	for i, tier := range tiers {
		rules := []string{
			fmt.Sprintf("{number: 10, protocol: tcp, ports: [%s]%s}", tier.ports, tier.source),
			fmt.Sprintf("{number: 20, protocol: tcp, ports: [%d]%s}", ownPort, tier.source),
			fmt.Sprintf("{number: 30, %s}", sshFromOffice),
			"{number: 40, protocol: tcp, ports: [9100], cidrs: [10.0.0.0/16]}",
			"{number: 50, protocol: icmp}",
			"{number: 60, protocol: tcp, ports: [25], direction: egress, action: deny}",
		}
		add("ACL", tier.name, fmt.Sprintf("rules: [%s]", strings.Join(rules, ", ")))
		add("Tier", tier.name, fmt.Sprintf("cidrs: [10.0.%d.0/20], acl: %s", 16*i, tier.name))
	}

	for i := range v.Groups {
		service := fmt.Sprintf("protocol: tcp, ports: [80, 443, %d]", ownPort)
		if i > 0 {
			service = fmt.Sprintf("protocol: tcp, ports: [8080, 5432], securityGroups: [group-%d, group-%d]", i-1, i)
		}
		add("SecurityGroup", fmt.Sprint("group-", i), fmt.Sprintf("rules: [{%s}, {%s}, {protocol: icmp}]", service, sshFromOffice))
	}

	for i := range v.Attachments {
		tier := tiers[i%len(tiers)].name
		group := 0
		if tier != "web" {
			group = 1 + i/len(tiers)%(v.Groups-1)
		}
		add("Attachment", fmt.Sprint("vm-", i), fmt.Sprintf("tier: %s, securityGroups: [group-%d]", tier, group))
	}

	add("Gateway", "internet", "network: "+CloudNetwork)
	add("FloatingIP", "fip", "attachment: vm-0")
	add("LoadBalancer", "www", "scheme: public, listeners: [{port: 443}], backends: [vm-3, vm-6]")
	add("Expectation", "no-web-to-db", "from: web, to: db, traffic: tcp/5432, expect: deny")
	return text.String()
}
