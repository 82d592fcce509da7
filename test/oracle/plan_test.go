package oracle_test

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// edit is a change of the first VPC of a scenario, or of its peer.
type edit struct {
	t             *testing.T
	topic         string
	before, after *fixture
	change        analysis.Change
	packets       []oracle.Packet
}

// forEachEdit runs a check on one edit per topic of each random scenario.
func forEachEdit(t *testing.T, full, long int, check func(*edit)) {
	for i := range countScenarios(full, long) {
		s := oracle.Generate(testflag.Seed() + uint64(i))
		graph := loadGraph(t, s)
		for _, topic := range s.ListTopics() {
			t.Run(s.VPCs[0]+"/"+topic, func(t *testing.T) {
				before := newFixture(t, s, graph, s.VPCs[0])
				if edited := s.Edit(before.rand, topic); edited != nil {
					e := newEdit(topic, before, newFixture(t, edited, loadGraph(t, edited), s.VPCs[0]))
					e.packets = slices.Concat(e.before.drawPackets(100), e.after.drawPackets(100))
					check(e)
				}
			})
		}
	}
}

func newEdit(topic string, before, after *fixture) *edit {
	e := &edit{t: before.t, topic: topic, before: before, after: after}
	e.change = analysis.Change{VPC: before.actual.Name, Before: before.graph, After: after.graph}
	for _, r := range model.SortUnique(slices.Concat(before.graph.All(), after.graph.All())) {
		if !model.Equal(before.graph.Get(r.ID()), after.graph.Get(r.ID())) {
			e.change.Changed = append(e.change.Changed, r.ID())
		}
	}
	return e
}

func (e *edit) failf(p oracle.Packet, format string, args ...any) {
	e.t.Helper()
	e.saveCase(p)
	e.t.Fatalf("%s: %s\nchanged: %v\nbefore:\n%safter:\n%s", p, fmt.Sprintf(format, args...), e.change.Changed,
		formatAnswer(e.before.assumed.Ask(p)), formatAnswer(e.after.assumed.Ask(p)))
}

// The plan of an edit must be the difference between the traffic of its two states.
func TestPlanAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachEdit(t, 8, 100, func(e *edit) {
		diff := e.diffReach()
		for _, p := range e.packets {
			e.checkFloatingIPChanges(diff, p, seen)
			if seen.isExempt("a packet is compared with the plan", e.exemptInexactPacket(p)...) {
				continue
			}
			e.checkRuleChanges(diff, p, seen)
			e.checkGatewayChanges(diff, p, seen)
			e.checkExposureChanges(diff.Exposure, p, seen)
		}
		e.checkLines(diff, seen)
		e.checkExpectationGate(seen)
	})
	seen.require(t, "opens through a new gateway", "line with a group", "opens", "closes", "replies change", "opens through a gateway", "violates an expectation",
		"exposes: direct", "exposes: next hop", "hides: behind a next hop", "opens without a tier route", "opens to the next hop of a tier route",
		demandFloatingOpens)
}

func (e *edit) diffReach() *api.Difference {
	diff, skipped := analysis.DiffReach(e.t.Context(), e.change)
	require.Empty(e.t, skipped)
	return cmp.Or(diff, &api.Difference{})
}

// exemptInexactPacket returns the exemptions for a packet of which a plan need not show the exact change.
func (e *edit) exemptInexactPacket(p oracle.Packet) []exemption {
	return []exemption{
		// The plan is the difference of two results that need not be exact.
		exempt("a result may overstate an address", e.mayOverstate(p.Src) || e.mayOverstate(p.Dst)),
		// See TestPlanShowsAllTrafficOfAFirstGuest.
		exempt("an address is compared with its class", e.isComparedByClass(p.Src) || e.isComparedByClass(p.Dst)),
	}
}

func (e *edit) mayOverstate(a netip.Addr) bool {
	return e.before.mayOverstate(a) || e.after.mayOverstate(a)
}

