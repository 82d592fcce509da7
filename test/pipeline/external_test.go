package pipeline_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	flowsPerCase           = 50
	minCasesForNATCoverage = 50
)

// For random VPCs with resources of all kinds, trace reads the rows, exposure and verify
// read the specs, and ovn-trace reads the flows. All must agree. Subtests are named for their seeds.
func TestAllKindsAgreeWithOVN(t *testing.T) {
	env, cases := newTestEnv(t), testflag.Cases(5, 60)
	uncovered := []string{
		"forwarded .*Gateway public: source", "forwarded .*Gateway private: source", "forwarded .*FloatingIP .*: source",
		"delivered .*gateway public to tier", "delivered .*gateway private to tier", "delivered .*: source .*FloatingIP .*: destination",
		"delivered .*PortForward", "delivered .*LoadBalancer public", "delivered .*LoadBalancer internal", "always reach itself",
		"reverse path", "neither a public address", "has no SNAT", "stateless tier", "all backends are denied",
		"delivered .*group g-./rule .*same tier", "delivered .*router .*group g-./rule ", "rejected .*group g-./rule ",
		" allow l./.*no rule of its security groups", " deny l./.*no rule of its security groups", "delivered .*route shared",
		"delivered .*to VPC [az]v", "delivered .*to VPC v", "outside the prefixes that the peering offers",
	}
	if cases < minCasesForNATCoverage {
		uncovered = nil
	}
	// Some paths are so rare that a seed may need more cases to cover them.
	for i := 0; i < cases || len(uncovered) > 0 && i < 5*cases && !t.Failed(); i++ {
		var seen strings.Builder
		seed := testflag.Seed() + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) { env.checkExternalVPC(t, generateExternalVPC(seed), &seen) })
		require.NotContains(t, seen.String(), "contradict")
		uncovered = slices.DeleteFunc(uncovered, func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(seen.String()) })
	}
	require.Empty(t, uncovered, "insufficient coverage")
}

// checkExternalVPC applies and checks one VPC. It writes one line to seen for each path.
func (env *testEnv) checkExternalVPC(t *testing.T, r *externalGenerator, seen *strings.Builder) {
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	defer cancel()
	flows, set := append(r.generateFlows(flowsPerCase), r.generateInternalFlows(flowsPerCase)...), loadDocuments(t, r.docs)
	_, err := env.engine.Apply(ctx, set, false, api.WaitSB)
	require.NoError(t, err)
	defer func() { require.NoError(t, env.deleteVPC(t.Context(), r.vpc)) }()
	if r.peer != nil {
		defer func() { require.NoError(t, env.deleteVPC(t.Context(), r.peer.vpc)) }()
	}
	if r.chance(70) {
		env.bindUpstreamMACs(t, set, r.vpc)
	}
	tr, err := env.startTracer(ctx)
	require.NoError(t, err)
	defer func() {
		warnings, err := tr.stop(t.Context())
		require.NoError(t, err)
		require.Empty(t, warnings)
	}()
	analyzer := engine.New(&cachedDatabase{env.client, map[string][][]nbdb.Row{}}, "default", "cli").Analyzer()
	analyzer.Source = &cachedSource{analyzer.Source, map[string]*model.Graph{}}
	exposure, err := analyzer.Exposure(ctx, nil, r.vpc)
	require.NoError(t, err)
	verdicts := env.verifyFlows(t, r.vpc, flows)
	for i, f := range flows {
		report, err := analyzer.Trace(ctx, api.TraceQuery{VPC: r.vpc, From: f.src.String(), To: f.dst.String(), Traffic: f.traffic})
		if err != nil && strings.Contains(err.Error(), "must differ") {
			continue // one guest has both addresses
		}
		require.NoError(t, err, f)
		r.requireAgreement(t, tr, f, report)
		for _, p := range report.Paths {
			fmt.Fprintln(seen, p.Outcome, p.Hops)
		}
		requireExposure(t, exposure, f, report)
		if r.isModeled(f, report) {
			requireVerdicts(t, verdicts[fmt.Sprint("allow", i)], verdicts[fmt.Sprint("deny", i)], report)
		}
	}
	rc := &reachChecker{evaluators: &evaluators{vpc: r.vpc, tracer: tr}}
	mismatch, err := rc.crossCheckExpectations(ctx, env, map[api.Outcome]int{})
	require.NoError(t, err)
	require.Nil(t, mismatch)
}

