package acceptance_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	withManager = `provider "ovnvpc" { manager = "shop-production" }`
	keptMessage = "Error: The plan would delete Attachment shop/vm, which the configuration still has"
)

// guest returns a stand-in for a VM, which is replaced with the given resources. They inherit its create_before_destroy.
func guest(starts bool, addresses ...string) string {
	triggers := ""
	for _, address := range addresses {
		triggers += address + ".id, "
	}
	return block(`resource "terraform_data" "guest"`,
		"triggers_replace = ["+triggers+"]",
		block(`provisioner "local-exec"`, fmt.Sprintf(`command = "%t"`, starts)),
		"lifecycle { create_before_destroy = true }") + "\n"
}

// replaceWithFailure replaces resources together with a guest that fails to start. Their old objects stay in the state.
func (w *workspace) replaceWithFailure(hcl string, addresses ...string) {
	w.t.Helper()
	args := []string{"apply", "-auto-approve"}
	for _, address := range addresses {
		args = append(args, "-replace="+address)
	}
	require.Contains(w.t, w.fail(hcl+guest(false, addresses...), args...), "local-exec provisioner error")
	require.Contains(w.t, w.expect(0, "show"), "deposed object")
}

// readIdentities returns the spec and the creation time of each resource in the VPC shop.
func (i *installation) readIdentities() map[model.ID][]any {
	i.t.Helper()
	c, err := client.New(client.Options{URL: i.server.URL(), Token: func() (string, error) { return admin, nil }})
	require.NoError(i.t, err)
	defer c.Close()
	objects, err := c.Get(i.t.Context(), api.Filter{VPC: "shop"})
	require.NoError(i.t, err)

	identities := map[model.ID][]any{}
	for _, o := range objects {
		identities[o.Resource.ID()] = []any{o.Resource.Spec, o.Resource.CreationTime}
	}
	return identities
}

func TestRepeatedApplyKeepsReplacedResources(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := withManager + publicVPC + attachment("vm", `tier = "web"`, `annotations = { a = "b" }`) +
		inShop(model.KindFloatingIP, "vm", "attachment = ovnvpc_attachment.vm.id") +
		loadBalancer("backends = [ovnvpc_attachment.vm.id]")
	addresses := []string{"ovnvpc_vpc.shop", "ovnvpc_attachment.vm", "ovnvpc_floating_ip.vm", "ovnvpc_load_balancer.www"}
	working := hcl + guest(true, addresses...)
	w.configure(working)
	w.expect(0, "apply", "-auto-approve")
	before := i.readIdentities()

	w.replaceWithFailure(hcl, addresses...)
	w.apply(working)
	require.Equal(t, before, i.readIdentities())
	if !testflag.Long() {
		return
	}

	for _, flag := range []string{"-refresh=false", "-parallelism=1", "-target=ovnvpc_floating_ip.vm"} {
		t.Log("the apply fails twice, and is then repeated from a plan with", flag)
		w.replaceWithFailure(hcl, addresses...)
		w.replaceWithFailure(hcl, addresses...)
		w.configure(working)
		require.NotContains(t, w.expect(0, "plan", "-out=saved", flag), "Warning: Deleting")
		w.expect(0, "apply", "saved")
		w.apply(working)
		require.NotContains(t, w.expect(0, "show"), "deposed object")
		require.Equal(t, before, i.readIdentities())
	}

	t.Log("an update does not return the resource to its old object")
	w.replaceWithFailure(hcl, addresses...)
	w.configure(edit(t, working, `a = "b"`, `a = "c"`))
	w.expect(0, "apply", "-auto-approve", "-refresh=false")
	w.requireEmptyPlan()
	require.Equal(t, before, i.readIdentities())

	t.Log("a destroy deletes the resources")
	w.replaceWithFailure(hcl, addresses...)
	w.expect(0, "destroy", "-auto-approve")
	require.NotContains(t, i.export(), model.VPCID("shop"))
	require.Empty(t, w.expect(0, "state", "list"))
}

