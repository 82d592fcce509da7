package oracle_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// fixture is one VPC of a scenario, as the oracle and as the analysis see it.
type fixture struct {
	t        *testing.T
	rand     *rand.Rand
	scenario *oracle.Scenario
	graph    *model.Graph
	policy   *reach.Policy

	network    oracle.Network // has actual
	actual     *oracle.VPC
	assumed    *oracle.VPC // with oracle.Options.AssumeGuests
	boundaries []netip.Addr
}

// countScenarios returns the number of random scenarios, given those of the full level and of long mode.
func countScenarios(full, long int) int {
	switch {
	case testing.Short():
		return testflag.Cases(1, long)
	case !testflag.Full():
		return testflag.Cases(full/4, long)
	default:
		return testflag.Cases(full, long)
	}
}

// forEachVPC runs a check on both VPCs of each random scenario. A subtest is named for its VPC, which is named for its seed.
func forEachVPC(t *testing.T, full, long int, check func(*fixture)) {
	for i := range countScenarios(full, long) {
		s := oracle.Generate(testflag.Seed() + uint64(i))
		graph := loadGraph(t, s)
		for _, vpc := range s.VPCs {
			t.Run(vpc, func(t *testing.T) { check(newFixture(t, s, graph, vpc)) })
		}
	}
}

// loadGraph validates a scenario, and returns its resources as they would be stored.
func loadGraph(t *testing.T, s *oracle.Scenario) *model.Graph {
	set, err := s.Manifest.Load()
	require.NoError(t, err, s)
	graph, _, err := engine.New(engine.EmptyDatabase{}, "default", "cli").Preview(t.Context(), set, "")
	require.NoError(t, err, s)
	return graph
}

func newFixture(t *testing.T, s *oracle.Scenario, graph *model.Graph, vpc string) *fixture {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s)
		}
	})
	policy, err := reach.New(vpc, graph.All())
	require.NoError(t, err)
	actual := oracle.New(graph.All(), oracle.Options{})
	return &fixture{
		t:          t,
		rand:       rand.New(rand.NewPCG(s.Seed, uint64(slices.Index(s.VPCs, vpc)))),
		scenario:   s,
		graph:      graph,
		policy:     policy,
		network:    actual,
		actual:     actual[vpc],
		assumed:    oracle.New(graph.All(), oracle.Options{AssumeGuests: true})[vpc],
		boundaries: oracle.ListBoundaries(actual),
	}
}

// drawPackets returns a packet from and a packet to each boundary, and some more between guests and frontends.
func (f *fixture) drawPackets(more int) (packets []oracle.Packet) {
	v := f.actual
	for _, a := range f.boundaries {
		host := oracle.PickInFamily(f.rand, v.ListHosts(), a)
		if !host.IsValid() || host == a {
			continue
		}
		packets = append(packets, f.drawPacket(host, a))
		if !v.IsFrontend(a) {
			packets = append(packets, f.drawPacket(a, host))
		}
	}
	for range more {
		packets = append(packets, f.drawPacket(v.DrawAddresses(f.rand, f.boundaries)))
	}
	return packets
}

// drawPacket prefers a header that arrives, because a packet that the rules block says little about its route.
func (f *fixture) drawPacket(src, dst netip.Addr) oracle.Packet {
	p := f.actual.DrawPacket(f.rand, src, dst)
	if !f.assumed.Ask(p).BreaksDeny().Possibly {
		return f.actual.DrawPacket(f.rand, src, dst)
	}
	return p
}

// mayOverstate reports whether a result for a whole tier may include an address that its class cannot
// use. That is documented for two cases, in the VPC and in its peers:
//
//   - The address is set aside, but no enabled guest and no member has it. It counts as free.
//   - The allowedAddresses of a member in its tier cover it. It counts as an address of that class too.
//
// A tier with a guest that can forge its source also includes the addresses of the resolver's link.
func (f *fixture) mayOverstate(a netip.Addr) bool {
	if f.assumed.IsOnResolverLink(a) {
		return true
	}
	for _, v := range append([]*oracle.VPC{f.assumed}, f.assumed.Peers...) {
		tier := v.FindTier(a)
		if tier == nil {
			continue
		}
		users := v.ListReceivers(a)
		isInUse := slices.ContainsFunc(users, func(g *oracle.Guest) bool { return g.Enabled || len(g.Groups) > 0 })
		isCoveredByMember := slices.ContainsFunc(v.Guests, func(g *oracle.Guest) bool {
			return g.Tier == tier && g.Enabled && len(g.Groups) > 0 && g.MayUse(a) && !slices.Contains(users, g)
		})
		if !isInUse || isCoveredByMember {
			return true
		}
	}
	return false
}

func (f *fixture) newExpectation(from, to string, p oracle.Packet, expect model.Action) *model.Resource {
	r := model.Placeholder(model.ID{Kind: model.KindExpectation, VPC: f.actual.Name, Name: "e"})
	return r.WithSpec(&model.ExpectationSpec{From: from, To: to, Traffic: p.Traffic(), Expect: expect})
}

// verify returns the verdict on an expectation about the header of a packet.
func (f *fixture) verify(from, to string, p oracle.Packet, expect model.Action) api.Verdict {
	verdicts, err := f.policy.Verify(f.t.Context(), []*model.Resource{f.newExpectation(from, to, p, expect)})
	require.NoError(f.t, err)
	return verdicts[0]
}

// failf ends the test, and shows what the oracle says about a packet.
func (f *fixture) failf(v *oracle.VPC, p oracle.Packet, format string, args ...any) {
	f.t.Helper()
	f.t.Fatalf("%s: %s\n%s", p, fmt.Sprintf(format, args...), formatAnswer(v.Ask(p)))
}

func formatAnswer(a oracle.Answer) string {
	var text strings.Builder
	add := func(kind string, paths []oracle.Path) {
		for _, path := range paths {
			fmt.Fprintf(&text, "oracle: %s: %s\n", kind, path)
		}
	}
	add("regular", a.Regular)
	add("forged", a.Forged)
	add("translated", a.Translated)
	add("switched", a.Switched)
	return text.String()
}

// coverage counts the kinds of cases that a test has checked.
type coverage map[string]int

// require fails if a kind did not occur, unless the test ran only some of its cases.
func (c coverage) require(t *testing.T, kinds ...string) {
	t.Log(c)
	hasAllScenarios := testflag.Full() && !testing.Short() && testflag.Cases(0, 0) == 0
	isPartial := !hasAllScenarios || strings.Contains(flag.Lookup("test.run").Value.String(), "/")
	if isPartial || t.Failed() {
		return
	}
	for _, kind := range kinds {
		require.NotZerof(t, c[kind], "insufficient coverage: no case of the kind %q", kind)
	}
}
