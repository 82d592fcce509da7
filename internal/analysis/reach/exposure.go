package reach

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// The exposure is the traffic from external networks that reaches guests. It is computed in two steps:
//
//  1. List the entrances. An entrance is one way in, such as a routed tier, a floating IP, or port 80 of a
//     load balancer that leads to port 8080 of web-1.
//  2. Apply the guest's ingress rules to the clients behind the gateway, and keep the entrance's headers.
//
// A "routed tier" is one whose own addresses a gateway exposes, without NAT. A "class" is the part of a tier with
// the same security groups. A "flow" is a set of packets with the same outcome.
//
// There is only code for the difference between two policies. Exposure is the difference from no policy.

// maxExposureFlows limits the flows that are examined for one VPC, summed over its entrances.
const maxExposureFlows = 1 << 19

// ErrExposureTooLarge means that listing the exposure would take too much time and memory.
var ErrExposureTooLarge = errors.New("the exposure is too large to list: too many combinations of public ports, backends and rules")

// entranceKey identifies a way from an external network to guests, across policies.
type entranceKey struct {
	network          string
	address          netip.Prefix // what clients call: a routed prefix, or one address with NAT
	resource         model.ID     // the Gateway that routes the prefix, or the resource that asks for the NAT
	tier, attachment string       // the receiver; attachment is empty for a routed tier
	private          netip.Addr   // the destination after NAT, if any
	offset           int          // target port minus public port
	part             int          // for a routed tier: the index in exposureDiffer.parts
}

func compareEntrances(a, b entranceKey) int {
	return cmp.Or(
		cmp.Compare(a.network, b.network),
		netipx.ComparePrefix(a.address, b.address),
		model.CompareIDs(a.resource, b.resource),
		cmp.Compare(b.offset, a.offset),
		cmp.Compare(a.attachment, b.attachment),
		cmp.Compare(a.tier, b.tier),
		a.private.Compare(b.private),
		cmp.Compare(a.part, b.part),
	)
}

// entrance is the traffic that arrives at a tier's ACL on one way. The zero value has none.
type entrance struct {
	admission
	headers traffic.Set // after NAT
	groups  string      // the security groups of the attachment, if the key has one
	// A tier route can send the traffic through a next hop, such as a firewall. The guest's entrance then has
	// the name of that route in through, and the next hop's entrance has it in nextHopOf.
	through, nextHopOf string
}

// admission is all that decides which clients may send what: the gateway that they are behind, and the
// receiver's rules. Many entrances have the same admission, which is evaluated only once.
type admission struct {
	gateway *gateway
	family  traffic.Family
	acl     *compiledACL
}

// routedPart holds addresses of a tier that have the same class before a change, and the same class after it.
type routedPart struct {
	api.Endpoint
	space addrSpace
	acls  [2]*compiledACL // before and after; nil if the addresses do not exist
}

// listRoutedParts divides the tiers of two policies, either of which may be nil.
func listRoutedParts(before, after *Policy) (parts []routedPart) {
	for _, tier := range matchEndpoints(cmp.Or(before, &Policy{}).tiers, cmp.Or(after, &Policy{}).tiers) {
		for _, v := range tier.matchOwnClasses() {
			absent := &endpoint{dstAddrs: newHostSpace()}
			old := cmp.Or(v.before, absent)
			current := cmp.Or(v.after, absent)
			label := v.latest().label

			kept := current.dstAddrs.narrow(old.dstAddrs.addrs)
			removed := old.dstAddrs.narrow(iputil.Subtract(old.dstAddrs.addrs, current.dstAddrs.addrs))
			added := current.dstAddrs.narrow(iputil.Subtract(current.dstAddrs.addrs, old.dstAddrs.addrs))
			parts = append(parts,
				routedPart{label, kept, [2]*compiledACL{old.acl, current.acl}},
				routedPart{label, removed, [2]*compiledACL{old.acl, nil}},
				routedPart{label, added, [2]*compiledACL{nil, current.acl}})
		}
	}
	return parts
}

// listEntrances returns all ways from external networks to guests. version is 0 if p is the policy
// before the change, and 1 if it is the one after. p may be nil.
func (p *Policy) listEntrances(parts []routedPart, version int) map[entranceKey]entrance {
	if p == nil {
		return nil
	}

	entrances := map[entranceKey]entrance{}
	for _, g := range p.gateways {
		p.addRoutedEntrances(entrances, g, parts, version)
		p.addTargetEntrances(entrances, g)
	}

	// The next hop of a tier route is exposed too: it gets the packets for the routed tiers behind it.
	for _, t := range p.transits {
		f := iputil.FamilyOf(t.prefix.Addr())
		key := entranceKey{
			network:    p.public.Spec.Network,
			address:    t.prefix,
			resource:   p.public.Gateway.ID(),
			tier:       t.hop.Tier,
			attachment: t.hop.name,
		}
		entrances[key] = entrance{
			admission: admission{p.public, f, t.hop.class.acl},
			headers:   traffic.All().Only(f),
			groups:    t.hop.class.class,
			nextHopOf: t.route.name,
		}
	}
	return entrances
}

