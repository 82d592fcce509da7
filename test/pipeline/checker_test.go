package pipeline_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// checker compares the evaluators on applied VPCs. Its methods describe a mismatch, or return "" if there is none.
type checker struct {
	env      *testEnv
	set      *model.Set
	ports    map[string]*portIndex
	tracer   *tracer
	analyzer *analysis.Analyzer
	policies map[string]*reach.Policy // by VPC; see loadPolicy
	seen     coverage
}

func newChecker(env *testEnv, set *model.Set, ports map[string]*portIndex, tr *tracer, seen coverage) *checker {
	return &checker{env: env, set: set, ports: ports, tracer: tr, seen: seen,
		analyzer: env.newCachingAnalyzer(), policies: map[string]*reach.Policy{}}
}

// findMismatch returns the first check that fails, or nil.
func (c *checker) findMismatch(ctx context.Context, all *checks) (*failure, error) {
	for i, p := range slices.Concat(all.traced, all.walked) {
		mismatch, err := c.checkProbe(p, i < len(all.traced))
		if mismatch != "" || err != nil {
			return &failure{message: fmt.Sprintf("packet %+v\n%s", p, mismatch), only: &checks{traced: []probe{p}}}, err
		}
	}
	for i, q := range all.queries {
		if i%8 == 7 { // slower, so only some queries trace a plan instead of the stored rows
			q.Set = c.set
		}
		mismatch, err := c.checkQuery(ctx, q)
		if mismatch != "" || err != nil {
			return &failure{message: mismatch, only: &checks{queries: []api.TraceQuery{q}}}, err
		}
	}
	return nil, nil
}

// checkProbe compares the oracle with simulate.Walk on each path of a packet. It also asks
// ovn-trace if askOVN is set, or if ovn-trace has confirmed too few paths of the same kind.
func (c *checker) checkProbe(p probe, askOVN bool) (string, error) {
	idx := c.ports[p.VPC]
	if idx == nil || !hasEndpoints(idx.vpc, p) {
		return "", fmt.Errorf("an endpoint of %+v is missing", p) // shrinking has removed it
	}
	sender, frame := idx.vpc.Guest(p.From), idx.buildPacket(p)
	var paths []oracle.Path
	switch p.Frame {
	case toBroadcast:
		result, err := c.compare(leg{idx: idx, frame: frame, want: newFloodVerdict(sender.Broadcast(p.getPacket()))}, askOVN)
		return result.mismatch, err
	case toMulticast:
		result, err := c.compare(leg{idx: idx, frame: frame, want: newFloodVerdict(sender.Multicast(p.getPacket()))}, askOVN)
		return result.mismatch, err
	case toNeighbor:
		paths = []oracle.Path{sender.SendToNeighbor(idx.vpc.Guest(p.Neighbor), p.getPacket())}
	case toGateway:
		paths = idx.vpc.Gateway(p.From).Receive(p.getPacket())
	default:
		paths = sender.SendToRouter(p.getPacket())
	}
	for _, path := range paths {
		kinds := listKinds(p, path)
		isRare := slices.ContainsFunc(kinds, func(kind string) bool { return c.seen[kind] < wantedPathsPerKind })
		isConfirmed := true
		for _, l := range c.listLegs(idx, frame, path) {
			l.mayLoop = idx.vpc.IsFrontend(p.Dst) && slices.ContainsFunc(paths, func(p oracle.Path) bool { return p.Packet.Src == p.Packet.Dst })
			result, err := c.compare(l, askOVN || isRare)
			if result.mismatch != "" || err != nil {
				return fmt.Sprintf("path %s\n%s", path, result.mismatch), err
			}
			isConfirmed = isConfirmed && result.isConfirmed
		}
		if isConfirmed {
			for _, kind := range kinds {
				c.seen[kind]++
			}
		}
	}
	return "", nil
}

