// Package pipeline_test tests the whole pipeline from specs to OVN's logical flows.
//
// For random VPCs and packets it compares three independent evaluators: package oracle, which reads
// only the specs, Network.Walk on the northbound rows, and ovn-trace on the flows from a real
// ovn-northd. The results of trace and verify must agree with ovn-trace too. The tests of
// package oracle compare the analysis with the oracle, on many more VPCs.
package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	minCasesForCoverage = 10 // with at least this many cases, every kind of path must occur
	wantedPathsPerKind  = 10 // ovn-trace evaluates all paths of a kind until it has confirmed this many

	// These numbers apply to each of the two VPCs of a case.
	walkedProbesPerVPC = 1000 // packets for the oracle and Network.Walk
	tracedProbesPerVPC = 50   // those of them that ovn-trace evaluates too
	queriesPerVPC      = 25   // queries for trace --ovn and verify
)

// coverage counts the kinds of paths that ovn-trace has confirmed.
type coverage map[string]int

func TestPipelineAgreesWithOVN(t *testing.T) {
	env := newTestEnv(t)
	cases := testflag.Cases(minCasesForCoverage, 100)
	if !testflag.Full() {
		cases = testflag.Cases(3, 3)
	}
	seen := coverage{}
	for i := range cases {
		seed := testflag.Seed() + uint64(i)
		c := newCase(seed)
		f, err := c.run(t.Context(), env, seen)
		require.NoErrorf(t, err, "seed %d\n%s", seed, c.manifest)
		if f != nil {
			f = c.shrink(t.Context(), env, f)
			t.Fatalf("seed %d fails; to replay it: OVN_VPC_TEST_SEED=%[1]d go test ./test/pipeline -run Pipeline -cases 1\n%s\n%s",
				seed, f.message, f.manifest)
		}
	}
	t.Log(seen)
	if cases < minCasesForCoverage {
		return
	}
	for _, kind := range []string{
		"delivered", "forwarded", "answered", "dropped", "rejected", "no-route", "no-host",
		"delivered from a gateway", "delivered to a next hop", "delivered to a peer", "delivered after NAT", "forwarded after NAT",
		"dropped to a blocked address", "dropped from a blocked address",
		"forwarded to a routed network", "delivered from a routed network",
		"delivered by a tier route, outbound", "delivered by a tier route, inbound",
		"dropped by a tier route, outbound", "dropped by a tier route, inbound",
		"delivered to the resolver", "trace delivered", "trace forwarded", "trace dropped", "trace rejected", "verify allow", "verify deny",
	} {
		require.NotZerof(t, seen[kind], "insufficient coverage: ovn-trace confirmed no packet of the kind %q", kind)
	}
}

// testCase is a scenario and the packets to test it with.
type testCase struct {
	seed         uint64
	vpcs         []string
	manifest     oracle.Manifest
	bindUpstream bool    // whether the gateways know the MACs of their upstream routers
	checks       *checks // nil until the first run
}

// checks lists what to evaluate in a case.
type checks struct {
	traced, walked []probe // with and without ovn-trace
	queries        []api.TraceQuery
}

func newCase(seed uint64) *testCase {
	s := oracle.Generate(seed)
	return &testCase{seed: seed, vpcs: s.VPCs, manifest: s.Manifest, bindUpstream: seed%3 != 0}
}

// failure describes a mismatch between evaluators, or warnings that OVN logged.
type failure struct {
	message  string
	only     *checks // the check that failed; nil for warnings
	manifest oracle.Manifest
}