// addRoutedEntrances adds the entrances without NAT: those to the prefixes that a gateway routes.
func (p *Policy) addRoutedEntrances(entrances map[entranceKey]entrance, g *gateway, parts []routedPart, version int) {
	for _, prefix := range g.RoutedPrefixes() {
		f := iputil.FamilyOf(prefix.Addr())
		for i, part := range parts {
			if part.acls[version] == nil || !part.space.addrs.OverlapsPrefix(prefix) {
				continue
			}

			e := entrance{admission: admission{g, f, part.acls[version]}, headers: traffic.All().Only(f)}
			if route := p.findTierRoute(part.Name, f); route != nil && g == p.public {
				if len(route.hops) == 0 {
					continue // the route drops all packets
				}
				e.through = route.name
			}
			entrances[entranceKey{network: g.Spec.Network, address: prefix, resource: g.Gateway.ID(), tier: part.Name, part: i}] = e
		}
	}
}

// addTargetEntrances adds the entrances through floating IPs, load balancers and port forwards.
func (p *Policy) addTargetEntrances(entrances map[entranceKey]entrance, g *gateway) {
	for _, class := range expandTiers(p.tiers) {
		for _, t := range p.findTargets(class) {
			isDropped := t.through != nil && len(t.through.hops) == 0
			if !p.serves(g, t.address) || isDropped {
				continue
			}

			key := entranceKey{
				network:    g.Spec.Network,
				address:    iputil.HostPrefix(t.address),
				resource:   t.resource,
				tier:       t.tier,
				attachment: t.attachment,
				private:    t.private,
				offset:     t.offset,
			}

			e := entrance{admission: admission{g, iputil.FamilyOf(t.address), class.acl}, headers: t.headers, groups: class.class}
			if t.through != nil {
				e.through = t.through.name
			}
			if t.nextHopOf != nil {
				e.nextHopOf = t.nextHopOf.name
			}
			entrances[key] = e
		}
	}
}

// restrictExposure limits the exposure of a routed prefix to the addresses of the part.
func (part routedPart) restrictExposure(e *api.Exposure) {
	prefix := e.Packets.To
	e.Groups = part.Groups
	e.Packets.To = iputil.Intersect(prefix, part.space.addrs)

	// If the class has further addresses in the prefix, its name would claim too much, so list the destinations.
	if part.space.whole != nil && !iputil.Intersect(prefix, part.space.whole).Equal(e.Packets.To) {
		e.Destinations = new(part.space.describeSubset(e.Packets.To))
	}
}

// buildEndpoints returns the external sources, and a destination with the ACL. Both are nil for the zero value.
func (a admission) buildEndpoints() (from, to *endpoint) {
	if a.gateway == nil {
		return nil, nil
	}

	all := newExactSpace(iputil.SetOf(defaultPrefixes()))
	sources := newExactSpace(iputil.Intersect(a.gateway.remote, all.ofFamily(a.family)))
	if a.gateway.Spec.Type == model.GatewayPublic { // descriptions need not exclude the VPC's own addresses
		sources.prefixes = all.prefixes
		// A prefix in a description must not grow over blocked addresses, or a plan would seem to open them.
		sources.unusable = iputil.Subtract(all.addrs, iputil.Union(sources.addrs, iputil.SetOf(a.gateway.Network.BlockedPrefixes)))
	}
	return &endpoint{srcAddrs: sources}, &endpoint{acl: a.acl, dstAddrs: all}
}

// Exposure returns all traffic from external networks that reaches guests. It fails like DiffExposure.
func (p *Policy) Exposure(ctx context.Context) ([]api.Exposure, error) {
	d, err := DiffExposure(ctx, nil, p)
	if err != nil {
		return nil, err
	}
	return d.Opens, nil
}

// DiffExposure returns the exposure that a change adds and removes. Either policy may be nil.
// Traffic that moves to another attachment or target port, or that no longer passes a next hop, is in both lists.
// It may return ErrExposureTooLarge or resultsize.ErrTooLarge.
func DiffExposure(ctx context.Context, before, after *Policy) (api.ExposureDifference, error) {
	d := &exposureDiffer{
		flows: map[[2]admission][]flow[change]{},
		parts: listRoutedParts(before, after),
		meter: worklimit.MeterOf(ctx),
	}

	old := before.listEntrances(d.parts, 0)
	current := after.listEntrances(d.parts, 1)
	keys := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(current))
	slices.SortFunc(keys, compareEntrances)

	for _, key := range slices.Compact(keys) {
		if err := ctx.Err(); err != nil {
			return api.ExposureDifference{}, err
		}

		earlierOpens := len(d.result.Opens)
		earlierCloses := len(d.result.Closes)
		d.diffEntrance(key, old[key], current[key])

		if d.examined > maxExposureFlows {
			return api.ExposureDifference{}, ErrExposureTooLarge
		}
		added := slices.Concat(d.result.Opens[earlierOpens:], d.result.Closes[earlierCloses:])
		if err := resultsize.Add(ctx, added...); err != nil {
			return api.ExposureDifference{}, err
		}
	}
	if err := ctx.Err(); err != nil { // the work limit may have cut the last step short
		return api.ExposureDifference{}, err
	}

	// A new DNS resolver takes a few addresses that nobody else uses. That is not worth reporting.
	d.result.Closes = slices.DeleteFunc(d.result.Closes, func(e api.Exposure) bool { return isTakenByResolver(e.Packets, before, after) })
	return d.result, nil
}

