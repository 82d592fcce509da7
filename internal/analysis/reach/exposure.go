package reach

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// maxExposureFlows limits the flows that are examined for one VPC, summed over its entrances.
const maxExposureFlows = 1 << 19

// ErrExposureTooLarge means that listing the exposure would take too much time and memory.
var ErrExposureTooLarge = errors.New("the exposure is too large to list: too many combinations of public ports, backends and rules")

// entranceKey identifies a way from an external network to guests, across policies.
type entranceKey struct {
	network          string
	address          netip.Prefix
	resource         model.ID
	tier, attachment string
	private          netip.Addr
	offset           int // target port minus public port
}

func compareEntrances(a, b entranceKey) int {
	return cmp.Or(cmp.Compare(a.network, b.network), netipx.ComparePrefix(a.address, b.address), model.CompareIDs(a.resource, b.resource),
		cmp.Compare(b.offset, a.offset), cmp.Compare(a.attachment, b.attachment), cmp.Compare(a.tier, b.tier), a.private.Compare(b.private))
}

// entrance is the traffic that arrives at a tier's ACL on one way. The zero value has none.
type entrance struct {
	admission
	headers traffic.Set // after NAT
}

// admission determines the allowed sources of each header. Many entrances share one.
type admission struct {
	gateway *gateway
	family  traffic.Family
	acl     *compiledACL
}

// listEntrances returns all ways from external networks to guests. p may be nil.
func (p *Policy) listEntrances() map[entranceKey]entrance {
	if p == nil {
		return nil
	}
	entrances := map[entranceKey]entrance{}
	for _, g := range p.gateways {
		routed := g.RoutedPrefixes()
		for _, tier := range p.tiers {
			for _, prefix := range routed {
				if f := familyOf(prefix.Addr()); tier.dstAddrs.addrs.OverlapsPrefix(prefix) {
					key := entranceKey{network: g.Spec.Network, address: prefix, resource: g.Gateway.ID(), tier: tier.Name}
					entrances[key] = entrance{admission{g, f, tier.acl}, traffic.All().Only(f)}
				}
			}
			for _, t := range p.findTargets(tier) {
				if p.serves(g, t.address) {
					key := entranceKey{g.Spec.Network, netip.PrefixFrom(t.address, t.address.BitLen()), t.resource,
						t.tier, t.attachment, t.private, t.offset}
					entrances[key] = entrance{admission{g, familyOf(t.address), tier.acl}, t.headers}
				}
			}
		}
	}
	return entrances
}

// buildEndpoints returns the external sources, and a destination with the ACL. Both are nil for the zero value.
func (a admission) buildEndpoints() (from, to *endpoint) {
	if a.gateway == nil {
		return nil, nil
	}
	all := newExactSpace(mustPrefixSet(defaultPrefixes()))
	sources := newExactSpace(intersectAddrs(a.gateway.remote, all.ofFamily(a.family)))
	if a.gateway.Spec.Type == model.GatewayPublic { // descriptions need not exclude the VPC's own addresses
		sources.prefixes, sources.unusable = all.prefixes, subtractAddrs(all.addrs, sources.addrs)
	}
	return &endpoint{srcAddrs: sources}, &endpoint{acl: a.acl, dstAddrs: all}
}

// Exposure returns all traffic from external networks that reaches guests, or ErrExposureTooLarge.
func (p *Policy) Exposure() ([]api.Exposure, error) {
	d, err := DiffExposure(nil, p)
	return d.Opens, err
}

// DiffExposure returns the exposure that a change adds and removes, or ErrExposureTooLarge. Either
// policy may be nil. Traffic that moves to another attachment or target port is in both lists.
func DiffExposure(before, after *Policy) (api.ExposureDifference, error) {
	d := &exposureDiffer{flows: map[[2]admission][]flow[change]{}}
	old, current := before.listEntrances(), after.listEntrances()
	keys := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(current))
	slices.SortFunc(keys, compareEntrances)
	for _, key := range slices.Compact(keys) {
		a, b := old[key], current[key]
		d.addChanges(key, a.admission, b.admission, a.headers.Intersect(b.headers))
		d.addChanges(key, a.admission, admission{}, a.headers.Minus(b.headers))
		d.addChanges(key, admission{}, b.admission, b.headers.Minus(a.headers))
		if d.examined > maxExposureFlows {
			return api.ExposureDifference{}, ErrExposureTooLarge
		}
	}
	return d.result, nil
}

// exposureDiffer holds the state of one call to DiffExposure.
type exposureDiffer struct {
	flows    map[[2]admission][]flow[change]
	examined int
	result   api.ExposureDifference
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
	flows := newDiffer().buildProduct(&from, &to).listFlows(func(c change) bool { return c.opens || c.closes })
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

func (d *exposureDiffer) addChanges(key entranceKey, before, after admission, headers traffic.Set) {
	if headers.Empty() {
		return
	}
	for _, f := range d.ensureFlows(before, after) {
		d.examined++
		if f.traffic = f.traffic.Intersect(headers); f.traffic.Empty() {
			continue
		}
		e := key.describeFlow(f)
		if f.value.ingress != noRule {
			e.Rule = after.acl.describeRule(f.value.ingress, model.Ingress)
		}
		if f.value.opens {
			d.result.Opens = append(d.result.Opens, e)
		} else {
			d.result.Closes = append(d.result.Closes, e)
		}
	}
}

func (k entranceKey) describeFlow(f flow[change]) api.Exposure {
	public, possible := shiftPorts(f.traffic, -k.offset), traffic.All().Only(familyOf(k.address.Addr()))
	address := api.Addresses{In: []netip.Prefix{k.address}}
	e := api.Exposure{
		VPC: k.resource.VPC, Network: k.network, Address: address.String(), Traffic: public.Describe(possible),
		Kind: k.resource.Kind, Name: k.resource.Name,
		Tier: k.tier, Attachment: k.attachment, TargetAddress: k.private, TargetTraffic: f.traffic.Describe(possible),
		Replies: f.value.replies, Packets: api.PacketSet{Traffic: public, From: f.from.set, To: mustPrefixSet(address.In)},
	}
	if len(f.from.description.In) > 0 {
		e.Sources = f.from.apiAddresses()
	}
	return e
}
