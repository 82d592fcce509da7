package pipeline_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// drawQuery returns a valid trace query between two addresses, or between an attachment and outside.
func drawQuery(r *rand.Rand, v *oracle.VPC, boundaries []netip.Addr) api.TraceQuery {
	for {
		src, dst := v.DrawAddresses(r, boundaries)
		p := v.DrawPacket(r, src, dst)
		q := api.TraceQuery{VPC: v.Name, From: src.String(), To: dst.String(), Traffic: p.Traffic().String()}
		isSent := func(path oracle.Path) bool {
			hasPort := path.Sender == nil || path.Sender.Port != "" // a virtual IP may have no attachments
			return hasPort && path.LeavesSender()
		}
		if !slices.ContainsFunc(v.Ask(p).Regular, isSent) {
			continue
		}
		switch {
		case !oracle.Chance(r, 8):
		case slices.Contains(v.ListHosts(), src):
			q.To = string(api.EndpointOutside)
		case slices.Contains(v.ListHosts(), dst):
			q.From = string(api.EndpointOutside)
		}
		return q
	}
}

// traceWithOVN returns the report of a cross-checked trace, and the last output of ovn-trace.
func (c *checker) traceWithOVN(ctx context.Context, analyzer *analysis.Analyzer, q api.TraceQuery) (*api.TraceReport, string, error) {
	report, err := analyzer.Trace(ctx, q)
	if err != nil {
		return nil, "", fmt.Errorf("tracing %s to %s, %s: %w", q.From, q.To, q.Traffic, err)
	}
	mayLoop := slices.ContainsFunc(report.Paths, func(p api.TracePath) bool { return p.Target != nil && p.Target.Address == p.From.Address })
	var output string
	err = report.CrossCheck.AskOVN(c.tracer.newRunner(mayLoop, &output))
	return report, output, err
}

