// Package wire_test tests the console's drops, hits and connections in headless Chromium, with real packets.
// It requires root.
package wire_test

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const root = "../../.."

// newGuestSpec describes a guest of the VPC shop, whose router has the first address of the subnet.
func newGuestSpec(name, mac, address string) lab.GuestSpec {
	prefix := netip.MustParsePrefix(address)
	return lab.GuestSpec{
		Name:        name,
		InterfaceID: "shop/" + name,
		MAC:         mac,
		Addresses:   []netip.Prefix{prefix},
		Gateways:    []netip.Addr{prefix.Masked().Addr().Next()},
	}
}

// TestConsoleWithPackets runs browser_test.js on hv1, from where its server can reach the agent. hv2 has no agent.
func TestConsoleWithPackets(t *testing.T) {
	testflag.SkipIfShort(t, "needs Chromium")
	testflag.FullOnly(t)
	require.DirExists(t, "../node_modules", "run make setup-full")
	require.DirExists(t, root+"/server/console/static/assets", "run make build")
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "run make setup-full")
	binary := program.Build(t, root)
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(15*time.Minute))
	defer cancel()

	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 2, PhysicalNetwork: "physnet1"})
	hv1 := l.Hypervisors[0]
	hv2 := l.Hypervisors[1]
	env := append(os.Environ(), "OVN_NB_DB="+l.NB(), "OVN_SB_DB="+l.SB(), "OVN_VPC_SERVER=", "OVN_VPC_CONFIG="+os.DevNull)
	apply := exec.CommandContext(ctx, binary, "apply", "-f", root+"/hack/console/vpcs.yaml")
	apply.Env = env
	out, err := apply.CombinedOutput()
	require.NoError(t, err, "%s", out)

	for _, spec := range []lab.GuestSpec{
		newGuestSpec("web-1", "0a:58:0a:0a:01:0b", "10.10.1.11/27"),
		newGuestSpec("app-1", "0a:58:0a:0a:02:0b", "10.10.2.11/27"),
		newGuestSpec("db-1", "0a:58:0a:0a:03:0b", "10.10.3.11/28"),
		newGuestSpec("bastion", "0a:58:0a:0a:09:02", "10.10.9.2/29"),
	} {
		guest, err := hv1.Plug(ctx, spec)
		require.NoError(t, err)
		require.NoError(t, guest.WaitInstalled(ctx))
		_, err = guest.Listen("tcp", 8080)
		require.NoError(t, err)
	}
	// Scenarios create the attachments of these guests.
	_, err = hv1.Plug(ctx, newGuestSpec("neighbor", "0a:58:0a:0a:09:03", "10.10.9.3/29"))
	require.NoError(t, err)
	_, err = hv2.Plug(ctx, newGuestSpec("late", "0a:58:0a:0a:01:14", "10.10.1.20/27"))
	require.NoError(t, err)
	_, err = l.PlugExternal(ctx, 0, lab.GuestSpec{
		Name:      "internet",
		MAC:       "02:00:00:00:00:01",
		Addresses: []netip.Prefix{netip.MustParsePrefix("203.0.113.1/24")},
	})
	require.NoError(t, err)
	_, err = hv1.StartAgent(binary, "--api-allow-http")
	require.NoError(t, err)

	node := exec.CommandContext(ctx, "node", "browser_test.js")
	node.Env = append(env, "PROGRAM="+binary, "CHROMIUM="+chromium, "WORK_DIR="+t.TempDir(), "LAB="+filepath.Base(l.Dir()))
	node.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	node.Cancel = func() error { return syscall.Kill(-node.Process.Pid, syscall.SIGKILL) }
	node.Stdout = t.Output()
	node.Stderr = node.Stdout
	require.NoError(t, hv1.Do(node.Run))
}
