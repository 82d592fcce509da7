package bench

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// measureFlows counts the OpenFlow flows on a hypervisor that has two ports of each tier.
func (s *suite) measureFlows(b *testing.B) {
	const localPorts, target = 2, 39_208
	l, tiers := labtest.NewTestLab(b, lab.Options{Hypervisors: 1}), scale(10)
	cost.OpenFixture(b, s.path, l.Sandbox()).Apply(buildGroupNetwork(tiers))
	var plug, wait []string
	for tier := range tiers {
		for i := range localPorts {
			name := fmt.Sprintf("vm-%d-%d", tier, i)
			plug = append(plug, "--", "add-port", "br-int", name,
				"--", "set", "Interface", name, "type=internal", "external_ids:iface-id=net/"+name)
			wait = append(wait, "--", "wait-until", "Logical_Switch_Port", "net/"+name, "up=true")
		}
	}
	_, err := l.Hypervisors[0].Vsctl(b.Context(), plug...)
	require.NoError(b, err)
	_, err = l.Sandbox().NBCtl(b.Context(), append([]string{"--timeout=120"}, wait...)...)
	require.NoError(b, err)
	require.NoError(b, l.WaitHV(b.Context()))
	flows := countFlows(b, l.Hypervisors[0])
	s.addRow(fmt.Sprintf("OpenFlow flows with security groups, %d local ports", tiers*localPorts),
		fmt.Sprint(flows), "-", float64(flows)/target, fmt.Sprint("<= ", target), flows <= target)
}

// buildGroupNetwork returns dual-stack tiers with 20 members each, one ACL with 50 rules, five
// security groups with ten rules each, and a load balancer. Each of a group's eight ingress rules
// overlaps one rule of the ACL, and four name a group. The egress rules do not overlap.
func buildGroupNetwork(tiers int) string {
	const groups = 5
	var text strings.Builder
	text.WriteString(`{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: net}, spec: {cidrs: [10.0.0.0/16, "fd00::/32"]}}`)
	add := func(kind, name, spec string, args ...any) {
		fmt.Fprintf(&text, "\n---\n{apiVersion: ovn-vpc/v1, kind: "+kind+", metadata: {vpc: net, name: "+name+"}, spec: {"+spec+"}}", args...)
	}
	var aclRules []string
	for group := range groups {
		var rules []string
		for i := range 10 {
			n := 10*group + i
			direction, port, remote := "ingress", 1000+n, ""
			if i < 4 {
				remote = fmt.Sprintf(", securityGroups: [group-%d]", (group+i)%groups)
			} else if i >= 8 {
				direction, port = "egress", 2000+n
			}
			rules = append(rules, fmt.Sprintf("{direction: %s, protocol: tcp, ports: [%d]%s}", direction, port, remote))
			aclRules = append(aclRules,
				fmt.Sprintf("{number: %d, direction: %s, protocol: tcp, ports: [%d], tiers: [tier-%d]}", n+1, direction, 1000+n, n%tiers))
		}
		add("SecurityGroup", "group-%d", "rules: [%s]", group, strings.Join(rules, ", "))
	}
	add("ACL", "shared", "rules: [%s]", strings.Join(aclRules, ", "))
	for tier := range tiers {
		add("Tier", "tier-%[1]d", `cidrs: [10.0.%[1]d.0/24, "fd00:0:%[1]d::/64"], acl: shared`, tier)
		for i := range 20 {
			add("Attachment", "vm-%d-%d", "tier: tier-%d, securityGroups: [group-%d]", tier, i, tier, i%groups)
		}
	}
	add("LoadBalancer", "api", "scheme: internal, tier: tier-0, listeners: [{port: 80}], backends: [vm-0-0, vm-0-1]")
	return text.String()
}
