// Package pipeline_test tests the whole pipeline from specs to OVN's logical flows.
//
// It generates random VPCs and packets, and compares three independent evaluators: an oracle that
// reads only the specs, Network.Walk on the northbound rows, and ovn-trace on the flows from a real
// ovn-northd. The results of trace, reach and verify must agree with them.
package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

const (
	minCasesForCoverage = 20 // with at least this many cases, every outcome must occur
	probesPerCase       = 40 // packets for the oracle, Network.Walk and ovn-trace
	queriesPerCase      = 40 // packets for trace, reach and ovn-trace
)

func TestPipelineAgreesWithOVN(t *testing.T) {
	env := newTestEnv(t)
	cases, first := testflag.Cases(20, 80), testflag.Seed()
	counts := map[api.Outcome]int{}
	for i := range cases {
		c := newCase(first + uint64(i))
		f, err := c.run(t.Context(), env, counts)
		require.NoErrorf(t, err, "seed %d", first+uint64(i))
		if f != nil {
			f = c.shrink(t.Context(), env, f)
			t.Fatalf("seed %d fails; to replay it: OVN_VPC_TEST_SEED=%d go test ./test/pipeline -run Pipeline -cases 1\n%s\nspec:\n%s",
				first+uint64(i), first+uint64(i), f, f.spec)
		}
	}
	t.Log(counts)
	if cases < minCasesForCoverage {
		return
	}
	for _, outcome := range []api.Outcome{api.OutcomeDelivered, api.OutcomeAnswered, api.OutcomeDropped, api.OutcomeRejected,
		api.OutcomeNoRoute, api.OutcomeNoHost,
		queryPrefix + api.OutcomeDelivered, queryPrefix + api.OutcomeDropped, queryPrefix + api.OutcomeRejected, queryPrefix + api.OutcomeNoRoute, verified,
		toNextHop, fromNextHop, multipath, blackholed} {
		require.NotZerof(t, counts[outcome], "insufficient coverage: no packet had the outcome %q", outcome)
	}
}

// testCase is a VPC and the packets to test it with.
type testCase struct {
	gen       *generator
	vpc       string
	docs      []document
	generated bool // whether probes and queries are already set
	probes    []probe
	queries   []query
	verify    bool // whether to cross-check expectations
}

func newCase(seed uint64) *testCase {
	c := &testCase{gen: newGenerator(seed), vpc: fmt.Sprintf("v%d", seed)}
	c.docs = c.gen.generateVPC(c.vpc)
	return c
}

// failure describes a mismatch between evaluators, or warnings that OVN logged.
type failure struct {
	warnings string
	probe    *probe
	query    *query
	verify   bool
	spec     []byte
	mismatch string
}

func (f *failure) String() string {
	if f.warnings != "" {
		return f.warnings
	}
	return f.mismatch
}

// run applies the VPC, checks all packets, and deletes the VPC. The failure is nil if the case
// passes.
func (c *testCase) run(parent context.Context, env *testEnv, counts map[api.Outcome]int) (f *failure, err error) {
	ctx, cancel := context.WithTimeout(parent, caseTimeout)
	defer cancel()
	spec, err := encodeYAML(c.docs)
	if err != nil {
		return nil, err
	}
	set, diags := manifest.Load(manifest.Input{Name: "spec", Data: spec})
	if diags.HasErrors() {
		return nil, fmt.Errorf("invalid spec: %s\n%s", diags, spec)
	}
	if _, err := env.engine.Apply(ctx, set, false, api.WaitSB); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, spec)
	}
	f, err = c.checkAppliedVPC(ctx, env, set, counts)
	if err := errors.Join(err, env.deleteVPC(ctx, c.vpc)); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, spec)
	}
	warnings, err := env.readNorthdWarnings()
	if err != nil {
		return nil, err
	}
	if f == nil && warnings != "" {
		f = &failure{warnings: "ovn-northd logged warnings: " + warnings}
	}
	if f != nil {
		f.spec = spec
	}
	return f, nil
}

// checkAppliedVPC generates the packets if necessary, and checks them against a new ovn-trace
// daemon.
func (c *testCase) checkAppliedVPC(ctx context.Context, env *testEnv, set *model.Set, counts map[api.Outcome]int) (*failure, error) {
	state, err := env.readRows(ctx)
	if err != nil {
		return nil, err
	}
	rc, err := newReachChecker(c, set, state)
	if err != nil {
		return nil, err
	}
	if !c.generated {
		c.probes, c.queries = c.gen.generateProbes(probesPerCase, rc.oracle, rc.ports.linkLocals), rc.generateQueries(queriesPerCase)
		c.generated, c.verify = true, true
	}
	if rc.tracer, err = env.startTracer(ctx); err != nil {
		return nil, err
	}
	f, err := c.findMismatch(ctx, env, rc, set, counts)
	warnings, stopErr := rc.tracer.stop(ctx)
	err = errors.Join(err, stopErr)
	if f == nil && warnings != "" {
		f = &failure{warnings: "ovn-trace logged warnings: " + warnings}
	}
	return f, err
}

