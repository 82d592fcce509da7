package agent_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testRestartsLoseNoPackets kills and restarts the agents repeatedly during a ping.
func (f *fixture) testRestartsLoseNoPackets(t *testing.T) {
	f.startAgent(t, 1)
	f.startAgent(t, 2)
	f.apply(t, attachmentYAML("k1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("k2", "db", "hv2", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "k1")
	f.waitPlugged(t, 2, "k2")
	f.waitUp(t, "k1", "k2")
	f.waitReachable(t, 1, "k1", f.firstAddress(t, "k2"))
	const count = 700
	type pingResult struct {
		out string
		err error
	}
	done, to := make(chan pingResult, 1), f.firstAddress(t, "k2").String()
	go func() {
		out, err := f.runInGuest(t.Context(), 1, "k1", "ping", "-n", "-q", "-i", "0.01", "-W", "2", "-c", strconv.Itoa(count), to)
		done <- pingResult{out, err}
	}()
	random := testflag.Rand(t.Name())
	kills := 0
	for {
		select {
		case result := <-done:
			require.Equal(t, count, parsePingReplies(t, result.out, result.err), result.out)
			require.Greater(t, kills, 5)
			f.startAgent(t, 1)
			f.startAgent(t, 2)
			f.deleteAttachments(t, "k1", "k2")
			f.waitUnplugged(t, 1, "k1")
			f.waitUnplugged(t, 2, "k2")
			return
		case <-time.After(time.Duration(random.IntN(400)) * time.Millisecond):
			hv := 1 + random.IntN(2)
			f.agents[f.hypervisor(hv).Name].kill(t)
			f.startAgent(t, hv)
			kills++
		}
	}
}

// testManyPlugsSurviveRestarts creates and deletes 50 attachments while the agents are being
// killed. All must come up, and none may leave an interface behind.
func (f *fixture) testManyPlugsSurviveRestarts(t *testing.T) {
	testflag.LongOnly(t)
	const count = 50
	var docs strings.Builder
	var names []string
	types := []string{"netns", "netns", "tap", "internal"}
	for n := range count {
		names = append(names, fmt.Sprintf("f%d", n))
		docs.WriteString(attachmentYAML(names[n], "web", fmt.Sprintf("hv%d", 1+n%2), "plug: {type: "+types[n/2%4]+"}"))
	}
	f.startAgent(t, 1, allowInternal)
	f.startAgent(t, 2, allowInternal)
	before := map[int]string{1: f.listLinks(t, 1), 2: f.listLinks(t, 2)}
	start := time.Now()
	f.apply(t, docs.String())
	f.restartAgentsRepeatedly(t)
	for n, name := range names {
		f.waitPlugged(t, 1+n%2, name)
	}
	f.waitUp(t, names...)
	t.Logf("%d up after %v", count, time.Since(start))
	for _, pair := range [][2]int{{0, 1}, {8, 9}, {16, 24}} {
		f.waitReachable(t, 1+pair[0]%2, names[pair[0]], f.firstAddress(t, names[pair[1]]))
	}
	f.deleteAttachments(t, names...)
	f.restartAgentsRepeatedly(t)
	for n, name := range names {
		f.waitUnplugged(t, 1+n%2, name)
	}
	for hv := range before {
		f.waitForLinks(t, hv, before[hv])
	}
}

// restartAgentsRepeatedly kills and restarts both agents several times.
func (f *fixture) restartAgentsRepeatedly(t *testing.T) {
	t.Helper()
	for range 4 {
		for hv := 1; hv <= 2; hv++ {
			time.Sleep(time.Duration(50+testflag.Rand(t.Name()).IntN(250)) * time.Millisecond)
			f.agents[f.hypervisor(hv).Name].kill(t)
			f.startAgent(t, hv, allowInternal)
		}
	}
}

// testCatchesUpAfterRestart checks that the agent applies changes made while it was not running.
func (f *fixture) testCatchesUpAfterRestart(t *testing.T) {
	testflag.LongOnly(t)
	p := f.startAgent(t, 1)
	f.apply(t, attachmentYAML("d1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("d2", "web", "hv1", "plug: {type: netns}")+
		attachmentYAML("d3", "web", "hv1", "plug: {type: netns, name: d3-before}"))
	for _, name := range []string{"d1", "d2", "d3"} {
		f.waitPlugged(t, 1, name)
	}
	p.kill(t)
	f.deleteAttachments(t, "d1")
	f.apply(t, attachmentYAML("d2", "web", "hv2", "plug: {type: netns}")+attachmentYAML("d3", "web", "hv1", "plug: {type: netns, name: d3-after}")+
		attachmentYAML("d4", "web", "hv1", "plug: {type: netns}"))
	f.startAgent(t, 1)
	f.waitPlugged(t, 1, "d4")
	f.waitUnplugged(t, 1, "d1")
	f.waitUnplugged(t, 1, "d2")
	require.True(t, pollUntil(func() bool {
		return strings.Contains(f.managedInterfaces(t, 1)["d3"].ExternalIDs["ovn-vpc:plug"], "d3-after")
	}))
	f.waitPlugged(t, 1, "d3")
	require.FileExists(t, filepath.Join(f.netnsDir(1), "d3-after"))
	require.NoFileExists(t, filepath.Join(f.netnsDir(1), "d3-before"))
	f.startAgent(t, 2)
	f.waitPlugged(t, 2, "d2")
	f.deleteAttachments(t, "d2", "d3", "d4")
}

// testReconnectsToDatabases checks that the agent survives outages of the southbound and Open
// vSwitch databases, and applies the changes that it missed.
func (f *fixture) testReconnectsToDatabases(t *testing.T) {
	proxy := newRecordingProxy(t, f.lab.SB())
	f.startAgent(t, 1, "--sb", proxy.remote)
	f.apply(t, attachmentYAML("b1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("b2", "web", "hv1", "plug: {type: netns}"))
	before := f.waitPlugged(t, 1, "b1")
	f.waitPlugged(t, 1, "b2")
	ctx := t.Context()
	proxy.stop()
	require.NoError(t, f.hypervisor(1).Kill(ctx, "ovsdb"))
	f.deleteAttachments(t, "b2")
	f.apply(t, attachmentYAML("b3", "web", "hv1", "plug: {type: netns}"))
	require.NoError(t, f.hypervisor(1).Start(ctx, "ovsdb"))
	require.NoError(t, proxy.listen())
	f.waitPlugged(t, 1, "b3")
	f.waitUnplugged(t, 1, "b2")
	_, err := f.hypervisor(1).Run(ctx, "ovs-appctl", "--target="+filepath.Join(f.lab.Dir(), "central", "sb.ctl"), "ovsdb-server/reconnect")
	require.NoError(t, err)
	f.apply(t, attachmentYAML("b4", "web", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "b4")
	require.Equal(t, before.UUID, f.waitPlugged(t, 1, "b1").UUID)
	f.deleteAttachments(t, "b1", "b3", "b4")
	f.waitUnplugged(t, 1, "b1")
}

// testSurvivesChassisDeletion checks that guests keep their interfaces when the Chassis row is
// deleted, as happens when ovn-controller exits gracefully.
func (f *fixture) testSurvivesChassisDeletion(t *testing.T) {
	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("s1", "web", "hv1", "plug: {type: netns}"))
	before := f.waitPlugged(t, 1, "s1")
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	defer cancel()
	require.NoError(t, f.hypervisor(1).Kill(ctx, "controller"))
	sbctl := func(args ...string) {
		_, err := f.lab.Sandbox().SBCtl(ctx, args...)
		require.NoError(t, err)
	}
	sbctl("chassis-del", "hv1")
	require.NoError(t, f.hypervisor(1).Start(ctx, "controller"))
	sbctl("wait-until", "Chassis", "hv1")
	f.apply(t, attachmentYAML("s2", "web", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "s2")
	require.Equal(t, before.UUID, f.waitPlugged(t, 1, "s1").UUID)
	f.waitUp(t, "s1", "s2")
	f.deleteAttachments(t, "s1", "s2")
	f.waitUnplugged(t, 1, "s1")
}

// testResumesInterruptedPlug kills the agent halfway through plugging and then changes the address.
// The guest must end up with only the new address.
func (f *fixture) testResumesInterruptedPlug(t *testing.T) {
	ctx := t.Context()
	require.NoError(t, f.hypervisor(1).Kill(ctx, "vswitchd")) // plugging blocks on ovs-vswitchd
	p := f.startAgent(t, 1, "--sb", f.lab.SB())               // the underlay is down too
	f.apply(t, attachmentYAML("kb", "web", "hv1", "addresses: [10.10.1.150], plug: {type: netns}"))
	addresses := func() string {
		out, err := f.runInGuest(ctx, 1, "kb", "ip", "-o", "-4", "address", "show", "eth0")
		var exitErr *exec.ExitError
		if !errors.As(err, &exitErr) {
			require.NoError(t, err)
		}
		return out
	}
	require.True(t, pollUntil(func() bool { return strings.Contains(addresses(), "10.10.1.150/24") }))
	p.kill(t)
	require.Equal(t, "plugging", f.managedInterfaces(t, 1)["kb"].ExternalIDs["ovn-vpc:state"])
	f.apply(t, attachmentYAML("kb", "web", "hv1", "addresses: [10.10.1.151], plug: {type: netns}"))
	require.NoError(t, f.hypervisor(1).Start(ctx, "vswitchd"))
	f.startAgent(t, 1)
	f.waitPlugged(t, 1, "kb")
	require.Contains(t, addresses(), "10.10.1.151/24")
	require.NotContains(t, addresses(), "10.10.1.150/24")
	f.deleteAttachments(t, "kb")
	f.waitUnplugged(t, 1, "kb")
}