// isComparedByClass reports whether a plan compares an address with other guests, and not with what the address
// could do before. That is so for a deleted member, the new addresses of a member, and the first guest of a tier without groups.
func (e *edit) isComparedByClass(a netip.Addr) bool {
	before := e.before.actual
	after := e.after.actual
	for _, g := range slices.Concat(before.Guests, after.Guests) {
		isCreated := before.Guest(g.Name) == nil
		isDeleted := after.Guest(g.Name) == nil
		isNewAddress := !isDeleted && (isCreated || !slices.Contains(before.Guest(g.Name).Addresses, a))
		if len(g.Groups) > 0 && (isNewAddress || isDeleted) && slices.Contains(g.Addresses, a) {
			return true
		}

		isSibling := func(other *oracle.Guest) bool { return classOf(other) == classOf(g) }
		isFirstUnfiltered := len(g.Groups) == 0 && (isCreated || !before.Guest(g.Name).Enabled) && !slices.ContainsFunc(before.Guests, isSibling)
		if isFirstUnfiltered && after.FindTier(a) == g.Tier && model.HasSecurityGroups(e.after.graph, after.Name) {
			return true
		}
	}
	return false
}

// dropGroups returns the pair of whole tiers that contains a pair of classes.
func (p pair) dropGroups() pair {
	p.from.Groups = ""
	p.to.Groups = ""
	return p
}

// mergeClasses returns whether a packet passes between any classes of each pair of tiers.
func mergeClasses(pairs map[pair]oracle.Bound) map[pair]oracle.Bound {
	merged := map[pair]oracle.Bound{}
	for endpoints, b := range pairs {
		merged[endpoints.dropGroups()] = merged[endpoints.dropGroups()].Or(b)
	}
	return merged
}

// findChanges returns the changes that contain a packet between two endpoints.
func findChanges(changes []api.ReachChange, matches func(pair) bool, p oracle.Packet) (found []api.ReachChange) {
	for _, c := range changes {
		if matches(pair{c.FromEndpoint, c.ToEndpoint}) && containsPacket(c.Packets, p.Src, p.Dst, p.Header) {
			found = append(found, c)
		}
	}
	return found
}

// withoutVia returns the changes that rules cause, and not gateways or NAT.
func withoutVia(changes []api.ReachChange) []api.ReachChange {
	return slices.DeleteFunc(slices.Clone(changes), func(c api.ReachChange) bool { return c.Via != "" })
}

func (p pair) hasPeer() bool { return p.from.Kind == api.EndpointPeer || p.to.Kind == api.EndpointPeer }

func (p pair) equals(other pair) bool { return p == other }

func (p pair) hasSameTiers(other pair) bool { return p.dropGroups() == other.dropGroups() }

