package acceptance_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// twoTiers needs both of its ACLs to let traffic pass. Its members refer to each other in cycles.
const twoTiers = `
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  tier "web" {
    cidrs = ["10.0.1.0/24"]
    acl   = "front"
  }
  tier "db" {
    cidrs = ["10.0.2.0/24"]
    acl   = "back"
  }
  acl "front" {
    defaults { egress = "deny" }
    rule {
      direction = "egress"
      protocol  = "tcp"
      tiers     = ["db"]
      ports     = [5432] # to db
    }
  }
  acl "back" {
    rule {
      protocol = "tcp"
      tiers    = ["web"]
      ports    = [5432] # from web
    }
  }
  security_group "ping" {
    rule {
      protocol        = "icmp"
      security_groups = ["pong"]
    }
  }
  security_group "pong" {
    rule {
      protocol        = "icmp"
      security_groups = ["ping"]
    }
  }
  expectation "sql" {
    from    = "web"
    to      = "db"
    traffic = "tcp/5432"
    expect  = "allow"
  }
}
`

func TestMembersChangeInOneTransaction(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(twoTiers)

	t.Log("the plan shows an opening that needs two ACLs, although either change alone violates the expectation")
	hcl := edit(t, twoTiers, "5432", "3306")
	out := w.apply(hcl)
	require.Contains(t, out, "Warning: Updating VPC shop changes the traffic of VPC shop")
	require.Contains(t, out, "+ shop: web -> db tcp 3306")
	require.Contains(t, out, "- shop: web -> db tcp 5432")

	t.Log("an ACL is renamed while a tier uses it")
	hcl = edit(t, hcl, "back", "rear")
	require.NotRegexp(t, "Warning: Updating|No preview", w.apply(hcl))
	require.NotContains(t, i.export(), shopID(model.KindACL, "back"))

	w.expect(0, "destroy", "-auto-approve")
	require.Empty(t, i.export())
}

func TestPlanInventsNoOpening(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	w.apply(edit(t, twoTiers, "[5432] # from web", "[5432, 22]"))
	// The first ACL starts to allow SSH, and the second one stops.
	require.NotRegexp(t, "web -> db|No preview", w.preview(edit(t, twoTiers, "[5432] # to db", "[5432, 22]")))
}

func TestPlanFailsOnViolatedExpectation(t *testing.T) {
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	const separate = `
resource "ovnvpc_expectation" "ssh" {
  vpc         = ovnvpc_vpc.shop.name
  name        = "ssh"
  description = "no logins"
  from        = "web"
  to          = "db"
  traffic     = "tcp/22"
  expect      = "deny"
}
`
	closed := edit(t, twoTiers, "[5432] # from web", "[3306]")
	require.Contains(t, w.fail(closed, "plan"), "Error: Expectation shop/sql", "in a new VPC")
	w.apply(twoTiers + separate)
	require.Contains(t, w.fail(closed+separate, "plan"), "Error: Expectation shop/sql")
	require.Contains(t, w.fail(edit(t, twoTiers, "[5432]", "[22, 5432]")+separate, "plan"), "Error: Expectation shop/ssh")
	require.Contains(t, w.fail(twoTiers+edit(t, separate, `"deny"`, `"allow"`), "plan"), "Error: Expectation shop/ssh")

	if testflag.Long() {
		opened := edit(t, twoTiers, "[5432]", "[22, 5432]")
		require.Contains(t, w.fail(opened, "plan"), "must be removed in an earlier apply")
		w.apply(twoTiers)
		w.apply(opened)
	}
}

func TestChangesMadeElsewhereAreReverted(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := twoTiers + attachment("changed", `tier = "web"`) + attachment("deleted", `tier = "web"`, `addresses = ["10.0.1.77"]`)
	w.apply(hcl)
	before := i.cli("", "export")

	i.cli(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop, labels: {a: b}}, spec: {cidrs: [10.0.0.0/16], logDenied: true}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: back, vpc: shop}, spec: {rules: [{protocol: tcp}]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: added, vpc: shop}, spec: {cidrs: [10.0.3.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: changed, vpc: shop}, spec: {tier: web, securityGroups: [ping]}}
`, "apply", "-f", "-")
	i.cli("", "delete", "expectation/shop/sql", "attachment/shop/deleted")
	require.Contains(t, w.apply(hcl), "1 added, 2 changed, 0 destroyed")

	// The attachment that was created again has a new random manager.
	separateManager := regexp.MustCompile(`opentofu-\w+:separate`)
	require.Equal(t, separateManager.ReplaceAllString(before, ""), separateManager.ReplaceAllString(i.cli("", "export"), ""))
}

func TestRemovedMemberIsDeletedAfterImport(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	i.cli(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: web, vpc: shop}, spec: {rules: [{protocol: tcp, ports: [443]}]}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: old, vpc: shop}, spec: {}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.1.0/24], acl: web}}
---
{apiVersion: ovn-vpc/v1, kind: Expectation, metadata: {name: old, vpc: shop}, spec: {from: outside, to: web, traffic: udp, expect: deny}}
`, "apply", "-f", "-")
	const hcl = `
import {
  to = ovnvpc_vpc.shop
  id = "shop"
}
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  tier "web" {
    cidrs = ["10.0.1.0/24"]
    acl   = "web"
  }
  acl "web" {
    rule {
      protocol = "tcp"
      ports    = [443]
    }
  }
}
`
	expectation := block(`expectation "old"`, `from = "outside"`, `to = "web"`, `traffic = "udp"`, `expect = "deny"`)
	w := i.newWorkspace()
	out := w.apply(withBlocks(t, hcl, `acl "old" {}`, expectation))
	require.Contains(t, out, "1 imported, 0 added, 0 changed", "a hand-written configuration respells no defaults")
	w.apply(hcl)
	require.NotContains(t, i.export(), shopID(model.KindACL, "old"))
	require.NotContains(t, i.export(), shopID(model.KindExpectation, "old"))
	w.expect(0, "destroy", "-auto-approve")
	require.Empty(t, i.export())
}

