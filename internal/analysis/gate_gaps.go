package analysis

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The recorded connections cannot show what a change does to three kinds of traffic:
//
//   - that between the guests of a tier with the gap "in-tier", which no agent records;
//   - that of a stateless tier, which is recorded only if its other end is in a stateful tier;
//   - that through a guest such as a firewall, because no spec says whether that guest forwards, translates or answers it.
//
// This gate does not look for the ways in which such traffic can break. It lists the edits that cannot touch the
// traffic, and refuses all others. So a new kind or field is refused until somebody adds it to one of the lists.

// fieldsByKind lists fields of specs, by their names in JSON.
type fieldsByKind map[model.Kind][]string

// inertFields decide nothing about a packet.
var inertFields = fieldsByKind{
	model.KindVPC:             {"offering", "logDenied", "logConnections", "deletionProtection"},
	model.KindVPCOffering:     {"capabilities", "limits"},
	model.KindExpectation:     {"from", "to", "traffic", "expect"},
	model.KindExternalNetwork: {"pools", "vpcs"},
	model.KindTier:            {"reserved"},
	model.KindAttachment:      {"hostname"},
}

// routerFields affect only packets that pass the router. The VPC's MTU is not among them. Neither is any
// security group or service, because the first of those makes the tiers track the connections between neighbors.
var routerFields = fieldsByKind{
	model.KindVPC:          {"cidrs", "distributedRouting", "chassis", "dns"},
	model.KindACL:          {"rules", "defaults", "stateless"},
	model.KindAddressGroup: {"cidrs"},
	model.KindRoute:        {"destination", "tiers", "nextHops", "blackhole"},
	model.KindPeering:      {"peer", "cidrs", "acceptCIDRs"},
	model.KindGateway:      {"network", "type", "addresses", "mac", "snat", "routedTiers", "routes", "chassis"},
	model.KindFloatingIP:   {"address", "attachment", "virtualIP", "targetAddress", "distributed", "mac", "gateway", "network"},
	model.KindExternalNetwork: {"mode", "physicalNetwork", "vlan", "mtu", "cidrs", "gatewayAddresses", "dnsServers", "chassis",
		"routablePrefixes", "blockedPrefixes", "distributedFloatingIPs"},
}

// tierFields affect the switch of only the tier that the resource is in.
var tierFields = fieldsByKind{
	model.KindTier:      {"cidrs", "gatewayAddresses", "acl", "dhcp"},
	model.KindVirtualIP: {"tier", "addresses", "attachments"},
	model.KindAttachment: {"tier", "addresses", "ipFamilies", "mac", "interfaceID", "chassis", "migratingTo", "portSecurity",
		"allowedAddresses", "securityGroups", "bandwidth", "enabled", "suspended", "plug"},
}

// gap is traffic that the recorded connections cannot vouch for.
type gap struct {
	tiers   []string
	traffic string // describes the traffic, with a %s for the tiers
	// isSparedBy reports whether an edit cannot touch the traffic of the tiers.
	isSparedBy func(e edit, tiers []string) bool
}

// CheckGaps returns an error for each part of a change that may break traffic which the recording cannot vouch for.
func CheckGaps(ctx context.Context, c Change, recorded *api.ConnectionList) diag.Diagnostics {
	stateless := c.selectTiersWithGuests(recorded.Coverage, api.GapStateless, 1)
	gaps := []gap{
		{stateless, "the unrecorded traffic of stateless tiers (%s)", c.sparesRoutedTraffic},
		{c.listTiersBehindNextHops(recorded), "the traffic that tiers (%s) exchange through a next hop", c.sparesRoutedTraffic},
		{c.selectTiersWithGuests(recorded.Coverage, api.GapInTier, 2), "the unrecorded traffic inside tiers (%s)", c.sparesNeighbors},
	}
	gaps = slices.DeleteFunc(gaps, func(g gap) bool { return len(g.tiers) == 0 })
	recordedGuests := listRecordedGuests(recorded)

	var found diag.Diagnostics
	for _, e := range c.addBackendEdits(c.listEdits()) {
		if i := slices.IndexFunc(gaps, func(g gap) bool { return !g.isSparedBy(e, g.tiers) }); i >= 0 {
			found = append(found, c.refuseEdit(e, fmt.Sprintf(gaps[i].traffic, diag.Abbreviate(gaps[i].tiers))))
		} else if traffic := c.describeRewiredTraffic(e, recordedGuests); traffic != "" {
			found = append(found, c.refuseEdit(e, traffic))
		}
	}
	if len(found) == 0 && len(stateless) > 0 {
		found = c.checkStatelessRules(ctx, stateless)
	}

	if more := len(found) - maxConnectionErrors; more > 0 {
		last := c.reportUnverified(nil, "", fmt.Sprintf("there are %d more such problems", more))
		return append(found[:maxConnectionErrors], last)
	}
	return found
}