// checkRuleChanges compares the plan with the difference of what reach must list in both states.
func (e *edit) checkRuleChanges(diff *api.Difference, p oracle.Packet, seen coverage) {
	if e.before.actual.IsFrontend(p.Dst) || e.after.actual.IsFrontend(p.Dst) {
		return // the checks of floating IPs and exposure apply instead
	}
	before := e.before.predictPairs(api.EndpointTier, p)
	after := e.after.predictPairs(api.EndpointTier, p)
	beforeByTier := mergeClasses(before)
	afterByTier := mergeClasses(after)
	opens := withoutVia(diff.Opens)
	closes := withoutVia(diff.Closes)

	for endpoints, now := range after {
		listed := findChanges(opens, endpoints.equals, p)
		isNew := now.Certainly && !beforeByTier[endpoints.dropGroups()].Possibly
		invents := before[endpoints].Certainly && seen.violates("open traffic is not listed as opened", len(listed) == 0,
			append(e.exemptUnchanged(endpoints, p), exempt("the last group goes", e.losesItsCheck(p.Src) || e.losesItsCheck(p.Dst)))...)
		switch {
		case isNew && seen.violates("opened traffic is listed", len(listed) > 0, e.exemptUncompared(endpoints, p, before)...):
			e.failf(p, "%v opens, but the plan is\n%s", endpoints, diff)
		case invents || len(listed) > 0 && !now.Possibly:
			e.failf(p, "%v does not open, but the plan has %s", endpoints, listed)
		case len(listed) > 0:
			seen["opens"]++
			if e.after.isNextHopFor(endpoints, p) {
				seen["opens to the next hop of a tier route"]++
			}
			isOutside := func(e api.Endpoint) bool { return e.Kind != api.EndpointTier }
			require.Equal(e.t, isOutside(endpoints.from) || isOutside(endpoints.to), listed[0].Outside, listed[0])
		}
		if now.Certainly && before[endpoints].Certainly {
			e.checkReplyChange(diff, endpoints, p, seen)
		}
	}
	for endpoints, was := range before {
		isGone := was.Certainly && !afterByTier[endpoints.dropGroups()].Possibly
		isUnfiltered := endpoints.from.Groups == ""
		if isGone {
			// The plan does not say that an unfiltered neighbor stops holding a virtual IP.
			usesVirtualIP := e.isShared(p.Dst) || isUnfiltered && e.isShared(p.Src)
			exemptions := append(e.exemptUncompared(endpoints, p, after),
				exempt("a neighbor may hold a virtual IP", endpoints.from == endpoints.to && usesVirtualIP))
			isListed := len(findChanges(closes, endpoints.hasSameTiers, p)) > 0
			if seen.violates("closed traffic is listed", isListed, exemptions...) {
				e.failf(p, "%v closes, but the plan is\n%s", endpoints, diff)
			}
		}

		listed := findChanges(closes, endpoints.equals, p)
		if after[endpoints].Certainly {
			exemptions := append(e.exemptUnchanged(endpoints, p), e.exemptReleased(p))
			if seen.violates("open traffic is not listed as closed", len(listed) == 0, exemptions...) {
				e.failf(p, "%v does not close, but the plan has %s", endpoints, listed)
			}
		}
		seen["closes"] += len(listed)
	}
}

// isNextHopFor reports whether a tier route delivers an outbound packet from one tier of a pair to the other.
func (f *fixture) isNextHopFor(endpoints pair, p oracle.Packet) bool {
	return slices.ContainsFunc(f.listArrivals(p), func(path oracle.Path) bool {
		return path.Diversion == oracle.DivertedOutbound && path.Sender.Tier.Name == endpoints.from.Name && path.Receiver.Tier.Name == endpoints.to.Name
	})
}

// exemptUncompared returns the exemptions by which a plan may omit a change of a packet, given the pairs of the other state.
func (e *edit) exemptUncompared(endpoints pair, p oracle.Packet, other map[pair]oracle.Bound) []exemption {
	// An address that moves into or out of a tier, or behind a next hop, is reported for that tier, and not for outside.
	movesOutside := endpoints.from == outside && e.changesOutside(p.Src) || endpoints.to == outside && e.changesOutside(p.Dst)

	// Inside a tier, traffic that no group filters in either state is not listed.
	isRouted := e.before.actual.FindTier(p.Dst) == nil && e.after.actual.FindTier(p.Dst) == nil
	isUnfilteredInTier := endpoints.from == endpoints.to && endpoints.from.Groups == "" && !isRouted
	// A forged or routed source address gains nothing if no group filters the receiver.
	hasNoRegularSender := isUnfilteredInTier && !e.before.arrivesUnfiltered(p) && !e.after.arrivesUnfiltered(p)
	existsInOtherState := slices.ContainsFunc(slices.Collect(maps.Keys(other)), endpoints.hasSameTiers)

	return []exemption{
		exempt("an address enters or leaves outside", movesOutside),
		e.exemptReleased(p),
		exempt("one guest has both addresses", e.before.staysInGuest(p) || e.after.staysInGuest(p)),
		exempt("unfiltered in a tier, without a regular sender", hasNoRegularSender),
		exempt("switched in one state and routed in the other", isUnfilteredInTier && e.changesTier(p.Dst)),
		exempt("unfiltered in a tier, and only in one state", isUnfilteredInTier && !existsInOtherState),
	}
}

// staysInGuest reports whether one guest has both addresses of a packet.
func (f *fixture) staysInGuest(p oracle.Packet) bool {
	return slices.ContainsFunc(f.actual.Ask(p).Regular, func(path oracle.Path) bool { return !path.LeavesSender() })
}

