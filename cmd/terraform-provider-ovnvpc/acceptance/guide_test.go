package acceptance_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Each of these tests shows a situation of docs/reference/opentofu.md, and then follows that page's steps.

func TestGuideHidesSensitiveValues(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	w := newInstallation(t).newWorkspace()
	const address = "198.51.100.77"
	hcl := edit(t, sharedVPC, "number   = 10", "cidrs = [var.admin]") +
		block(`variable "admin"`, `default = "`+address+`/32"`, "sensitive = true")
	out := w.preview(hcl)
	require.Contains(t, out, "(sensitive value)")
	require.Contains(t, out, "+ shop: outside -> db, web tcp 22, 443 from "+address)

	for _, args := range [][]string{{"plan", "-compact-warnings"}, {"apply", "-compact-warnings", "-auto-approve"}} {
		out := w.expect(0, args...)
		require.Contains(t, out, "Creating VPC shop changes the traffic of VPC shop")
		require.NotContains(t, out, address)
	}
	w.requireEmptyPlan()
}

func TestGuideFindsChangesMadeElsewhere(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(sharedVPC)
	before := i.cli("", "export")

	t.Log("changed specs are shown, and reverted")
	i.cli("", "acl", "rule", "add", "shop/web", "--protocol", "tcp", "--ports", "23")
	i.cli("", "patch", "attachment", "shop/vm", "--set", "portSecurity=false")
	require.Contains(t, w.expect(0, "apply", "-auto-approve", "-refresh-only"), "changes made outside of OpenTofu")
	require.NotEqual(t, before, i.cli("", "export"))
	require.Contains(t, w.apply(sharedVPC), "0 added, 2 changed, 0 destroyed")
	require.Equal(t, before, i.cli("", "export"))

	t.Log("changed rows are not shown")
	_, err := i.sandbox.NBCtl(t.Context(), "lsp-del", "shop/vm")
	require.NoError(t, err)
	w.requireEmptyPlan()
	require.Contains(t, i.cli("", "drift", "shop"), "shop/vm")
	i.cli("", "drift", "shop", "--repair")
	i.cli("", "drift", "shop", "--exit-code")
	w.requireEmptyPlan()

	t.Log("a deleted VPC is created again")
	i.cli("", "delete", "vpc", "shop", "--cascade")
	require.Contains(t, w.apply(sharedVPC), "2 added, 0 changed, 0 destroyed")
}

func TestGuideUsesAddressOfAttachmentInVPC(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	withAddress := func(address string) string {
		return withBlocks(t, publicVPC,
			block("dns", "enabled = true", block("record", `name = "db"`, "addresses = ["+address+"]")),
			block(`address_group "db"`, `cidrs = ["${`+address+`}/32"]`))
	}
	vm := attachment("pg", `tier = "db"`)
	w.apply(publicVPC + vm)
	require.Contains(t, w.fail(withAddress("ovnvpc_attachment.pg.addresses[0]")+vm, "plan"), "Error: Cycle")

	allocated := readSpec[*model.AttachmentSpec](i, model.KindAttachment, "pg").Addresses[0]
	hcl := withAddress("local.db") + attachment("pg", `tier = "db"`, "addresses = [local.db]") + fmt.Sprintf("locals { db = %q }", allocated)
	require.Contains(t, w.apply(hcl), "0 added, 1 changed, 0 destroyed")
	require.Equal(t, allocated, readSpec[*model.AddressGroupSpec](i, model.KindAddressGroup, "db").CIDRs[0].Addr())

	t.Log("the same configuration works from the start")
	w.expect(0, "destroy", "-auto-approve")
	w.apply(hcl)
}

func TestGuideRenamesSecurityGroup(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	withGroups := func(used string, names ...string) string {
		var groups []string
		for _, name := range names {
			groups = append(groups, block(fmt.Sprintf("security_group %q", name), block("rule", `protocol = "tcp"`, "ports = [443]")))
		}
		return withBlocks(t, publicVPC, groups...) + attachment("vm", `tier = "web"`, fmt.Sprintf("security_groups = [%q]", used))
	}
	w.apply(withGroups("old", "old"))
	out := w.fail(withGroups("new", "new"), "apply", "-auto-approve")
	require.Contains(t, out, "Warning: Removed members of VPC shop are in use")
	require.Regexp(t, `Error: SecurityGroup shop/old: still in use.* change the users in one apply`, out)

	w.apply(withGroups("new", "old", "new"))
	w.apply(withGroups("new", "new"))
	require.NotContains(t, i.export(), shopID(model.KindSecurityGroup, "old"))
}

