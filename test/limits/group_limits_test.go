package limits_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// formatResources returns n resources, with the names that formatList(n, "r%d") lists. In spec, # is the number.
func formatResources(n int, kind, spec string) string {
	var out strings.Builder
	for i := range n {
		document := "---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: r#, vpc: v}, spec: {" + spec + "}}\n"
		out.WriteString(strings.ReplaceAll(document, "#", fmt.Sprint(1001+2*i)))
	}
	return out.String()
}

func formatRules(n int, rule string) string {
	return "defaults: {egress: deny}, rules: [" + strings.Repeat("{"+rule+"}, ", n) + "]"
}

func formatCIDRs(n int) string { return "cidrs: [" + formatList(n, "'2001:db8::%x/128'") + "]" }

func formatGroup(rules int, rule string) string {
	return formatResources(1, "SecurityGroup", formatRules(rules, rule))
}

// formatTiers returns n tiers that share an ACL with some TCP rules.
func formatTiers(n, rules int) string {
	return formatResources(n, "Tier", "cidrs: ['fd00:#::/64'], acl: r1001") + formatResources(1, "ACL", formatRules(rules, "protocol: tcp"))
}

// formatMembers returns members of the first group, which take turns among the first tiers.
func formatMembers(members, addresses, tiers int) string {
	var out strings.Builder
	for i := range members {
		tier := 1001 + 2*(i%tiers)
		fmt.Fprintf(&out, "---\n{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: m%d, vpc: v}, "+
			"spec: {tier: r%d, securityGroups: [r1001], addresses: [%s]}}\n",
			i, tier, formatList(addresses, fmt.Sprintf("'fd00:%d::%x:%%x'", tier, i)))
	}
	return out.String()
}

// formatUDPLoadBalancer returns a load balancer with the most listeners, and backends that are far
// apart. Their tier denies egress, so that its datagrams are dropped before load balancing.
func formatUDPLoadBalancer(backends int) string {
	return formatResources(1, "Tier", "cidrs: ['fd00:1::/64'], acl: default-deny") +
		formatResources(backends, "Attachment", "tier: r1001, addresses: ['fd00:1::#:0:0:2']") +
		formatResources(1, "LoadBalancer", "scheme: internal, tier: r1001, address: 'fd00:1::9', listeners: ["+
			formatList(model.MaxListeners, "{protocol: udp, port: %d}")+"], backends: ["+formatList(backends, "r%d")+"]")
}