// arrivesUnfiltered reports whether a packet between two addresses of one tier arrives from a regular
// sender, and neither guest has security groups.
func (f *fixture) arrivesUnfiltered(p oracle.Packet) bool {
	tier := f.assumed.FindTier(p.Src)
	isUnfiltered := func(g *oracle.Guest) bool { return g != nil && g.Tier == tier && len(g.Groups) == 0 }
	return slices.ContainsFunc(f.assumed.Ask(p).Regular, func(path oracle.Path) bool {
		return isCertain(path) && isUnfiltered(path.Sender) && isUnfiltered(path.Receiver)
	})
}

// exemptUnchanged returns the exemptions by which a plan may list a packet that passes in both states. It compares
// each class of a peer separately, and counts an address that enters or leaves a tier as another address.
func (e *edit) exemptUnchanged(endpoints pair, p oracle.Packet) []exemption {
	return []exemption{
		exempt("one end is a peer", endpoints.hasPeer()),
		exempt("an address enters or leaves a tier", e.changesTier(p.Src) || e.changesTier(p.Dst)),
	}
}

func (e *edit) exemptReleased(p oracle.Packet) exemption {
	return exempt("an address is released", e.isReleased(p.Src) || e.isReleased(p.Dst))
}

// losesItsCheck reports whether an edit deletes the VPC's last security group, and an address was free in a tier whose
// guests all had groups. No later plan checks a new guest there, so this plan lists its traffic as if it were new.
// A virtual IP counts as free: the oracle lets a new guest take it, so its traffic can pass although its holder drops it.
func (e *edit) losesItsCheck(a netip.Addr) bool {
	vpc := e.before.actual
	deletesLastGroup := model.HasSecurityGroups(e.before.graph, vpc.Name) && !model.HasSecurityGroups(e.after.graph, vpc.Name)
	tier := vpc.FindTier(a)
	if !deletesLastGroup || tier == nil {
		return false
	}

	isUnfiltered := func(g *oracle.Guest) bool { return g.Tier == tier && len(g.Groups) == 0 }
	isOwner := func(g *oracle.Guest) bool { return slices.Contains(g.Addresses, a) }
	return !slices.ContainsFunc(vpc.Guests, isOwner) && !slices.ContainsFunc(vpc.Guests, isUnfiltered)
}

func (e *edit) changesTier(a netip.Addr) bool {
	return (e.before.actual.FindTier(a) == nil) != (e.after.actual.FindTier(a) == nil)
}

func (e *edit) changesOutside(a netip.Addr) bool {
	return e.before.actual.IsOutside(a) != e.after.actual.IsOutside(a)
}

// isReleased reports whether an address of a tier has no enabled guest after the edit, and was or is
// set aside for one. A plan does not count such an address as free.
func (e *edit) isReleased(a netip.Addr) bool {
	isEnabled := func(g *oracle.Guest) bool { return g.Enabled }
	isMember := func(g *oracle.Guest) bool { return len(g.Groups) > 0 }
	users := e.after.actual.ListReceivers(a)
	isSetAside := len(users) > 0 || slices.ContainsFunc(e.before.actual.ListReceivers(a), isMember)
	return e.after.actual.FindTier(a) != nil && isSetAside && !slices.ContainsFunc(users, isEnabled)
}

// isShared reports whether an address can lead to several guests in either state.
func (e *edit) isShared(a netip.Addr) bool {
	return len(e.before.actual.ListReceivers(a)) > 1 || len(e.after.actual.ListReceivers(a)) > 1
}

// hasNoSender reports whether no guest has the packet's source after the edit, although it is in a tier.
func (e *edit) hasNoSender(p oracle.Packet) bool {
	tier := e.after.actual.FindTier(p.Src)
	return tier != nil && (tier.IsReserved(p.Src) || e.isReleased(p.Src))
}

