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

// Verify holds expectations of the VPC against its lists. It is about the first
// packets of connections, as all that a Policy says.
func (p *Policy) Verify(expectations []*model.Resource) []api.Verdict {
	j := newJoiner(true)
	out := []api.Verdict{}
	for _, r := range expectations {
		spec, ok := r.Spec.(*model.ExpectationSpec)
		if !ok || r.Metadata.VPC != p.vpc {
			continue
		}
		v := api.Verdict{VPC: p.vpc, Name: r.Metadata.Name, Expect: spec.Expect, From: spec.From, To: spec.To, Traffic: spec.Traffic.String()}
		if r.Source != nil {
			v.File = r.Source.File
			v.Line, _ = r.Source.Pos("")
		}
		p.judge(&v, j, spec.Traffic)
		v.Holds = v.Problem == "" && len(v.Violations) == 0
		out = append(out, v)
	}
	return out
}

func (p *Policy) judge(v *api.Verdict, j *joiner, wanted traffic.Set) {
	from, to := p.resolveEndpoint(v.From, Source), p.resolveEndpoint(v.To, Destination)
	if v.Problem = cmp.Or(from.problem, to.problem); v.Expect == model.Allow {
		v.Problem = cmp.Or(v.Problem, from.loss, to.loss)
	}
	for _, src := range from.places {
		for _, dst := range to.places {
			j.verifyPair(v, src, dst, wanted)
		}
	}
}

func (j *joiner) verifyPair(v *api.Verdict, from, to *place, wanted traffic.Set) {
	// A guest can bypass the router to reach a next hop in its own tier, so ACLs
	// cannot guarantee a denial there.
	allow, inside := v.Expect == model.Allow, from.tier == to.tier
	possible := wanted.Intersect(common(from, to))
	switch {
	case possible.Empty() && allow:
		v.Problem = "no such traffic goes between the two: they have no address family in common that has it"
	case possible.Empty():
	case inside && from.tier == "":
		v.Problem = "both ends are outside: no list decides"
	case inside && !allow:
		v.Problem = fmt.Sprintf("both are in tier %s, inside which no list applies", from.tier)
	case !staysInTier(from, to):
		v.Violations = append(v.Violations, j.breaks(from, to, wanted, allow)...)
	}
}

// breaks is the wanted traffic that passes though it should not be allowed, or
// doesn't though it should.
func (j *joiner) breaks(from, to *place, wanted traffic.Set, allow bool) []api.Violation {
	g := j.grid(from, to)
	possible := g.possible()
	var out []api.Violation
	for _, f := range g.flows(func(f fate) bool { return f.passes() != allow }) {
		set := f.traffic.Intersect(wanted)
		if set.Empty() {
			continue
		}
		b := api.Violation{Traffic: set.Text(possible), From: f.from.named(), To: f.to.named(), By: []api.Decision{}}
		if from.list != nil && f.value.egress.allow() != allow {
			b.By = append(b.By, *from.list.decision(f.value.egress.rule(), model.Egress))
		}
		if to.list != nil && f.value.ingress.allow() != allow {
			b.By = append(b.By, *to.list.decision(f.value.ingress.rule(), model.Ingress))
		}
		out = append(out, b)
	}
	return out
}

// meant is the place that an end of an expectation means, nil for an attachment
// that is disabled, or why there is none.
func (p *Policy) meant(end string) (at *place, problem string) {
	if addr, err := netip.ParseAddr(end); err == nil {
		return p.at(addr)
	}
	e, err := api.ParseEndpoint(end)
	if err != nil {
		return nil, err.Error()
	}
	if e.Kind == api.EndpointOutside {
		return p.outside, ""
	}
	if e.Kind != api.EndpointAttachment {
		at = p.find(p.tiers, e.Name)
	}
	if at == nil && e.Kind != api.EndpointTier {
		at = p.find(p.attachments, e.Name)
		if at == nil && slices.Contains(p.disabled, e.Name) {
			return nil, ""
		}
	}
	if at == nil {
		return nil, fmt.Sprintf("there is no %s", end)
	}
	return at, ""
}

// at is the place of one address.
func (p *Policy) at(addr netip.Addr) (*place, string) {
	one, err := newSpace([]netip.Prefix{netip.PrefixFrom(addr, addr.BitLen())})
	if err != nil {
		return nil, err.Error()
	}
	at := &place{Endpoint: api.Endpoint{Kind: api.EndpointOutside}, sends: one, receives: one, hosts: intersect(one.all, p.outside.hosts), free: intersect(one.all, p.outside.free)}
	for _, t := range p.tiers {
		if slices.ContainsFunc(t.receives.named, func(n netip.Prefix) bool { return n.Contains(addr) }) {
			at.Endpoint, at.tier, at.list = t.Endpoint, t.tier, t.list
			at.hosts, at.free = intersect(one.all, t.hosts), intersect(one.all, t.free)
		}
	}
	return at, ""
}