// exposureDiffer holds the state of one call to DiffExposure.
type exposureDiffer struct {
	flows    map[[2]admission][]flow[change] // results of ensureFlows, by the old and the new admission
	parts    []routedPart
	meter    *worklimit.Meter
	examined int // the flows so far; limited by maxExposureFlows
	result   api.ExposureDifference
}

// diffEntrance adds the changes between two versions of an entrance. A version that does not exist is zero.
func (d *exposureDiffer) diffEntrance(key entranceKey, before, after entrance) {
	// The headers that the entrance has in both policies change only if the rules or the clients do.
	kept := before.headers.Intersect(after.headers)
	losesNextHop := before.through != "" && after.through == ""
	if losesNextHop {
		kept = traffic.Set{} // the next hop may have blocked any of the traffic
	}
	d.addChanges(key, before, after, kept)

	// The other headers are compared with no entrance at all.
	d.addChanges(key, before, entrance{}, before.headers.Minus(kept))
	d.addChanges(key, entrance{}, after, after.headers.Minus(kept))
}

// ensureFlows returns the flows that open or close between two admissions, computing them on first use.
func (d *exposureDiffer) ensureFlows(before, after admission) []flow[change] {
	key := [2]admission{before, after}
	if flows, ok := d.flows[key]; ok {
		return flows
	}

	var from, to endpointVersions
	from.before, to.before = before.buildEndpoints()
	from.after, to.after = after.buildEndpoints()
	if hasSameFilters(&from, &to, d.meter) {
		d.flows[key] = nil
		return nil
	}

	flows := newDiffer(d.meter).buildProduct(&from, &to).listFlows(func(c change) bool { return c.opens || c.closes })

	// In a flow, nil sources mean all clients. Fill those in. Reports list them only for a private gateway.
	all := &addrSubset{set: from.srcAddrs().addrs}
	if cmp.Or(after.gateway, before.gateway).Spec.Type == model.GatewayPrivate {
		all.description.In = all.set.Prefixes()
	}
	for i := range flows {
		flows[i].from = cmp.Or(flows[i].from, all)
	}

	d.flows[key] = flows
	return flows
}

// addChanges adds the exposure that opens or closes between two versions of an entrance, for some headers.
func (d *exposureDiffer) addChanges(key entranceKey, before, after entrance, headers traffic.Set) {
	if headers.Empty() {
		return
	}
	for _, f := range d.ensureFlows(before.admission, after.admission) {
		if !d.meter.Spend(flowSteps) {
			return
		}
		d.examined++

		f.traffic = f.traffic.Intersect(headers)
		if f.traffic.Empty() {
			continue
		}

		e := key.describeFlow(f)
		to := &endpoint{acl: after.acl}
		e.Rule, e.GroupRule = splitDecisions(to.describeDecision(f.value.ingress, model.Ingress))

		// The traffic is described for the policy that allows it.
		open := before
		list := &d.result.Closes
		if f.value.opens {
			open = after
			list = &d.result.Opens
		}
		e.Groups = open.groups
		e.Through = open.through
		e.NextHopOf = open.nextHopOf
		if isRoutedTier := key.attachment == ""; isRoutedTier {
			d.parts[key.part].restrictExposure(&e)
		}
		*list = append(*list, e)
	}
}

func (k entranceKey) describeFlow(f flow[change]) api.Exposure {
	public := shiftPorts(f.traffic, -k.offset)
	possible := traffic.All().Only(iputil.FamilyOf(k.address.Addr()))
	address := api.Addresses{In: []netip.Prefix{k.address}}

	e := api.Exposure{
		VPC:           k.resource.VPC,
		Network:       k.network,
		Address:       address.String(),
		Traffic:       public.Describe(possible),
		Kind:          k.resource.Kind,
		Name:          k.resource.Name,
		Tier:          k.tier,
		Attachment:    k.attachment,
		TargetAddress: k.private,
		TargetTraffic: f.traffic.Describe(possible),
		Replies:       f.value.replies,
		Packets:       api.PacketSet{Traffic: public, From: f.from.set, To: iputil.SetOf(address.In)},
	}

	e.Protocols.Set = public
	e.TargetProtocols.Set = f.traffic
	if len(f.from.description.In) > 0 {
		e.Sources = f.from.apiAddresses()
	}
	return e
}
