package reach

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file checks expectations, such as "deny tcp 22 from web to db". Each end can stand for several endpoints
// (resolve.go), and every pair of them is checked. The functions fill in one api.Verdict, which can fail in two ways:
//
//   - A violation is a set of packets that the rules treat in the other way than expected.
//   - A problem is any other cause, such as an unknown endpoint or a missing route. Only one is reported.

// verdict is the result for one expectation while it is computed.
type verdict struct {
	api.Verdict
	ev *evaluator
	// exact is set only by FindViolation. It then gets all packets that contradict the expectation, and Violations stays empty.
	exact *Violation
}

// violation is an api.Violation with its packets, in which From and To are never nil.
type violation struct {
	api.Violation
	packets api.PacketSet
}

func (p *Policy) newVerdict(expectation *model.Resource, ev *evaluator) *verdict {
	spec := expectation.Spec.(*model.ExpectationSpec)
	v := api.Verdict{
		VPC:       p.vpc,
		Name:      expectation.Metadata.Name,
		Expect:    spec.Expect,
		From:      spec.From,
		To:        spec.To,
		Traffic:   spec.Traffic.String(),
		Protocols: api.Protocols{Set: spec.Traffic},
	}
	if expectation.Source != nil {
		v.File = expectation.Source.File
		v.Line, _ = expectation.Source.Pos("")
	}
	return &verdict{Verdict: v, ev: ev}
}

func (v *verdict) addViolations(violations []violation) {
	for _, found := range violations {
		if v.exact != nil {
			v.exact.add(found.packets)
		} else {
			v.Violations = append(v.Violations, found.Violation)
		}
	}
}

// addProblem records that the expectation fails for some packets, whatever the rules. From and To must not be nil.
func (v *verdict) addProblem(problem string, packets api.PacketSet) {
	v.Problem = cmp.Or(v.Problem, problem)
	if v.exact != nil {
		v.exact.add(packets)
	}
}

// addLosses records the packets between two endpoints that are lost, for an expectation of allowed traffic.
func (v *verdict) addLosses(from, to *endpoint, lost losses) {
	for _, l := range lost {
		l.packets.From = cmp.Or(l.packets.From, from.srcAddrs.addrs)
		l.packets.To = cmp.Or(l.packets.To, to.dstAddrs.addrs)
		v.addProblem(l.reason, l.packets)
	}
}

// Verify evaluates the VPC's expectations and ignores other resources. Denied traffic must not get its first packet
// through. Allowed traffic also needs somebody who holds its destination, and for TCP and SCTP the reply.
//
// Once the limit of package resultsize is exceeded, each verdict has at most one violation. Holds
// stays exact, so that the limit neither blocks a valid change nor admits an invalid one.
func (p *Policy) Verify(ctx context.Context, expectations []*model.Resource) ([]api.Verdict, error) {
	ev := newEvaluator(true, worklimit.MeterOf(ctx))
	out := []api.Verdict{}
	for _, r := range expectations {
		if _, ok := r.Spec.(*model.ExpectationSpec); !ok || r.Metadata.VPC != p.vpc {
			continue
		}

		v := p.newVerdict(r, ev)
		if err := p.verifyExpectation(ctx, v); err != nil {
			return nil, err
		}
		v.Holds = v.Problem == "" && len(v.Violations) == 0
		out = append(out, v.Verdict)
	}
	return out, nil
}

// verifyExpectation fills in the problem or the violations of a verdict.
func (p *Policy) verifyExpectation(ctx context.Context, v *verdict) error {
	from := p.resolveEndpoint(v.From, Source)
	to := p.resolveEndpoint(v.To, Destination)
	v.Problem = cmp.Or(from.problem, to.problem)
	if v.Note = cmp.Or(from.vacancy, to.vacancy); v.Note != "" {
		return ctx.Err() // one end is a security group without enabled members, so there is no traffic to check
	}

	verify := p.verifyDenied
	if v.Expect == model.Allow {
		verify = p.verifyAllowed
	}
	if err := verify(ctx, v, from, to, v.Protocols.Set); err != nil {
		return err
	}
	return ctx.Err() // the work limit may have cut the last step short
}

