package reach

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file checks expectations, such as "deny tcp 22 from web to db". Each end can stand for several endpoints
// (resolve.go), and every pair of them is checked. The functions fill in one api.Verdict, which can fail in two ways:
//
//   - A violation is a set of packets that the rules treat in the other way than expected.
//   - A problem is any other cause, such as an unknown endpoint or a missing route. Only one is reported.

// Verify evaluates the VPC's expectations and ignores other resources. It considers only the first
// packet of a connection, not replies.
//
// Once the limit of package resultsize is exceeded, each verdict has at most one violation. Holds
// stays exact, so that the limit neither blocks a valid change nor admits an invalid one.
func (p *Policy) Verify(ctx context.Context, expectations []*model.Resource) ([]api.Verdict, error) {
	ev := newEvaluator(true, worklimit.MeterOf(ctx))
	out := []api.Verdict{}
	for _, r := range expectations {
		spec, ok := r.Spec.(*model.ExpectationSpec)
		if !ok || r.Metadata.VPC != p.vpc {
			continue
		}

		v := api.Verdict{
			VPC:       p.vpc,
			Name:      r.Metadata.Name,
			Expect:    spec.Expect,
			From:      spec.From,
			To:        spec.To,
			Traffic:   spec.Traffic.String(),
			Protocols: api.Protocols{Set: spec.Traffic},
		}
		if r.Source != nil {
			v.File = r.Source.File
			v.Line, _ = r.Source.Pos("")
		}

		if err := p.verifyExpectation(ctx, &v, ev, spec.Traffic); err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil { // the work limit may have cut the last step short
			return nil, err
		}

		v.Holds = v.Problem == "" && len(v.Violations) == 0

		// A denial can hold although the resolver forwards the source's DNS queries to the destination.
		if v.Holds && v.Expect == model.Deny && len(p.forwarders) > 0 {
			from := p.resolveEndpoint(v.From, Source)
			to := p.resolveEndpoint(v.To, Destination)
			v.Note = cmp.Or(v.Note, p.describeForwarding(from.endpoints, to.endpoints, spec.Traffic))
		}
		out = append(out, v)
	}
	return out, nil
}

// verifyExpectation fills in the problem or the violations of a verdict.
func (p *Policy) verifyExpectation(ctx context.Context, v *api.Verdict, ev *evaluator, wanted traffic.Set) error {
	from := p.resolveEndpoint(v.From, Source)
	to := p.resolveEndpoint(v.To, Destination)
	v.Problem = cmp.Or(from.problem, to.problem)
	if v.Note = cmp.Or(from.vacancy, to.vacancy); v.Note != "" {
		return nil // one end is a security group without enabled members, so there is no traffic to check
	}

	// Packets that are lost whatever the rules, as on a blackhole route, cannot violate a denial.
	if v.Expect == model.Allow {
		v.Problem = cmp.Or(v.Problem, from.loss, to.loss)
	}

	hasPackets, err := p.verifyPairs(ctx, v, ev, from.endpoints, to.endpoints, wanted)
	if err != nil {
		return err
	}
	if v.Expect == model.Allow {
		if !hasPackets {
			v.Problem = cmp.Or(v.Problem, "the endpoints have no address family in common for this traffic")
		}
		return nil
	}

	// Denied traffic must also be denied with forged and link-local addresses. Their endpoints include the
	// regular addresses, so checking them after a violation would only repeat it.
	if v.Problem != "" || len(v.Violations) > 0 {
		return nil
	}
	if _, err := p.verifyPairs(ctx, v, ev, from.irregular, to.listAll(), wanted); err != nil {
		return err
	}
	_, err = p.verifyPairs(ctx, v, ev, from.endpoints, to.irregular, wanted)
	return err
}

