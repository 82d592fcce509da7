package acceptance_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestDiagnosticsAppearAtTheirAttribute(t *testing.T) {
	t.Parallel()
	w := newPublicInstallation(t).newWorkspace()
	withRule := func(lines ...string) string {
		return withBlocks(t, publicVPC, `acl "other" {}`, block(`acl "web"`,
			block("rule", "number = 30", `protocol = "tcp"`),
			block("rule", "number = 20", `protocol = "udp"`),
			block("rule", append(lines, "number = 10")...)))
	}
	for _, c := range []struct{ name, command, hcl, summary, line string }{
		{
			name: "loader", command: "validate",
			hcl:     edit(t, publicVPC, `"10.0.0.0/16"`, `"10.0.0.0/33"`),
			summary: "VPC shop cidrs[0]:", line: `cidrs = ["10.0.0.0/33"]`,
		},
		{
			name: "loader, in a member", command: "plan",
			hcl:     withRule(`protocol = "tcp"`, "ports = [70000]"),
			summary: "ACL shop/web rule[2].ports[0]:", line: "ports = [70000]",
		},
		{
			name: "reference in an unsorted list", command: "plan",
			hcl:     withRule(`tiers = ["web", "cache"]`),
			summary: "ACL shop/web rule[2].tiers[1]:", line: `tiers = ["web", "cache"]`,
		},
		{
			name: "in a single block", command: "plan",
			hcl:     withRule(`protocol = "icmp"`, block("icmp", "type = 300")),
			summary: "ACL shop/web rule[2].icmp.type:", line: "type = 300",
		},
		{
			name: "server, in a member", command: "apply -auto-approve",
			hcl:     edit(t, publicVPC, `network = "internet"`, `network = "missing"`),
			summary: "Gateway shop/internet network:", line: `network = "missing"`,
		},
		{
			name: "server", command: "apply -auto-approve",
			hcl:     publicVPC + attachment("vm", `tier = "web"`, `addresses = ["10.0.2.5"]`),
			summary: "Attachment shop/vm addresses[0]:", line: `addresses = ["10.0.2.5"]`,
		},
		{
			name: "server, unsorted list", command: "apply -auto-approve",
			hcl:     publicVPC + attachment("vm", `tier = "web"`) + loadBalancer("backends = [", "ovnvpc_attachment.vm.id,", `"absent",`, "]"),
			summary: "LoadBalancer shop/www backends[1]:", line: `"absent",`,
		},
		{
			name: "server, nested attribute", command: "apply -auto-approve",
			hcl:     publicVPC + inShop(model.KindRoute, "office", `destination = "172.16.0.0/16"`, `next_hop { attachment = "missing" }`),
			summary: "Route shop/office next_hop[0].attachment:", line: `next_hop { attachment = "missing" }`,
		},
	} {
		out := w.fail(c.hcl, strings.Fields(c.command)...)
		pattern := "Error: " + regexp.QuoteMeta(c.summary) + `.* on main.tf line \d+, in resource "\w+" "\w+": \d+: ` + regexp.QuoteMeta(c.line)
		assert.Regexp(t, pattern, out, c.name)
	}
}

func TestRejectedReplacementIsReportedWithItsRealName(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newPublicInstallation(t).newWorkspace()
	hcl := publicVPC + attachment("vm", `tier = "web"`)
	w.apply(hcl)

	out := w.preview(edit(t, hcl, `tier = "web"`, `tier = "typo"`))
	assert.Contains(t, out, "as things are now: Attachment shop/vm tier: Tier shop/typo not found")
	assert.NotContains(t, out, "-replacement")

	t.Log("a member of a VPC has a temporary name in the apply too")
	out = w.fail(edit(t, hcl, `network = "internet"`, `network = "typo"`), "apply", "-auto-approve")
	assert.Contains(t, out, "as things are now: Gateway shop/internet network: ExternalNetwork typo not found")
	assert.Contains(t, out, "Error: Gateway shop/internet network: ExternalNetwork typo not found")
	assert.NotContains(t, out, "-replacement")
}