func hasEndpoints(v *oracle.VPC, p probe) bool {
	if p.Frame == toGateway {
		return v.Gateway(p.From) != nil
	}
	return v.Guest(p.From) != nil && (p.Frame != toNeighbor || v.Guest(p.Neighbor) != nil)
}

func newFloodVerdict(receivers []*oracle.Guest) verdict {
	v := verdict{outcome: api.OutcomeDropped}
	for _, g := range receivers {
		v.outcome = api.OutcomeDelivered
		v.receivers = append(v.receivers, g.Port)
	}
	slices.Sort(v.receivers)
	return v
}

// listKinds returns the kinds under which the coverage counts a path.
func listKinds(p probe, path oracle.Path) []string {
	outcome := string(path.Outcome)
	kinds := []string{outcome}
	for detail, applies := range map[string]bool{
		"from a gateway":  path.Entry != nil,
		"to a next hop":   path.NextHop.IsValid(),
		"to a peer":       path.Peer != nil,
		"to the resolver": path.ToResolver,
		"after NAT":       path.Packet.Src != p.Src || path.Packet.Dst != p.Dst,
	} {
		if applies && path.Arrives() {
			kinds = append(kinds, outcome+" "+detail)
		}
	}
	if path.Diversion != oracle.NotDiverted {
		// The rules of a next hop can drop a packet too, which says little about the route.
		if path.Arrives() || !path.NextHop.IsValid() {
			kinds = append(kinds, fmt.Sprintf("%s by a tier route, %s", outcome, path.Diversion))
		}
	}
	for detail, applies := range map[string]bool{
		"to a blocked address":   path.Exit != nil && path.Exit.Blocks(p.Dst),
		"from a blocked address": path.Entry != nil && path.Entry.Blocks(p.Src),
		"to a routed network":    path.Exit != nil && !path.Exit.IsBridged,
		"from a routed network":  path.Entry != nil && !path.Entry.IsBridged,
	} {
		if applies {
			kinds = append(kinds, outcome+" "+detail)
		}
	}
	return kinds
}

// leg is the part of a path that is inside one VPC.
type leg struct {
	idx     *portIndex
	frame   match.Packet
	options simulate.WalkOptions
	want    verdict
	arrival *oracle.Packet // the packet after NAT, if it arrives
	mayLoop bool           // a load balancer may return the packet to its sender
}

// listLegs returns two legs for a path that crosses a peering, and otherwise one.
func (c *checker) listLegs(idx *portIndex, frame match.Packet, path oracle.Path) []leg {
	last := leg{idx: idx, frame: frame, want: verdict{outcome: path.Outcome}}
	last.options = simulate.WalkOptions{NextHop: path.NextHop, Backend: path.Backend}
	if path.Receiver != nil {
		last.options.Holder = path.Receiver.Port
	}
	if path.ToResolver {
		last.want.receivers = []string{translate.ResolverPortName(idx.vpc.Name)}
	} else if path.Outcome == api.OutcomeDelivered {
		last.want.receivers = []string{path.Receiver.Port}
	}
	if path.Arrives() && path.Packet.Src != path.Packet.Dst {
		last.arrival = &path.Packet
	}
	if path.Peer == nil {
		return []leg{last}
	}
	last.idx = c.ports[path.Peer.Name]
	last.frame.Inport = translate.PeeringPortName(path.Peer.Name, idx.vpc.Name)
	last.frame.EthSrc = simulate.UpstreamMAC()
	last.frame.EthDst = idx.network.ResolveMAC(last.frame.Inport, frame.Dst)
	last.frame.TTL--
	return []leg{{idx: idx, frame: frame, want: verdict{outcome: api.OutcomeForwarded}}, last}
}

// agrees reports whether a verdict is one that the oracle predicts.
func (l leg) agrees(got verdict) bool {
	if l.want.outcome == oracle.Lost {
		return len(got.receivers) == 0 || slices.Equal(got.receivers, []string{l.frame.Inport})
	}
	return l.want.equals(got)
}

