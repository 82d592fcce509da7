package agent_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testIgnoresUnrelatedChanges checks that a hypervisor gets neither southbound updates nor flows
// for a VPC that runs only on other hypervisors.
func (f *fixture) testIgnoresUnrelatedChanges(t *testing.T) {
	proxy := newRecordingProxy(t, f.lab.SB())
	// With the API comes the service observe, which monitors the tunnel keys of all datapaths.
	f.startAgent(t, 1, "--sb", proxy.remote, "--api-listen", "off")
	f.startAgent(t, 2)
	f.apply(t, attachmentYAML("r1", "web", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "r1")
	f.waitUp(t, "r1")
	require.NoError(t, f.lab.WaitHV(t.Context()))
	initial := proxy.messages()
	require.NotEmpty(t, initial)

	const other = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: other}, spec: {cidrs: [10.20.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: other}, spec: {cidrs: [10.20.1.0/24], acl: default-allow}}
`
	churn := func(round int) string {
		docs := other
		for n := range 10 {
			docs += fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a%d, vpc: other}, "+
				"spec: {tier: t, chassis: hv%d, hostname: h%d, plug: {type: netns}}}\n", n, 2+n%2, round)
		}
		return docs
	}
	for round := range 5 {
		f.apply(t, churn(round))
	}
	require.NoError(t, f.lab.WaitHV(t.Context()))
	_, err := f.lab.Sandbox().NBCtl(t.Context(), "--timeout=30", "wait-until", "Logical_Switch_Port", "other/a0", "up=true")
	require.NoError(t, err)
	keys := f.datapathKeys(t, "other", "other/t")
	require.NotEmpty(t, f.datapathFlows(t, 2, keys), "a hypervisor that hosts the VPC must have its flows")
	require.Empty(t, f.datapathFlows(t, 1, keys))
	require.Equal(t, initial, proxy.messages(), "the agent must receive only keepalives")

	f.apply(t, attachmentYAML("r1", "web", "hv1", "hostname: news, plug: {type: netns}"))
	require.True(t, pollUntil(func() bool { return len(proxy.messages()) > len(initial) }), "the agent must receive updates for its own ports")
	f.deleteVPC(t, "other")
	f.deleteAttachments(t, "r1")
	f.waitUnplugged(t, 1, "r1")
}

// datapathKeys returns the tunnel keys of the named logical routers and switches.
func (f *fixture) datapathKeys(t *testing.T, names ...string) []string {
	t.Helper()
	var keys []string
	for _, name := range names {
		out, err := f.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=tunnel_key", "find", "Datapath_Binding", `external_ids:name="`+name+`"`)
		require.NoError(t, err)
		require.Len(t, strings.Fields(out), 1, name)
		keys = append(keys, strings.TrimSpace(out))
	}
	return keys
}

// datapathFlows returns the OpenFlow flows of a hypervisor that match or set one of the keys.
func (f *fixture) datapathFlows(t *testing.T, hv int, keys []string) []string {
	t.Helper()
	out, err := f.hypervisor(hv).Run(t.Context(), "ovs-ofctl", "--protocols=OpenFlow15", "dump-flows", "br-int")
	require.NoError(t, err)
	var found []string
	for line := range strings.SplitSeq(out, "\n") {
		for _, key := range keys {
			var n int
			_, err := fmt.Sscan(key, &n)
			require.NoError(t, err)
			if regexp.MustCompile(fmt.Sprintf(`metadata=0x%x\b|0x%x->OXM_OF_METADATA|set_field:0x%x->metadata`, n, n, n)).MatchString(line) {
				found = append(found, line)
			}
		}
	}
	return found
}
