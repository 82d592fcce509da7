package trace

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Expectation holds the sample packets for a verdict. The results are added to Verdict.OVN, which must not be nil.
type Expectation struct {
	Verdict *api.Verdict
	Samples []reach.Sample
}

// CrossCheck is the api.CrossChecker for a verify report. The zero value checks nothing.
type CrossCheck struct {
	probes    []probe
	resources []*model.Resource
}

// probe is one sample packet of an expectation.
type probe struct {
	tracer  *tracer
	verdict *api.Verdict
	sample  reach.Sample
	packet  match.Packet
	dstPort string // logical port; empty for outside
	nextHop netip.Addr
	walks   []*walk // replaces the packet for an indirect sample
}

// AddVPC adds the samples of one VPC. Free addresses get placeholder attachments.
func (c *CrossCheck) AddVPC(ctx context.Context, in Input, expectations []Expectation) error {
	t, err := newTracer(in)
	if err != nil {
		return err
	}
	c.resources = append(c.resources, t.Resources()...)
	for _, e := range expectations {
		withPeer := *t // each expectation may name another peer
		if err := withPeer.loadPeer(ctx, in, e.Verdict.From, e.Verdict.To); err != nil {
			return err
		}
		if withPeer.peer != nil {
			c.resources = append(c.resources, withPeer.peer.Resources()...)
		}
		for _, s := range e.Samples {
			if !s.Indirect {
				c.addDirectProbe(t, e.Verdict, s)
				continue
			}
			walks, err := withPeer.traceSample(s)
			if err != nil {
				return err
			}
			c.probes = append(c.probes, probe{verdict: e.Verdict, sample: s, walks: walks})
		}
	}
	return nil
}

func (c *CrossCheck) addDirectProbe(t *tracer, v *api.Verdict, s reach.Sample) {
	src := c.ensureHost(t, s.Src, reach.Source, s.SrcNextHop)
	dst := c.ensureHost(t, s.Dst, reach.Destination, s.DstNextHop)
	if src.port != "" && src.port == dst.port {
		return // the packet never leaves the guest
	}
	c.probes = append(c.probes, probe{
		tracer:  t,
		verdict: v,
		sample:  s,
		packet:  t.buildPacket(src, dst, s.Header),
		dstPort: dst.port,
		nextHop: dst.nextHop,
	})
}

// ensureHost returns the host for an address. It adds a placeholder attachment if
// the address is in a tier and free.
func (c *CrossCheck) ensureHost(t *tracer, a netip.Addr, role reach.Role, nextHop string) host {
	hosts, _ := t.resolveAddress(a, role) // an address that does not resolve has no attachment
	for _, h := range hosts {
		if nextHop != "" && h.attachment == nextHop {
			return h
		}
	}
	owner := t.findOwner(a)
	if owner.port != "" || owner.tier == "" {
		return owner
	}
	name := t.pickPlaceholderName()
	r := model.Placeholder(t.makeID(model.KindAttachment, name))
	r.Spec = &model.AttachmentSpec{
		Tier:        owner.tier,
		Addresses:   []netip.Addr{a},
		MAC:         model.MAC(ipam.MAC(t.vpc, a)),
		InterfaceID: t.vpc + "/" + name,
	}
	t.attachments = append(t.attachments, r)
	c.resources = append(c.resources, r)
	return newHost(r, a)
}

// pickPlaceholderName returns a name that no attachment has.
func (t *tracer) pickPlaceholderName() string {
	for n := len(t.attachments); ; n++ {
		name := fmt.Sprintf("placeholder-%d", n)
		if !slices.ContainsFunc(t.attachments, func(r *model.Resource) bool { return r.Metadata.Name == name }) {
			return name
		}
	}
}

// Resources implements api.CrossChecker.
func (c *CrossCheck) Resources() []*model.Resource {
	return model.SortUnique(slices.Clone(c.resources))
}

// AskOVN implements api.CrossChecker.
func (c *CrossCheck) AskOVN(run func(microflow string) (string, error)) error {
	cache := map[string]simulate.Verdict{}
	for _, p := range c.probes {
		if p.sample.Indirect {
			if err := p.compareWalks(run); err != nil {
				return err
			}
			continue
		}
		key := match.Microflow(p.packet) + " via " + p.nextHop.String()
		got, ok := cache[key]
		if !ok {
			var err error
			if got, err = p.tracer.newOVN(run).Trace(p.packet, p.nextHop); err != nil {
				return err
			}
			cache[key] = got
		}
		p.recordResult(p.arrived(got) == p.sample.Passes, got.Outcome)
	}
	return nil
}

func (p probe) recordResult(agrees bool, got api.Outcome) {
	result := p.verdict.OVN
	result.Packets++
	if agrees {
		return
	}
	want := "blocked"
	if p.sample.Passes {
		want = "allowed"
	}
	result.Mismatches = append(result.Mismatches, fmt.Sprintf("%s -> %s %s: %s by the ACLs, but ovn-trace reports %s",
		p.sample.Src, p.sample.Dst, simulate.FormatHeader(p.sample.Header), want, got))
}