// verifyAllowed is verifyExpectation for allowed traffic.
func (p *Policy) verifyAllowed(ctx context.Context, v *verdict, from, to resolution, wanted traffic.Set) error {
	lose := func(headers traffic.Set, problem string) {
		sources := p.listAddresses(v.From, from, Source)
		destinations := p.listAddresses(v.To, to, Destination)
		v.addProblem(problem, api.PacketSet{Traffic: headers, From: sources, To: destinations})
	}
	if problem := cmp.Or(v.Problem, from.loss, to.loss); problem != "" {
		lose(wanted, problem)
	}

	hasPackets, err := p.verifyPairs(ctx, v, from.endpoints, to.endpoints, wanted)
	if err != nil {
		return err
	}
	if !hasPackets {
		lose(wanted, "the endpoints have no address family in common for this traffic")
	}

	p.notePendingPeerings(v)

	// A report shows a problem in place of the violations, so it mentions the other needs only once the rules pass.
	if len(v.Violations) > 0 {
		return nil
	}
	if addr, err := netip.ParseAddr(v.To); err == nil {
		if problem := p.explainUnheld(addr, wanted); problem != "" {
			lose(wanted, problem)
		}
	}
	if from.deadEnd != "" {
		lose(wanted, from.deadEnd)
	}
	if handshakes := wanted.Intersect(listHandshakes()); from.replyLoss != "" && !handshakes.Empty() {
		lose(handshakes, from.replyLoss)
	}
	return nil
}

// notePendingPeerings names the Peerings that the author of an expectation may have had in mind.
func (p *Policy) notePendingPeerings(v *verdict) {
	for _, end := range []string{v.To, v.From} {
		addr, err := netip.ParseAddr(end)
		if err != nil || p.frontends[addr] != nil {
			continue
		}
		if note := p.table.DescribePendingPeerings(addr); note != "" {
			v.Note = strings.TrimPrefix(v.Note+"; "+note, "; ")
			return
		}
	}
}

// listAddresses returns the addresses that one end of an expectation names, even if it resolves to no endpoint.
func (p *Policy) listAddresses(text string, r resolution, role Role) *netipx.IPSet {
	if addr, err := netip.ParseAddr(text); err == nil {
		return newHostSpace(addr).addrs
	}

	// A disabled attachment has the same addresses as when it is enabled; see addAttachment.
	if g := r.disabled; g != nil {
		sources := iputil.SetOf(g.listSources())
		if role == Source {
			return sources
		}
		tier := findEndpoint(p.tiers, g.Tier)
		return iputil.Intersect(sources, iputil.Union(tier.dstAddrs.addrs, tier.guest.usage.filtered))
	}

	var sets []*netipx.IPSet
	for _, e := range r.endpoints {
		if role == Source {
			sets = append(sets, e.srcAddrs.addrs)
		} else {
			sets = append(sets, e.dstAddrs.addrs)
		}
	}
	return iputil.Union(sets...)
}

// verifyDenied is verifyExpectation for denied traffic. Packets that are lost, as on a blackhole route, cannot violate it.
func (p *Policy) verifyDenied(ctx context.Context, v *verdict, from, to resolution, wanted traffic.Set) error {
	if _, err := p.verifyPairs(ctx, v, from.endpoints, to.endpoints, wanted); err != nil {
		return err
	}
	p.verifyForwarding(v, from.endpoints, wanted)

	// Denied traffic must also be denied with forged and link-local addresses. Their endpoints include the
	// regular addresses, so a report would only repeat an earlier violation.
	hasFailed := v.Problem != "" || len(v.Violations) > 0
	if hasFailed && v.exact == nil {
		return nil
	}
	if _, err := p.verifyPairs(ctx, v, from.irregular, to.listAll(), wanted); err != nil {
		return err
	}
	p.verifyForwarding(v, from.irregular, wanted)
	_, err := p.verifyPairs(ctx, v, from.endpoints, to.irregular, wanted)
	return err
}