// verifyPairs verifies each source against each destination. It reports whether the wanted traffic has any such packet.
func (p *Policy) verifyPairs(ctx context.Context, v *api.Verdict, ev *evaluator, from, to []*endpoint, wanted traffic.Set) (bool, error) {
	hasPackets := false
	for _, src := range from {
		if src.hasGroups() {
			ev.dropSourceCaches()
		}
		for _, dst := range to {
			ev.meter.Spend(pairSteps)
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

			addRemoteScope(v, src)
			addRemoteScope(v, dst)

			first := len(v.Violations)
			p.verifyPair(v, ev, src, dst, possible)
			for i := first; i < len(v.Violations); i++ {
				v.Violations[i].FromGroups = src.label.Groups
				v.Violations[i].ToGroups = dst.label.Groups
				v.Violations[i].Forger = cmp.Or(src.forger.name, dst.forger.name)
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
func (p *Policy) verifyPair(v *api.Verdict, ev *evaluator, from, to *endpoint, wanted traffic.Set) {
	expectAllow := v.Expect == model.Allow
	isUnfiltered := sharesTier(from, to) && !from.hasGroups() && !to.hasGroups()
	isForged := from.forger.name != ""

	switch way := p.findWay(from, to); {
	case way == wayPeering, way == wayBeyondPeering:
		p.verifyPeerPair(v, ev, from, to, wanted)
	case way == wayConnections:
		p.verifyConnections(v, ev, from, to, wanted)
	case from.kind == kindOutside && p.isOnPublicNetwork(to.address):
		// The address is on the public network, but the VPC does not have it. A denial holds: otherwise, an
		// expectation about a floating IP's address would block the change that releases the address.
		if expectAllow {
			v.Problem = fmt.Sprintf("%s is not a public address of the VPC", to.address)
		}
	case way == wayOutside:
		v.Problem = "both endpoints are outside the VPC, so no ACL applies"
	case isUnfiltered && !expectAllow && !isForged:
		v.Problem = fmt.Sprintf("both endpoints are in tier %s, and ACLs do not filter traffic within a tier", from.guest.tier)
	case isSameGuest(from, to):
		// The traffic never leaves the guest, so there is nothing to check.
	case expectAllow:
		src, dst := ev.connect(from, to)
		v.Violations = append(v.Violations, ev.findViolations(src, dst, wanted, true)...)
	default:
		v.Violations = append(v.Violations, ev.findAllowed(from, to, wanted)...)
	}
}

// findAllowed returns the violations of a denial between two endpoints that need no gateway.
func (ev *evaluator) findAllowed(from, to *endpoint, wanted traffic.Set) []api.Violation {
	src, dst := ev.connect(from, to)
	// A guest can bypass the router, and thus the ACL, to reach a next hop in its own tier.
	if sharesTier(from, to) {
		src, dst = connectBySwitch(from, to)
	}
	violations := ev.findViolations(src, dst, wanted, false)
	if to.guest.floating == nil {
		return violations
	}

	// The source may get around the rules by calling a floating IP of the destination.
	src, dst = ev.connect(from, to.guest.floating)
	bypassable := wanted.Intersect(ev.findBypassable(from, to))
	return append(violations, ev.findViolations(src, dst, bypassable, false)...)
}

// findViolations returns the part of the wanted traffic whose outcome contradicts the expectation.
func (ev *evaluator) findViolations(from, to *endpoint, wanted traffic.Set, expectAllow bool) []api.Violation {
	prod := ev.buildProduct(from, to)
	possible := prod.possibleTraffic()

	var out []api.Violation
	for _, f := range prod.listFlows(func(f outcome) bool { return f.isAllowed() != expectAllow }) {
		set := f.traffic.Intersect(wanted)
		if set.Empty() {
			continue
		}

		v := api.Violation{
			Traffic: set.Describe(possible),
			From:    f.from.apiAddresses(),
			To:      f.to.apiAddresses(),
			By:      []api.Decision{},
		}
		v.Protocols.Set = set
		v.Via = to.via

		// Name only the rules that contradict the expectation.
		if f.value.egress.isAllowed() != expectAllow {
			v.By = append(v.By, from.describeDecision(f.value.egress, model.Egress)...)
		}
		if f.value.ingress.isAllowed() != expectAllow {
			v.By = append(v.By, to.describeDecision(f.value.ingress, model.Ingress)...)
		}
		out = append(out, v)
	}
	return out
}
