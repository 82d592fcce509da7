package acceptance_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestRenamedTierReplacesItsUsers(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("a", `tier = "web"`) + attachment("b", `tier = "web"`) + attachment("other", `tier = "db"`) +
		inShop(model.KindLoadBalancer, "inner", `tier = "web"`, `scheme = "internal"`, "listener { port = 80 }",
			"backends = [ovnvpc_attachment.a.id, ovnvpc_attachment.b.id]") +
		loadBalancer("backends = [ovnvpc_attachment.a.id]", "health_check {}") +
		inShop(model.KindVirtualIP, "vip", `tier = "web"`, "attachments = [ovnvpc_attachment.b.id]") +
		inShop(model.KindFloatingIP, "ip", "virtual_ip = ovnvpc_virtual_ip.vip.id") +
		inShop(model.KindPortForward, "ssh", "ports = [22]", "attachment = ovnvpc_attachment.a.name") +
		inShop(model.KindExpectation, "open", `from = "db"`, `to = "web"`, `traffic = "tcp/80"`, `expect = "allow"`)
	w.apply(hcl)
	before := i.export()

	require.Contains(t, w.apply(edit(t, hcl, `"web"`, `"front"`)), "6 added, 3 changed, 6 destroyed")
	require.Len(t, i.export(), len(before))
	require.Equal(t, []string{"a", "b"}, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "inner").Backends)
	for _, id := range []model.ID{shopID(model.KindFloatingIP, "ip"), shopID(model.KindAttachment, "other")} {
		require.Equal(t, before[id].Spec, i.export()[id].Spec)
	}
}

func TestPlanFailsIfReplacedGuestsWouldStayDeleted(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	group := block(`security_group "old"`, block("rule", `protocol = "tcp"`, "ports = [443]"))
	hcl := withBlocks(t, publicVPC, group) + attachment("a", `tier = "web"`) + attachment("b", `tier  = "web"`) +
		attachment("other", `tier = "db"`, `security_groups = ["old"]`) + inShop(model.KindFloatingIP, "ip")
	w.apply(hcl)

	requireRejected := func(hcl, reason string) {
		t.Helper()
		before := i.export()
		out := w.fail(hcl, "apply", "-auto-approve")
		require.Contains(t, out, "Error: The apply would delete resources of VPC shop, and then fail")
		require.Contains(t, out, reason)
		require.Len(t, i.export(), len(before))
	}
	renamed := edit(t, hcl, `"web"`, `"front"`)
	requireRejected(edit(t, renamed, `tier  = "front"`, `tier = "web"`), "Attachment shop/b needs the missing Tier shop/web")
	requireRejected(edit(t, renamed, `tier  = "front"`, `tier = "frnt"`), "Attachment shop/b needs the missing Tier shop/frnt")
	requireRejected(edit(t, renamed, `"old"`, `"new"`), "Attachment shop/other would be updated only after the VPC")
	requireRejected(edit(t, renamed, `gateway "internet"`, `gateway "up"`), "FloatingIP shop/ip would be updated only after the VPC")

	i.cli("", "create", "attachment", "shop/foreign", "--set=tier=web", "--manager=orchestrator")
	requireRejected(renamed, `Attachment shop/foreign was created by "orchestrator" instead of OpenTofu`)
	i.cli("", "delete", "attachment", "shop/foreign")
	w.apply(renamed)
}

// This test follows "Rename a tier" in docs/reference/opentofu.md.
func TestGuestKeepsItsChassisOnADetourAroundARename(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	readGuest := func(name string) *model.AttachmentSpec {
		return readSpec[*model.AttachmentSpec](i, model.KindAttachment, name)
	}
	guests := func(kept, replaced string) string {
		return attachment("kept", `tier = "`+kept+`"`) + attachment("replaced", `tier = "`+replaced+`"`)
	}

	w.apply(publicVPC + guests("web", "web"))
	for _, name := range []string{"kept", "replaced"} {
		i.cli("", "patch", "attachment", "shop/"+name, "--set=chassis=hv1", "--set=interfaceID=nic-"+name)
	}
	kept := readGuest("kept")
	replaced := readGuest("replaced")

	withSpare := withBlocks(t, publicVPC, block(`tier "spare"`, `cidrs = ["10.0.9.0/24"]`))
	w.apply(withSpare + guests("spare", "web"))
	w.apply(edit(t, withSpare, `"web"`, `"front"`) + guests("front", "front"))

	kept.Tier = "front"
	require.Equal(t, kept, readGuest("kept"))

	replaced.Tier = "front"
	replaced.Chassis = ""
	replaced.InterfaceID = "shop/replaced"
	require.Equal(t, replaced, readGuest("replaced"))
}

func TestGuestsMoveToANewTierWithTheirUsers(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("a", `tier = "web"`) + attachment("b", `tier = "web"`) +
		inShop(model.KindPortForward, "ssh", "ports = [22]", "attachment = ovnvpc_attachment.a.name") +
		loadBalancer("backends = [ovnvpc_attachment.a.id]", "health_check {}")
	w.apply(hcl)
	i.cli("", "patch", "attachment", "shop/a", "--set=chassis=hv1")
	before := readSpec[*model.AttachmentSpec](i, model.KindAttachment, "a")

	moved := withBlocks(t, edit(t, hcl, `tier = "web"`, `tier = "new"`), block(`tier "new"`, `cidrs = ["10.0.3.0/24"]`))
	require.Contains(t, w.apply(moved), "0 added, 3 changed, 0 destroyed")
	after := readSpec[*model.AttachmentSpec](i, model.KindAttachment, "a")
	require.Equal(t, before.MAC, after.MAC)
	require.Equal(t, "hv1", after.Chassis)
	require.True(t, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "www").HealthCheck.Source("new").IsValid())

	t.Log("a renamed tier keeps its addresses, even a gateway that is no longer the first")
	grown := edit(t, moved, `"10.0.2.0/24"`, `"10.0.9.0/24"`, `"10.0.3.0/24"`, `"10.0.2.0/23"`)
	w.apply(grown)
	w.apply(edit(t, grown, `"new"`, `"newer"`))
	require.Equal(t, after.Addresses, readSpec[*model.AttachmentSpec](i, model.KindAttachment, "a").Addresses)
	require.Equal(t, "10.0.3.1", readSpec[*model.TierSpec](i, model.KindTier, "newer").GatewayAddresses[0].String())
}