// selectTiersWithGuests returns the tiers that have a gap, and at least the given number of enabled guests before the change.
func (c Change) selectTiersWithGuests(coverage api.Coverage, reason api.GapReason, minimum int) []string {
	i := slices.IndexFunc(coverage.Gaps, func(g api.Gap) bool { return g.Reason == reason })
	if i < 0 {
		return nil
	}

	// An attachment that another writer adds meanwhile has no connections yet, so it need not conflict.
	guests := map[string]int{} // by tier
	for _, r := range model.List(model.WithoutPreconditions(c.Before), c.VPC, model.KindAttachment) {
		if spec := attachmentSpec(r); spec.IsEnabled() {
			guests[spec.Tier]++
		}
	}
	return slices.DeleteFunc(slices.Clone(coverage.Gaps[i].Names), func(tier string) bool { return guests[tier] < minimum })
}

// listTiersBehindNextHops returns the tiers that a tier route gives a next hop, before or after the change.
// A guest can also choose a next hop itself, which only its recorded connections show.
func (c Change) listTiersBehindNextHops(recorded *api.ConnectionList) (tiers []string) {
	for _, r := range slices.Concat(model.List(c.Before, c.VPC, model.KindRoute), model.List(c.After, c.VPC, model.KindRoute)) {
		if spec := r.Spec.(*model.RouteSpec); !spec.Blackhole {
			tiers = append(tiers, spec.Tiers...)
		}
	}
	for _, connection := range recorded.Items {
		if connection.NextHop.Attachment != "" && connection.State != api.ConnectionFailed {
			tiers = append(tiers, cmp.Or(connection.Client.Tier, connection.Server.Tier, connection.NextHop.Tier))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(tiers)))
}

// edit is the change of one resource.
type edit struct {
	id            model.ID
	before, after *model.Resource // nil if the resource is created or deleted
	fields        []string        // those that differ, except for inertFields
}

func (e edit) isUpdate() bool { return e.before != nil && e.after != nil }

// without returns the edit as if some fields had stayed the same.
func (e edit) without(fields ...string) edit {
	e.fields = slices.DeleteFunc(slices.Clone(e.fields), func(name string) bool { return slices.Contains(fields, name) })
	return e
}

func (e edit) changesOnly(fields ...string) bool {
	return !slices.ContainsFunc(e.fields, func(name string) bool { return !slices.Contains(fields, name) })
}

// isListedIn reports whether a list has the kind of the resource, and all of its changed fields.
func (e edit) isListedIn(list fieldsByKind) bool {
	fields, hasKind := list[e.id.Kind]
	return hasKind && e.changesOnly(fields...)
}

// isInTiers reports whether a resource with tierFields is in one of the tiers, before or after the change.
func (e edit) isInTiers(tiers []string) bool {
	isTier := func(id model.ID) bool { return id.Kind == model.KindTier && slices.Contains(tiers, id.Name) }
	refersToTier := func(r *model.Resource) bool {
		return r != nil && slices.ContainsFunc(r.Refs(), func(ref model.Ref) bool { return isTier(ref.To) })
	}
	return isTier(e.id) || refersToTier(e.before) || refersToTier(e.after)
}

// listEdits returns the edits that concern more than metadata and inertFields.
func (c Change) listEdits() (edits []edit) {
	for _, id := range c.Changed {
		if !c.changesSpec(id) {
			continue
		}

		e := edit{id: id, before: c.Before.Get(id), after: c.After.Get(id)}
		e.fields = listChangedFields(e.before, e.after)
		if !e.isListedIn(inertFields) {
			edits = append(edits, e.without(inertFields[id.Kind]...))
		}
	}
	return edits
}

// addBackendEdits adds an edit for each load balancer whose backends change through the edit of an attachment,
// for example because the guest joins a backend group.
func (c Change) addBackendEdits(edits []edit) []edit {
	if !slices.ContainsFunc(edits, func(e edit) bool { return e.id.Kind == model.KindAttachment }) {
		return edits
	}

	for _, r := range model.List(c.Before, c.VPC, model.KindLoadBalancer) {
		if c.changesSpec(r.ID()) { // it has an edit of its own
			continue
		}
		if e := (edit{id: r.ID(), before: r, after: c.After.Get(r.ID()), fields: []string{"backends"}}); len(c.listAffectedBackends(e)) > 0 {
			edits = append(edits, e)
		}
	}
	return edits
}

