package wire_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// testPreservesUnmanagedRows checks that apply, repair, prune and delete affect neither an
// unmanaged switch and its traffic, nor an unmanaged ACL row on a tier's switch.
func (w *wireLab) testPreservesUnmanagedRows(t *testing.T) {
	ctx, nb := t.Context(), w.lab.Sandbox()
	run := func(args ...string) string {
		out, err := nb.NBCtl(ctx, args...)
		require.NoError(t, err)
		return out
	}
	// Create the switch before its ports; see the tests for OVN 26.03 in hack/lab.
	run("--wait=sb", "ls-add", "foreign")
	run("lsp-add", "foreign", "foreign-1", "--", "lsp-set-addresses", "foreign-1", "0a:58:cb:00:71:01 203.0.113.1",
		"--", "lsp-add", "foreign", "foreign-2", "--", "lsp-set-addresses", "foreign-2", "0a:58:cb:00:71:02 203.0.113.2",
		"--", "acl-add", "foreign", "to-lport", "7", "icmp4", "allow-related",
		"--", "acl-add", "shop/web", "from-lport", "7", "ip4.dst == 203.0.113.9", "drop")
	var guests [2]*lab.Guest
	for i := range guests {
		var err error
		guests[i], err = w.lab.Hypervisors[i].Plug(ctx, lab.GuestSpec{
			Name: fmt.Sprintf("foreign-%d", i+1), InterfaceID: fmt.Sprintf("foreign-%d", i+1), MAC: fmt.Sprintf("0a:58:cb:00:71:%02x", i+1),
			Addresses: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{203, 0, 113, byte(i + 1)}), 24)}})
		require.NoError(t, err)
		require.NoError(t, guests[i].WaitInstalled(ctx))
	}
	require.NoError(t, guests[0].WaitPing(ctx, guests[1].Spec.Addresses[0].Addr()))
	for _, port := range []string{"foreign-1", "foreign-2"} {
		run("--timeout=60", "wait-until", "Logical_Switch_Port", port, "up=true")
	}
	dumpRows := func() string {
		return run("list", "Logical_Switch", "foreign") + run("list", "Logical_Switch_Port", "foreign-1") + run("list", "Logical_Switch_Port", "foreign-2") +
			run("acl-list", "foreign") + fmt.Sprint(strings.Count(run("acl-list", "shop/web"), "203.0.113.9"))
	}
	before := dumpRows()
	requireUnchanged := func(step string) {
		t.Helper()
		require.Equal(t, before, dumpRows(), step)
		received, err := guests[0].Ping(ctx, guests[1].Spec.Addresses[0].Addr(), 2)
		require.NoError(t, err)
		require.Equal(t, 2, received, step)
	}

	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	requireUnchanged("apply")
	w.aclRowRemover(t, "from-lport", "32010")()
	w.repairDrift(t)
	requireUnchanged("repair")
	const emptyVPC = `{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: mirror}, spec: {cidrs: [10.10.0.0/16, "fd00:10::/32"]}}`
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(emptyVPC)})
	require.False(t, diagnostics.HasErrors(), diagnostics.String())
	set.PruneIn = set.VPCs()
	result, err := w.engine.Apply(w.limitWait(t), set, true, api.WaitHV)
	require.NoError(t, err)
	require.True(t, result.Changed())
	requireUnchanged("prune")
	_, err = w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindVPC, Name: "mirror"}}, true, api.WaitHV)
	require.NoError(t, err)
	requireUnchanged("delete")
	require.NotContains(t, run("show"), "mirror")
}
