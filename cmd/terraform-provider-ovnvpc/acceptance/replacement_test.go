package acceptance_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestNoRunEndsASuspension(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspaceAs(admin)
	w.apply(twoTiers + attachment("vm", `tier = "web"`))
	i.cli("", "patch", "attachment", "shop/vm", "--set=suspended=true")

	hcl := twoTiers + attachment("vm", `tier = "web"`, `hostname = "vm"`)
	w.apply(hcl)
	require.Equal(t, []string{"Attachment.suspended"}, i.listKeptInUse())

	const message = "Error: Replacing Attachment shop/vm would end its suspension"
	renamed := edit(t, hcl, ` name = "vm"`, ` name = "other"`)
	require.Contains(t, w.fail(renamed, "plan"), message)
	require.Contains(t, w.fail(hcl, "plan", "-replace=ovnvpc_attachment.vm"), message)
	if !testflag.Long() {
		return
	}

	w.expect(0, "taint", "ovnvpc_attachment.vm")
	require.Contains(t, w.fail(hcl, "plan"), message)
	w.expect(0, "state", "rm", "ovnvpc_attachment.vm")
	w.expect(0, "import", "ovnvpc_attachment.vm", "shop/vm")
	w.requireEmptyPlan()

	w.apply(edit(t, renamed, `hostname = "vm"`, "suspended = true"))
	w.apply(renamed)
	require.Equal(t, []string{"Attachment.suspended"}, i.listKeptInUse())

	editor := *w
	editor.env = append(editor.env, "OVN_VPC_TOKEN="+shopEditor)
	require.Contains(t, editor.preview(twoTiers), "This token may not delete Attachment shop/other")

	w.apply(edit(t, renamed, `hostname = "vm"`, "suspended = false"))
	require.Empty(t, i.listKeptInUse())
}

func TestPlanFailsIfRenamedVPCCannotBeDeleted(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspaceAs(wideEditor)
	hcl := twoTiers + attachment("vm", `tier = "web"`)
	w.apply(hcl)
	renamed := edit(t, hcl, `= "shop"`, `= "store"`)

	i.cli("", "create", "attachment", "shop/foreign", "--set=tier=web", "--manager=orchestrator")
	i.cli("", "patch", "vpc", "shop", "--set=deletionProtection=true")
	out := w.fail(renamed, "plan")
	require.Contains(t, out, `Attachment shop/foreign was created by "orchestrator" instead of OpenTofu`)
	require.Contains(t, out, "it has deletion_protection")

	i.cli("", "delete", "attachment", "shop/foreign")
	i.cli("", "patch", "vpc", "shop", "--set=deletionProtection=false")
	require.Contains(t, w.fail(edit(t, renamed, "ovnvpc_vpc.shop.name", `"shop"`), "plan"),
		"Error: The plan would delete VPC shop, in which the configuration still has Attachment shop/vm")
	w.apply(renamed)
}

func TestExpectationDoesNotBlockAReplacement(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("vm", `tier = "web"`, "lifecycle { create_before_destroy = true }") +
		inShop(model.KindFloatingIP, "ip", "attachment = ovnvpc_attachment.vm.id") +
		inShop(model.KindExpectation, "online", `from = "198.51.100.7"`, "to = ovnvpc_floating_ip.ip.address",
			`traffic = "tcp/443"`, `expect = "allow"`)
	w.apply(hcl)
	require.Contains(t, w.apply(edit(t, hcl, `name = "vm"`, `name = "green"`)), "Warning: Expectation shop/online")

	w.configure(hcl)
	w.expect(0, "destroy", "-auto-approve")
}

func TestPlanNamesPeeringThatWaitsForNewConsent(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	i.cli("", "create", "vpc", "ops", "--set=cidrs=10.9.0.0/16")
	hcl := withBlocks(t, twoTiers, block(`peering "ops"`, `peer = "ops"`))
	w.apply(hcl)

	i.cli("", "delete", "vpc", "ops")
	require.Regexp(t, "Warning: Peering shop/ops is pending, because VPC ops was deleted.* apply both Peerings together", w.expect(0, "plan"))
	w.apply(edit(t, hcl, `peering "ops"`, `peering "ops-2"`))
	require.NotContains(t, w.expect(0, "plan"), "is pending, because")
}