// isModeled reports whether expectations describe a flow exactly. They treat any address of a tier as that
// of an enabled guest, and ignore the ACLs for a next hop in the sender's tier.
func (r *externalGenerator) isModeled(f flow, report *api.TraceReport) bool {
	special := slices.Concat(r.gateways, r.disabled)
	if r.peer != nil {
		special = slices.Concat(special, r.peer.gateways, r.peer.disabled)
	}
	viaOwnTier := slices.ContainsFunc(report.Paths, func(p api.TracePath) bool {
		inTier := p.To.Resource == "" && p.To.Tier == p.From.Tier && p.To.VPC == p.From.VPC
		return inTier && !slices.ContainsFunc(r.cidrs[p.To.Tier], func(prefix netip.Prefix) bool { return prefix.Contains(f.dst) })
	})
	return !slices.Contains(special, f.src) && !slices.Contains(special, f.dst) && !viaOwnTier &&
		!slices.ContainsFunc(report.Paths, r.mayEndAtUnfilteredSender)
}

// mayEndAtUnfilteredSender reports whether a guest without security groups sends to a virtual IP that it may hold
// itself. A deny expectation then fails, but a trace shows only the paths to the other holders.
func (r *externalGenerator) mayEndAtUnfilteredSender(p api.TracePath) bool {
	if p.To.VirtualIP == "" || p.To.VPC != p.From.VPC || !slices.Contains(r.holders, p.From.Attachment) {
		return false
	}
	_, attachments := r.listSpecs("Attachment")
	return attachments[p.From.Attachment]["securityGroups"] == nil
}

// requireAgreement cross-checks a report with ovn-trace.
func (r *externalGenerator) requireAgreement(t *testing.T, tr *tracer, f flow, report *api.TraceReport) {
	toSelf := func(p api.TracePath) bool { return p.Target != nil && p.Target.Address == p.From.Address }
	var output string
	require.NoError(t, report.CrossCheck.AskOVN(func(flow string) (_ string, err error) {
		if slices.ContainsFunc(report.Paths, toSelf) {
			// A self-balanced packet can crash ovn-trace, so these flows do not use the daemon.
			args := append(slices.Repeat([]string{"--ct=new"}, 32), "--db="+tr.env.sandbox.SB(), "--summary", flow)
			output, err = tr.env.bin.Run(t.Context(), "ovn-trace", args...)
		} else {
			output, err = tr.traceSummary(flow)
		}
		return output, err
	}))
	for _, p := range report.Paths {
		// Self-balanced packets, and those to a VIP from a prefix or without a gateway, cannot be cross-checked.
		maySkip := p.To.Resource != "" && !strings.HasPrefix(p.Hops[0].Location, "gateway ") && (toSelf(p) || !slices.Contains(r.hosts, f.src))
		// With health checks, OVN omits disabled backends.
		maySkip = maySkip || p.Target != nil && slices.Contains(r.disabled, netip.MustParseAddr(p.Target.Address))
		maySkip = maySkip || strings.HasPrefix(p.Hops[0].Location, "VPC ") // the packet cannot enter the VPC
		require.True(t, p.OVN == nil && maySkip || p.OVN != nil && p.OVN.Agrees, "%s\n%s", formatJSON(report), output)
	}
}

// cachedDatabase answers repeated queries from memory, because decoding rows dominates the cost of a trace.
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
}

func (s *cachedSource) Preview(ctx context.Context, _ *model.Set, vpc string) (_ *model.Graph, _ diag.Diagnostics, err error) {
	if s.graphs[vpc] == nil {
		s.graphs[vpc], _, err = s.source.Preview(ctx, nil, vpc)
	}
	return s.graphs[vpc], nil, err
}

// Get returns no status, because the sandbox has no chassis.
func (s *cachedSource) Get(context.Context, api.Filter) ([]api.Object, error) { return nil, nil }

// TrafficDrift returns no findings, because only the engine writes to the northbound database in these tests.
func (s *cachedSource) TrafficDrift(context.Context, []string) (map[string][]api.DriftFinding, error) {
	return nil, nil
}

// loadDocuments parses documents, and logs them if the test fails.
func loadDocuments(t *testing.T, docs []document) *model.Set {
	spec, err := encodeYAML(docs)
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("spec:\n%s", spec)
		}
	})
	set, diags := manifest.Load(manifest.Input{Name: "spec", Data: spec})
	require.False(t, diags.HasErrors(), diags.String())
	return set
}