// checkReplyChange takes a ping or a packet with ports that passes in both states.
func (e *edit) checkReplyChange(diff *api.Difference, endpoints pair, p oracle.Packet, seen coverage) {
	reply, hasReply := p.Reply()
	isRouted := endpoints.from.Name != endpoints.to.Name
	if !hasReply || !isRouted || seen.isExempt("a change of replies is listed", exempt("one end is a peer", endpoints.hasPeer())) {
		return
	}
	passed := oracle.AllowsReply(e.before.findTier(endpoints.from), e.before.findTier(endpoints.to), reply)
	passes := oracle.AllowsReply(e.after.findTier(endpoints.from), e.after.findTier(endpoints.to), reply)
	listed := findChanges(withoutVia(diff.Replies), endpoints.equals, p)
	if len(listed) == 0 && passed != passes || len(listed) > 0 && allowsReply(listed[0].Replies, p.SrcPort) != passes {
		e.failf(p, "%v: the reply passed: %t, and passes: %t, but the plan is\n%s", endpoints, passed, passes, diff)
	}
	seen["replies change"] += len(listed)
}

// listArrivals returns the paths on which a packet arrives.
func (f *fixture) listArrivals(p oracle.Packet) []oracle.Path {
	answer := f.assumed.Ask(p)
	return slices.DeleteFunc(slices.Concat(answer.Regular, answer.Forged), func(path oracle.Path) bool { return !path.Arrives() })
}

func isCertain(path oracle.Path) bool { return oracle.AnyArrives([]oracle.Path{path}).Certainly }

// checkGatewayChanges requires the plan to list each packet that can newly leave through a gateway.
func (e *edit) checkGatewayChanges(diff *api.Difference, p oracle.Packet, seen coverage) {
	// A public address that the VPC gives up is like any other on its network.
	exemptions := []exemption{
		exempt("the destination was a frontend", e.before.actual.IsFrontend(p.Dst)),
		exempt("no guest has the source", e.hasNoSender(p)),
	}
	for _, path := range e.after.listArrivals(p) {
		if path.Exit == nil || !isCertain(path) {
			continue
		}
		couldLeave := slices.ContainsFunc(e.before.listArrivals(p), func(old oracle.Path) bool {
			return old.Exit != nil && old.Exit.Name == path.Exit.Name && old.Sender.Tier.Name == path.Sender.Tier.Name
		})
		if couldLeave {
			continue
		}
		from, _ := e.after.findEndpoint(api.EndpointTier, path.Sender, p.Src)
		listed := findChanges(diff.Opens, pair{from, outside}.equals, p)
		if seen.violates("a new way through a gateway is listed", len(listed) > 0, exemptions...) {
			e.failf(p, "%s can now use gateway %s, but the plan is\n%s", from, path.Exit.Name, diff)
		}
		if len(listed) == 0 {
			continue
		}
		if listed[0].Via != "" {
			seen["opens through a gateway"]++
		}
		if listed[0].Via != "" && e.before.actual.Gateway(path.Exit.Name) == nil {
			seen["opens through a new gateway"]++
		}
		if slices.ContainsFunc(e.before.assumed.Ask(p).Regular, isDiverted) {
			seen["opens without a tier route"]++
		}
	}
}

// receiverRole says how the receiver of a delivery relates to the tier routes.
type receiverRole string

const (
	directReceiver receiverRole = "direct"
	nextHop        receiverRole = "next hop"
	behindNextHop  receiverRole = "behind a next hop" // it gets the packet only if the next hop forwards it
)

// delivery is a way from an external network to an address in a tier. The attachment is set only if the
// packet is translated, or for a next hop.
type delivery struct {
	network, tier, attachment string
	address                   netip.Addr
	header                    traffic.Point
	role                      receiverRole
}

// predictDeliveries returns where a packet from an external network arrives.
func (f *fixture) predictDeliveries(p oracle.Packet) map[delivery]oracle.Bound {
	deliveries := map[delivery]oracle.Bound{}
	add := func(path oracle.Path, role receiverRole) {
		if !path.Arrives() {
			return
		}
		d := delivery{network: path.Entry.Network, tier: path.Receiver.Tier.Name, address: path.Packet.Dst, header: path.Packet.Header.Point(), role: role}
		if path.Translated || role == nextHop {
			d.attachment = path.Receiver.Name
		}
		deliveries[d] = deliveries[d].Or(oracle.AnyArrives([]oracle.Path{path}))
	}
	for _, path := range f.assumed.Ask(p).Regular {
		switch {
		case path.Entry == nil:
		case path.Diversion == oracle.NotDiverted:
			add(path, directReceiver)
		case path.Receiver != nil && path.Receiver.Enabled:
			add(path, nextHop)
			// The guest's own entries are an upper bound, which ignores the rules of the next hop.
			for _, bypass := range path.Bypass() {
				add(bypass, behindNextHop)
			}
		}
	}
	return deliveries
}