// listChangedFields returns the sorted fields in which the specs of two resources differ. Either resource may be nil.
func listChangedFields(before, after *model.Resource) []string {
	encode := func(r *model.Resource) (fields map[string]json.RawMessage) {
		if r != nil {
			text, _ := json.Marshal(r.Spec) // each stored spec has been encoded before
			_ = json.Unmarshal(text, &fields)
		}
		return fields
	}
	old := encode(before)
	current := encode(after)

	names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(current))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return bytes.Equal(old[name], current[name]) })
}

// sparesNeighbors reports whether an edit cannot touch the packets that the guests of a tier send directly to each other.
func (c Change) sparesNeighbors(e edit, tiers []string) bool {
	switch {
	case c.isInPeer(e.id), e.isListedIn(routerFields):
		return true
	case !e.isListedIn(tierFields):
		return false
	case !e.isInTiers(tiers):
		return true
	case e.id.Kind == model.KindTier:
		return e.isUpdate() && e.changesOnly("acl")
	}
	return e.id.Kind == model.KindAttachment && c.isNewGuest(e)
}

// sparesRoutedTraffic reports whether an edit leaves the packets of some tiers on their paths. Rules may change:
// checkStatelessRules judges those of stateless tiers, and PredictDenials those on both sides of a next hop.
func (c Change) sparesRoutedTraffic(e edit, tiers []string) bool {
	if c.isInPeer(e.id) {
		return false
	}

	switch e.id.Kind {
	case model.KindACL:
		return e.changesOnly("rules", "defaults", "stateless") && c.keepsTracking(tiers)
	case model.KindAddressGroup:
		return e.changesOnly("cidrs")
	case model.KindSecurityGroup: // the first group turns on source validation
		return e.changesOnly("rules", "defaults") && model.HasSecurityGroups(c.Before, c.VPC)
	case model.KindLoadBalancer:
		return e.isUpdate() && e.changesOnly("backends", "backendGroup") &&
			!slices.ContainsFunc(c.listAffectedBackends(e), func(b model.Backend) bool { return slices.Contains(tiers, b.Attachment.Tier) })
	case model.KindTier:
		return e.isListedIn(tierFields) && c.sparesRoutesOfTiers(e, tiers)
	case model.KindAttachment:
		return e.isListedIn(tierFields) && c.sparesGuestsOfTiers(e, tiers)
	}
	return false
}

// sparesRoutesOfTiers is sparesRoutedTraffic for the edit of a tier.
func (c Change) sparesRoutesOfTiers(e edit, tiers []string) bool {
	switch {
	case e.before == nil:
		// The new tier could take addresses away from the hosts behind a next hop.
		cidrs := e.after.Spec.(*model.TierSpec).CIDRs
		return !c.hasExtraSource(func(p netip.Prefix) bool { return slices.ContainsFunc(cidrs, p.Overlaps) })
	case e.isInTiers(tiers):
		return e.isUpdate() && e.changesOnly("acl") && c.keepsTracking(tiers)
	}
	return e.isUpdate() && e.changesOnly("acl", "dhcp")
}

// sparesGuestsOfTiers is sparesRoutedTraffic for the edit of an attachment.
func (c Change) sparesGuestsOfTiers(e edit, tiers []string) bool {
	switch {
	case e.isUpdate() && e.changesOnly("securityGroups"):
		return true
	case e.isInTiers(tiers):
		return c.isNewGuest(e)
	}
	// A guest of another tier records its connections, but may also forward those of others.
	return len(listExtraSources(e.before)) == 0 && len(listExtraSources(e.after)) == 0
}

// isNewGuest reports whether an attachment has passed no traffic so far, and takes no address away from another guest.
func (c Change) isNewGuest(e edit) bool {
	wasEnabled := e.before != nil && attachmentSpec(e.before).IsEnabled()
	switch {
	case wasEnabled || len(listExtraSources(e.after)) > 0:
		return false
	case e.after == nil:
		return true
	}

	// A prefix in allowedAddresses sets addresses aside only if it is smaller than their subnet.
	spec := attachmentSpec(e.after)
	tier := c.After.Get(model.ID{Kind: model.KindTier, VPC: c.VPC, Name: spec.Tier}).Spec.(*model.TierSpec)
	return !c.hasExtraSource(func(p netip.Prefix) bool {
		isSetAside := slices.ContainsFunc(tier.CIDRs, func(subnet netip.Prefix) bool { return subnet.Overlaps(p) && subnet.Bits() < p.Bits() })
		return isSetAside && slices.ContainsFunc(spec.Addresses, p.Contains)
	})
}

