package reach_test

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// loadClosedTiers returns a VPC with two small tiers that deny everything. All their host addresses are in use.
func loadClosedTiers(t *testing.T) *reach.Policy {
	const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: v}, spec: {%s}}\n"
	text := `{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/8, "fd00::/64"]}}` + "\n"
	text += fmt.Sprintf(document, "Tier", "a", `cidrs: [10.0.0.0/29, "fd00::/125"]`)
	text += fmt.Sprintf(document, "Tier", "b", "cidrs: [10.0.0.8/29]")
	for i := range 5 {
		text += fmt.Sprintf(document, "Attachment", fmt.Sprint("a-", i), fmt.Sprintf(`tier: a, addresses: [10.0.0.%d, "fd00::%[1]d"]`, 2+i))
		text += fmt.Sprintf(document, "Attachment", fmt.Sprint("b-", i), fmt.Sprintf("tier: b, addresses: [10.0.0.%d]", 10+i))
	}
	return loadPolicy(t, manifest.Input{Name: "closed", Data: []byte(text)})
}

func sampleExpectation(p *reach.Policy, from, to string, wanted traffic.Set, includeFree bool, limit int) ([]reach.Sample, int) {
	spec := &model.ExpectationSpec{From: from, To: to, Traffic: wanted, Expect: model.Allow}
	samples, total, err := p.Samples(context.Background(), &model.Resource{Kind: model.KindExpectation, Metadata: model.Metadata{Name: "e", VPC: "v"}, Spec: spec}, includeFree, limit)
	return must(samples, err), total
}

func TestSamplesWithinTierPassAndUseDistinctHosts(t *testing.T) {
	p := loadClosedTiers(t)
	selected, _ := sampleExpectation(p, "b", "b", traffic.All().Only(traffic.IPv4), false, 10)
	require.Equal(t, []reach.Sample{
		{Src: netip.MustParseAddr("10.0.0.10"), Dst: netip.MustParseAddr("10.0.0.14"), Header: traffic.Packet{}, Passes: true},
		{Src: netip.MustParseAddr("10.0.0.14"), Dst: netip.MustParseAddr("10.0.0.10"), Header: traffic.Packet{Protocol: 255, Fragment: true}, Passes: true},
	}, selected)
	for _, pair := range [][2]string{{"outside", "192.0.2.1"}, {"outside", "b2"}, {"10.0.0.9", "a"}, {"outside", "fd00::1"}} {
		selected, total := sampleExpectation(p, pair[0], pair[1], traffic.All(), false, 10)
		require.Zero(t, total, "%v: %v", pair, selected)
	}
	selected, total := sampleExpectation(p, "a", "outside", traffic.All(), true, 10)
	require.Len(t, selected, 4, "want two samples for each family: %v", selected)
	require.Equal(t, 4, total)
}
