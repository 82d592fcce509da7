package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Verify evaluates the VPC's expectations and ignores other resources. It considers only the first
// packet of a connection, not replies.
func (p *Policy) Verify(expectations []*model.Resource) []api.Verdict {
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
		}
		if r.Source != nil {
			v.File = r.Source.File
			v.Line, _ = r.Source.Pos("")
		}
		p.verifyExpectation(&v, ev, spec.Traffic)
		v.Holds = v.Problem == "" && len(v.Violations) == 0
		out = append(out, v)
	}
	return out
}

// verifyExpectation fills in the problem or the violations of a verdict.
func (p *Policy) verifyExpectation(v *api.Verdict, ev *evaluator, wanted traffic.Set) {
	from, to := p.resolveEndpoint(v.From, Source), p.resolveEndpoint(v.To, Destination)
	if v.Problem = cmp.Or(from.problem, to.problem); v.Expect == model.Allow {
		v.Problem = cmp.Or(v.Problem, from.loss, to.loss)
	}
	for _, src := range from.endpoints {
		for _, dst := range to.endpoints {
			p.verifyPair(v, ev, src, dst, wanted)
		}
	}
}

func (p *Policy) verifyPair(v *api.Verdict, ev *evaluator, from, to *endpoint, wanted traffic.Set) {
	// A guest can bypass the router to reach a next hop in its own tier, so ACLs
	// cannot guarantee a denial there.
	expectAllow, sameTier := v.Expect == model.Allow, from.tier == to.tier
	possible := wanted.Intersect(commonFamilies(from, to))
	switch {
	case possible.Empty() && expectAllow:
		v.Problem = "the endpoints have no address family in common for this traffic"
	case possible.Empty():
	case p.needsConnections(from, to):
		p.verifyConnections(v, ev, from, to, possible)
	case from.tier == "" && p.isOnPublicNetwork(to.address):
		if expectAllow { // a denial holds, so that it does not prevent the release of a public address
			v.Problem = fmt.Sprintf("%s is not a public address of the VPC", to.address)
		}
	case sameTier && from.tier == "":
		v.Problem = "both endpoints are outside the VPC, so no ACL applies"
	case sameTier && !expectAllow:
		v.Problem = fmt.Sprintf("both endpoints are in tier %s, and ACLs do not filter traffic within a tier", from.tier)
	case !staysInTier(from, to):
		v.Violations = append(v.Violations, ev.findViolations(from, to, wanted, expectAllow)...)
		if !expectAllow && to.floating != nil {
			v.Violations = append(v.Violations, ev.findViolations(from, to.floating, wanted.Intersect(ev.findBypassable(from, to)), false)...)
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
		v.Via = to.describeNAT()
		if from.acl != nil && f.value.egress.isAllowed() != expectAllow {
			v.By = append(v.By, *from.acl.describeRule(f.value.egress.ruleIndex(), model.Egress))
		}
		if to.acl != nil && f.value.ingress.isAllowed() != expectAllow {
			v.By = append(v.By, *to.acl.describeRule(f.value.ingress.ruleIndex(), model.Ingress))
		}
		out = append(out, v)
	}
	return out
}

// lookupEndpoint returns the endpoint for a name or an address, or the reason why there is none. It
// returns neither for a disabled attachment.
func (p *Policy) lookupEndpoint(text string) (found *endpoint, problem string) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return p.newAddressEndpoint(addr)
	}
	e, err := api.ParseEndpoint(text)
	if err != nil {
		return nil, err.Error()
	}
	if e.Kind == api.EndpointOutside {
		return p.outside, ""
	}
	if e.Kind != api.EndpointAttachment {
		found = findEndpoint(p.tiers, e.Name)
	}
	if found == nil && e.Kind != api.EndpointTier {
		found = findEndpoint(p.attachments, e.Name)
		if found == nil && slices.Contains(p.disabled, e.Name) {
			return nil, ""
		}
	}
	if found == nil {
		return nil, fmt.Sprintf("endpoint %q not found", text)
	}
	return found, ""
}

// newAddressEndpoint returns an endpoint with a single address, in the tier that contains it or
// outside.
func (p *Policy) newAddressEndpoint(addr netip.Addr) (*endpoint, string) {
	single, err := newAddrSpace([]netip.Prefix{netip.PrefixFrom(addr, addr.BitLen())})
	if err != nil {
		return nil, err.Error()
	}
	e := &endpoint{
		Endpoint:   api.Endpoint{Kind: api.EndpointAddress, Name: addr.String()},
		address:    addr,
		srcAddrs:   single,
		dstAddrs:   single,
		assigned:   intersectAddrs(single.addrs, p.outside.assigned),
		assignable: intersectAddrs(single.addrs, p.outside.assignable),
	}
	for _, t := range p.tiers {
		if slices.ContainsFunc(t.dstAddrs.prefixes, func(n netip.Prefix) bool { return n.Contains(addr) }) {
			e.tier, e.acl = t.tier, t.acl
			e.floating = p.newFloatingEndpoint(e)
			e.assigned, e.assignable = intersectAddrs(single.addrs, t.assigned), intersectAddrs(single.addrs, t.assignable)
		}
	}
	return e, ""
}
