package acceptance_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// shopWith returns the VPC shop with only the given arguments and blocks.
func shopWith(lines ...string) string {
	return block(`resource "ovnvpc_vpc" "shop"`, append([]string{`name = "shop"`, `cidrs = ["10.0.0.0/16"]`}, lines...)...) + "\n"
}

// aclWithRule returns the ACL web with one rule.
func aclWithRule(lines ...string) string { return block(`acl "web"`, block("rule", lines...)) }

// mistake is the content of a VPC, and the only error that it must cause.
type mistake struct{ content, want string }

// requireErrors validates one VPC for each mistake, in a single run of tofu.
func (w *workspace) requireErrors(mistakes []mistake) {
	w.t.Helper()
	var hcl strings.Builder
	for i, m := range mistakes {
		hcl.WriteString(edit(w.t, shopWith(m.content), `"ovnvpc_vpc" "shop"`, fmt.Sprintf(`"ovnvpc_vpc" "mistake-%d"`, i)))
	}
	errors := strings.Split(w.fail(hcl.String(), "validate"), "Error: ")
	for i, m := range mistakes {
		var found []string
		for _, text := range errors {
			if strings.Contains(text, fmt.Sprintf(`"mistake-%d"`, i)) {
				found = append(found, text)
			}
		}
		if assert.Len(w.t, found, 1, m.content) {
			assert.Regexp(w.t, m.want, found[0], m.content)
		}
	}
}

func TestMisspelledNamesAreErrors(t *testing.T) {
	t.Parallel()
	argument := func(name string) string { return fmt.Sprintf("An argument named %q is not expected here", name) }
	newInstallation(t).newWorkspace().requireErrors([]mistake{
		{aclWithRule(`protocol = "tcp"`, `cidr = ["192.0.2.0/24"]`), argument("cidr")},
		{aclWithRule(`protocol = "tcp"`, "port = [22]"), argument("port")},
		{aclWithRule(`protocol = "tcp"`, `acton = "deny"`), argument("acton")},
		{block(`acl "web"`, `default { egress = "deny" }`), `Blocks of type "default" are not expected here`},
		{block(`acl "web"`, `defaults { egres = "deny" }`), argument("egres")},
		{block(`security_group "web"`, `rule { dir = "egress" }`), argument("dir")},
		{"dns { forwarding = false }", argument("forwarding")},
		{block(`gateway "office"`, `network = "office"`, `routedTiers = ["web"]`), argument("routedTiers")},
		{block(`peering "partner"`, `peer = "partner"`, `cidr = ["10.0.1.0/24"]`), argument("cidr")},

		// The names of the YAML format and of the AWS provider.
		{aclWithRule(`addressGroups = ["admins"]`), argument("addressGroups")},
		{aclWithRule("rule_no = 10"), argument("rule_no")},
		{aclWithRule(`rule_action = "deny"`), argument("rule_action")},
		{aclWithRule("from_port = 23"), argument("from_port")},
		{aclWithRule("to_port = 23"), argument("to_port")},
		{aclWithRule(`cidr_block = "198.51.100.0/24"`), argument("cidr_block")},

		// Objects as values, in which OpenTofu would not check the names.
		{`tiers = { web = { cidrs = ["10.0.1.0/24"] } }`, argument("tiers")},
		{block(`acl "web"`, `rule = [{ protocol = "tcp" }]`), argument("rule")},
		{"dns = { enabled = true }", argument("dns")},

		{block(`acl "web"`, block(`dynamic "rule"`, "for_each = [22]", "content { port = [rule.value] }")), argument("port")},
	})
}