// legResult is the result of comparing the evaluators on a leg.
type legResult struct {
	mismatch string // empty if the evaluators that ran agree
	// isConfirmed is set if ovn-trace followed the whole leg, including its translations, and agrees.
	isConfirmed bool
}

func (c *checker) compare(l leg, askOVN bool) (legResult, error) {
	l.options.Port = l.frame.Inport
	walked, err := l.idx.network.Walk(l.options, l.frame)
	if err != nil {
		return legResult{}, err
	}
	report := fmt.Sprintf("%s\noracle:    %v\nrows:      %+v", match.Microflow(l.frame), l.want, walked)
	if !l.agrees(verdict{walked.Outcome, walked.Ports}) {
		return legResult{mismatch: report}, nil
	}
	if got := walked.Packet; l.arrival != nil {
		if got.Src != l.arrival.Src || got.Dst != l.arrival.Dst || got.DstPort != l.arrival.Header.Port {
			return legResult{mismatch: report}, nil
		}
	}
	// The router's reply to a forged source can reach another guest, which ovn-trace shows like a delivery.
	isReplyToForger := l.want.outcome == oracle.Lost && walked.Replied
	if !askOVN || l.confusesOVNTrace() || isReplyToForger {
		return legResult{}, nil
	}

	var output string
	ovn := &simulate.OVN{Network: l.idx.network, Router: l.idx.vpc.Name, Run: c.tracer.newRunner(l.mayLoop, &output)}
	comparison, err := ovn.Compare(l.frame, walked)
	if err != nil || comparison.Skipped != "" {
		return legResult{}, err
	}
	l.want = normalizeDrop(l.want)
	traced := normalizeDrop(verdict{comparison.Verdict.Outcome, comparison.Verdict.Ports})
	if c.env.filtersMisaddressedMLD() && l.isMisaddressedMLD() && isProperSubset(traced.receivers, l.want.receivers) {
		return legResult{}, nil
	}
	if !l.agrees(traced) || l.arrival != nil && !comparison.Agrees {
		return legResult{mismatch: fmt.Sprintf("%s\novn-trace: %v\n%s", report, traced, output)}, nil
	}
	return legResult{isConfirmed: !comparison.AssumedSNAT}, nil
}

// isMisaddressedMLD reports whether the packet is MLD in a frame without an IPv6 multicast MAC (RFC 2464, 7).
// The oracle and Network.Walk exempt such a packet from all rules, as OVN 23.03 does. If OVN
// filters the packet (see filtersMisaddressedMLD), the packet can reach fewer guests, but no others.
func (l leg) isMisaddressedMLD() bool {
	f := l.frame
	p := probe{Src: f.Src, Proto: f.Proto, Type: f.ICMPType, Frag: f.Frag}
	return p.getPacket().IsMLD() && [2]byte(f.EthDst[:2]) != [2]byte{0x33, 0x33}
}

func isProperSubset(some, all []string) bool {
	isMissing := func(s string) bool { return !slices.Contains(all, s) }
	return len(some) < len(all) && !slices.ContainsFunc(some, isMissing)
}

// confusesOVNTrace reports whether the packet has the link-local source of a port without IPv6.
// ovn-trace accepts it, but ovn-controller does not (test/wire checks this).
func (l leg) confusesOVNTrace() bool {
	return slices.ContainsFunc(l.idx.vpc.Guests, func(g *oracle.Guest) bool {
		return g.Port == l.frame.Inport && l.frame.Src == oracle.LinkLocal(g.MAC) && !g.MayUse(l.frame.Src)
	})
}

// newRunner returns a function that runs ovn-trace, and stores its last output.
func (t *tracer) newRunner(separately bool, output *string) func(flow string) (string, error) {
	run := t.traceSummary
	if separately {
		run = t.traceSeparately
	}
	return func(flow string) (_ string, err error) {
		*output, err = run(flow)
		return *output, err
	}
}
