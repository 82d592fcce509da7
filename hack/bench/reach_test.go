package bench

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// measureReach spreads every security group over all tiers, with interleaved addresses. Each group names three
// groups, because a fourth would exceed model.MaxHypervisorMatches.
func (s *suite) measureReach(b *testing.B) {
	const tiers, groups = 10, 20
	attachments := scale(10_000)
	specs := []byte(cost.Network{VPCs: 1, Tiers: tiers}.YAML())
	specs = bytes.ReplaceAll(specs, []byte("rules: []"), []byte("rules: [{protocol: tcp, ports: [22, 8000-9000]}]"))
	add := func(kind, name, spec string, args ...any) {
		specs = fmt.Appendf(specs, "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %s}, spec: {%s}}\n",
			kind, name, cost.VPC, fmt.Sprintf(spec, args...))
	}
	for i := range groups {
		rules := "{protocol: tcp, ports: [22], tiers: [tier-0]}"
		for k := range 3 {
			rules += fmt.Sprintf(", {protocol: tcp, ports: [%d], securityGroups: [group-%d]}", 8000+k, (i+k)%groups)
		}
		add("SecurityGroup", fmt.Sprint("group-", i), "rules: [%s]", rules)
	}
	for i := range attachments {
		add("Attachment", fmt.Sprint("vm-", i), "tier: tier-%d, securityGroups: [group-%d]", i%tiers, i/tiers%groups)
	}
	f := cost.NewFixture(b, s.path, withoutNorthd)
	f.Apply(string(specs))
	var elapsed samples
	elapsed.measure(func() {
		out, _ := f.Run("", "reach", "--rules")
		require.Contains(b, out, "tier-0[group-0]")
	})
	s.addSize(fmt.Sprintf("reach, %d attachments in %d groups and %d tiers", attachments, groups, tiers), elapsed[0], 10, "s")
}
