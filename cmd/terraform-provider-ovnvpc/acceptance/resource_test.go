package acceptance_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// publicVPC needs the external network of newPublicInstallation.
const publicVPC = `
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  tier "web" {
    cidrs = ["10.0.1.0/24"]
    acl   = "default-allow"
  }
  tier "db" {
    cidrs = ["10.0.2.0/24"]
    acl   = "default-allow"
  }
  gateway "internet" {
    network = "internet"
  }
}
`

// withBlocks adds blocks to the VPC shop in a configuration.
func withBlocks(t *testing.T, hcl string, blocks ...string) string {
	t.Helper()
	const header = `resource "ovnvpc_vpc" "shop" {`
	return edit(t, hcl, header, header+"\n"+strings.Join(blocks, "\n"))
}

// block returns a block with one line for each argument or nested block.
func block(header string, lines ...string) string {
	return header + " {\n" + strings.Join(lines, "\n") + "\n}"
}

// inShop returns a resource in the VPC shop.
func inShop(kind model.Kind, name string, attributes ...string) string {
	return fmt.Sprintf("resource %q %[2]q {\n  vpc = ovnvpc_vpc.shop.name\n  name = %[2]q\n  %s\n}\n",
		typeOf(kind), name, strings.Join(attributes, "\n  "))
}

func attachment(name string, attributes ...string) string {
	return inShop(model.KindAttachment, name, attributes...)
}

func loadBalancer(attributes ...string) string {
	return inShop(model.KindLoadBalancer, "www", append(attributes, `scheme = "public"`, `listener { port = 443 }`)...)
}

func TestSpellingsCauseNoDifference(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspaceAs(admin) // bandwidth is a restricted field
	hcl := `
resource "ovnvpc_vpc" "shop" {
  name   = "shop"
  cidrs  = ["FD00:0::/48", "10.0.0.0/16"]
  labels = {}
  dns {}
  tier "web" {
    cidrs       = ["FD00:0:0:1::/64", "10.0.1.0/24"]
    acl         = "web"
    annotations = {}
    dhcp {}
  }
  acl "empty" {}
  acl "web" {
    rule {
      number   = 30
      protocol = 6
      ports    = [443, "80-80", 22]
      log      = true
    }
    rule {
      number   = 20
      protocol = "47"
      cidrs    = ["FD00::/8", "10.0.0.0/8"]
      log      = false
    }
    rule {
      number   = 10
      protocol = "udp"
      action   = "allow"
    }
  }
}
` + attachment("vm", `tier = "web"`, `mac = "02:AB:CD:00:00:01"`, `addresses = ["FD00:0:0:1::A", "10.0.1.10"]`,
		`bandwidth { egress = "1000Mbps" }`, `allowed_addresses = []`) +
		inShop(model.KindLoadBalancer, "www", `scheme = "internal"`, `tier = "web"`, `health_check {}`,
			`listener { port = 443 }`, `listener { port = 80 }`, `backends = [ovnvpc_attachment.vm.id]`)
	w.apply(hcl)
	require.Contains(t, i.cli("", "export"), "log: info")

	t.Log("another spelling is no change either")
	hcl = edit(t, hcl, "FD00", "fd00", "02:AB:CD", "02:ab:cd", "protocol = 6", `protocol = "tcp"`)
	w.configure(hcl)
	w.requireEmptyPlan()

	t.Log("a rule is inserted, together with the new spellings")
	out := w.apply(edit(t, hcl, `acl "web" {`, `acl "web" {`+"\n"+block("rule", "number = 40", `protocol = "icmp"`)))
	require.Contains(t, out, "0 added, 1 changed, 0 destroyed")
	require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "web").Rules, 4)
}

func TestRoutedNetworkKeepsItsEmptyList(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspaceAs(admin)
	network := func(attributes ...string) string {
		common := []string{`name = "fabric"`, `physical_network = "p"`, `cidrs = ["203.0.113.0/29"]`, `chassis = ["a", "b"]`}
		return block(`resource "ovnvpc_external_network" "fabric"`, append(common, attributes...)...)
	}
	routed := network(`mode = "routed"`, `blocked_prefixes = []`)
	w.apply(routed)
	require.Contains(t, i.cli("", "export"), "blockedPrefixes: []")

	imported := i.newWorkspaceAs(admin)
	const importBlock = "import {\n  to = ovnvpc_external_network.fabric\n  id = \"fabric\"\n}\n"
	imported.configure(importBlock)
	imported.expect(0, "plan", "-generate-config-out=generated.tf")
	require.Contains(t, imported.apply(importBlock), "1 imported, 0 added, 0 changed")

	if testflag.Long() {
		require.Contains(t, w.fail(network(`mode = "routed"`), "plan"), "is required on a routed network")
		t.Log("the computed upstream routers follow the mode")
		w.apply(network())
		require.Contains(t, i.cli("", "export"), "203.0.113.1")
		require.Contains(t, w.apply(routed), "0 added, 1 changed, 0 destroyed")
	}
}