func formatJSON(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// bindUpstreamMACs gives the gateways the MACs of their upstream routers, so that ovn-trace continues to SNAT.
func (env *testEnv) bindUpstreamMACs(t *testing.T, set *model.Set, vpc string) {
	sbctl := func(args ...string) string {
		out, err := env.bin.Run(t.Context(), "ovn-sbctl", append([]string{"--db=" + env.sandbox.SB()}, args...)...)
		require.NoError(t, err)
		return strings.TrimSpace(out)
	}
	for _, u := range model.Uplinks(model.NewGraph(set.Resources...), vpc) {
		port := translate.GatewayPortName(u.Gateway.Scope(), u.Gateway.Metadata.Name)
		datapath := sbctl("get", "Port_Binding", port, "datapath")
		for _, upstream := range u.Network.Gateways {
			// Without a timestamp, ovn-northd would expire the binding at once.
			sbctl("create", "MAC_Binding", "logical_port="+port, "datapath="+datapath, fmt.Sprintf("ip=%q", upstream),
				`mac="02:00:00:00:00:01"`, fmt.Sprint("timestamp=", time.Now().UnixMilli()))
		}
	}
}

// verifyFlows returns the verdicts on two expectations for each flow, named allowN and denyN.
func (env *testEnv) verifyFlows(t *testing.T, vpc string, flows []flow) map[string]api.Verdict {
	var docs []document
	for i, f := range flows {
		for _, expect := range []string{"allow", "deny"} {
			docs = append(docs, newDocument("Expectation", vpc, fmt.Sprint(expect, i),
				document{"from": f.src.String(), "to": f.dst.String(), "traffic": f.traffic, "expect": expect}))
		}
	}
	report, err := env.engine.Analyzer().Verify(t.Context(), loadDocuments(t, docs), vpc)
	require.NoError(t, err)
	verdicts := map[string]api.Verdict{}
	for _, v := range report.Expectations {
		verdicts[v.Name] = v
	}
	return verdicts
}

// requireVerdicts checks that allow holds if all paths pass, and deny if none does. The router's own
// replies do not count.
func requireVerdicts(t *testing.T, allow, deny api.Verdict, report *api.TraceReport) {
	// A call to a floating IP from an untranslated source never works, but deny assumes that it may arrive.
	if text := formatJSON(report); strings.Contains(text, "to call a floating IP") || strings.Contains(text, "bypasses NAT") {
		require.False(t, allow.Holds, text)
		return
	}
	if strings.Contains(allow.Problem, "to call a floating IP") && report.Reachable { // a rule stops the reply even earlier
		require.False(t, report.Paths[0].Reply.Passes, formatJSON(report))
		return
	}
	passing := 0
	for _, p := range report.Paths {
		if p.Passes && p.Outcome != api.OutcomeAnswered {
			passing++
		}
	}
	require.Equal(t, passing == len(report.Paths), allow.Holds, "%s\n%s", formatJSON(allow), formatJSON(report))
	// A deny expectation for a private address also covers the frontends that lead there.
	direct := slices.ContainsFunc(deny.Violations, func(v api.Violation) bool { return v.Via == "" || report.Paths[0].To.Resource != "" })
	direct = direct || slices.ContainsFunc(report.Paths, func(p api.TracePath) bool {
		return strings.Contains(deny.Problem, "both endpoints are in tier "+p.From.Tier+",")
	})
	require.Equal(t, passing > 0, direct, "%s\n%s", formatJSON(deny), formatJSON(report))
}

// requireExposure checks that exposure lists exactly the attachments that receive an inbound flow.
func requireExposure(t *testing.T, exposure *api.ExposureReport, f flow, report *api.TraceReport) {
	first := report.Paths[0]
	// A routed tier is exposed as a whole, including the addresses at which no guest listens.
	unassigned := first.To.Resource == "" && (first.To.Attachment == "" || first.Outcome == api.OutcomeNoHost)
	if !strings.HasPrefix(first.Hops[0].Location, "gateway ") || unassigned {
		return
	}
	headers, err := traffic.Parse(f.traffic)
	require.NoError(t, err)
	var exposed, delivered []string
	for _, e := range exposure.Items {
		receiver := cmp.Or(e.Attachment, first.To.Attachment)
		if p := e.Packets; receiver != "" && p.From.Contains(f.src) && p.To.Contains(f.dst) && !p.Traffic.Intersect(headers).Empty() {
			exposed = append(exposed, receiver)
		}
	}
	for _, p := range report.Paths {
		if p.Outcome == api.OutcomeDelivered {
			delivered = append(delivered, cmp.Or(p.Target, &p.To).Attachment)
		}
	}
	require.ElementsMatch(t, delivered, exposed, formatJSON(report))
}
