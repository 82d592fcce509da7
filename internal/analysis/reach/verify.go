package reach

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Verify evaluates the VPC's expectations and ignores other resources. It considers only the first
// packet of a connection, not replies.
func (p *Policy) Verify(ctx context.Context, expectations []*model.Resource) ([]api.Verdict, error) {
	ev := newEvaluator(true)
	out := []api.Verdict{}
	for _, r := range expectations {
		spec, ok := r.Spec.(*model.ExpectationSpec)
		if !ok || r.Metadata.VPC != p.vpc {
			continue
		}
		v := api.Verdict{
			VPC: p.vpc, Name: r.Metadata.Name,
			Expect: spec.Expect, From: spec.From, To: spec.To, Traffic: spec.Traffic.String(),
			Protocols: api.Protocols{Set: spec.Traffic},
		}
		if r.Source != nil {
			v.File = r.Source.File
			v.Line, _ = r.Source.Pos("")
		}
		if err := p.verifyExpectation(ctx, &v, ev, spec.Traffic); err != nil {
			return nil, err
		}
		v.Holds = v.Problem == "" && len(v.Violations) == 0
		out = append(out, v)
	}
	return out, nil
}

// verifyExpectation fills in the problem or the violations of a verdict.
func (p *Policy) verifyExpectation(ctx context.Context, v *api.Verdict, ev *evaluator, wanted traffic.Set) error {
	from, to := p.resolveEndpoint(v.From, Source), p.resolveEndpoint(v.To, Destination)
	if v.Problem = cmp.Or(from.problem, to.problem); v.Expect == model.Allow {
		v.Problem = cmp.Or(v.Problem, from.loss, to.loss)
	}
	hasPackets := false
	for _, src := range from.endpoints {
		if src.hasGroups() {
			ev.dropSourceCaches()
		}
		for _, dst := range to.endpoints {
			if err := ctx.Err(); err != nil {
				return err
			}
			if possible := wanted.Intersect(commonFamilies(src, dst)); !possible.Empty() {
				hasPackets = true
				v.Unconnected = p.areUnconnected(src, dst)
				addRemoteScope(v, src)
				addRemoteScope(v, dst)
				first := len(v.Violations)
				p.verifyPair(v, ev, src, dst, possible)
				for i := first; i < len(v.Violations); i++ {
					v.Violations[i].FromGroups, v.Violations[i].ToGroups = src.Groups, dst.Groups
				}
			}
		}
	}
	if !hasPackets && v.Expect == model.Allow {
		v.Problem = cmp.Or(v.Problem, "the endpoints have no address family in common for this traffic")
	}
	return nil
}

// addRemoteScope records the scope of an endpoint that is not in a tier of the VPC.
func addRemoteScope(v *api.Verdict, e *endpoint) {
	scope := ""
	if e.peer != nil {
		scope = e.peer.name
	}
	if (e.peer != nil || e.tier == "") && !slices.Contains(v.RemoteScopes, scope) {
		v.RemoteScopes = append(v.RemoteScopes, scope)
	}
}

func (p *Policy) verifyPair(v *api.Verdict, ev *evaluator, from, to *endpoint, wanted traffic.Set) {
	expectAllow, sameTier := v.Expect == model.Allow, from.tier == to.tier
	switch {
	case from.peer != nil || to.peer != nil:
		p.verifyPeerPair(v, ev, from, to, wanted)
	case p.lacksRequiredPath(from, to):
		if expectAllow { // a denial holds, so that it guards the activation of a peering and larger offers
			v.Problem = NoPath
		}
	case p.needsConnections(from, to):
		p.verifyConnections(v, ev, from, to, wanted)
	case from.tier == "" && p.isOnPublicNetwork(to.address):
		if expectAllow { // a denial holds, so that it does not prevent the release of a public address
			v.Problem = fmt.Sprintf("%s is not a public address of the VPC", to.address)
		}
	case sameTier && from.tier == "":
		v.Problem = "both endpoints are outside the VPC, so no ACL applies"
	case sameTier && !expectAllow && !from.hasGroups() && !to.hasGroups():
		v.Problem = fmt.Sprintf("both endpoints are in tier %s, and ACLs do not filter traffic within a tier", from.tier)
	case !isSameGuest(from, to):
		src, dst := ev.connect(from, to)
		if sameTier && !expectAllow { // a guest can bypass the router, and thus the ACL, to reach a next hop in its own tier
			src, dst = from.withOnlyGroups(), to.withOnlyGroups()
		}
		v.Violations = append(v.Violations, ev.findViolations(src, dst, wanted, expectAllow)...)
		if !expectAllow && to.floating != nil {
			src, dst = ev.connect(from, to.floating)
			v.Violations = append(v.Violations, ev.findViolations(src, dst, wanted.Intersect(ev.findBypassable(from, to)), false)...)
		}
	}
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
		v := api.Violation{Traffic: set.Describe(possible), From: f.from.apiAddresses(), To: f.to.apiAddresses(), By: []api.Decision{}}
		v.Protocols.Set = set
		v.Via = to.describeNAT()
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