func TestPreviewSurvivesRemovalOfTierWithAttachments(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	tier := block(`tier "lab"`, `cidrs = ["10.0.3.0/24"]`, `acl = "default-allow"`)
	w.apply(withBlocks(t, twoTiers, tier) + attachment("vm", `tier = "lab"`))
	out := w.apply(edit(t, twoTiers, "5432", "3306"))
	require.Contains(t, out, "+ shop: web -> db tcp 3306")
	require.Contains(t, out, "also deletes or replaces: Attachment shop/vm")
	require.NotContains(t, i.export(), shopID(model.KindTier, "lab"))
}

func TestImmutableFieldReplacesOnlyItsMember(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := withBlocks(t, publicVPC, `peering "partner" { peer = "first" }`) + attachment("vm", `tier = "web"`)
	i.cli("", "create", "externalnetwork", "other", "--set=physicalNetwork=physnet2", "--set=cidrs=198.51.100.0/24", "--set=chassis=hv1")
	w.apply(hcl)
	before := i.cli("", "export")
	require.Contains(t, w.fail(edit(t, hcl, `network = "internet"`, `network = "typo"`), "apply", "-auto-approve"), "typo")
	require.Equal(t, before, i.cli("", "export"), "the gateway stays if its replacement is invalid")

	out := w.apply(edit(t, hcl, `network = "internet"`, `network = "other"`, `"first"`, `"second"`))
	require.Contains(t, out, "Warning: Members of VPC shop are replaced")
	require.Contains(t, out, "0 added, 1 changed, 0 destroyed")
	require.Equal(t, "other", readSpec[*model.GatewaySpec](i, model.KindGateway, "internet").Network)
	require.Equal(t, "second", readSpec[*model.PeeringSpec](i, model.KindPeering, "partner").Peer)
	require.NotContains(t, i.cli("", "export"), "-replacement")
}

func TestPlanWarnsAboutDeletionsAndUnknownValues(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	base := twoTiers + attachment("vm", `tier = "web"`, `allowed_addresses = ["172.16.0.0/16"]`)
	const route = `
resource "ovnvpc_route" "lab" {
  vpc         = ovnvpc_vpc.shop.name
  name        = "lab"
  destination = "172.16.0.0/16"
  next_hop { attachment = ovnvpc_attachment.vm.id }
}
`
	base = edit(t, base, `defaults { egress = "deny" }`, `defaults { ingress = "allow" }`, `tiers    = ["web"]`, "")
	require.Contains(t, w.preview(base+route), "Warning: No preview of some routes")
	w.apply(base + route)
	require.Contains(t, w.preview(base), "Warning: Deleting Route shop/lab changes the traffic of VPC shop")
}

func TestMemberDoesNotTakeOverSeparateResource(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(twoTiers)
	other := i.newWorkspace()
	other.apply(`
resource "ovnvpc_expectation" "db" {
  vpc     = "shop"
  name    = "db"
  from    = "web"
  to      = "db"
  traffic = "tcp/22"
  expect  = "deny"
}`)
	require.Contains(t, w.fail(edit(t, twoTiers, `expectation "sql"`, `expectation "db"`), "apply", "-auto-approve"), "Expectation shop/db already exists")
	other.requireEmptyPlan()
}

func TestStalePlanDoesNotUndoOtherChanges(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(twoTiers)
	w.configure(edit(t, twoTiers, `name  = "shop"`, "name = \"shop\"\n description = \"new\""))
	w.expect(0, "plan", "-out=saved")
	i.cli("", "acl", "rule", "add", "shop/back", "--protocol", "udp", "--action", "deny")
	require.Contains(t, w.expect(1, "apply", "saved"), stalePlanMessage)
	require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "back").Rules, 2)
}

func TestUnknownValuesInMembers(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	const hcl = `
resource "terraform_data" "tier" {
  input = { cidrs = ["10.0.1.0/24"] }
}
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  tier "web" { cidrs = terraform_data.tier.output.cidrs }
  acl "web" {
    rule {
      protocol = "tcp"
      ports    = [80, 443]
      cidrs    = [terraform_data.tier.output.cidrs[0]]
    }
  }
}`
	w.apply(hcl)
	w.configure(edit(t, hcl, "[80, 443]", "[443, 80]"))
	w.requireEmptyPlan()
	w.expect(0, "apply", "-auto-approve", "-replace=terraform_data.tier")
	w.requireEmptyPlan()
	require.Contains(t, w.fail(edit(t, hcl, "{ cidrs = terraform_data.tier.output.cidrs }", "{}"), "plan"), `"cidrs" is required`)
}

func TestUpdateAllocatesNothingThatThePlanHasNotShown(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(twoTiers + attachment("vm", `tier = "web"`))
	dualStack := edit(t, twoTiers, `"10.0.0.0/16"`, `"10.0.0.0/16", "fd00::/32"`, `"10.0.1.0/24"`, `"10.0.1.0/24", "fd00:0:1::/64"`,
		`"10.0.2.0/24"`, `"10.0.2.0/24", "fd00:0:2::/64"`)
	w.apply(dualStack + attachment("vm", `tier = "web"`, `description = "new"`))
	require.Len(t, readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm").Addresses, 1)
	w.apply(dualStack + attachment("vm", `tier = "web"`, `ip_families = ["IPv4", "IPv6"]`))
	require.Len(t, readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm").Addresses, 2)
}