// hasExtraSource reports whether a guest can use a matching prefix before the change, besides its own addresses.
func (c Change) hasExtraSource(matches func(netip.Prefix) bool) bool {
	return slices.ContainsFunc(c.Before.Referrers(model.VPCID(c.VPC), model.IndexExtraSources), func(r *model.Resource) bool {
		return slices.ContainsFunc(listExtraSources(r), matches)
	})
}

// keepsTracking reports whether none of the tiers becomes stateful or stateless. A stateful tier would drop
// the connections of which it sees only one direction.
func (c Change) keepsTracking(tiers []string) bool {
	return !slices.ContainsFunc(tiers, func(name string) bool {
		id := model.ID{Kind: model.KindTier, VPC: c.VPC, Name: name}
		before := c.Before.Get(id)
		after := c.After.Get(id)
		return before != nil && after != nil && isStateless(c.Before, before) != isStateless(c.After, after)
	})
}

func isStateless(v model.View, tier *model.Resource) bool {
	acl := model.ACLOf(v, tier)
	return acl != nil && acl.Stateless
}

// listAffectedBackends returns all backends of a load balancer, before and after its update, unless they stay the same.
// One backend more or less can move the connections of every other.
func (c Change) listAffectedBackends(e edit) []model.Backend {
	before := model.ServiceOf(c.Before, e.before).EnabledBackends()
	after := model.ServiceOf(c.After, e.after).EnabledBackends()
	if slices.EqualFunc(before, after, func(a, b model.Backend) bool { return a.Address == b.Address }) {
		return nil
	}
	return slices.Concat(before, after)
}

// checkStatelessRules returns an error for the traffic of stateless tiers that a change closes, unless its other end records it.
//
// Replies need no check of their own. A stateless ACL treats a reply like any other packet, so a rule that denies
// more replies also closes some traffic in that direction.
func (c Change) checkStatelessRules(ctx context.Context, tiers []string) (found diag.Diagnostics) {
	diff, skipped := DiffReach(ctx, c)
	if skipped != "" {
		return diag.Diagnostics{c.reportUnverified(nil, "", skipped)}
	}
	if diff == nil {
		return nil
	}

	isInGap := func(e api.Endpoint) bool { return e.Kind == api.EndpointTier && slices.Contains(tiers, e.Name) }
	isRecording := func(e api.Endpoint) bool { return e.Kind == api.EndpointTier && !isInGap(e) }
	for _, closed := range diff.Closes {
		ends := []api.Endpoint{closed.FromEndpoint, closed.ToEndpoint}
		if slices.ContainsFunc(ends, isInGap) && !slices.ContainsFunc(ends, isRecording) {
			cause, field := findRule(c.After, c.VPC, closed.By)
			problem := fmt.Sprintf("it closes %s, and a stateless tier does not record that traffic", closed.Summary())
			found = append(found, c.reportUnverified(cause, field, problem))
		}
	}
	return found
}

func (c Change) refuseEdit(e edit, traffic string) diag.Diagnostic {
	effect := " can affect " + traffic
	switch {
	case c.isInPeer(e.id): // the caller may not be allowed to view the resource
		return c.reportUnverified(nil, "", "the change of the peer "+e.id.Scope()+effect)
	case e.after == nil:
		return c.reportUnverified(model.Placeholder(e.id), "", "deleting this resource"+effect)
	case e.before == nil:
		return c.reportUnverified(e.after, "", "creating this resource"+effect)
	case len(e.fields) == 0:
		return c.reportUnverified(e.after, "", "changing this resource"+effect)
	}
	return c.reportUnverified(e.after, "", "changing "+diag.Abbreviate(e.fields)+effect)
}

// reportUnverified returns an error about a resource, or about the VPC if the resource is nil.
func (c Change) reportUnverified(r *model.Resource, field, problem string) diag.Diagnostic {
	subject := cmp.Or(r, model.Placeholder(model.VPCID(c.VPC)))
	return subject.FieldError(field, cannotVerifyConnections+problem, "review the plan, and apply this part without --keep-connections")
}
