package agent_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testSurvivesChassisRename checks that the agent recognizes interfaces created under the old
// chassis name, and recreates or removes them.
func (f *fixture) testSurvivesChassisRename(t *testing.T) {
	testflag.LongOnly(t)
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(2*time.Minute))
	defer cancel()
	rename := func(from, to string) {
		require.NoError(t, f.hypervisor(1).Kill(ctx, "controller"))
		_, err := f.lab.Sandbox().SBCtl(ctx, "--if-exists", "chassis-del", from)
		require.NoError(t, err)
		_, err = f.hypervisor(1).Vsctl(ctx, "set", "Open_vSwitch", ".", "external_ids:system-id="+to)
		require.NoError(t, err)
		require.NoError(t, f.hypervisor(1).Start(ctx, "controller"))
		_, err = f.lab.Sandbox().SBCtl(ctx, "wait-until", "Chassis", to)
		require.NoError(t, err)
	}
	links := f.listLinks(t, 1)
	p := f.startAgent(t, 1)
	f.apply(t, attachmentYAML("id1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("id2", "web", "hv1", "plug: {type: tap}")+
		attachmentYAML("id3", "web", "hv1", "plug: {type: netns}"))
	for _, name := range []string{"id1", "id2", "id3"} {
		f.waitPlugged(t, 1, name)
	}
	p.kill(t)
	rename("hv1", "renamed")
	defer rename("renamed", "hv1")
	f.apply(t, attachmentYAML("id1", "web", "renamed", "plug: {type: netns}")+attachmentYAML("id2", "web", "renamed", "plug: {type: tap}"))
	f.deleteAttachments(t, "id3")
	f.waitUp(t, "id1", "id2") // so that the agent does not replace interfaces while ovn-controller is claiming them
	f.startAgent(t, 1)
	f.waitUnplugged(t, 1, "id3")
	for _, name := range []string{"id1", "id2"} {
		require.True(t, pollUntil(func() bool {
			i := f.managedInterfaces(t, 1)[name]
			return strings.Contains(i.ExternalIDs["ovn-vpc:plug"], "renamed") && i.ExternalIDs["ovn-vpc:state"] == "plugged"
		}))
	}
	f.waitUp(t, "id1", "id2")
	f.deleteAttachments(t, "id1", "id2")
	f.waitUnplugged(t, 1, "id1")
	f.waitUnplugged(t, 1, "id2")
	require.Equal(t, links, f.listLinks(t, 1))
}

// testSecondAgentWaitsForLock checks that a second agent does nothing until the first has exited.
func (f *fixture) testSecondAgentWaitsForLock(t *testing.T) {
	testflag.LongOnly(t)
	logScript := f.writeScript(t, "second", "echo $1 >>"+f.dir+"/second-seen\nsleep 0.2\n")
	first := f.startAgent(t, 1, "--allowed-programs", logScript)
	delete(f.agents, f.hypervisor(1).Name)
	defer first.kill(t)
	require.True(t, pollUntil(func() bool { return strings.Contains(first.log.String(), "msg=watching") }), first.log)
	second := f.startAgent(t, 1, "--allowed-programs", logScript)
	require.True(t, pollUntil(func() bool {
		return strings.Contains(second.log.String(), "another agent is already running for this owner and chassis")
	}), second.log)
	var docs strings.Builder
	var names, wantCalls []string
	for n := range 10 {
		name := fmt.Sprintf("so%d", n)
		names, wantCalls = append(names, name), append(wantCalls, "up-"+name, "down-"+name)
		docs.WriteString(attachmentYAML(name, "web", "hv1",
			"plug: {type: netns, postCreateExec: ["+logScript+", up-"+name+"], postDeleteExec: ["+logScript+", down-"+name+"]}"))
	}
	f.apply(t, docs.String())
	for _, name := range names {
		f.waitPlugged(t, 1, name)
	}
	first.kill(t)
	f.deleteAttachments(t, names...)
	for _, name := range names {
		f.waitUnplugged(t, 1, name)
	}
	require.ElementsMatch(t, wantCalls, readLines(t, f.dir+"/second-seen"))
}

// testPreservesReplacedInternalPort replaces an internal port with an unmanaged interface of the
// same name while ovs-vswitchd is down. The agent must not change that interface.
func (f *fixture) testPreservesReplacedInternalPort(t *testing.T) {
	ctx := t.Context()
	p := f.startAgent(t, 1, allowInternal, "--sb", f.lab.SB())
	f.apply(t, attachmentYAML("fp", "web", "hv1", "plug: {type: internal, name: vpc-fp}"))
	f.waitPlugged(t, 1, "fp")
	p.kill(t)
	ip := func(args ...string) string {
		out, err := f.hypervisor(1).Run(ctx, "ip", args...)
		require.NoError(t, err)
		return out
	}
	require.NoError(t, f.hypervisor(1).Kill(ctx, "vswitchd"))
	ip("link", "del", "vpc-fp")
	ip("link", "add", "vpc-fp", "type", "bridge")
	before := ip("-o", "address", "show", "vpc-fp") + ip("-o", "link", "show", "vpc-fp")
	f.startAgent(t, 1, allowInternal, "--sb", f.lab.SB())
	require.True(t, pollUntil(func() bool {
		return strings.Contains(f.managedInterfaces(t, 1)["fp"].ExternalIDs["ovn-vpc:error"], "not managed by this agent")
	}))
	require.Equal(t, before, ip("-o", "address", "show", "vpc-fp")+ip("-o", "link", "show", "vpc-fp"))
	ip("link", "del", "vpc-fp")
	require.NoError(t, f.hypervisor(1).Start(ctx, "vswitchd"))
	require.True(t, pollUntil(func() bool { return f.managedInterfaces(t, 1)["fp"].ExternalIDs["ovn-vpc:error"] == "" }))
	f.waitPlugged(t, 1, "fp")
	f.deleteAttachments(t, "fp")
	f.waitUnplugged(t, 1, "fp")
}