// copyRole returns the deliveries, of which those with one role also have another.
func copyRole(deliveries map[delivery]oracle.Bound, from, to receiverRole) map[delivery]oracle.Bound {
	extended := maps.Clone(deliveries)
	for d, b := range deliveries {
		if d.role == from {
			d.role = to
			extended[d] = extended[d].Or(b)
		}
	}
	return extended
}

// listDeliveries returns where a list of exposures says that a packet arrives.
func (f *fixture) listDeliveries(exposures []api.Exposure, p oracle.Packet) map[delivery]bool {
	deliveries := map[delivery]bool{}
	for _, e := range exposures {
		// A routed tier is exposed as a whole, although no guest has the address of its load balancer.
		if !containsPacket(e.Packets, p.Src, p.Dst, p.Header) || e.Attachment == "" && f.actual.IsFrontend(p.Dst) {
			continue
		}
		target, err := traffic.Parse(e.TargetTraffic)
		require.NoError(f.t, err)
		d := delivery{network: e.Network, tier: e.Tier, attachment: e.Attachment, address: cmp.Or(e.TargetAddress, p.Dst), header: p.Header.Point()}
		switch {
		case e.NextHopOf != "":
			d.role = nextHop
		case e.Through != "":
			d.role = behindNextHop
		default:
			d.role = directReceiver
		}
		if e.Kind == model.KindLoadBalancer || e.Kind == model.KindPortForward {
			d.header += target.Spans(p.Header.Family)[0].First - e.Packets.Traffic.Spans(p.Header.Family)[0].First
		}
		deliveries[d] = true
	}
	return deliveries
}

// sampleExposures returns one packet of each exposure through NAT. Random packets rarely hit a listener.
func sampleExposures(exposures []api.Exposure) (packets []oracle.Packet) {
	for _, e := range exposures {
		if !e.TargetAddress.IsValid() {
			continue
		}
		headers, _ := e.Packets.Traffic.Headers(1)
		src := e.Packets.From.Ranges()[0].To()
		dst := e.Packets.To.Ranges()[0].From()
		packets = append(packets, oracle.NewPacket(src, dst, headers[0]))
	}
	return packets
}

func TestExposureAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 30, 300, func(f *fixture) {
		exposures, err := f.policy.Exposure(f.t.Context())
		require.NoError(f.t, err)
		for _, p := range slices.Concat(f.drawPackets(300), sampleExposures(exposures)) {
			want := f.predictDeliveries(p)
			got := f.listDeliveries(exposures, p)
			for _, d := range slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got)) {
				isOverstated := got[d] && d.attachment == "" && f.mayOverstate(p.Dst)
				if seen.contradicts("a delivery is exposed", want[d], got[d], exempt("a result may overstate an address", isOverstated)) {
					f.failf(f.assumed, p, "%+v is exposed: %t", d, got[d])
				}
				kind := d.network
				if d.role != directReceiver {
					kind = string(d.role)
				}
				seen[fmt.Sprintf("%s, translated: %t", kind, d.address != p.Dst)]++
			}
		}
	})
	seen.require(t, "public, translated: true", "public, translated: false", "private, translated: true", "private, translated: false",
		"next hop, translated: true", "next hop, translated: false", "behind a next hop, translated: true", "behind a next hop, translated: false")
}