func TestInvalidBlocksCauseOneError(t *testing.T) {
	t.Parallel()
	const needsDefaults = `SecurityGroup shop/web defaults: is required in a group without any rule.* write defaults \{ egress = "deny" \}`
	noRules := block(`dynamic "rule"`, "for_each = []", `content { protocol = "tcp" }`)
	newInstallation(t).newWorkspace().requireErrors([]mistake{
		{block(`acl "web"`, "rule {}"), `ACL shop/web rule\[0\]: must have at least one field`},
		{block(`security_group "web"`, "rule { cidrs = null }"), `rule\[0\]: must have at least one field`},
		{block(`acl "web"`, "defaults {}"), "ACL shop/web defaults: must not be empty"},
		{aclWithRule(`protocol = "icmp"`, "icmp {}"), `rule\[0\].icmp: must not be empty`},
		{aclWithRule(`protocol = "tcp"`, "tiers = []"), `rule\[0\].tiers: must not be empty`},
		{`security_group "web" {}`, needsDefaults},
		{block(`security_group "web"`, noRules), needsDefaults},
		{block(`security_group "web"`, "defaults {}"), "defaults: must not be empty"},
		{"dns {}\ndns {}", "Too many dns blocks"},
		{`acl "web" {}` + "\n" + `acl "web" {}`, "Duplicate acl block"},
		{aclWithRule(`protocol = "TCP"`, "ports = [22]"), `rule\[0\].protocol: unknown protocol "TCP".* did you mean tcp`},
		{`labels = { Name = "Shop production" }`, `VPC shop labels.Name: invalid label value .* put other text in annotations`},
	})
}

func TestDocumentedDynamicBlocks(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(root + "/docs/how-to/opentofu.md")
	require.NoError(t, err)
	hcl := regexp.MustCompile("(?s)```hcl\n(variable \"tiers\".*?)```").FindSubmatch(page)
	require.NotNil(t, hcl)
	i := newInstallation(t)
	out := i.newWorkspace().apply(string(hcl[1]))
	require.NotContains(t, out, "No preview")
	require.Equal(t, "10.10.2.0/24", readSpec[*model.TierSpec](i, model.KindTier, "db").CIDRs[0].String())
	require.Len(t, readSpec[*model.SecurityGroupSpec](i, model.KindSecurityGroup, "web").Rules, 2)
}

// unknownBlocks has each form of block, with a for_each that is not known until the apply.
const unknownBlocks = `
resource "terraform_data" "later" {
  input = { acls = { web = [22, 443], closed = [] }, ports = [80], dns = [true] }
}
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  dynamic "acl" {
    for_each = terraform_data.later.output.acls
    labels   = [provider::ovnvpc::label(acl.key)]
    content {
      dynamic "rule" {
        for_each = acl.value
        content {
          protocol = "tcp"
          ports    = [rule.value]
        }
      }
    }
  }
  security_group "web" {
    dynamic "rule" {
      for_each = terraform_data.later.output.ports
      content {
        direction = "egress"
        protocol  = "tcp"
        ports     = [rule.value]
      }
    }
  }
  dynamic "dns" {
    for_each = terraform_data.later.output.dns
    content { enabled = dns.value }
  }
}
`

func TestDynamicBlocksWithUnknownForEach(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	require.Contains(t, w.apply(unknownBlocks), "No preview of VPC shop")
	require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "web").Rules, 2)
	require.Empty(t, readSpec[*model.ACLSpec](i, model.KindACL, "closed").Rules)
	require.True(t, i.export()[model.VPCID("shop")].Spec.(*model.VPCSpec).DNS.Enabled)

	t.Log("the apply writes nothing if the blocks turn out to be invalid")
	before := i.cli("", "export")
	require.Contains(t, w.fail(edit(t, unknownBlocks, "[80]", "[]"), "apply", "-auto-approve"), "is required in a group without any rule")
	require.Contains(t, w.fail(edit(t, unknownBlocks, "[true]", "[true, false]"), "apply", "-auto-approve"), "Too many dns blocks")
	require.Equal(t, before, i.cli("", "export"))

	t.Log("the blocks turn out to be absent")
	w.apply(edit(t, unknownBlocks, "{ web = [22, 443], closed = [] }", "{}", "[true]", "[]"))
	require.NotContains(t, i.export(), shopID(model.KindACL, "web"))
	require.False(t, i.export()[model.VPCID("shop")].Spec.(*model.VPCSpec).DNS.Enabled)

	t.Log("only a label is unknown")
	hcl := edit(t, unknownBlocks, "terraform_data.later.output.acls", "{ web = [] }", "label(acl.key)", "label(terraform_data.later.id)")
	require.Contains(t, w.fail(hcl, "validate"), "acl block is not known")
}