// checkQuery cross-checks a trace, and the expectations for the same packet, with ovn-trace.
func (c *checker) checkQuery(ctx context.Context, q api.TraceQuery) (string, error) {
	tracesPlan := q.Set != nil
	q.Set = nil
	report, output, err := c.traceWithOVN(ctx, c.analyzer, q)
	if err != nil {
		return "", err
	}
	// A plan has the rows for the newest OVN, so only the stored rows show what ovn-trace cannot follow.
	isSkipped := func(p api.TracePath) bool { return p.OVN == nil && p.Target != nil }
	if tracesPlan && !slices.ContainsFunc(report.Paths, isSkipped) {
		q.Set = c.set
		report, output, err = c.traceWithOVN(ctx, engine.New(engine.EmptyDatabase{}, "default", "cli").Analyzer(), q)
		if err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(report)
	if err != nil {
		return "", err
	}
	for _, p := range report.Paths {
		// ovn-trace cannot follow some packets to a VIP, or some replies of the router
		// (docs/reference/trace.md), or a packet that cannot enter the VPC.
		skipsReply := slices.ContainsFunc(report.Notes, func(note string) bool { return strings.Contains(note, "cross-check for the router's") })
		maySkip := p.To.Resource != "" || skipsReply || strings.HasPrefix(p.Hops[0].Location, "VPC ")
		switch {
		case p.OVN == nil && maySkip:
		case p.OVN == nil, !p.OVN.Agrees, strings.Contains(string(text), "contradict"):
			return fmt.Sprintf("%s\n%s", text, output), nil
		default:
			c.seen["trace "+string(p.Outcome)]++
		}
	}
	mismatch, err := c.checkExpectations(ctx, q, report.Paths)
	if mismatch != "" {
		mismatch = fmt.Sprintf("%s\n%s", mismatch, text)
	}
	return mismatch, err
}

// checkExpectations verifies an allow and a deny expectation for the packet of a cross-checked trace.
// An expectation that holds must not contradict a path that ovn-trace has confirmed.
func (c *checker) checkExpectations(ctx context.Context, q api.TraceQuery, paths []api.TracePath) (string, error) {
	policy, err := c.loadPolicy(ctx, q.VPC)
	if err != nil {
		return "", err
	}
	wanted, err := traffic.Parse(q.Traffic)
	if err != nil {
		return "", err
	}
	var expectations []*model.Resource
	for _, expect := range []model.Action{model.Allow, model.Deny} {
		r := model.Placeholder(model.ID{Kind: model.KindExpectation, VPC: q.VPC, Name: string(expect)})
		expectations = append(expectations, r.WithSpec(&model.ExpectationSpec{From: q.From, To: q.To, Traffic: wanted, Expect: expect}))
	}
	verdicts, err := policy.Verify(ctx, expectations)
	if err != nil {
		return "", err
	}
	for _, v := range verdicts {
		for _, p := range paths {
			if !v.Holds || p.OVN == nil {
				continue
			}
			if p.Outcome == api.OutcomeAnswered {
				continue // expectations do not cover the router's own replies
			}
			if c.isErrorFromBlockedAddress(q.VPC, p) {
				continue // nor do they cover these errors
			}
			if v.Expect == model.Allow && !c.isCoveredByAllow(q.VPC, p) {
				continue
			}
			// An expectation ends at the gateway, but a trace goes on in the VPC that has the public address.
			reachesNeighbor := p.To.VPC != "" && !c.ports[q.VPC].vpc.RoutesToPeer(netip.MustParseAddr(p.To.Address))
			passes := p.Passes || reachesNeighbor
			if passes != (v.Expect == model.Allow) {
				return fmt.Sprintf("VPC %s: %s holds, but ovn-trace reports %s", v.VPC, v.Summary(), p.OVN.Outcome), nil
			}
			c.seen["verify "+string(v.Expect)]++
		}
	}
	return "", nil
}

// isErrorFromBlockedAddress reports whether a path passes, although its source is in the blockedPrefixes of its gateway.
// The oracle checks that only ICMP errors do.
func (c *checker) isErrorFromBlockedAddress(vpc string, p api.TracePath) bool {
	src := netip.MustParseAddr(p.From.Address)
	gateway := c.ports[vpc].vpc.FindGateway(src)
	return p.Passes && strings.HasPrefix(p.Packet, "icmp") && gateway != nil && gateway.Blocks(src)
}

// isCoveredByAllow reports whether an allow expectation promises that a path passes. It promises nothing
// to a forger, and it assumes that an enabled attachment has each private address (docs/reference/trace.md).
func (c *checker) isCoveredByAllow(vpc string, p api.TracePath) bool {
	lacksGuest := func(end api.TraceEndpoint) bool {
		if end.Attachment == "" {
			return end.Tier != "" && end.Resource == ""
		}
		return !c.ports[cmp.Or(end.VPC, vpc)].vpc.Guest(end.Attachment).Enabled
	}

	// No host has the broadcast address of an external network either.
	src := netip.MustParseAddr(p.From.Address)
	if gateway := c.ports[vpc].vpc.FindGateway(src); gateway != nil && gateway.IsBroadcast(src) {
		return false
	}

	return !p.From.Forged && !lacksGuest(p.From) && !lacksGuest(p.To)
}

// loadPolicy returns the policy of a stored VPC.
func (c *checker) loadPolicy(ctx context.Context, vpc string) (*reach.Policy, error) {
	if policy := c.policies[vpc]; policy != nil {
		return policy, nil
	}
	graph, _, err := c.env.engine.Preview(ctx, nil, model.AllVPCs)
	if err != nil {
		return nil, err
	}
	c.policies[vpc], err = reach.New(vpc, graph.All())
	return c.policies[vpc], err
}

// newCachingAnalyzer returns an analyzer that reads everything only once, because decoding rows dominates the cost of a trace.
func (env *testEnv) newCachingAnalyzer() *analysis.Analyzer {
	analyzer := engine.New(&cachedDatabase{env.client, map[string][][]nbdb.Row{}}, "default", "cli").Analyzer()
	analyzer.Source = &cachedSource{analyzer.Source, map[string]*model.Graph{}, map[string][]nbdb.Row{}}
	return analyzer
}

// cachedDatabase answers repeated queries from memory.
type cachedDatabase struct {
	nbdb.Database
	results map[string][][]nbdb.Row
}

func (db *cachedDatabase) Select(ctx context.Context, queries ...nbdb.Query) (_ [][]nbdb.Row, err error) {
	key := fmt.Sprint(queries)
	if db.results[key] == nil {
		db.results[key], err = db.Database.Select(ctx, queries...)
	}
	return db.results[key], err
}

// cachedSource does the same for the stored resources.
type cachedSource struct {
	source analysis.Source
	graphs map[string]*model.Graph
	rows   map[string][]nbdb.Row
}

func (s *cachedSource) Preview(ctx context.Context, _ *model.Set, vpc string) (_ *model.Graph, _ diag.Diagnostics, err error) {
	if s.graphs[vpc] == nil {
		s.graphs[vpc], _, err = s.source.Preview(ctx, nil, vpc)
	}
	return s.graphs[vpc], nil, err
}

func (s *cachedSource) ReadRows(ctx context.Context, vpc string, networks []model.ID) (_ []nbdb.Row, err error) {
	if s.rows[vpc] == nil {
		s.rows[vpc], err = s.source.ReadRows(ctx, vpc, networks)
	}
	return s.rows[vpc], err
}

func (s *cachedSource) FindNeighbor(ctx context.Context, exit *model.Resource, destination netip.Addr) (model.Neighbor, error) {
	return s.source.FindNeighbor(ctx, exit, destination)
}

func (s *cachedSource) ListVPCs(ctx context.Context, set *model.Set) ([]string, error) {
	return s.source.ListVPCs(ctx, set)
}

// Get returns nothing, because each query names its VPC.
func (s *cachedSource) Get(context.Context, api.Filter) ([]api.Object, error) { return nil, nil }

// ReadOptionalHealth returns nothing, because the sandbox has no chassis.
func (s *cachedSource) ReadOptionalHealth(context.Context, *health.Query) *health.Snapshot {
	return &health.Snapshot{}
}

// ReadOptionalFlows returns nothing, because these tests explain no stage hints.
func (s *cachedSource) ReadOptionalFlows(context.Context, []string, []string) []sbdb.HintedFlow {
	return nil
}

// TrafficDrift returns no findings, because only the engine writes to the northbound database in these tests.
func (s *cachedSource) TrafficDrift(context.Context, []string) (map[string][]api.DriftFinding, error) {
	return nil, nil
}