// groupLimits holds, by a substring of the error, the largest valid argument of a function that builds specs.
var groupLimits = map[string]struct {
	maximum int
	build   func(n int) string
}{
	"257 security groups": {model.MaxSecurityGroups, func(n int) string { return formatResources(n, "SecurityGroup", "") }},
	"257 address groups":  {model.MaxAddressGroups, func(n int) string { return formatResources(n, "AddressGroup", "") }},
	"257 virtual IPs": {model.MaxVirtualIPs, func(n int) string {
		return formatTiers(1, 0) + formatResources(n, "VirtualIP", "tier: r1001")
	}},
	"spec.cidrs: has 10001": {model.MaxAddressGroupPrefixes, func(n int) string { return formatResources(1, "AddressGroup", formatCIDRs(n)) }},
	"spec.rules: has 1001":  {model.MaxGroupRules, func(n int) string { return formatGroup(n, "protocol: all") }},
	"spec.securityGroups: has 17": {model.MaxGroupsPerAttachment, func(n int) string {
		return formatTiers(1, 0) + formatResources(n, "SecurityGroup", "") +
			formatResources(1, "Attachment", "tier: r1001, securityGroups: ["+formatList(n, "r%d")+"]")
	}},
	"spec.addresses: has 17": {model.MaxVirtualIPAddresses, func(n int) string {
		return formatTiers(1, 0) + formatResources(1, "VirtualIP", "tier: r1001, addresses: ["+formatList(n, "'fd00:1001::%d'")+"]")
	}},
	"spec.attachments: has 17": {model.MaxVirtualIPAttachments, func(n int) string {
		return formatTiers(1, 0) + formatResources(n, "Attachment", "tier: r1001") +
			formatResources(1, "VirtualIP", "tier: r1001, attachments: ["+formatList(n, "r%d")+"]")
	}},
	"2100 security group rules": {model.MaxVPCGroupRules / 100, func(n int) string {
		return formatResources(n, "SecurityGroup", formatRules(100, "protocol: all"))
	}},
	// Each tier needs 30 rules x 2 rows x a little more than 1,000 addresses.
	"matches on a hypervisor": {3, func(n int) string {
		return formatResources(n, "Tier", "cidrs: ['fd00:#::/64'], acl: default-allow") +
			formatGroup(30, "securityGroups: [r1001]") + formatMembers(20, 50, n)
	}},
	// One hypervisor has few of the members, but the copies of the rules have flows for all 6,400 addresses.
	"would need 201661 matches on a hypervisor": {60, func(n int) string {
		return formatTiers(1, 0) + formatGroup(n, "protocol: tcp") + formatMembers(100, 64, 1)
	}},
	// Each rule that rejects what the groups deny has flows for those addresses too.
	"would need 204815 matches on a hypervisor": {30, func(n int) string {
		rules := "{protocol: udp}" + strings.Repeat(", {action: reject, protocol: tcp}", n)
		return formatResources(1, "ACL", "rules: ["+rules+"]") + formatResources(1, "Tier", "cidrs: ['fd00:#::/64'], acl: r1001") +
			formatGroup(0, "") + formatMembers(100, 64, 1)
	}},
	"20100 pairs of a security group's ingress rule and a tier": {model.MaxIngressRulesTimesTiers / 100, func(n int) string {
		return formatTiers(100, 0) + formatGroup(n, "protocol: all")
	}},
	// 51 ports x about 50 prefixes for each backend.
	"matches for UDP load balancers": {18, formatUDPLoadBalancer},
	"1801 ingress rules":             {model.MaxRulesWithGroups, func(n int) string { return formatTiers(1, n) + formatGroup(0, "") }},
	"5100 intersections":             {model.MaxIntersections / 100, func(n int) string { return formatTiers(2, 100) + formatGroup(n, "protocol: all") }},
	"5100 pairs of a security group and a tier": {model.MaxGroupsTimesTiers / 100, func(n int) string {
		return formatTiers(100, 0) + formatResources(n, "SecurityGroup", "")
	}},
	"1001000 pairs of a security group rule": {model.MaxRulePairs / 1000, func(n int) string {
		return formatTiers(1, 998) + formatGroup(1, "protocol: udp, "+formatCIDRs(n))
	}},
	"202000 matches for security groups": {model.MaxGroupMatches / 2000, func(n int) string {
		return formatTiers(n, 1) + formatGroup(1, formatCIDRs(1000))
	}},
	"spec.rules[0]: rule 1 of SecurityGroup v/r1001 has 10100 matches": {model.MaxRuleMatches / 100, func(n int) string {
		return formatResources(1, "AddressGroup", formatCIDRs(n)) +
			formatGroup(1, "addressGroups: [r1001], protocol: tcp, ports: ["+formatList(100, "%d")+"]")
	}},
	"the limit is 50000": {model.MaxVPCMatches / 100, func(n int) string {
		return formatResources(1, "AddressGroup", formatCIDRs(n)) + formatResources(1, "ACL", formatRules(100, "addressGroups: [r1001]"))
	}},
}

// loadAndValidate adds the VPC v to some documents, and returns their errors.
func loadAndValidate(text string) (*model.Set, diag.Diagnostics) {
	const vpc = "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: ['fd00::/16']}}\n"
	set, diags := manifest.Load(manifest.Input{Name: "limits", Data: []byte(vpc + text)})
	return set, append(diags, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, nil)...).Errors()
}

func TestGroupLimitsAreExact(t *testing.T) {
	for message, l := range groupLimits {
		t.Run(message, func(t *testing.T) {
			_, diags := loadAndValidate(l.build(l.maximum))
			require.Empty(t, diags.String())
			_, diags = loadAndValidate(l.build(l.maximum + 1))
			require.Contains(t, diags.String(), message)
			require.Len(t, diags, 1)
			require.NotZero(t, diags[0].Line)
		})
	}
}

func TestLimitsOfTheDesignBlameTheVPCAndGiveARemedy(t *testing.T) {
	for message, remedy := range map[string]string{
		"5100 intersections":                        "share an ACL",
		"5100 pairs of a security group and a tier": "split the VPC",
		"1001000 pairs of a security group rule":    "share an ACL",
		"202000 matches for security groups":        "fewer tiers",
		"the limit is 50000":                        "only for the tiers that need it",
	} {
		l := groupLimits[message]
		_, diags := loadAndValidate(l.build(l.maximum + 1))
		require.Len(t, diags, 1, message)
		require.Equal(t, "VPC v", diags[0].Resource, message)
		require.Empty(t, diags[0].Field, message)
		require.Contains(t, diags[0].Fix, remedy, message)
	}
}

func TestOrdinaryGroupsFitTheLimits(t *testing.T) {
	const rule = "protocol: tcp, ports: [22, 8000-9000], securityGroups: [r1001]"
	_, diags := loadAndValidate(formatResources(3, "Tier", "cidrs: ['fd00:#::/64'], acl: default-allow") +
		formatGroup(5, rule) + formatMembers(5000, 1, 3))
	require.Empty(t, diags.String())
}
