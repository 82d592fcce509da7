package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// approving returns a fixture whose changes may open only the traffic of some lines.
func (f *fixture) approving(lines ...string) *fixture {
	openings := []api.Opening{}
	for _, line := range lines {
		opening, err := api.ParseOpening(line)
		require.NoError(f.t, err)
		openings = append(openings, opening)
	}

	o := f.Options
	o.Openings = &openings
	return f.with(o)
}

func TestOpeningCoversOnlyItsVPC(t *testing.T) {
	t.Parallel()
	admit := func(vpc, port string) string { return acl(vpc+"/l", "protocol: tcp, ports: ["+port+"]") }
	closed := func(name string) string {
		return vpc(name, "10.1.0.0/16") + tier(name+"/t", "10.1.1.0/24", "acl: l") + admit(name, "443")
	}
	f := newFixture(t, closed("staging")+closed("prod"))
	both := admit("staging", "22") + admit("prod", "22")

	f.approving("+ staging: outside -> t tcp 22").requireRejected(both, "--allow-open 'prod: outside -> t tcp 22'")
	f.approving("staging: outside -> t tcp 22").requireRejected(admit("prod", "22"), "the plan opens")
	f.approving("outside -> t tcp 22").requireRejected(both, "names no VPC")
	f.approving("outside -> t tcp 22").requireRejected(publicNetwork(10, 13), "names no VPC")

	f.approving("outside -> t tcp 80").apply(admit("prod", "80") + publicNetwork(10, 13))
	f.approving("staging: outside -> t tcp 22", "prod: outside -> t tcp 22").apply(both)
}

func TestPendingPeeringNeedsApproval(t *testing.T) {
	t.Parallel()
	admit := func(ports string) string { return acl("ops/l", "protocol: tcp, ports: ["+ports+"]") }
	f := newFixture(t, vpc("ops", "10.1.0.0/16")+tier("ops/t", "10.1.1.0/24", "acl: l")+admit("443"))

	f.approving().requireRejected(peering("ops", "shop"), "--allow-open 'ops: peer/shop -> t tcp 443'")
	f.approving("peer/shop -> t tcp 443", "t -> peer/shop all").apply(peering("ops", "shop"))

	// The peer would also get the traffic of a rule that is added before it answers.
	f.approving("outside -> t tcp 22").requireRejected(admit("22, 443"), "--allow-open 'ops: peer/shop -> t tcp 22'")
	f.approving().apply(vpc("ops", "10.1.0.0/16") + peering("ops", "shop", "cidrs: [10.1.1.0/24]"))
}
