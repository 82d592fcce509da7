package agent_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// listStatus returns the items printed by "ovn-vpc agent status".
func (f *fixture) listStatus(t *testing.T, hv int) []plug.Status {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), f.binary, "agent", "status", "--ovs", f.ovsRemote(hv), "-o", "json").Output()
	require.NoError(t, err)
	var list struct{ Items []plug.Status }
	require.NoError(t, json.Unmarshal(out, &list))
	return list.Items
}

// statusByState returns the status entries of one attachment, keyed by state.
func (f *fixture) statusByState(t *testing.T, hv int, name string) map[string]plug.Status {
	t.Helper()
	found := map[string]plug.Status{}
	for _, s := range f.listStatus(t, hv) {
		if s.Attachment == "shop/"+name {
			found[s.State] = s
		}
	}
	return found
}

// testReportsStatus checks "ovn-vpc agent status" for attachments with and without an interface,
// and across an agent restart.
func (f *fixture) testReportsStatus(t *testing.T) {
	vsctl := func(args ...string) string {
		out, err := f.hypervisor(1).Vsctl(t.Context(), args...)
		require.NoError(t, err)
		return out
	}
	ours := `'{"owner":"default","error":"stale error","since":"2026-01-02T03:04:05Z"}'`
	theirs := strings.ReplaceAll(ours, "default", "other")
	vsctl("set", "Bridge", "br-int", "external_ids:foreign=stays", `external_ids:"ovn-vpc:failed/shop/gone"=`+ours,
		`external_ids:"ovn-vpc:failed/shop/theirs"=`+theirs)
	vsctl("add-port", "br-int", "taken", "--", "set", "Interface", "taken", "type=internal")
	script := f.writeScript(t, "status", "echo first; echo \"it is $1\"; exit $2\n")
	p := f.startAgent(t, 1, allowInternal, "--allowed-programs", script)
	f.apply(t, attachmentYAML("y1", "web", "hv1", "plug: {type: netns, postCreateExec: ["+script+", bad, '3']}")+
		attachmentYAML("y2", "web", "hv1", "plug: {type: internal, name: taken}")+attachmentYAML("y3", "web", "hv1", "plug: {type: internal, name: taken}")+
		attachmentYAML("y4", "web", "hv1", "plug: {type: tap, name: tap-y4, postDeleteExec: ["+script+", done, '0']}")+
		attachmentYAML("y5", "web", "hv1", "plug: {type: netns}"))
	for _, name := range []string{"y1", "y4", "y5"} {
		f.waitPlugged(t, 1, name)
	}
	require.True(t, pollUntil(func() bool {
		return f.statusByState(t, 1, "y2")["failed"].Error != "" && f.statusByState(t, 1, "y3")["failed"].Error != ""
	}))
	since := f.statusByState(t, 1, "y3")["failed"].Since
	require.True(t, pollUntil(func() bool { return len(f.statusByState(t, 1, "gone")) == 0 }), "the stale failure must be pruned")

	y1 := f.statusByState(t, 1, "y1")["plugged"]
	require.False(t, y1.Since.IsZero())
	require.Equal(t, 3, *y1.PostCreate.Exit)
	require.Equal(t, "first\nit is bad\n", y1.PostCreate.Output)
	require.Contains(t, y1.Addresses[0].String(), f.firstAddress(t, "y1").String()+"/24")
	require.Equal(t, "interface taken: already exists and is not managed by this agent", f.statusByState(t, 1, "y2")["failed"].Error)

	f.deleteAttachments(t, "y2", "y4")
	f.waitUnplugged(t, 1, "y4")
	require.True(t, pollUntil(func() bool { return len(f.statusByState(t, 1, "y2")) == 0 }), "the failure of a deleted attachment must be pruned")
	y4 := f.statusByState(t, 1, "y4")["unplugged"]
	require.Equal(t, "tap-y4", y4.Interface)
	require.Equal(t, 0, *y4.PostDelete.Exit)
	require.Equal(t, "first\nit is done\n", y4.PostDelete.Output)
	require.NotEmpty(t, y4.PostDelete.Started)

	p.kill(t)
	f.startAgent(t, 1, allowInternal)
	require.Equal(t, since, f.statusByState(t, 1, "y3")["failed"].Since)
	vsctl("del-port", "br-int", "taken")
	f.waitPlugged(t, 1, "y3")
	require.True(t, pollUntil(func() bool { return len(f.statusByState(t, 1, "y3")) == 1 }), "plugged, and no longer failed")
	f.deleteAttachments(t, "y1", "y3", "y5")
	f.checkRemovalsArePruned(t, vsctl)
	f.checkStatusFormats(t)
}