func TestRouteKeepsItsTiers(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	route := func(tiers string) string {
		return publicVPC + inShop(model.KindRoute, "private", `destination = "0.0.0.0/0"`, "blackhole = true", "tiers = "+tiers)
	}
	w.apply(route(`["web", "db"]`))
	require.ElementsMatch(t, []string{"web", "db"}, readSpec[*model.RouteSpec](i, model.KindRoute, "private").Tiers)
	require.Contains(t, w.fail(route("[]"), "plan"), "must not be empty")
	require.Contains(t, w.preview(route(`["db"]`)), "+ shop: web -> outside all")

	require.NotContains(t, w.apply(route(`["db", "web"]`)), "changes the traffic")
	imported := i.newWorkspace()
	const importBlock = "import {\n  to = ovnvpc_route.private\n  id = \"shop/private\"\n}\n"
	imported.configure(importBlock)
	imported.expect(0, "plan", "-generate-config-out=generated.tf")
	require.Contains(t, imported.apply(importBlock), "1 imported, 0 added, 0 changed")
}

func TestAllocatedValuesStayKnown(t *testing.T) {
	t.Parallel()
	w := newPublicInstallation(t).newWorkspace()
	hcl := edit(t, publicVPC, " network =", " description = local.text\n network =") +
		attachment("vm", `tier = "web"`, "description = local.text") +
		inShop(model.KindFloatingIP, "vm", "attachment = ovnvpc_attachment.vm.id", "description = local.text") +
		loadBalancer("backends = [ovnvpc_attachment.vm.id]", "description = local.text")
	w.apply(hcl + `locals { text = "first" }`)

	updates := []string{`resource "terraform_data" "later" {}` + "\n" + `locals { text = terraform_data.later.id }`}
	if testflag.Long() {
		updates = append(updates, `locals { text = "known" }`)
	}
	for _, update := range updates {
		changes := w.applyPlan(hcl + update)
		for address, names := range map[string][]string{
			"ovnvpc_attachment.vm":     {"id", "addresses", "mac", "interface_id"},
			"ovnvpc_floating_ip.vm":    {"address"},
			"ovnvpc_load_balancer.www": {"address"},
		} {
			require.Equal(t, []string{"update"}, changes[address].Actions, address)
			requireKept(t, changes[address].Before, changes[address].After, names...)
		}
		gateway := func(vpc object) object { return vpc["gateway"].(object)["internet"].(object) }
		requireKept(t, gateway(changes["ovnvpc_vpc.shop"].Before), gateway(changes["ovnvpc_vpc.shop"].After), "addresses", "mac")
	}
}

func requireKept(t *testing.T, before, after object, names ...string) {
	t.Helper()
	for _, name := range names {
		require.NotEmpty(t, before[name], name)
		require.Equal(t, before[name], after[name], name)
	}
}

const replaceVM = "-replace=ovnvpc_attachment.vm"

func TestReplacedAttachmentKeepsItsWeakReferences(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("vm", `tier = "web"`) + loadBalancer("backends = [ovnvpc_attachment.vm.id]") +
		inShop(model.KindFloatingIP, "vm", "attachment = ovnvpc_attachment.vm.id")
	w.apply(hcl)
	address := readSpec[*model.FloatingIPSpec](i, model.KindFloatingIP, "vm").Address

	require.Contains(t, w.expect(0, "apply", "-auto-approve", replaceVM), "1 destroyed")
	w.requireEmptyPlan()
	require.Equal(t, []string{"vm"}, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "www").Backends)
	floatingIP := readSpec[*model.FloatingIPSpec](i, model.KindFloatingIP, "vm")
	require.Equal(t, "vm", floatingIP.Attachment)
	require.Equal(t, address, floatingIP.Address)

	t.Log("the floating IP needs the gateway, but does not name it")
	w.expect(0, "destroy", "-auto-approve")
	require.NotContains(t, i.export(), model.VPCID("shop"))
}

// The members of a backend group change the load balancer's probe sources, also in the middle of a run.
func TestBackendGroupCausesNoDifference(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	network := withBlocks(t, publicVPC, block(`security_group "pool"`, `rule { protocol = "tcp" }`))
	member := func(name, tier string) string {
		return attachment(name, fmt.Sprintf("tier = %q", tier), `security_groups = ["pool"]`)
	}
	w.apply(network + member("a", "web") + loadBalancer(`backend_group = "pool"`, "health_check {}"))

	i.cli("", "create", "attachment", "shop/job", "--set=tier=db", "--set=securityGroups=pool")
	w.requireEmptyPlan()
	i.cli("", "delete", "attachment", "shop/job", "--yes")

	w.apply(network + member("b", "db") +
		loadBalancer(`backend_group = "pool"`, "health_check { interval = 9 }", "depends_on = [ovnvpc_attachment.b]"))
	require.Len(t, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "www").HealthCheck.Sources, 1)
	w.expect(0, "destroy", "-auto-approve")
}