// verifyPairs verifies each source against each destination. It reports whether the wanted traffic has any such packet.
func (p *Policy) verifyPairs(ctx context.Context, v *verdict, from, to []*endpoint, wanted traffic.Set) (bool, error) {
	hasPackets := false
	for _, src := range from {
		if src.hasGroups() {
			v.ev.dropSourceCaches()
		}
		for _, dst := range to {
			v.ev.meter.Spend(pairSteps)
			if err := ctx.Err(); err != nil {
				return false, err
			}

			possible := wanted.Intersect(commonFamilies(src, dst))
			if possible.Empty() || !p.canExchange(src, dst) {
				continue
			}
			hasPackets = true
			if p.isOutOfFocus(src) && p.isOutOfFocus(dst) {
				continue // the change that the caller verifies cannot affect this pair; see FocusOn
			}

			addRemoteScope(&v.Verdict, src)
			addRemoteScope(&v.Verdict, dst)

			first := len(v.Violations)
			p.verifyPair(v, src, dst, possible)
			if v.Expect == model.Allow {
				p.verifyAnnouncedRouters(v, src, dst, possible)
			}
			for i := first; i < len(v.Violations); i++ {
				v.Violations[i].FromGroups = src.label.Groups
				v.Violations[i].ToGroups = dst.label.Groups
				v.Violations[i].Forger = cmp.Or(src.forger.name, dst.forger.name)
			}

			if v.exact != nil && len(v.exact.blocks) > maxBlocks {
				return false, ErrViolationTooLarge
			}
			// If the result grows too large, one violation is enough to show that the expectation fails.
			if err := resultsize.Add(ctx, v.Violations[first:]...); err != nil && len(v.Violations) > 0 {
				v.Violations = []api.Violation{v.Violations[0]}
				return true, nil
			}
		}
	}
	return hasPackets, nil
}

// addRemoteScope records what a verdict involves beyond its own VPC: the VPC of a peer, or for outside
// the shared scope, which has the external networks.
func addRemoteScope(v *api.Verdict, e *endpoint) {
	var scope string
	switch e.kind {
	case kindPeer:
		scope = e.peer.name
	case kindOutside:
		scope = model.SharedScope
	default:
		return
	}
	if !slices.Contains(v.RemoteScopes, scope) {
		v.RemoteScopes = append(v.RemoteScopes, scope)
	}
}

// verifyPair adds the violations between two endpoints to a verdict, or sets its problem.
func (p *Policy) verifyPair(v *verdict, from, to *endpoint, wanted traffic.Set) {
	expectAllow := v.Expect == model.Allow
	isUnfiltered := sharesTier(from, to) && !from.hasGroups() && !to.hasGroups()
	isForged := from.forger.name != ""
	all := api.PacketSet{Traffic: wanted, From: from.srcAddrs.addrs, To: to.dstAddrs.addrs}

	const bothOutside = "both endpoints are outside the VPC, so no ACL applies"
	switch way := p.findWay(from, to); {
	case way == wayPeering, way == wayBeyondPeering:
		p.verifyPeerPair(v, from, to, wanted)
	case way == wayConnections:
		p.verifyConnections(v, from, to, wanted)
	case from.kind == kindOutside && p.isOnPublicNetwork(to.address):
		// The address is on the public network, but the VPC does not have it. A denial holds: otherwise, an
		// expectation about a floating IP's address would block the change that releases the address.
		if expectAllow {
			v.addProblem(fmt.Sprintf("%s is not a public address of the VPC", to.address), all)
		}
	case way == wayOutside && expectAllow:
		v.addProblem(bothOutside, all)
	case way == wayOutside:
		v.Problem = cmp.Or(v.Problem, bothOutside) // no packet gets into the VPC, so the first one that does is new
	case isUnfiltered && !expectAllow && !isForged:
		v.addProblem(fmt.Sprintf("both endpoints are in tier %s, and ACLs do not filter traffic within a tier", from.guest.tier), all)
	case isSameGuest(from, to):
		// The traffic never leaves the guest, so there is nothing to check.
	case expectAllow && p.isAsymmetric(from, to):
		p.verifyAsymmetric(v, from, to, wanted)
	case expectAllow:
		src, dst := v.ev.connect(from, to)
		v.addViolations(v.findViolations(src, dst, wanted))
	default:
		p.verifyDeniedDirectly(v, from, to, wanted)
	}
}

