package pipeline_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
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

// checkQuery cross-checks a trace with ovn-trace.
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
	return "", nil
}

// drawExpectation returns an expectation between a tier, and another tier, outside or an address.
func drawExpectation(r *rand.Rand, v *oracle.VPC, name string, boundaries []netip.Addr) oracle.Document {
	spec := oracle.Document{"expect": "allow"}
	other := oracle.Pick(r, "outside", oracle.Pick(r, v.Tiers...).Name)
	if a := oracle.Pick(r, boundaries...); oracle.Chance(r, 50) && !v.IsFrontend(a) {
		other = a.String()
		spec["traffic"] = "tcp 22, 80, 443"
	}
	endpoints := []string{oracle.Pick(r, v.Tiers...).Name, other}
	first := r.IntN(2)
	spec["from"] = endpoints[first]
	spec["to"] = endpoints[1-first]
	return oracle.NewDocument("Expectation", v.Name, name, spec)
}

// checkExpectations stores expectations, and cross-checks the results of verify with ovn-trace.
func (c *checker) checkExpectations(ctx context.Context, expectations oracle.Manifest) (string, error) {
	if len(expectations) == 0 {
		return "", nil
	}
	set, err := expectations.Load()
	if err != nil {
		return "", err
	}
	if _, err := c.env.engine.Apply(ctx, set, false, api.WaitNone); err != nil {
		return "", err
	}
	analyzer := c.env.newCachingAnalyzer()
	report, err := analyzer.Verify(ctx, nil, "")
	if err != nil {
		return "", err
	}
	check, err := analyzer.CrossCheck(ctx, nil, report)
	if err != nil {
		return "", err
	}
	if err := check.AskOVN(c.tracer.traceSummary); err != nil {
		return "", err
	}
	_, total := report.Mismatches()
	c.seen["verify"] += total
	var mismatches []string
	for _, v := range report.Expectations {
		for _, mismatch := range v.Mismatches() {
			mismatches = append(mismatches, fmt.Sprintf("VPC %s: %s: %s", v.VPC, v.Summary(), mismatch))
		}
	}
	return strings.Join(mismatches, "\n"), nil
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

// Get returns nothing, because each query names its VPC.
func (s *cachedSource) Get(context.Context, api.Filter) ([]api.Object, error) { return nil, nil }

// ReadOptionalHealth returns nothing, because the sandbox has no chassis.
func (s *cachedSource) ReadOptionalHealth(context.Context, *health.Query) *health.Snapshot {
	return &health.Snapshot{}
}

// ReadOptionalFlows returns nothing, because these tests explain no stage hints.
func (s *cachedSource) ReadOptionalFlows(context.Context, []string, []string) []ovs.HintedFlow {
	return nil
}

// TrafficDrift returns no findings, because only the engine writes to the northbound database in these tests.
func (s *cachedSource) TrafficDrift(context.Context, []string) (map[string][]api.DriftFinding, error) {
	return nil, nil
}
