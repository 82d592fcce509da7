package reach

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Options say what is asked. The zero value asks for all between tiers.
type Options struct {
	By       api.EndpointKind // Tier (also if empty) or Attachment
	Rules    bool             // by which rules too
	From, To []api.Endpoint   // none: any
	Traffic  *traffic.Set     // nil: any
}

// decision is a rule by its index in the list.
func (l *list) decision(rule int, d model.Direction) *api.Decision {
	out := &api.Decision{ACL: l.name, Direction: d, Action: l.action(rule, d)}
	if rule >= 0 {
		out.Rule = l.spec.Rules[rule].Number
	}
	out.Locate(l.resource)
	return out
}

// maxPairs bounds what Reach tells of: 2000 ends and as many, some seconds and two
// gigabytes.
const maxPairs = 1 << 22

// TooManyError is a question about more pairs of ends than can be told of.
type TooManyError struct{ From, To int }

func (e *TooManyError) Error() string {
	return fmt.Sprintf("%d ends and %d are more pairs than can be told of", e.From, e.To)
}

// Reach tells who reaches whom. It fails where an end is asked for that there
// isn't, and with a *TooManyError.
func (p *Policy) Reach(o Options) (*api.ReachResult, error) {
	if o.By == "" {
		o.By = api.EndpointTier
	}
	from, err := p.places(o.By, o.From)
	if err != nil {
		return nil, err
	}
	to, err := p.places(o.By, o.To)
	if err != nil {
		return nil, err
	}
	if len(from)*len(to) > maxPairs {
		return nil, &TooManyError{len(from), len(to)}
	}
	r := &api.ReachResult{VPC: p.vpc, By: o.By, Paths: []api.ReachPath{}, Notes: slices.Clone(p.notes)}
	j := newJoiner(o.Rules)
	for _, a := range from {
		j.forget()
		for _, b := range to {
			if a.Kind == api.EndpointOutside && b.Kind == api.EndpointOutside || a.Kind == api.EndpointAttachment && a == b {
				continue
			}
			if path := j.addRoutedParts(j.path(a, b, o.Traffic), a, b, o.Traffic); len(path.Parts) > 0 {
				r.Paths = append(r.Paths, path)
			}
		}
	}
	if slices.ContainsFunc(r.Paths, func(p api.ReachPath) bool {
		return p.From.Kind == api.EndpointOutside || p.To.Kind == api.EndpointOutside
	}) {
		r.Notes = append(r.Notes, "outside is what the lists would let pass: the VPC has no way in or out of its own")
	}
	return r, nil
}

// places are the ends that are asked for, all of a kind and outside if none is.
func (p *Policy) places(by api.EndpointKind, wanted []api.Endpoint) ([]*place, error) {
	all := p.tiers
	if by == api.EndpointAttachment {
		all = p.attachments
	}
	if len(wanted) == 0 {
		return append(slices.Clone(all), p.outside), nil
	}
	var out []*place
	for _, e := range wanted {
		var found *place
		switch e.Kind {
		case api.EndpointOutside:
			found = p.outside
		case api.EndpointTier:
			found = p.find(p.tiers, e.Name)
		case api.EndpointAttachment:
			found = p.find(p.attachments, e.Name)
		}
		if found == nil && e.Kind == api.EndpointAttachment && slices.Contains(p.disabled, e.Name) {
			continue
		}
		if found == nil {
			return nil, fmt.Errorf("VPC %s has no %s %s that packets could come from or go to", p.vpc, e.Kind, e.Name)
		}
		out = append(out, found)
	}
	return out, nil
}

// path is the traffic between two places, as far as it is wanted.
func (j *joiner) path(from, to *place, wanted *traffic.Set) api.ReachPath {
	path := api.ReachPath{From: from.Endpoint, To: to.Endpoint, Parts: []api.ReachPart{}}
	if from.tier != "" && staysInTier(from, to) {
		set := traffic.All()
		if wanted != nil {
			set = *wanted
		}
		if set = set.Intersect(common(from, to)); !set.Empty() {
			path.InTier = true
			path.Traffic = set.Text(common(from, to))
			path.Parts = append(path.Parts, api.ReachPart{Traffic: path.Traffic, Packets: api.PacketSet{Traffic: set}})
		}
		return path
	}
	g := j.grid(from, to)
	possible := g.possible()
	path.Parts = j.parts(g, possible, from, to, wanted)
	alike := func(p api.ReachPart) bool { return p.Replies == path.Parts[0].Replies }
	var texts []string
	if len(path.Parts) == 1 || !j.rules && !slices.ContainsFunc(path.Parts, func(p api.ReachPart) bool { return !alike(p) }) {
		for _, p := range path.Parts {
			texts = append(texts, p.String())
		}
		path.Traffic = strings.Join(texts, " + ")
		return path
	}
	for _, f := range passing(g).flows(func(passes bool) bool { return passes }) {
		set := f.traffic
		if wanted != nil {
			set = set.Intersect(*wanted)
		}
		if !set.Empty() {
			part := api.ReachPart{Traffic: set.Text(possible), From: f.from.named(), To: f.to.named()}
			texts = append(texts, part.String())
		}
	}
	path.Traffic = strings.Join(texts, " + ")
	return path
}

func (j *joiner) parts(g *grid[said, fate], possible traffic.Set, from, to *place, wanted *traffic.Set) []api.ReachPart {
	out := []api.ReachPart{}
	for _, f := range g.flows(fate.passes) {
		part := api.ReachPart{Packets: f.packets(), Replies: f.value.replies}
		if wanted != nil {
			part.Packets.Traffic = part.Packets.Traffic.Intersect(*wanted)
		}
		if part.Packets.Traffic.Empty() {
			continue
		}
		part.Traffic = part.Packets.Traffic.Text(possible)
		part.From, part.To = f.from.named(), f.to.named()
		if j.rules && from.list != nil {
			part.Egress = from.list.decision(f.value.egress.rule(), model.Egress)
		}
		if j.rules && to.list != nil {
			part.Ingress = to.list.decision(f.value.ingress.rule(), model.Ingress)
		}
		out = append(out, part)
	}
	slices.SortStableFunc(out, func(a, b api.ReachPart) int {
		return cmp.Or(compareDecisions(a.Ingress, b.Ingress), compareDecisions(a.Egress, b.Egress))
	})
	return out
}

// compareDecisions orders decisions by rule number, with the default last.
func compareDecisions(d, e *api.Decision) int {
	if d == nil || e == nil {
		return 0
	}
	return cmp.Compare(uint(d.Rule-1), uint(e.Rule-1))
}

// common is the traffic of the families that both ends have.
func common(from, to *place) traffic.Set {
	var set traffic.Set
	for _, f := range traffic.Families() {
		of := func(r netipx.IPRange) bool { return familyOf(r.From()) == f }
		if slices.ContainsFunc(from.sends.all.Ranges(), of) && slices.ContainsFunc(to.receives.all.Ranges(), of) {
			set = set.Union(traffic.All().Only(f))
		}
	}
	return set
}

// passing keeps of each fate only whether packets pass.
func passing(g *grid[said, fate]) *grid[said, bool] {
	return &grid[said, bool]{rows: g.rows, columns: g.columns, cases: [2]traffic.Map[int]{traffic.Constant(0), traffic.Constant(0)},
		value: func(_ traffic.Family, row, column said, _ int) bool { return row.word.allow() && column.word.allow() }}
}