// verifyDeniedDirectly adds the violations of a denial between two endpoints that need no gateway.
func (p *Policy) verifyDeniedDirectly(v *verdict, from, to *endpoint, wanted traffic.Set) {
	src, dst := v.ev.connect(from, to)
	// A guest can bypass the router, and thus the ACL, to reach a next hop in its own tier.
	if sharesTier(from, to) {
		src, dst = connectBySwitch(from, to)
	}
	v.addViolations(v.findViolations(src, dst, wanted))

	for _, floating := range to.guest.floating {
		if floating != nil {
			p.verifyDeniedFloating(v, from, to, floating, wanted)
		}
	}
}

// verifyDeniedFloating adds the violations by a source that gets around the rules by calling a floating IP of to.
func (p *Policy) verifyDeniedFloating(v *verdict, from, to, floating *endpoint, wanted traffic.Set) {
	src, dst := v.ev.connect(from, floating)
	violations := v.findViolations(src, dst, wanted.Intersect(v.ev.findBypassable(from, to)))
	for i, found := range violations {
		var private []netip.Addr
		for _, t := range p.findTargets(to) {
			if t.isFloating() && found.packets.To.Contains(t.address) {
				private = append(private, t.private)
			}
		}
		violations[i].packets.To = newHostSpace(private...).addrs
	}
	v.addViolations(violations)
}

// findViolations returns the part of the wanted traffic that contradicts the expectation, between two connected endpoints.
func (v *verdict) findViolations(from, to *endpoint, wanted traffic.Set) []violation {
	expectAllow := v.Expect == model.Allow
	found := v.ev.findViolations(from, to, wanted, expectAllow)
	if expectAllow && v.needsReplies(found) {
		found = append(found, v.ev.findUnanswered(from, to, wanted)...)
	}
	return found
}

// needsReplies reports whether the replies must be checked too. A report mentions them only once the requests pass.
func (v *verdict) needsReplies(blockedRequests []violation) bool {
	return len(blockedRequests) == 0 || v.exact != nil
}

// findViolations returns the wanted requests whose outcome contradicts the expectation.
func (ev *evaluator) findViolations(from, to *endpoint, wanted traffic.Set, expectAllow bool) (found []violation) {
	prod := ev.buildProduct(from, to)
	possible := prod.possibleTraffic()

	for _, f := range prod.listFlows(func(f outcome) bool { return f.isAllowed() != expectAllow }) {
		set := f.traffic.Intersect(wanted)
		if set.Empty() {
			continue
		}

		found = append(found, violation{
			Violation: api.Violation{
				Traffic:   set.Describe(possible),
				Protocols: api.Protocols{Set: set},
				From:      f.from.apiAddresses(),
				To:        f.to.apiAddresses(),
				Via:       to.via,
				By:        listContradictions(from, to, f.value, expectAllow),
			},
			packets: api.PacketSet{
				Traffic: set,
				From:    cmp.Or(f.from.ipSet(), from.srcAddrs.addrs),
				To:      cmp.Or(f.to.ipSet(), to.dstAddrs.addrs),
			},
		})
	}
	return found
}

// listContradictions returns the rules behind an outcome that contradict the expectation.
func listContradictions(from, to *endpoint, o outcome, expectAllow bool) []api.Decision {
	by := []api.Decision{}
	if o.egress.isAllowed() != expectAllow {
		by = append(by, from.describeDecision(o.egress, model.Egress)...)
	}
	if o.ingress.isAllowed() != expectAllow {
		by = append(by, to.describeDecision(o.ingress, model.Ingress)...)
	}
	return by
}