// run applies the VPCs, checks all packets, and deletes the VPCs. The failure is nil if the case passes.
func (c *testCase) run(parent context.Context, env *testEnv, seen coverage) (*failure, error) {
	ctx, cancel := context.WithTimeout(parent, 3*caseTimeout)
	defer cancel()
	set, err := c.manifest.Load()
	if err != nil {
		return nil, err
	}
	if _, err := env.engine.Apply(ctx, set, false, api.WaitSB); err != nil {
		return nil, err
	}
	f, err := c.checkAppliedVPCs(ctx, env, set, seen)
	for _, vpc := range set.VPCs() {
		err = errors.Join(err, env.deleteVPC(ctx, vpc))
	}
	if err != nil {
		return nil, err
	}
	warnings, err := env.readNorthdWarnings()
	if err != nil {
		return nil, err
	}
	if f == nil && warnings != "" {
		f = &failure{message: "ovn-northd logged warnings: " + warnings}
	}
	if f != nil {
		f.manifest = c.manifest
	}
	return f, nil
}

// checkAppliedVPCs generates the packets if necessary, and checks them against a new ovn-trace daemon.
func (c *testCase) checkAppliedVPCs(ctx context.Context, env *testEnv, set *model.Set, seen coverage) (*failure, error) {
	ports, err := env.readPorts(ctx)
	if err != nil {
		return nil, err
	}
	if c.checks == nil {
		c.checks = c.drawChecks(ports)
	}
	if c.bindUpstream {
		if err := env.bindUpstreamMACs(ctx, set); err != nil {
			return nil, err
		}
	}
	tr, err := env.startTracer(ctx)
	if err != nil {
		return nil, err
	}
	f, checkErr := newChecker(env, set, ports, tr, seen).findMismatch(ctx, c.checks)
	warnings, stopErr := tr.stop(ctx)
	if f == nil && warnings != "" {
		f = &failure{message: "ovn-trace logged warnings: " + warnings}
	}
	return f, errors.Join(checkErr, stopErr)
}

func (c *testCase) drawChecks(ports map[string]*portIndex) *checks {
	r := rand.New(rand.NewPCG(c.seed, 0))
	network := oracle.Network{}
	for name, idx := range ports {
		network[name] = idx.vpc
	}
	boundaries := oracle.ListBoundaries(network)
	drawn := &checks{}
	for _, name := range c.vpcs {
		v := network[name]
		for range tracedProbesPerVPC {
			drawn.traced = append(drawn.traced, drawProbe(r, v, boundaries))
		}
		for range walkedProbesPerVPC - tracedProbesPerVPC {
			drawn.walked = append(drawn.walked, drawProbe(r, v, boundaries))
		}
		for range queriesPerVPC {
			drawn.queries = append(drawn.queries, drawQuery(r, v, boundaries))
		}
	}
	return drawn
}

// bindUpstreamMACs gives the gateways the MACs of their upstream routers, so that ovn-trace continues to SNAT.
func (env *testEnv) bindUpstreamMACs(ctx context.Context, set *model.Set) error {
	graph := model.NewGraph(set.Resources...)
	for _, vpc := range set.VPCs() {
		for _, u := range model.Uplinks(graph, vpc) {
			port := translate.GatewayPortName(vpc, u.Gateway.Metadata.Name)
			datapath, err := env.bin.Run(ctx, "ovn-sbctl", "--db="+env.sandbox.SB(), "get", "Port_Binding", port, "datapath")
			if err != nil {
				return err
			}
			args := []string{"--db=" + env.sandbox.SB()}
			for _, family := range []model.IPFamily{model.IPv4, model.IPv6} {
				_, upstream := u.Subnet(family)
				if !upstream.IsValid() {
					continue
				}
				// Without a timestamp, ovn-northd would expire the binding at once.
				args = append(args, "--", "create", "MAC_Binding", "logical_port="+port, "datapath="+strings.TrimSpace(datapath),
					fmt.Sprintf("ip=%q", upstream), `mac="02:00:00:00:00:01"`, fmt.Sprint("timestamp=", time.Now().UnixMilli()))
			}
			if _, err := env.bin.Run(ctx, "ovn-sbctl", args...); err != nil {
				return err
			}
		}
	}
	return nil
}