func (e *edit) checkExposureChanges(diff api.ExposureDifference, p oracle.Packet, seen coverage) {
	// A routed prefix that grows or shrinks is listed as removed and added. A released address has no guest.
	old := e.before.actual.FindTier(p.Dst)
	current := e.after.actual.FindTier(p.Dst)
	isRenumbered := old != nil && current != nil && !slices.Equal(old.Prefixes, current.Prefixes)
	exemptions := []exemption{
		exempt("the tier is renumbered", isRenumbered),
		exempt("an address is released", e.isReleased(p.Dst)),
	}
	before := e.before.predictDeliveries(p)
	after := e.after.predictDeliveries(p)
	// The plan lists each class of the holders of a virtual IP, even if another holder was exposed before.
	isShared := e.isShared(p.Dst)
	compare := func(verb string, listed map[delivery]bool, had, has map[delivery]oracle.Bound) {
		for _, d := range slices.AppendSeq(slices.Collect(maps.Keys(has)), maps.Keys(listed)) {
			want := oracle.Bound{Certainly: has[d].Certainly && !had[d].Possibly, Possibly: has[d].Possibly && !had[d].Certainly}
			isListedAgain := exempt("another holder of a virtual IP was exposed", isShared && has[d].Possibly && !want.Possibly)
			if seen.contradicts("the exposure changes as listed", want, listed[d], append(exemptions, isListedAgain)...) {
				e.failf(p, "the plan %s %+v: %t\n%s", verb, d, listed[d], diff)
			}
		}
		for d := range listed {
			seen[fmt.Sprintf("%s: %s", verb, d.role)]++
		}
	}
	// A guest that gets behind a next hop keeps its upper bound. In the other direction, its traffic counts as new.
	compare("exposes", e.after.listDeliveries(diff.Opens, p), copyRole(before, directReceiver, behindNextHop), after)
	compare("hides", e.before.listDeliveries(diff.Closes, p), copyRole(after, behindNextHop, directReceiver), before)
}

// checkExpectationGate requires the gate to notice each expectation that an edit violates, although it reads as little as it can.
func (e *edit) checkExpectationGate(seen coverage) {
	// Only a larger offer of a peer is checked against the VPC's expectations.
	if seen.isExempt("the gate is checked for an edit", exempt("the peer makes the edit", e.topic == "peer")) {
		return
	}
	const maxChecks = 20
	checks := 0
	for _, p := range e.packets {
		from := e.nameAddress(p.Src)
		to := e.nameAddress(p.Dst)
		expect := model.Allow
		switch passed, passes := e.before.assumed.Ask(p).BreaksDeny(), e.after.assumed.Ask(p).BreaksDeny(); {
		case passed == passes:
			continue
		case passes.Possibly:
			expect = model.Deny
		}
		if checks == maxChecks || !e.before.verify(from, to, p, expect).Holds || e.after.verify(from, to, p, expect).Holds {
			continue
		}
		checks++
		seen["violates an expectation"]++
		before := e.before.graph.Clone()
		after := e.after.graph.Clone()
		before.Put(e.before.newExpectation(from, to, p, expect))
		after.Put(e.before.newExpectation(from, to, p, expect))
		change := analysis.Change{VPC: e.change.VPC, Before: before, After: after, Changed: e.change.Changed}
		if len(analysis.CheckExpectations(e.t.Context(), change)) == 0 {
			e.failf(p, "the gate overlooks that %s from %s to %s fails", expect, from, to)
		}
	}
}

// nameAddress returns an address, or sometimes the name of its tier, attachment or security group, if that exists in both states.
func (e *edit) nameAddress(a netip.Addr) string {
	names := []string{a.String()}
	if tier := e.before.actual.FindTier(a); tier != nil && e.after.actual.Tier(tier.Name) != nil {
		names = append(names, "tier/"+tier.Name)
	}
	for _, g := range e.before.actual.Guests {
		if slices.Contains(g.Addresses, a) && e.after.actual.Guest(g.Name) != nil {
			names = append(names, "attachment/"+g.Name)
			for _, group := range e.before.graph.Get(model.ID{Kind: model.KindAttachment, VPC: e.change.VPC, Name: g.Name}).Refs() {
				if group.To.Kind == model.KindSecurityGroup && e.after.graph.Get(group.To) != nil {
					names = append(names, "group/"+group.To.Name)
				}
			}
		}
	}
	return oracle.Pick(e.before.rand, names...)
}