// checkRemovalsArePruned continues testReportsStatus. It checks that only the last 20 removals are
// kept, and that pruning preserves the bridge's other external_ids.
func (f *fixture) checkRemovalsArePruned(t *testing.T, vsctl func(...string) string) {
	var docs, names []string
	for n := range 23 {
		names = append(names, fmt.Sprintf("y%d", 10+n))
		docs = append(docs, attachmentYAML(names[n], "web", "hv1", "plug: {type: netns}"))
	}
	f.apply(t, strings.Join(docs, ""))
	for _, name := range names {
		f.waitPlugged(t, 1, name)
	}
	f.deleteAttachments(t, names...)
	for _, name := range names {
		f.waitUnplugged(t, 1, name)
	}
	bridgeIDs := func() string { return vsctl("get", "Bridge", "br-int", "external_ids") }
	require.True(t, pollUntil(func() bool { return strings.Count(bridgeIDs(), "ovn-vpc:unplugged/") == 20 }))
	require.Empty(t, f.statusByState(t, 1, "y4"), "the oldest removal must be pruned")
	require.Contains(t, bridgeIDs(), "foreign=stays")
	require.Contains(t, bridgeIDs(), "failed/shop/theirs")
	vsctl("remove", "Bridge", "br-int", "external_ids", `"ovn-vpc:failed/shop/theirs"`)
}

// checkStatusFormats checks the table and YAML output of "ovn-vpc agent status".
func (f *fixture) checkStatusFormats(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), f.binary, "agent", "status", "--ovs", f.ovsRemote(1)).Output()
	require.NoError(t, err)
	require.Contains(t, string(out), "ATTACHMENT")
	out, err = exec.CommandContext(t.Context(), f.binary, "agent", "status", "--ovs", f.ovsRemote(1), "-o", "yaml").Output()
	require.NoError(t, err)
	require.Contains(t, string(out), "\n---\n")
}

// testPluggedExample applies examples/plugged to a hypervisor.
func (f *fixture) testPluggedExample(t *testing.T) {
	testflag.LongOnly(t)
	up, down := f.writeScript(t, "guest-up", "echo \"$1 has the MAC $2 and the address $3\"\n"), f.writeScript(t, "guest-down", "echo \"$1 is gone\"\n")
	files, err := filepath.Glob("../../examples/plugged/*.yaml")
	require.NoError(t, err)
	require.Len(t, files, 2)
	slices.Reverse(files) // the network first
	t.Cleanup(func() {
		if t.Failed() {
			f.deleteVPC(t, "edge")
		}
	})
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		replacer := strings.NewReplacer("chassis: h1", "chassis: hv1", "/usr/local/bin/guest-up", up, "/usr/local/bin/guest-down", down)
		f.apply(t, replacer.Replace(string(text)))
	}
	f.startAgent(t, 1, allowInternal, "--allowed-programs", up, "--allowed-programs", down)
	waitState := func(attachment, state string) (found plug.Status) {
		require.True(t, pollUntil(func() bool {
			for _, s := range f.listStatus(t, 1) {
				if s.Attachment == attachment && s.State == state && s.Error == "" {
					found = s
				}
			}
			return found.State != "" && (found.PostCreate == nil || found.PostCreate.Exit != nil)
		}), "%s is not %s", attachment, state)
		return found
	}
	for _, name := range []string{"edge/service", "edge/machine", "edge/monitor"} {
		waitState(name, "plugged")
	}
	machine := waitState("edge/machine", "plugged")
	require.Regexp(t, `^tap-machine has the MAC 0a:58:0a:3c:02:.. and the address 10\.60\.2\.\d+\n$`, machine.PostCreate.Output)
	path := filepath.Join(f.netnsDir(1), "edge.service")
	for _, gateway := range []string{"10.60.1.1", "fd00:60:0:1::1"} {
		require.True(t, pollUntil(func() bool {
			return exec.CommandContext(t.Context(), "nsenter", "--net="+path, "ping", "-c", "1", "-W", "2", gateway).Run() == nil
		}), "the guest cannot reach %s", gateway)
	}
	f.deleteVPC(t, "edge")
	require.Equal(t, "tap-machine is gone\n", waitState("edge/machine", "unplugged").PostDelete.Output)
	for _, name := range []string{"edge/service", "edge/monitor"} {
		waitState(name, "unplugged")
	}
}