func TestBackendByNameReturnsInSecondApply(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("vm", `tier = "web"`) + loadBalancer("backends = [ovnvpc_attachment.vm.name]")
	w.apply(hcl)
	require.Contains(t, w.expect(0, "apply", "-auto-approve", replaceVM), "It was removed from: LoadBalancer shop/www")
	w.apply(hcl)
	require.Equal(t, []string{"vm"}, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "www").Backends)
}

func TestLoadBalancerIsUpdatedAfterItsBackendIsDeleted(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	kept := publicVPC + attachment("a", `tier = "web"`)
	w.apply(kept + attachment("b", `tier = "web"`) + loadBalancer("backends = [ovnvpc_attachment.a.id, ovnvpc_attachment.b.id]"))
	w.apply(kept + attachment("c", `tier = "web"`) + loadBalancer("backends = [ovnvpc_attachment.a.id, ovnvpc_attachment.c.id]"))
	require.Equal(t, []string{"a", "c"}, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "www").Backends)
}

func TestReplacingNextHopNeedsReplaceTriggeredBy(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newPublicInstallation(t).newWorkspace()
	route := []string{`destination = "172.16.0.0/16"`, "next_hop { attachment = ovnvpc_attachment.vm.id }"}
	vm := attachment("vm", `tier = "web"`, `allowed_addresses = ["172.16.0.0/16"]`)
	w.apply(publicVPC + vm + inShop(model.KindRoute, "office", route...))

	out := w.fail(publicVPC+vm+inShop(model.KindRoute, "office", route...), "apply", "-auto-approve", replaceVM)
	require.Regexp(t, `in use.* set replace_triggered_by on its users`, out)
	route = append(route, "lifecycle { replace_triggered_by = [ovnvpc_attachment.vm.id] }")
	w.configure(publicVPC + vm + inShop(model.KindRoute, "office", route...))
	w.expect(0, "apply", "-auto-approve", replaceVM)
	w.requireEmptyPlan()
}

func TestPortForwardReturnsToGatewayAddress(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := edit(t, publicVPC, " network =", ` addresses = ["192.0.2.10"]`+"\n network =") + attachment("vm", `tier = "web"`) +
		inShop(model.KindPortForward, "ssh", "ports = [22]", "attachment = ovnvpc_attachment.vm.name", `address = "192.0.2.99"`)
	readAddress := func() string {
		return readSpec[*model.PortForwardSpec](i, model.KindPortForward, "ssh").Address.String()
	}
	w.apply(hcl)
	require.Equal(t, "192.0.2.99", readAddress())
	w.apply(edit(t, hcl, `address = "192.0.2.99"`, ""))
	require.Equal(t, "192.0.2.10", readAddress())

	t.Log("only a reference makes it follow the gateway in the same apply")
	w.apply(edit(t, hcl, `"192.0.2.99"`, `ovnvpc_vpc.shop.gateway["internet"].addresses[0]`, "192.0.2.10", "192.0.2.11"))
	require.Equal(t, "192.0.2.11", readAddress())
}

func TestRenamedTierReplacesItsAttachments(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("vm", `tier = "web"`)
	w.apply(hcl)
	require.Contains(t, w.apply(edit(t, hcl, "web", "front")), "1 added, 1 changed, 1 destroyed")
	require.Equal(t, "front", readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm").Tier)
}

func TestMoveIsPreviewed(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	w.apply(twoTiers + attachment("vm", `tier = "web"`))
	require.Contains(t, w.preview(twoTiers+attachment("vm", `tier = "wbe"`)), "Tier shop/wbe not found")
	require.NotContains(t, w.preview(twoTiers+attachment("vm", `tier = "db"`)), "No preview")

	t.Log("the default interface ID needs no operator, even if the configuration has it, as after an import")
	require.NotContains(t, w.preview(twoTiers+attachment("vm", `tier = "db"`, `interface_id = "shop/vm"`)), "No preview")
	require.Contains(t, w.fail(twoTiers+attachment("vm", `tier = "db"`, `interface_id = "other"`), "plan"), "needs the role operator")

	t.Log("the pending move does not prevent a destroy")
	w.configure(twoTiers + attachment("vm", `tier = "db"`))
	w.expect(0, "destroy", "-auto-approve")
}
