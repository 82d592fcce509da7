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

// These tests follow each way out that the errors about a resource's name give.

const keptMessage = "Error: The plan would delete Attachment shop/vm, which the configuration still has"

// guest returns a stand-in for a VM, which is replaced with the attachment vm. That attachment inherits its create_before_destroy.
func guest(starts bool) string {
	return block(`resource "terraform_data" "guest"`,
		"triggers_replace = [ovnvpc_attachment.vm.id]",
		block(`provisioner "local-exec"`, fmt.Sprintf(`command = "%t"`, starts)),
		"lifecycle { create_before_destroy = true }") + "\n"
}

// requireCompleteDestroy checks that the state has all resources, by destroying them.
func (w *workspace) requireCompleteDestroy(i *installation) {
	w.t.Helper()
	w.expect(0, "destroy", "-auto-approve")
	require.Empty(w.t, i.export())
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

func TestCreateBeforeDestroyReplacesOnlyWithNewName(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := twoTiers + attachment("vm", `tier = "web"`) + guest(true)
	w.apply(hcl)
	before := i.readIdentities()

	t.Log("a tainted resource can stay")
	w.expect(0, "taint", "ovnvpc_attachment.vm")
	require.Regexp(t, "Attachment shop/vm already exists.* tofu untaint ADDRESS", w.fail(hcl, "apply", "-auto-approve"))
	w.expect(0, "untaint", "ovnvpc_attachment.vm")
	require.Contains(t, w.apply(hcl), "0 added, 0 changed, 0 destroyed")
	require.Equal(t, before, i.readIdentities())

	t.Log("a replacement needs a new name")
	moved := edit(t, hcl, `tier = "web"`, `tier = "db"`)
	for range 2 {
		require.Regexp(t, "Attachment shop/vm already exists.* Choose a new name", w.fail(moved, "apply", "-auto-approve", replaceVM))
		require.Equal(t, before, i.readIdentities())
	}
	w.apply(edit(t, moved, `name = "vm"`, `name = "new"`))
	require.NotContains(t, i.export(), shopID(model.KindAttachment, "vm"))
	require.Equal(t, "db", readSpec[*model.AttachmentSpec](i, model.KindAttachment, "new").Tier)
	w.requireCompleteDestroy(i)
}

func TestFailedReplacementIsRevertedWithThirdName(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	named := func(name string) string {
		return twoTiers + edit(t, attachment("vm", `tier = "web"`), `name = "vm"`, fmt.Sprintf("name = %q", name))
	}
	w.apply(named("vm") + guest(true))
	require.Contains(t, w.fail(named("second")+guest(false), "apply", "-auto-approve"), "local-exec provisioner error")

	require.Regexp(t, keptMessage+".* deposed object .* third name", w.fail(named("vm")+guest(true), "apply", "-auto-approve"))
	w.apply(named("third") + guest(true))
	require.Equal(t, "attachment/shop/third\n", i.cli("", "get", "attachments", "--vpc", "shop", "-o", "name"))
	w.requireCompleteDestroy(i)
}

func TestCountListLosesElementWithForEach(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	list := func(names, loop, name string) string {
		return twoTiers + "locals { names = " + names + " }\n" +
			block(`resource "ovnvpc_attachment" "list"`, loop, "vpc = ovnvpc_vpc.shop.name", "name = "+name, `tier = "web"`) + "\n"
	}
	counted := func(names string) string {
		return list(names, "count = length(local.names)", "local.names[count.index]")
	}
	w.apply(counted(`["a", "b", "vm"]`))
	want := i.readIdentities()
	delete(want, shopID(model.KindAttachment, "b"))

	require.Regexp(t, keptMessage+".* change to for_each", w.fail(counted(`["a", "vm"]`), "apply", "-auto-approve"))
	hcl := list(`["a", "vm"]`, "for_each = toset(local.names)", "each.key")
	for index, key := range map[int]string{0: "a", 2: "vm"} {
		hcl += block("moved", fmt.Sprintf("from = ovnvpc_attachment.list[%d]", index), fmt.Sprintf("to = ovnvpc_attachment.list[%q]", key)) + "\n"
	}
	require.Contains(t, w.apply(hcl), "0 added, 0 changed, 1 destroyed")
	require.Equal(t, want, i.readIdentities())
	w.requireCompleteDestroy(i)
}

func TestTwoAddressesNeverShareResource(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	first := attachment("vm", `tier = "web"`)
	second := edit(t, first, `"ovnvpc_attachment" "vm"`, `"ovnvpc_attachment" "second"`)
	const twiceMessage = "Error: The configuration has Attachment shop/vm twice"
	require.Contains(t, w.fail(twoTiers+first+second, "plan"), twiceMessage)
	w.apply(twoTiers + first)
	before := i.readIdentities()

	t.Log("either address may be planned first")
	later := func(hcl, address string) string { return edit(t, hcl, "tier =", "depends_on = ["+address+"]\n tier =") }
	require.Contains(t, w.fail(twoTiers+first+later(second, "ovnvpc_attachment.vm"), "plan"), twiceMessage)
	require.Contains(t, w.fail(twoTiers+second+later(first, "ovnvpc_attachment.second"), "plan"), twiceMessage)

	t.Log("a new address needs a moved block")
	require.Regexp(t, keptMessage+".* moved block", w.fail(twoTiers+second, "apply", "-auto-approve"))
	require.Contains(t, w.fail(twoTiers+second, "apply", "-auto-approve", "-refresh=false", "-parallelism=1"), keptMessage)
	w.apply(twoTiers + second + block("moved", "from = ovnvpc_attachment.vm", "to = ovnvpc_attachment.second"))

	t.Log("an import has put the resource into the state twice")
	w.configure(twoTiers + first)
	w.expect(0, "import", "ovnvpc_attachment.vm", "shop/vm")
	require.Regexp(t, keptMessage+".* tofu state rm", w.fail(twoTiers+first, "apply", "-auto-approve"))
	w.expect(0, "state", "rm", "ovnvpc_attachment.second")
	w.apply(twoTiers + first)
	require.Equal(t, before, i.readIdentities())

	w.configure(twoTiers + second)
	w.expect(0, "destroy", "-auto-approve", "-refresh=false")
	require.Empty(t, i.export())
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
