package bench

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

var baselineFlag = flag.String("baseline", "", "another build of ovn-vpc, which the case requests measures too")

// requestCost is the CPU time of one kind of request.
type requestCost struct {
	name    string
	seconds float64
}

// measureRequests measures the everyday requests of an orchestrator.
func (s *suite) measureRequests(b *testing.B) {
	results := table{{"CPU time of a request by REST", "measured"}}
	measured := listRequestCosts(b, "measured", s.path)
	for _, c := range measured {
		results = append(results, []string{c.name, formatSeconds(c.seconds)})
	}

	if *baselineFlag != "" {
		results[0] = append(results[0], "baseline", "ratio")
		for i, c := range listRequestCosts(b, "baseline", *baselineFlag) {
			results[i+1] = append(results[i+1], formatSeconds(c.seconds), fmt.Sprintf("%.2f", measured[i].seconds/c.seconds))
		}
	}
	s.tables = append(s.tables, results)
}

// listRequestCosts measures one build. Each sub-benchmark stops its OVN and its server when it ends.
func listRequestCosts(b *testing.B, name, path string) (costs []requestCost) {
	b.Run(name+"-rules", func(b *testing.B) { costs = append(costs, measureRuleEdits(b, path)...) })
	b.Run(name+"-prune", func(b *testing.B) { costs = append(costs, measureAttachAroundPrune(b, path)...) })
	b.Run(name+"-floatingip", func(b *testing.B) { costs = append(costs, measureNewFloatingIP(b, path)...) })
	return costs
}

// measureServer returns the server's mean CPU time for a step, which includes its share of garbage collection.
// An unmeasured run comes first.
func measureServer(b *testing.B, server cost.Server, step func(n int)) float64 {
	runs := scale(200)
	step(0)

	p := process(server.Process.PID())
	before := p.readCPUSeconds(b)
	for n := range runs {
		step(n + 1)
	}
	return (p.readCPUSeconds(b) - before) / float64(runs)
}

// measureRuleEdits adds a rule and removes it again, because a growing list would change the cost.
func measureRuleEdits(b *testing.B, path string) []requestCost {
	f := cost.NewFixture(b, path, withoutNorthd)
	f.Apply(cost.CloudNetworkSpec + cost.CloudVPC{Attachments: 60, Groups: 3}.YAML())
	server := f.Serve()
	newPorts := func(n int) []model.PortRange {
		return []model.PortRange{{First: uint16(20000 + n), Last: uint16(20000 + n)}}
	}

	stored, err := server.GetOne(b.Context(), model.ID{Kind: model.KindSecurityGroup, VPC: cost.VPC, Name: "group-1"})
	require.NoError(b, err)
	group := model.Placeholder(stored.Resource.ID())
	rules := slices.Clip(stored.Resource.Spec.(*model.SecurityGroupSpec).Rules)
	groupEdits := measureServer(b, server, func(n int) {
		for _, rules := range [][]model.GroupRule{append(rules, model.GroupRule{Protocol: model.ProtoTCP, Ports: newPorts(n)}), rules} {
			_, err := server.Put(b.Context(), group.WithSpec(&model.SecurityGroupSpec{Rules: rules}), client.WriteOptions{})
			require.NoError(b, err)
		}
	})

	acl := model.ID{Kind: model.KindACL, VPC: cost.VPC, Name: "app"}
	aclEdits := measureServer(b, server, func(n int) {
		rule := model.Rule{Number: 500, Protocol: model.ProtoTCP, Ports: newPorts(n)}
		_, err := server.AddRule(b.Context(), acl, rule, api.WaitNone)
		require.NoError(b, err)
		_, err = server.DeleteRule(b.Context(), acl, rule.Number, api.WaitNone)
		require.NoError(b, err)
	})
	return []requestCost{
		{"server: add or delete a group's rule, 3 groups and 60 guests", groupEdits / 2},
		{"server: the same for an ACL", aclEdits / 2},
	}
}

func measureAttachAroundPrune(b *testing.B, path string) []requestCost {
	guests := scale(6000)
	f := cost.NewFixture(b, path, withoutNorthd)
	empty := cost.Network{VPCs: 1, Tiers: 1}.YAML()
	f.Apply(empty)

	server := f.Serve()
	measure := func(first int) float64 {
		return measureServer(b, server, func(n int) {
			require.NoError(b, server.Attach(first+n, api.WaitNone))
			_, err := server.DeleteOne(b.Context(), cost.AttachmentID(first+n), client.WriteOptions{})
			require.NoError(b, err)
		})
	}
	before := measure(0)

	var full strings.Builder
	for n := range guests {
		fmt.Fprintf(&full, "---\n{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: old-%d, vpc: %s}, spec: {tier: %s}}\n", n, cost.VPC, cost.Tier)
	}
	for _, specs := range []string{empty + full.String(), empty} {
		f.Run(specs, "apply", "--prune", "--yes", "-f", "-")
	}
	return []requestCost{
		{"server: attach and detach in an empty VPC", before},
		{fmt.Sprintf("server: the same after a prune of %d guests", guests), measure(guests)},
	}
}

func measureNewFloatingIP(b *testing.B, path string) []requestCost {
	c := startCloud(b, path)
	c.grow(scale(100))
	id := model.ID{Kind: model.KindFloatingIP, VPC: cost.VPC, Name: "new"}

	var create, remove samples
	for range scale(9) {
		create = append(create, c.measureNorthd(func() {
			_, err := c.server.Create(b.Context(), model.Placeholder(id).WithSpec(&model.FloatingIPSpec{}), client.CreateOptions{})
			require.NoError(b, err)
		}))
		remove = append(remove, c.measureNorthd(func() {
			_, err := c.server.DeleteOne(b.Context(), id, client.WriteOptions{})
			require.NoError(b, err)
		}))
	}
	return []requestCost{
		{fmt.Sprintf("ovn-northd: create a floating IP, %d VPCs", c.vpcs), create.median()},
		{"ovn-northd: delete it", remove.median()},
	}
}