// traceSample returns the paths of a sample through the attachments that it names.
func (t *tracer) traceSample(s reach.Sample) ([]*walk, error) {
	sources, err := t.resolveAddress(s.Src, reach.Source)
	if err != nil {
		return nil, err
	}
	destinations, err := t.resolveAddress(s.Dst, reach.Destination)
	if err != nil {
		return nil, err
	}
	var walks []*walk
	for _, src := range sources {
		for _, dst := range destinations {
			if areBothOutside(src, dst) {
				continue
			}
			if src.port != "" && src.port == dst.port {
				continue // the packet never leaves the guest
			}
			paths, err := t.tracePacket(src, dst, s.Header)
			if err != nil {
				return nil, err
			}
			walks = append(walks, paths...)
		}
	}
	return slices.DeleteFunc(walks, func(w *walk) bool {
		return !matchesSample(w.From, s.SrcNextHop) || !matchesSample(w.To, s.DstNextHop)
	}), nil
}

// matchesSample reports whether an end of a path can stand for that of a sample. nextHop is the
// attachment that the sample names, if any.
func matchesSample(end api.TraceEndpoint, nextHop string) bool {
	if end.Forged {
		return false // samples have only regular senders
	}
	if end.VPC != "" && end.Attachment == "" {
		return false // a free address in a peer, which gets no placeholder
	}
	return nextHop == "" || nextHop == end.Attachment
}

// compareWalks checks an indirect sample, which a single run of ovn-trace cannot follow. The sample
// must agree with its paths, and each part of a path with OVN.
func (p probe) compareWalks(run func(microflow string) (string, error)) error {
	for _, w := range p.walks {
		got := simulate.Comparison{Agrees: true}
		for _, part := range w.listParts() {
			if part.tracer == nil {
				break // the part has no packet for OVN, as in a hidden peer
			}
			var err error
			if got, err = part.tracer.newOVN(run).Compare(part.packet, part.verdict); err != nil {
				return err
			}
			if !got.Agrees {
				break
			}
		}
		if got.Skipped == "" {
			p.recordResult(got.Agrees && w.Passes == p.sample.Passes, got.Verdict.Outcome)
		}
	}
	return nil
}

// arrived reports whether the packet reached its destination, or the router if the
// destination is outside.
func (p probe) arrived(v simulate.Verdict) bool {
	if p.dstPort == "" {
		// A rejection after a static route comes from the next hop's tier, not from the sender's rules.
		rejectedBySender := v.Outcome == api.OutcomeRejected && !v.NextHop.IsValid()
		return v.Routed && !rejectedBySender
	}
	return v.Outcome == api.OutcomeDelivered && slices.Equal(v.Ports, []string{p.dstPort})
}

// traceCheck is the api.CrossChecker for a trace report.
type traceCheck struct {
	*tracer
	report *api.TraceReport
	walks  []*walk // parallel to report.Paths
}

// AskOVN adds a note for each part of the report that ovn-trace cannot confirm.
func (c *traceCheck) AskOVN(run func(microflow string) (string, error)) error {
	ovns := map[*tracer]*simulate.OVN{c.tracer: c.newOVN(run)}
	if c.peer != nil {
		ovns[c.peer] = c.peer.newOVN(run)
	}
	for i, w := range c.walks {
		for _, part := range w.listParts() {
			verdict, err := c.compareWalk(ovns[part.tracer], part)
			if err != nil {
				return err
			}
			c.report.Paths[i].OVN = verdict
			if verdict == nil || !verdict.Agrees {
				break
			}
		}
	}
	return nil
}

// compareWalk returns OVN's verdict on a path inside one VPC, or nil if there is none.
func (c *traceCheck) compareWalk(ovn *simulate.OVN, w *walk) (*api.OVNVerdict, error) {
	if ovn == nil {
		c.noteSkipped("the path in " + w.Hops[0].Location)
		return nil, nil
	}
	got, err := ovn.Compare(w.packet, w.verdict)
	if err != nil {
		return nil, err
	}
	if got.Skipped != "" {
		c.noteSkipped(got.Skipped)
		return nil, nil
	}
	if got.AssumedSNAT && w.Outcome == api.OutcomeForwarded {
		c.noteSkipped("the source translation: OVN has not learned the next hop's MAC")
	}
	return &api.OVNVerdict{Outcome: got.Verdict.Outcome, Routed: got.Verdict.Routed, Agrees: got.Agrees}, nil
}

func (c *traceCheck) noteSkipped(reason string) {
	if note := "skipped the OVN cross-check for " + reason; !slices.Contains(c.report.Notes, note) {
		c.report.Notes = append(c.report.Notes, note)
	}
}

// Resources returns the VPC's resources, external networks and peers for a scratch database. The VPC has no
// offering, so that placeholders cannot exceed a quota.
func (t *tracer) Resources() []*model.Resource {
	resources := append(model.ListNetworks(t.graph, t.vpc), t.graph.InScope(t.vpc)...)
	for _, link := range t.links {
		resources = append(resources, link.Remote.Peering, t.graph.Get(model.VPCID(link.Remote.VPC)))
	}
	if t.peer != nil {
		resources = model.SortUnique(append(resources, t.peer.Resources()...))
	}
	for i, r := range resources {
		if spec, ok := r.Spec.(*model.VPCSpec); ok {
			unlimited := *spec
			unlimited.Offering = ""
			resources[i] = r.WithSpec(&unlimited)
		}
	}
	return resources
}

func (t *tracer) newOVN(run func(microflow string) (string, error)) *simulate.OVN {
	return &simulate.OVN{Network: t.network, Router: translate.RouterName(t.vpc), Run: run}
}
