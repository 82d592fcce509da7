package wire_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// clientTimeout is long enough for an emulated machine.
var clientTimeout = testflag.Scale(3 * time.Minute)

// clientScript replaces the clients' own scripts, which would change the host's
// files. It saves the decoded lease and stops the client.
const clientScript = `#!/bin/sh
case "$reason$1" in BOUND | BOUND6 | RENEW6 | bound)
	/usr/bin/env >"$0.env"
	kill $PPID
esac
`

// dhclientConfig declares the options that dhclient does not know.
const dhclientConfig = `
option routes code 121 = array of unsigned integer 8;
option tftp-addresses code 150 = array of ip-address;
option path-prefix code 210 = text;
option wpad code 252 = text;
`

// bareGuest is a guest that starts without addresses and routes.
type bareGuest struct {
	*lab.Guest
	vpc        string
	attachment *model.AttachmentSpec
}

// bootGuest creates a VPC with the smallest IPv6 MTU, a tier and an attachment
// from the given spec fields, and starts the guest.
func (w *wireLab) bootGuest(t *testing.T, tier, attachment string) bareGuest {
	t.Helper()
	g := bareGuest{vpc: fmt.Sprint("net", w.nextID())}
	w.apply(t, fmt.Sprintf(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %[1]s}, spec: {cidrs: [10.0.0.0/16, "fd00::/16"], mtu: 1280}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: a, vpc: %[1]s}, spec: {%[2]s}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: x, vpc: %[1]s}, spec: {tier: a, %[3]s}}`, g.vpc, tier, attachment))
	objects, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindAttachment, VPC: g.vpc})
	require.NoError(t, err)
	g.attachment = objects[0].Resource.Spec.(*model.AttachmentSpec)
	g.Guest, err = w.lab.Hypervisors[0].Plug(t.Context(),
		lab.GuestSpec{Name: g.vpc, InterfaceID: g.attachment.InterfaceID, MAC: string(g.attachment.MAC), MTU: 1280})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, g.Unplug(context.WithoutCancel(t.Context()))) })
	require.NoError(t, g.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.purgeDatapathFlows(t)
	return g
}

// runClient runs a DHCP client, whose last argument must be the flag that takes
// its script, and returns the variables that the script received.
func (g bareGuest) runClient(t *testing.T, program string, args ...string) map[string]string {
	t.Helper()
	script := filepath.Join(t.TempDir(), "script")
	require.NoError(t, os.WriteFile(script, []byte(clientScript), 0o755))
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	out, exit := g.Exec(ctx, program, append(args, script)...)
	env, err := os.ReadFile(script + ".env")
	require.NoError(t, err, "no lease: %v\n%s", exit, out)
	lease := map[string]string{}
	for line := range strings.SplitSeq(string(env), "\n") {
		name, value, _ := strings.Cut(line, "=")
		lease[strings.TrimPrefix(name, "new_")] = value
	}
	return lease
}

func (g bareGuest) runDhclient(t *testing.T, args ...string) map[string]string {
	t.Helper()
	dir := t.TempDir()
	config, leases := filepath.Join(dir, "config"), filepath.Join(dir, "leases")
	require.NoError(t, os.WriteFile(config, []byte(dhclientConfig), 0o644))
	require.NoError(t, os.WriteFile(leases, nil, 0o644))
	// Debian's AppArmor profile for the installed path allows only the system's
	// own script and lease files, which a test must not touch. Run a private copy.
	out, err := g.Exec(t.Context(), "sh", "-ec", `cp "$(command -v dhclient)" "$0"`, dir)
	require.NoError(t, err, out)
	return g.runClient(t, filepath.Join(dir, "dhclient"), append(args, "-d", "--no-pid", "-cf", config, "-lf", leases, "eth0", "-sf")...)
}

func (g bareGuest) runUdhcpc(t *testing.T, args ...string) map[string]string {
	t.Helper()
	return g.runClient(t, "busybox", append(append([]string{"udhcpc", "-f", "-t", "0", "-i", "eth0"}, args...), "-s")...)
}

// solicitRouter restarts IPv6 in the guest with autoconfiguration enabled.
func (g bareGuest) solicitRouter(t *testing.T) {
	t.Helper()
	out, err := g.Exec(t.Context(), "sh", "-ec", `cd /proc/sys/net/ipv6/conf/eth0; echo 1 >disable_ipv6
		echo 2 >accept_ra; echo 1 >autoconf; echo 0 >addr_gen_mode; echo 0 >use_tempaddr; echo 128 >accept_ra_rt_info_max_plen
		echo 0 >router_solicitation_delay; echo 0 >disable_ipv6`)
	require.NoError(t, err, out)
}

// waitIPv6 waits until the output of "ip -6 <command>" matches all patterns.
func (g bareGuest) waitIPv6(t *testing.T, command string, patterns ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := g.Exec(t.Context(), "ip", strings.Fields("-6 "+command)...)
		require.NoError(c, err)
		for _, pattern := range patterns {
			require.Regexp(c, pattern, out)
		}
	}, clientTimeout, 50*time.Millisecond)
}

// expectPacket starts a capture and returns a function that waits for a matching incoming packet.
func (g bareGuest) expectPacket(t *testing.T, match func(lab.Packet) bool) func() lab.Frame {
	t.Helper()
	capture, err := g.Capture(matchIncoming(match))
	require.NoError(t, err)
	return func() lab.Frame {
		ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
		defer cancel()
		frame, err := capture.Wait(ctx, matchAny)
		require.NoError(t, err)
		return frame
	}
}
