package acceptance_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// listKeptInUse returns the stored fields that an apply can keep, and that are set.
func (i *installation) listKeptInUse() (fields []string) {
	for id, r := range i.export() {
		for _, name := range r.KeptFieldsInUse() {
			fields = append(fields, string(id.Kind)+"."+name)
		}
	}
	return fields
}

func TestUpdateKeepsWhatAnOperatorHasSet(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	w.apply(publicVPC + attachment("vm", `tier = "web"`))

	i.cli("", "create", "vpcoffering", "small", "--set=capabilities.distributedRouting=true")
	i.cli("", "patch", "vpc", "shop", "--set=offering=small", "--set=deletionProtection=true", "--set=logConnections=true")
	i.cli("", "patch", "gateway", "shop/internet", "--set=chassis=hv1")
	i.cli("", "patch", "attachment", "shop/vm", "--set=chassis=hv1", "--set=interfaceID=vm-1", "--set=plug.type=tap",
		"--set=bandwidth.egress=10Mbps")
	set := i.listKeptInUse()
	require.Len(t, set, 8)
	w.requireEmptyPlan()

	// The workspace's token could not even reset most of these fields.
	changed := edit(t, publicVPC, `network = "internet"`, `network = "internet"`+"\n"+`description = "changed"`)
	guest := attachment("vm", `tier = "web"`, `hostname = "vm"`)
	w.apply(withBlocks(t, changed, "log_denied = true") + guest)
	require.ElementsMatch(t, set, i.listKeptInUse())

	w.apply(withBlocks(t, changed, "deletion_protection = false") + guest)
	require.NotContains(t, i.listKeptInUse(), "VPC.deletionProtection")
}

func TestRemovingAKeptArgumentResetsIt(t *testing.T) {
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspaceAs(admin)

	pinned := edit(t, publicVPC, `network = "internet"`, `network = "internet"`+"\n"+`chassis = ["hv1"]`)
	w.apply(withBlocks(t, pinned, "deletion_protection = true", "log_connections = true") +
		attachment("vm", `tier = "web"`, `chassis = "hv1"`, `interface_id = "vm-1"`, `plug { type = "tap" }`,
			`bandwidth { egress = "10Mbps" }`))
	require.Len(t, i.listKeptInUse(), 7)

	require.NotContains(t, w.apply(publicVPC+attachment("vm", `tier = "web"`)), "No preview")
	require.Empty(t, i.listKeptInUse())

	t.Log("the plan also removes a value that someone else has changed")
	w.apply(pinned)
	i.cli("", "patch", "externalnetwork", "internet", "--set=chassis=hv1,hv2")
	i.cli("", "patch", "gateway", "shop/internet", "--set=chassis=hv2")
	w.env = append(w.env, "OVN_VPC_TOKEN="+shopEditor)
	require.Contains(t, w.preview(publicVPC), "This token may not update VPC shop")
	require.Equal(t, []string{"Gateway.chassis"}, i.listKeptInUse())
	w.env = append(w.env, "OVN_VPC_TOKEN="+admin)
	require.NotContains(t, w.apply(publicVPC), "No preview")
	require.Empty(t, i.listKeptInUse())
}