func TestCreateBeforeDestroyReplacesOnlyWithNewName(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	const address = "ovnvpc_attachment.vm"
	for settings, rejection := range map[string]string{"": "Attachment shop/vm already exists", withManager: "Attachment shop/vm tier:"} {
		i := newInstallation(t)
		w := i.newWorkspace()
		hcl := settings + twoTiers + attachment("vm", `tier = "web"`)
		w.apply(hcl + guest(true, address))
		before := i.readIdentities()

		moved := edit(t, hcl, `tier = "web"`, `tier = "db"`)
		for range 2 {
			require.Contains(t, w.fail(moved+guest(true, address), "apply", "-auto-approve"), rejection)
			require.Equal(t, before, i.readIdentities())
		}

		renamed := edit(t, moved, `name = "vm"`, `name = "new"`)
		w.replaceWithFailure(renamed, address)
		require.Contains(t, w.fail(hcl+guest(true, address), "plan"), keptMessage, "the old name is not free yet")
		w.apply(renamed + guest(true, address))
		require.NotContains(t, i.export(), shopID(model.KindAttachment, "vm"))
		require.Equal(t, "db", readSpec[*model.AttachmentSpec](i, model.KindAttachment, "new").Tier)
	}
}

func TestTwoAddressesNeverShareResource(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	for _, settings := range []string{"", withManager} {
		i := newInstallation(t)
		w := i.newWorkspace()
		base := settings + twoTiers
		first := attachment("vm", `tier = "web"`)
		second := edit(t, first, `"ovnvpc_attachment" "vm"`, `"ovnvpc_attachment" "second"`)
		const twiceMessage = "Error: The configuration has Attachment shop/vm twice"
		require.Contains(t, w.fail(base+first+second, "plan"), twiceMessage)
		w.apply(base + first)
		before := i.readIdentities()

		t.Log("either address may be planned first")
		later := func(hcl, address string) string { return edit(t, hcl, "tier =", "depends_on = ["+address+"]\n tier =") }
		require.Contains(t, w.fail(base+first+later(second, "ovnvpc_attachment.vm"), "plan"), twiceMessage)
		require.Contains(t, w.fail(base+second+later(first, "ovnvpc_attachment.second"), "plan"), twiceMessage)

		t.Log("a new address needs a moved block")
		require.Regexp(t, keptMessage+".* moved block", w.fail(base+second, "apply", "-auto-approve"))
		require.Contains(t, w.fail(base+second, "apply", "-auto-approve", "-refresh=false", "-parallelism=1"), keptMessage)
		w.apply(base + second + block("moved", "from = ovnvpc_attachment.vm", "to = ovnvpc_attachment.second"))

		t.Log("an import has put the resource into the state twice")
		w.configure(base + first)
		w.expect(0, "import", "ovnvpc_attachment.vm", "shop/vm")
		require.Regexp(t, keptMessage+".* tofu state rm .* tofu import ADDRESS shop/vm", w.fail(base+first, "apply", "-auto-approve"))
		w.expect(0, "state", "rm", "ovnvpc_attachment.vm", "ovnvpc_attachment.second")
		w.expect(0, "import", "ovnvpc_attachment.vm", "shop/vm")
		w.apply(base + first)
		require.Equal(t, before, i.readIdentities())

		w.configure(base + second)
		w.expect(0, "destroy", "-auto-approve", "-refresh=false")
		require.Empty(t, i.export())
	}
}

func TestResourceThatWasDeletedElsewhereIsPlannedAsNew(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(twoTiers + attachment("vm", `tier = "web"`))
	updated := attachment("vm", "tier = \"web\"\n hostname = \"www\"")
	w.apply(twoTiers + updated)

	i.cli("", "delete", "attachment", "vm", "--vpc", "shop")
	require.Contains(t, w.fail(twoTiers+edit(t, updated, `"www"`, `"not a name"`), "plan"), "hostname")
}