func TestGroupWithoutRulesIsImported(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	i.cli(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: open, vpc: shop}, spec: {}}
`, "apply", "-f", "-")
	const hcl = "import {\n  to = ovnvpc_vpc.shop\n  id = \"shop\"\n}\n"
	w := i.newWorkspace()
	w.configure(hcl)
	w.expect(0, "plan", "-generate-config-out=generated.tf")
	generated, err := os.ReadFile(filepath.Join(w.dir, "generated.tf"))
	require.NoError(t, err)
	require.Regexp(t, `defaults \{\s+egress = "allow"`, string(generated))
	require.Contains(t, w.apply(hcl), "1 imported, 0 added, 0 changed")
}

func TestEmptyValuesOfModulesAreAccepted(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	i.newWorkspace().apply(shopWith(`description = ""`, "labels = {}",
		block(`tier "web"`, `cidrs = ["10.0.1.0/24"]`, `acl = "web"`, "reserved = []", "gateway_addresses = []", "dhcp { dns_servers = [] }"),
		aclWithRule(`protocol = "tcp"`, "ports = [22]", `cidrs = ["192.0.2.0/24"]`, "tiers = []", "address_groups = []"),
		`acl "empty" {}`) +
		attachment("vm", `tier = "web"`, "addresses = []", "allowed_addresses = []", `hostname = ""`) +
		inShop(model.KindLoadBalancer, "www", `scheme = "internal"`, `tier = "web"`, "listener { port = 80 }", "backends = []"))
	rule := readSpec[*model.ACLSpec](i, model.KindACL, "web").Rules[0]
	require.Equal(t, "[192.0.2.0/24]", fmt.Sprint(rule.CIDRs))
	require.Nil(t, rule.Tiers)
}

// unsortedLists has lists that the server sorts, and values that it spells differently.
const unsortedLists = `
locals {
  groups = concat(["z", "a", "m"])
  rules = concat([
    { number = 30, protocol = "tcp", ports = ["443", "80-80", "22"], cidrs = ["192.0.2.7/32", "10.0.0.0/8"] },
    { number = 10, protocol = "17", ports = ["53"], cidrs = ["0.0.0.0/0"] },
  ])
}
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = concat(["10.9.0.0/16", "FD00:0:0:0::/48", "10.0.0.0/16"])
  tier "web" {
    cidrs = ["FD00:0:0:1::/64", "10.0.1.0/24"]
    acl   = "web"
  }
  acl "web" {
    dynamic "rule" {
      for_each = local.rules
      content {
        number   = rule.value.number
        protocol = rule.value.protocol
        ports    = rule.value.ports
        cidrs    = rule.value.cidrs
      }
    }
  }
  dynamic "security_group" {
    for_each = local.groups
    labels   = [security_group.value]
    content {
      rule { security_groups = local.groups }
    }
  }
}
`

func TestReversedListsChangeNoTraffic(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	hcl := unsortedLists + attachment("vm", `tier = "web"`, "security_groups = local.groups")
	w.apply(hcl)
	require.NotRegexp(t, "changes the traffic|No preview", w.apply(edit(t, hcl, "concat(", "reverse(")))
}

// manyRules has a rule for each number in local.numbers.
const manyRules = `
dynamic "rule" {
  for_each = local.numbers
  content {
    number   = 10 + rule.value * 10
    protocol = "tcp"
    ports    = [1000 + 2 * rule.value]
    cidrs    = ["172.16.${rule.value}.0/24"]
  }
}`

func TestRulesAreInsertedAndReordered(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := shopWith(block(`acl "web"`, manyRules))
	w.apply(hcl + "locals { numbers = range(1, 31) }")
	w.apply(hcl + "locals { numbers = range(0, 31) }")
	require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "web").Rules, 31)

	t.Log("the numbers decide the order, so another order of the blocks is no change")
	w.configure(hcl + "locals { numbers = reverse(range(0, 31)) }")
	w.requireEmptyPlan()

	t.Log("OpenTofu needs an update for an argument that is new, even if it has the default value")
	before := i.cli("", "export")
	out := w.apply(edit(t, hcl, "content {", "content {\n action = \"allow\"") + "locals { numbers = range(0, 31) }")
	require.Contains(t, out, "0 added, 1 changed")
	require.Equal(t, before, i.cli("", "export"))
}
