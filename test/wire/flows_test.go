package wire_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The size of the VPC whose OpenFlow flows are counted.
const (
	tierCount          = 10
	attachmentsPerTier = 20
	ruleCount          = 50
	// The number of ports and prefixes in each rule.
	portsPerRule    = 2
	prefixesPerRule = 3
)

// testFlowCountIsBounded counts the OpenFlow flows on a hypervisor that hosts a whole VPC: 10 tiers
// with 20 attachments each, and an ACL with 50 rules.
//
// A match that names no logical port costs (L4 ports * prefixes) flows per switch, once for new and
// once for established connections, regardless of the number of attachments. The same rules took at
// least 24,502 flows with port groups. The copy of an ingress rule for opening packets costs them once more.
// A hypervisor without guests in the VPC gets no flows for it (four in OVN 26.03).
func (w *wireLab) testFlowCountIsBounded(t *testing.T) {
	h := w.lab.Hypervisors[2]
	before := w.flowCounts(t)
	var baseYAML, rulesYAML strings.Builder
	baseYAML.WriteString("{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: many}, spec: {cidrs: [10.20.0.0/16]}}\n---\n")
	var addPorts, deletePorts []string
	for tier := range tierCount {
		const doc = "{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t%d, vpc: many}, spec: {cidrs: [10.20.%d.0/24], acl: %s}}\n---\n"
		fmt.Fprintf(&baseYAML, doc, tier, tier, "default-allow")
		fmt.Fprintf(&rulesYAML, doc, tier, tier, "rules")
		for i := range attachmentsPerTier {
			fmt.Fprintf(&baseYAML, "{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a%d-%d, vpc: many}, spec: {tier: t%d}}\n---\n", tier, i, tier)
			port := fmt.Sprintf("m%d_%d", tier, i)
			addPorts = append(addPorts, "--", "add-port", "br-int", port, "--", "set", "Interface", port, "type=internal",
				fmt.Sprintf(`external_ids:iface-id="many/a%d-%d"`, tier, i))
			deletePorts = append(deletePorts, "--", "--if-exists", "del-port", "br-int", port)
		}
	}
	var rules []string
	for i := range ruleCount {
		direction, protocol := []string{"ingress", "egress"}[i%2], []string{"tcp", "udp"}[i/2%2]
		rules = append(rules, fmt.Sprintf(
			"{number: %d, direction: %s, protocol: %s, ports: [%d, %d], cidrs: [10.20.%d.0/24, 192.0.2.%d/32, 198.51.100.%d/32]}",
			i+1, direction, protocol, 1000+i, 2000+i, i%tierCount, i, i))
	}
	fmt.Fprintf(&rulesYAML, "{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: rules, vpc: many}, spec: {rules: [%s]}}", strings.Join(rules, ", "))
	w.apply(t, baseYAML.String())
	// A VPC of this size would slow down the later subtests.
	t.Cleanup(func() {
		_, err := w.engine.Delete(w.limitWait(t), []model.ID{model.VPCID("many")}, true, api.WaitHV)
		require.NoError(t, err)
		_, err = h.Vsctl(w.limitWait(t), deletePorts...)
		require.NoError(t, err)
	})
	_, err := h.Vsctl(t.Context(), addPorts...)
	require.NoError(t, err)
	_, err = w.lab.Sandbox().NBCtl(t.Context(), "--timeout=120", "wait-until", "Logical_Switch_Port", "many/a9-19", "up=true")
	require.NoError(t, err)
	withoutRules := w.flowCounts(t)
	w.apply(t, rulesYAML.String())
	withRules := w.flowCounts(t)
	t.Logf("flows for %d x %d x %d: %d with default-allow, %d with the ACL", tierCount, attachmentsPerTier, ruleCount,
		withoutRules[2]-before[2], withRules[2]-before[2])
	slack := 20 * tierCount // allowance for the different default actions of the two ACLs
	rows := 2 * ruleCount
	if w.marksPackets() {
		rows += ruleCount / 2
	}
	require.LessOrEqual(t, withRules[2]-withoutRules[2], tierCount*rows*portsPerRule*prefixesPerRule+slack)
	require.Less(t, withRules[2]-before[2], 24502)
	require.InDeltaSlice(t, before[:2], withRules[:2], tierCount, "hypervisors without a guest of the VPC")
}

// flowCounts returns the number of OpenFlow flows on each hypervisor. It first deletes the MAC
// addresses that OVN has learned, because their flows would otherwise expire between two counts.
func (w *wireLab) flowCounts(t *testing.T) []int {
	t.Helper()
	_, err := w.lab.Sandbox().SBCtl(t.Context(), "--all", "destroy", "MAC_Binding", "--", "--all", "destroy", "FDB")
	require.NoError(t, err)
	require.NoError(t, w.lab.WaitHV(t.Context()))
	var counts []int
	for _, h := range w.lab.Hypervisors {
		n, err := h.CountFlows(t.Context())
		require.NoError(t, err)
		counts = append(counts, n)
	}
	return counts
}

// testRecomputeKeepsConjunctions checks the setting that keeps ovn-controller 25.03.0 out of an endless loop.
// The loop itself depends on a race, but it needs new conjunction IDs in each recompute. See lab.Hypervisor.avoidEndlessRecompute.
func (w *wireLab) testRecomputeKeepsConjunctions(t *testing.T) {
	h := w.lab.Hypervisors[0]
	version, err := h.Run(t.Context(), "ovn-controller", "--version")
	require.NoError(t, err)
	if !strings.Contains(version, "ovn-controller 25.03.0") {
		// The playbook has the setting for all versions, but the lab does not.
		setControllerOption(t, h, "ovn-enable-lflow-cache", "false")
		defer setControllerOption(t, h, "ovn-enable-lflow-cache", "true")
	}

	// Tiers with the same rules share logical flows.
	acl := aclSpec{rules: []string{"{number: 10, protocol: tcp, ports: [22, 80, 443], cidrs: [192.0.2.0/24, 198.51.100.0/24]}"}}
	w.applyACLs(t, acl, acl, acl)

	recompute := func() []string {
		_, err := vswitchdb.CallDaemon(w.limitWait(t), filepath.Join(w.lab.Dir(), h.Name, "ovn-controller.*.ctl"), "recompute")
		require.NoError(t, err)
		require.NoError(t, w.lab.WaitHV(t.Context()))

		flows, err := h.Run(t.Context(), "ovs-ofctl", "--protocols=OpenFlow15", "dump-flows", "br-int")
		require.NoError(t, err)
		return regexp.MustCompile(`conj_id=\S+`).FindAllString(flows, -1)
	}

	first := recompute()
	require.NotEmpty(t, first)
	require.ElementsMatch(t, first, recompute())
}
