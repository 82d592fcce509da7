package limits_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestLimitsBoundTheFlows applies the largest valid VPC of several shapes, and logs the
// numbers for docs/how-to/sizing.md.
func TestLimitsBoundTheFlows(t *testing.T) {
	testflag.LongOnly(t)
	const flowsPerMatch = 2
	const baseFlows = 40_000 // for the tiers, ports and addresses themselves
	openTiers := func(n int) string { return formatResources(n, "Tier", "cidrs: ['fd00:#::/64'], acl: default-allow") }
	for name, shape := range map[string]struct {
		largest int // argument of build
		matches int // the limit that it reaches
		copies  int // flows for each match, in the rows for opening packets
		build   func(n int) string
	}{
		"remote group": {15, model.MaxHypervisorMatches, 1, func(n int) string {
			return openTiers(1) + formatDistinctRules(n, "securityGroups: [r1001]") + formatMembers(100, 64, 1)
		}},
		"remote group in 4 tiers": {23, model.MaxHypervisorMatches, 1, func(n int) string {
			return openTiers(4) + formatDistinctRules(n, "securityGroups: [r1001]") + formatMembers(1000, 1, 4)
		}},
		"deny rules": {11, model.MaxHypervisorMatches, 0, func(n int) string {
			var rules string
			for i := range n {
				rules += fmt.Sprintf("{number: %d, action: deny, protocol: tcp, ports: [%s]}, ", i+1, formatList(model.MaxRulePorts, "%d"))
			}
			return formatResources(1, "Tier", "cidrs: ['fd00:#::/64'], acl: r1001") + formatResources(1, "ACL", "rules: ["+rules+"]") +
				formatGroup(0, "") + formatMembers(model.GuestsPerHypervisor, 1, 1)
		}},
		"UDP load balancer": {18, model.MaxEarlyDropMatches, 0, formatUDPLoadBalancer},
	} {
		t.Run(name, func(t *testing.T) {
			_, diags := loadAndValidate(shape.build(shape.largest + 1))
			require.Contains(t, diags.String(), "matches")
			set, diags := loadAndValidate(shape.build(shape.largest))
			require.Empty(t, diags.String())
			flows := measureHypervisor(t, set)
			require.Greater(t, flows, shape.matches*flowsPerMatch/2, "the limit overestimates the flows")
			require.Less(t, flows, shape.matches*(flowsPerMatch+shape.copies)+baseFlows)
		})
	}
}

// formatDistinctRules returns a security group whose rules differ in their port, so that OVN cannot merge them.
func formatDistinctRules(n int, remote string) string {
	return formatResources(1, "SecurityGroup", "rules: ["+formatList(n, "{protocol: tcp, ports: [%d], "+remote+"}")+"]")
}

// measureHypervisor applies a VPC, binds up to model.GuestsPerHypervisor of its attachments to one
// hypervisor, and returns the number of OpenFlow flows there.
func measureHypervisor(t *testing.T, set *model.Set) int {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(10*time.Minute))
	defer cancel()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 1})
	hypervisor := l.Hypervisors[0]
	// A unix socket has no inactivity probe, which would disconnect a busy ovn-controller again and again.
	plug := []string{"set", "Open_vSwitch", ".", fmt.Sprintf("external_ids:ovn-remote=%q", l.Sandbox().SB())}
	var wait []string
	attachments := model.List(model.NewGraph(set.Resources...), "v", model.KindAttachment)
	for _, r := range attachments[:min(len(attachments), model.GuestsPerHypervisor)] {
		name, port := r.Metadata.Name, r.Spec.(*model.AttachmentSpec).InterfaceID
		plug = append(plug, "--", "add-port", "br-int", name, "--", "set", "Interface", name, "type=internal", "external_ids:iface-id="+port)
		wait = append(wait, "--", "wait-until", "Logical_Switch_Port", port, "up=true")
	}
	_, err := hypervisor.Vsctl(ctx, plug...)
	require.NoError(t, err)

	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: l.NB()})
	require.NoError(t, err)
	defer nb.Close()
	_, err = engine.New(nb, "limits", "test").Apply(ctx, set, false, api.WaitSB)
	require.NoError(t, err)
	_, err = l.Sandbox().NBCtl(ctx, wait...)
	require.NoError(t, err)
	require.NoError(t, l.WaitHV(ctx))

	flows, err := hypervisor.CountFlows(ctx)
	require.NoError(t, err)
	dir := filepath.Join(l.Dir(), hypervisor.Name)
	t.Logf("%d OpenFlow flows; peak memory of ovn-controller %s, of ovs-vswitchd %s",
		flows, readPeakMemory(t, filepath.Join(dir, "controller.pid")), readPeakMemory(t, filepath.Join(dir, "vswitchd.pid")))
	return flows
}

// readPeakMemory returns the largest resident size of a daemon, with its unit (proc_pid_status(5)).
func readPeakMemory(t *testing.T, pidFile string) string {
	pid, err := os.ReadFile(pidFile)
	require.NoError(t, err)
	status, err := os.ReadFile(filepath.Join("/proc", strings.TrimSpace(string(pid)), "status"))
	require.NoError(t, err)
	match := regexp.MustCompile(`VmHWM:\s*(.*)`).FindSubmatch(status)
	require.NotNil(t, match)
	return string(match[1])
}