// testPreservesUnmanagedInterfaces checks that the agent neither changes nor adopts interfaces that
// it did not create.
func (f *fixture) testPreservesUnmanagedInterfaces(t *testing.T) {
	h := f.hypervisor(1)
	vsctl := func(args ...string) string {
		out, err := h.Vsctl(t.Context(), args...)
		require.NoError(t, err)
		return out
	}
	ip := func(args ...string) {
		_, err := h.Run(t.Context(), "ip", args...)
		require.NoError(t, err)
	}
	f.apply(t, attachmentYAML("g0", "web", "hv1", "")+attachmentYAML("g1", "web", "hv1", ""))
	guest, err := h.Plug(t.Context(), lab.GuestSpec{Name: "foreign", InterfaceID: "shop/g0", MAC: "0a:58:00:00:00:99"})
	require.NoError(t, err)
	ip("link", "add", "vpc-taken", "type", "bridge")
	vsctl("add-port", "br-int", "other", "--", "set", "Interface", "other", "type=internal", "external_ids:iface-id=shop/g1")
	before := vsctl("--columns=name,type,external_ids,error", "find", "Interface", `external_ids:iface-id!=""`)

	p := f.startAgent(t, 1, allowInternal)
	f.apply(t, attachmentYAML("g1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("g2", "web", "hv1", "plug: {type: tap, name: vpc-taken}")+
		attachmentYAML("g3", "web", "hv1", "plug: {type: internal, name: other}")+attachmentYAML("g4", "web", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "g4")
	require.True(t, pollUntil(func() bool {
		log := p.log.String()
		return strings.Contains(log, "already has iface-id shop/g1") &&
			strings.Contains(log, "interface vpc-taken: already exists") && strings.Contains(log, "interface other: already exists")
	}), p.log)
	require.Len(t, f.managedInterfaces(t, 1), 1)
	f.deleteAttachments(t, "g1", "g2", "g3", "g4")
	f.waitUnplugged(t, 1, "g4")
	// Ignore the ovn-installed keys, which ovn-controller maintains.
	installed := regexp.MustCompile(`, ovn-installed[^,}]*`)
	strip := func(s string) string { return installed.ReplaceAllString(s, "") }
	require.Equal(t, strip(before), strip(vsctl("--columns=name,type,external_ids,error", "find", "Interface", `external_ids:iface-id!=""`)))
	require.Contains(t, f.listLinks(t, 1), "vpc-taken")
	ip("link", "del", "vpc-taken")
	vsctl("del-port", "br-int", "other")
	require.NoError(t, guest.Unplug(t.Context()))
	f.deleteAttachments(t, "g0")
}

// testRepairsPlugsAndRemovesOrphans deletes ports from Open vSwitch manually. The agent must
// restore a desired port without recreating its namespace, and clean up after a deleted attachment.
func (f *fixture) testRepairsPlugsAndRemovesOrphans(t *testing.T) {
	p := f.startAgent(t, 1)
	f.apply(t, attachmentYAML("l1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("l2", "web", "hv1", "plug: {type: netns}"))
	name := f.waitPlugged(t, 1, "l1").Name
	orphan := f.waitPlugged(t, 1, "l2").Name
	_, err := f.runInGuest(t.Context(), 1, "l1", "ip", "link", "add", "kept", "type", "bridge")
	require.NoError(t, err)
	_, err = f.hypervisor(1).Vsctl(t.Context(), "del-port", "br-int", name)
	require.NoError(t, err)
	require.Equal(t, name, f.waitPlugged(t, 1, "l1").Name)
	_, err = f.runInGuest(t.Context(), 1, "l1", "ip", "link", "show", "kept")
	require.NoError(t, err)

	_, err = f.hypervisor(1).Run(t.Context(), "ip", "link", "del", name)
	require.NoError(t, err)
	require.True(t, pollUntil(func() bool {
		_, err := f.runInGuest(t.Context(), 1, "l1", "ip", "link", "show", "eth0")
		return err == nil
	}), "the veth pair must be recreated")

	p.kill(t)
	f.deleteAttachments(t, "l2")
	_, err = f.hypervisor(1).Vsctl(t.Context(), "del-port", "br-int", orphan)
	require.NoError(t, err)
	f.startAgent(t, 1)
	require.True(t, pollUntil(func() bool { return !strings.Contains(f.listLinks(t, 1), orphan) }))
	f.waitUnplugged(t, 1, "l2")
	f.deleteAttachments(t, "l1")
	f.waitUnplugged(t, 1, "l1")
}