// findMismatch returns the first mismatch. It skips packets whose endpoints were removed by
// shrinking.
func (c *testCase) findMismatch(ctx context.Context, env *testEnv, rc *reachChecker, set *model.Set, counts map[api.Outcome]int) (*failure, error) {
	for _, p := range c.probes {
		if !rc.oracle.hasEndpoints(p) {
			continue
		}
		if f, err := rc.checkProbe(p, counts); f != nil || err != nil {
			return f, err
		}
	}
	for _, q := range c.queries {
		if !rc.hasEndpoints(q) {
			continue
		}
		if f, err := rc.checkQuery(ctx, env, set, q, counts); f != nil || err != nil {
			return f, err
		}
	}
	if c.verify {
		return rc.crossCheckExpectations(ctx, env, counts)
	}
	return nil, nil
}

// evaluators holds the three implementations that must agree: oracle, network and tracer.
type evaluators struct {
	vpc     string
	oracle  *oracle
	ports   *portIndex
	tierOf  map[string]string
	network *simulate.Network
	tracer  *tracer
}

// newEvaluators returns the evaluators for a VPC. The caller must set tracer.
func newEvaluators(vpc string, set *model.Set, state *nbdb.State) (ev *evaluators, err error) {
	ev = &evaluators{vpc: vpc, oracle: newOracle(set), tierOf: map[string]string{}}
	for name, g := range ev.oracle.attachments {
		ev.tierOf[name] = g.Tier
	}
	if ev.ports, err = newPortIndex(vpc, set, state); err != nil {
		return nil, err
	}
	ev.network, err = simulate.NewNetwork(state)
	return ev, err
}

// checkProbe returns a failure if the evaluators disagree about a packet.
func (ev *evaluators) checkProbe(p probe, counts map[api.Outcome]int) (*failure, error) {
	p.linkLocals = ev.ports.linkLocals
	packet := ev.ports.buildPacket(p, ev.tierOf)
	var output string
	byOVN, err := (&simulate.OVN{Network: ev.network, Router: ev.vpc, Run: func(flow string) (_ string, err error) {
		output, err = ev.tracer.traceSummary(flow)
		return output, err
	}}).Trace(packet, p.NextHop)
	if err != nil {
		return nil, err
	}
	traced := verdict{byOVN.Outcome, byOVN.Ports}
	p.NextHop = byOVN.NextHop
	want := ev.withPortNames(ev.oracle.evaluateProbe(p))
	walked, err := ev.network.Walk(simulate.WalkOptions{Port: packet.Inport, NextHop: p.NextHop}, packet)
	if err != nil {
		return nil, err
	}
	counts[want.outcome]++
	byRows := verdict{walked.Outcome, walked.Ports}
	if isMLD(p) && want.outcome != api.OutcomeDelivered && byRows.outcome != api.OutcomeDelivered && traced.outcome != api.OutcomeDelivered {
		return nil, nil // the stage that drops MLD depends on the OVN version
	}
	// ovn-trace accepts the link-local source of an IPv4-only port, which
	// ovn-controller drops (test/wire checks this).
	traceIsWrong := !p.isExternal() && p.Src == p.linkLocals[p.From] && !ev.oracle.maySend(ev.oracle.attachments[p.From], p)
	if equalVerdicts(want, byRows) && (traceIsWrong || equalVerdicts(normalizeDrop(want), normalizeDrop(traced))) {
		return nil, nil
	}
	var steps []string
	for _, s := range walked.Steps {
		steps = append(steps, fmt.Sprintf("  %+v", s))
	}
	return &failure{probe: &p, mismatch: fmt.Sprintf("packet %s\noracle:    %v\nrows:      %v %s\novn-trace: %v\nmatched rows:\n%s\n%s\n%s",
		p, want, byRows, walked.Reason, traced, strings.Join(steps, "\n"), match.Microflow(packet), output)}, nil
}

// withPortNames replaces the attachment names in a verdict with port names.
func (ev *evaluators) withPortNames(v verdict) verdict {
	var ports []string
	for _, name := range v.receivers {
		ports = append(ports, ev.ports.portNames[name])
	}
	slices.Sort(ports)
	return verdict{v.outcome, ports}
}

func equalVerdicts(a, b verdict) bool {
	return a.outcome == b.outcome && slices.Equal(a.receivers, b.receivers)
}

// normalizeDrop merges the outcomes that ovn-trace cannot distinguish from a drop.
func normalizeDrop(v verdict) verdict {
	if v.outcome == api.OutcomeNoRoute || v.outcome == api.OutcomeNoHost {
		return dropped
	}
	return v
}