func TestGuideSwapsFloatingIPs(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	const (
		blue  = "ovnvpc_attachment.blue.id"
		green = "ovnvpc_attachment.green.id"
	)
	withTargets := func(live, staging string) string {
		return publicVPC + attachment("blue", `tier = "web"`) + attachment("green", `tier = "web"`) +
			inShop(model.KindFloatingIP, "live", "attachment = "+live) + inShop(model.KindFloatingIP, "staging", "attachment = "+staging)
	}
	read := func(name string) *model.FloatingIPSpec {
		return readSpec[*model.FloatingIPSpec](i, model.KindFloatingIP, name)
	}
	w.apply(withTargets(blue, green))
	live := read("live")
	staging := read("staging")
	require.Regexp(t, "Warning: No preview.* Error: .* is already the target of FloatingIP", w.fail(withTargets(green, blue), "apply", "-auto-approve"))

	w.apply(withTargets(blue, "null"))
	w.apply(withTargets(green, "null"))
	w.apply(withTargets(green, blue))
	require.Equal(t, "green", read("live").Attachment)
	require.Equal(t, "blue", read("staging").Attachment)
	require.Equal(t, live.Address, read("live").Address)
	require.Equal(t, staging.Address, read("staging").Address)
}

func TestGuideMovesTierToAnotherPrefix(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	withPrefixes := func(cidrs, address string) string {
		return withBlocks(t, publicVPC, block(`tier "app"`, "cidrs = "+cidrs)) +
			attachment("vm", `tier = "app"`, fmt.Sprintf("addresses = [%q]", address))
	}
	w.apply(withPrefixes(`["10.0.4.0/24"]`, "10.0.4.10"))
	w.apply(withPrefixes(`["10.0.4.0/23"]`, "10.0.4.10"))
	out := w.fail(withPrefixes(`["10.0.8.0/24"]`, "10.0.8.10"), "apply", "-auto-approve")
	require.Regexp(t, "Warning: No preview.* Error: .* cannot shrink or be removed while attachments have addresses that would no longer fit", out)

	require.Contains(t, w.apply(withPrefixes(`["10.0.4.0/23", "10.0.8.0/24"]`, "10.0.8.10")), "0 added, 2 changed, 0 destroyed")
	w.apply(withPrefixes(`["10.0.8.0/24"]`, "10.0.8.10"))
	require.Equal(t, "[10.0.8.0/24]", fmt.Sprint(readSpec[*model.TierSpec](i, model.KindTier, "app").CIDRs))
}

func TestGuideReplacesVPC(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	withLifecycle := func(lifecycle string) string {
		return publicVPC + attachment("vm", `tier = "web"`, lifecycle) +
			inShop(model.KindFloatingIP, "vm", "attachment = ovnvpc_attachment.vm.id", lifecycle)
	}
	w.apply(withLifecycle(""))
	before := i.cli("", "export")
	out := w.expect(1, "apply", "-auto-approve", "-replace=ovnvpc_vpc.shop")
	require.Regexp(t, "Error: Cannot delete VPC shop .*still in use by Attachment shop/vm.* set replace_triggered_by on its users", out)
	require.NotContains(t, out, "member")
	require.Equal(t, before, i.cli("", "export"))

	hcl := withLifecycle("lifecycle { replace_triggered_by = [ovnvpc_vpc.shop.id] }")
	w.configure(hcl)
	require.Contains(t, w.expect(0, "apply", "-auto-approve", "-replace=ovnvpc_vpc.shop"), "3 added, 0 changed, 3 destroyed")
	w.requireEmptyPlan()

	t.Log("an update of the VPC triggers no replacement")
	require.Contains(t, w.apply(withBlocks(t, hcl, `acl "new" {}`)), "0 added, 1 changed, 0 destroyed")
}
