package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file finds the changes of public addresses and services that established connections do not
// follow. OVN translates a connection by its first packet, and forgets it early only for the rows of
// Service.EndsConnections. docs/reference/running-guests.md explains each remedy.
//
// Transition.Disruptions calls the methods named disruptions, one for each kind, and listNeighborDisruptions.
// The other functions are their parts. See disruption.go for how the planner uses the results.

// neighborLifetime is the time after which no router is expected to remember the MAC of an unused address.
const neighborLifetime = 24 * time.Hour

// noFix is the fix of a disruption that cannot be avoided or shortened.
const noFix = ""

// flushCommand deletes the connections that match two tuples: one for the original direction and,
// optionally, one for replies (ovs-vswitchd(8)).
const flushCommand = "ovs-appctl dpctl/flush-conntrack"

// tupleKey returns the name of the "src" or "dst" address of a family in an argument of flushCommand.
func tupleKey(side string, family IPFamily) string {
	if family == IPv6 {
		return "ct_ipv6_" + side
	}
	return "ct_nw_" + side
}

func formatTupleField(side string, addr netip.Addr) string {
	return tupleKey(side, familyOf(addr)) + "=" + addr.String()
}

// losesGateway reports whether the plan deletes a gateway of the resource's VPC, whose warning then
// covers all of its addresses.
func (t Transition) losesGateway(name string) bool {
	return name != "" && t.After.Get(t.subject().siblingID(KindGateway, name)) == nil
}

// isRouted reports whether the named external network is routed after the plan, or was before its deletion.
// No neighbor of such a network caches the MAC of a public address.
func (t Transition) isRouted(name string) bool {
	network := cmp.Or(getNetwork(t.After, name), getNetwork(t.Before, name))
	return network != nil && network.Spec.(*ExternalNetworkSpec).IsRouted()
}

// disruptions warns if a network that has gateways moves to another segment, or blocks more addresses.
func (s *ExternalNetworkSpec) disruptions(t Transition) []Disruption {
	if t.Old == nil || t.New == nil || t.Before.Count(t.Old.ID(), IndexOf(KindGateway)) == 0 {
		return nil
	}

	old := t.Old.Spec.(*ExternalNetworkSpec)
	found := s.listSegmentChange(t, old)
	if added := iputil.Subtract(iputil.SetOf(s.BlockedPrefixes), iputil.SetOf(old.BlockedPrefixes)); !iputil.IsEmpty(added) {
		found = append(found, t.warn("spec.blockedPrefixes", noFix,
			"established connections between guests and %s break", joinValues(added.Prefixes())))
	}
	return found
}

// listSegmentChange returns the effect of another physical network or VLAN.
func (s *ExternalNetworkSpec) listSegmentChange(t Transition, old *ExternalNetworkSpec) []Disruption {
	fix := "connect the chassis and the upstream router to it first"
	problem := "all addresses of the network move to another %s, and are unreachable from the old one"
	if s.IsRouted() {
		fix = "first make sure that each chassis runs the agent, and maps the physical network to a bridge"
		problem = "all addresses of the network are unreachable until the agents have moved their ports to the other %s"
	}

	switch {
	case old.PhysicalNetwork != s.PhysicalNetwork:
		// ovn-controller cannot move its patch port, because the new one has the same name.
		fix += "; afterwards, where the bridge changes, run: ovs-vsctl del-port patch-external." + t.Old.Metadata.Name + "/localnet-to-br-int"
		return []Disruption{t.warn("spec.physicalNetwork", fix, problem, "physical network")}
	case old.VLAN != s.VLAN:
		return []Disruption{t.warn("spec.vlan", fix, problem, "VLAN")}
	}
	return nil
}

// disruptions warns if a gateway is deleted, moves to another chassis, or changes its addresses or its NAT.
func (s *GatewaySpec) disruptions(t Transition) (found []Disruption) {
	if t.Old == nil {
		return nil
	}
	if t.New == nil {
		deletion := t.warn("", noFix, "the deletion breaks all connections between the VPC and network %s", s.Network)
		return t.keepIfRunning([]Disruption{deletion}, t.listAttachments()...)
	}

	before := UplinkOf(t.Before, t.Old)
	after := UplinkOf(t.After, t.New)
	if before == nil || after == nil {
		return nil
	}

	if moves := t.listMoves(before.Chassis(), after.Chassis()); len(moves) > 0 {
		found = t.keepIfRunning(moves, t.listAttachments()...)
	}
	found = append(found, t.listNewExternalMAC()...)
	found = append(found, t.listSNATRestriction(before, after)...)

	// Addresses that the gateway gives up.
	flushSNAT := fmt.Sprintf("so that UDP flows recover, run on the gateway chassis: %s '' %s",
		flushCommand, formatTupleField("dst", before.Spec.Address(IPv4)))
	for _, addr := range before.Spec.Addresses {
		if slices.Contains(s.Addresses, addr) {
			continue
		}

		// Without a running guest no connection breaks, but the upstream router may still route to the address.
		if !t.hasRunningGuest(t.listAttachments()...) {
			if slices.ContainsFunc(before.upstreamRoutes(), func(route GatewayRoute) bool { return route.NextHop == addr }) {
				found = append(found, t.warn("spec.addresses", noFix, "giving up %s breaks the upstream routes that use it", addr))
			}
			continue
		}

		fix := noFix
		if addr.Is4() && before.Spec.usesSNAT() {
			fix = flushSNAT
		}
		problem := "giving up %s breaks the connections and upstream routes that use it"
		if before.Network.IsRouted() {
			problem = "giving up %s breaks the connections that use it"
		}
		found = append(found, t.warn("spec.addresses", fix, problem, addr))
	}

	// Tiers that lose SNAT. If the gateway loses a whole IP family, the loop above has already warned about it.
	keptFamilies := func(prefixes []netip.Prefix) *netipx.IPSet {
		return iputil.SetOf(slices.DeleteFunc(prefixes, func(p netip.Prefix) bool { return !after.hasFamily(familyOf(p.Addr())) }))
	}
	lostSNAT := iputil.Subtract(keptFamilies(before.SNATPrefixes()), iputil.SetOf(after.SNATPrefixes()))
	if tiers := t.listTiersIn(lostSNAT); tiers != "" {
		field := "spec.snat"
		if s.usesSNAT() {
			field = "spec.routedTiers"
		}
		fix := flushSNAT
		if slices.Equal(before.RoutedPrefixes(), after.RoutedPrefixes()) { // the flows have no other path
			fix = noFix
		}
		found = append(found, t.warn(field, fix, "the SNAT connections of these tiers break: %s", tiers))
	}

	// Tiers that are no longer routed.
	lostRouting := iputil.Subtract(keptFamilies(before.RoutedPrefixes()), iputil.SetOf(after.RoutedPrefixes()))
	if tiers := t.listTiersIn(lostRouting); tiers != "" {
		found = append(found, t.warn("spec.routedTiers", noFix, "the routed connections of these tiers break: %s", tiers))
	}
	return found
}

// listTiersIn lists the VPC's tiers that have a running guest and some of the addresses, both before and after the plan.
func (t Transition) listTiersIn(addresses *netipx.IPSet) string {
	var names []string
	for _, old := range List(t.Before, t.subject().Scope(), KindTier) {
		tier := t.After.Get(old.ID())
		if tier == nil {
			continue
		}
		kept := iputil.Intersect(iputil.SetOf(old.Spec.(*TierSpec).CIDRs), iputil.SetOf(tier.Spec.(*TierSpec).CIDRs))
		if kept.Overlaps(addresses) && t.hasRunningGuest(t.Before.Referrers(old.ID(), IndexOf(KindAttachment))...) {
			names = append(names, old.Metadata.Name)
		}
	}
	return diag.Abbreviate(names)
}

// disruptions warns about the connections of a floating IP's old target, and of its new one.
func (s *FloatingIPSpec) disruptions(t Transition) []Disruption {
	var before *FloatingTarget
	if t.Old != nil {
		before = FloatingTargetOf(t.Before, t.Old)
	}
	if before == nil {
		return t.listKeptSNAT()
	}

	found := append(t.listLostTranslations(before), t.listNewExternalMAC()...)
	return append(t.keepIfRunning(found, t.findAttachments(before.Attachments...)...), t.listKeptSNAT()...)
}

// listLostTranslations returns the effect on the connections of a floating IP's old address and target.
func (t Transition) listLostTranslations(before *FloatingTarget) []Disruption {
	old := t.Old.Spec.(*FloatingIPSpec)
	if t.losesGateway(old.Gateway) {
		return nil
	}

	host := "the gateway chassis"
	if before.Distributed {
		host = "the hypervisor of " + before.Resource.Metadata.Name
	}
	flush := fmt.Sprintf("run on %s: %s %s; %[2]s '' %[3]s", host, flushCommand, formatTupleField("dst", old.Address))

	// Follow the address instead of the name, because another floating IP may take it over in the same plan.
	successor := findFloatingIP(t.After, t.Old)
	var after *FloatingTarget
	if successor != nil {
		after = FloatingTargetOf(t.After, successor)
	}

	switch field := old.targetRef(t.Old).Field; {
	case after == nil:
		if successor == nil {
			field = "spec.address"
		}
		return []Disruption{t.warn(field, "so that UDP flows recover, "+flush,
			"%s no longer leads to %s: its established connections break", old.Address, before.Resource.ID())}

	case after.Address != before.Address:
		found := []Disruption{t.warn(field, "to end them, "+flush,
			"established connections of %s stay with %s, and do not move to %s", old.Address, before.Address, after.Address)}
		misleadsSwitch := before.Distributed && after.Distributed && !t.isRouted(old.Network)
		if misleadsSwitch && t.hasRunningGuest(t.findAttachments(after.Attachments...)...) {
			// A gateway chassis that applies the change last sends the old guest's packets with the floating IP's
			// MAC. That misleads the physical switch, and OVN announces the MAC again only on another hypervisor.
			found = append(found, t.warn(field, "ping an external address from the new guest",
				"if both guests run on one hypervisor, %s can be unreachable until %s sends a packet to the external network",
				old.Address, after.Resource.ID()))
		}
		return found

	case after.Distributed == before.Distributed:
		// The address keeps its target, and the NAT stays where it is. In all cases below, the NAT moves between
		// the gateway chassis and the guest's hypervisor.
		return nil
	case after.Distributed && old.Distributed: // the end of a migration needs no second warning
		return nil

	case t.isRouted(old.Network):
		return []Disruption{t.warn("spec.distributed", noFix,
			"the route of %s can move to another chassis: its traffic can pause, and connections can break", old.Address)}

	case after.Distributed:
		fix := "to end that, run: ovn-sbctl --no-leader-only --bare --columns=_uuid find MAC_Binding ip=" + old.Address.String() +
			" | xargs -r ovn-sbctl --no-leader-only destroy MAC_Binding"
		return []Disruption{t.warn("spec.distributed", fix,
			"%s gets another MAC: its traffic can pause for about a second, and connections can break; "+
				"on OVN 26.03, other VPCs can keep the old MAC and not reach the address for up to 5 minutes", old.Address)}

	case successor.Spec.(*FloatingIPSpec).Distributed:
		// The spec still says distributed, but the gateway chassis does the NAT during a migration.
		return []Disruption{t.warn("spec.distributed", formatReassignment(successor),
			"%s uses the gateway's MAC while %s migrates: now and at the last step, connections can break; "+unannouncedMAC,
			old.Address, after.Resource.ID())}
	}

	// The user has turned off spec.distributed.
	return []Disruption{t.warn("spec.distributed", formatReassignment(successor),
		"%s gets another MAC, and connections can break; "+unannouncedMAC, old.Address)}
}

// unannouncedMAC is the effect of passing a floating IP from its own MAC to that of the gateway. Older versions of
// ovn-controller announce an address only when it is new on their chassis, and the old MAC stops working.
const unannouncedMAC = "on OVN 25.03 and older, if the guest runs on the gateway chassis, the MAC is not announced, " +
	"and the address is unreachable until its neighbors' ARP entries expire"

// formatReassignment returns the commands that make OVN announce an assigned floating IP again.
func formatReassignment(r *Resource) string {
	spec := r.Spec.(*FloatingIPSpec)
	target := spec.targetRef(r)
	field := strings.TrimPrefix(target.Field, "spec.")
	unassign := "--unset " + field
	assign := "--set " + field + "=" + target.To.Name
	if spec.TargetAddress.IsValid() {
		unassign += " --unset targetAddress"
		assign += " --set targetAddress=" + spec.TargetAddress.String()
	}
	patch := fmt.Sprintf("ovn-vpc patch floatingip %s/%s", r.Scope(), r.Metadata.Name)
	return fmt.Sprintf("to announce it, run: %s %s --wait hv; %[1]s %[3]s", patch, unassign, assign)
}

// findFloatingIP returns the floating IP of the same VPC that has the address of r in a view, or nil.
func findFloatingIP(v View, r *Resource) *Resource {
	for _, id := range v.Holders(r.Spec.(*FloatingIPSpec).publicAddress().claim(r)) {
		if id.Kind == KindFloatingIP && id.Scope() == r.Scope() {
			return v.Get(id)
		}
	}
	return nil
}

// listKeptSNAT returns the effect of a floating IP on the SNAT connections that its new target may have.
func (t Transition) listKeptSNAT() []Disruption {
	if t.New == nil {
		return nil
	}

	spec := t.New.Spec.(*FloatingIPSpec)
	target := FloatingTargetOf(t.After, t.New)
	previous := FloatingTargetOf(t.Before, t.New) // the same resource before the plan
	gateway := PublicGateway(t.Before, t.New.Scope())
	if target == nil || previous == nil || gateway == nil || !slices.Contains(previous.addresses, target.Address) {
		return nil
	}

	// The target has such connections only if SNAT covered its address, no floating IP did, and its guest runs.
	if uplink := UplinkOf(t.Before, gateway); uplink == nil || !iputil.ContainsAddr(uplink.SNATPrefixes(), target.Address) {
		return nil
	}
	for _, other := range t.Before.Referrers(target.Resource.ID(), IndexOf(KindFloatingIP)) {
		if other.Spec.(*FloatingIPSpec).selectTargetAddress(previous.addresses) == target.Address {
			return nil
		}
	}
	if !t.hasRunningGuest(t.findAttachments(previous.Attachments...)...) {
		return nil
	}

	field := spec.targetRef(t.New).Field
	if target.Distributed { // their packets no longer reach the chassis that knows them
		return []Disruption{t.warn(field, noFix, "SNAT connections that %s has established break", target.Resource.ID())}
	}
	fix := fmt.Sprintf("to end them, run on the gateway chassis: %s %s %s", flushCommand,
		formatTupleField("src", target.Address), formatTupleField("dst", gateway.Spec.(*GatewaySpec).Address(IPv4)))
	return []Disruption{t.warn(field, fix, "connections that %s has established keep the SNAT address instead of %s",
		target.Resource.ID(), spec.Address)}
}

func (s *PortForwardSpec) disruptions(t Transition) []Disruption {
	return t.listLostSNATPorts()
}

func (s *LoadBalancerSpec) disruptions(t Transition) []Disruption {
	return slices.Concat(t.listKeptConnections(), t.listLostSNATPorts(), t.listChangedProbeSources(), t.listUnprobedListeners())
}

// skipsUnprobedBackends reports whether the OVN of a northbound schema sends no connections to a backend until it has
// passed its first probes. OVN does so since 26.09. An unknown version, "", counts as the newest.
func skipsUnprobedBackends(schemaVersion string) bool { return !isSchemaOlder(schemaVersion, 7, 19) }

// listUnprobedListeners returns the working listeners that are left without a backend until the first probes succeed.
// That happens if all their probes are new: the health check is new, the target port changes, or all backends are replaced.
func (t Transition) listUnprobedListeners() []Disruption {
	if t.New == nil || !skipsUnprobedBackends(t.SchemaVersion) {
		return nil
	}
	after := ServiceOf(t.After, t.New)
	if after.HealthCheck == nil || len(after.ActiveBackends()) == 0 {
		return nil
	}

	// The services of a VPC can share probes and addresses, and this load balancer may replace another service.
	wasProbed := map[Probe]bool{}
	var oldServices []*Service
	for _, r := range slices.Concat(List(t.Before, t.New.Scope(), KindLoadBalancer), List(t.Before, t.New.Scope(), KindPortForward)) {
		service := ServiceOf(t.Before, r)
		for _, probe := range service.listProbes() {
			wasProbed[probe] = true
		}
		if service.Address == after.Address {
			oldServices = append(oldServices, service)
		}
	}

	var ports, oldBackends []string
	seconds := 1
	for _, l := range after.Listeners {
		i := slices.IndexFunc(oldServices, func(s *Service) bool { return s.listensOn(l.Protocol, l.Port) })
		keepsProbe := slices.ContainsFunc(after.ActiveBackends(), func(b Backend) bool { return wasProbed[ProbeOf(b, l)] })
		if i < 0 || keepsProbe {
			continue
		}

		ports = append(ports, strconv.Itoa(l.Port))
		seconds = max(seconds, after.HealthCheck.secondsUntilHealthy(l.Protocol))
		for _, backend := range oldServices[i].Backends {
			oldBackends = append(oldBackends, backend.Name)
		}
	}
	if len(ports) == 0 {
		return nil
	}

	warning := t.warn("spec.healthCheck",
		"make the change when little traffic arrives; to replace backends, keep the old ones until the new ones are healthy",
		"since OVN 26.09, a backend gets no traffic until its first probes succeed, so new connections to port %s fail for about %d s",
		strings.Join(ports, ", "), seconds)
	return t.keepIfRunning([]Disruption{warning}, t.findAttachments(oldBackends...)...)
}

// listChangedProbeSources returns the tiers in which running backends get their health checks from another address.
// Some versions of ovn-controller keep sending from the old address, which the backends can no longer resolve.
func (t Transition) listChangedProbeSources() (found []Disruption) {
	if t.New == nil {
		return nil
	}
	spec := t.New.Spec.(*LoadBalancerSpec)

	for _, source := range spec.HealthCheck.listSources() {
		var oldAddress netip.Addr
		var keptBackends []*Resource

		// The old address may belong to another load balancer, which this one replaces.
		for _, previous := range List(t.Before, t.New.Scope(), KindLoadBalancer) {
			old := previous.Spec.(*LoadBalancerSpec).HealthCheck.Source(source.Tier)
			// Skip an address that is unchanged, absent, or of the other IP family.
			if old == source.Address || old.BitLen() != source.Address.BitLen() {
				continue
			}

			oldAddress = old
			for _, backend := range ServiceOf(t.Before, previous).Backends {
				id := previous.siblingID(KindAttachment, backend.Name)
				isKept := t.After.Get(id) != nil && spec.HasBackend(t.After.Get(id))
				if backend.Attachment.Tier == source.Tier && isKept {
					keptBackends = append(keptBackends, t.Before.Get(id))
				}
			}
		}

		if t.hasRunningGuest(keptBackends...) {
			found = append(found, t.warn("spec.healthCheck", fmt.Sprintf("keep %s in spec.healthCheck.sources", oldAddress),
				"the probes of tier %s get another source address: on some versions of OVN, such as 25.03.0, its backends then stay unhealthy",
				source.Tier))
		}
	}
	return found
}

// listKeptConnections returns the connections that outlive their listener or backend.
func (t Transition) listKeptConnections() (found []Disruption) {
	if t.Old == nil {
		return nil
	}
	before := ServiceOf(t.Before, t.Old)
	if len(before.EnabledBackends()) == 0 || t.losesGateway(before.Gateway) || t.After.Get(VPCID(t.Old.Scope())) == nil {
		return nil
	}

	after := &Service{}
	if t.New != nil {
		after = ServiceOf(t.After, t.New)
	}

	for _, protocol := range []Protocol{ProtoTCP, ProtoUDP} {
		if !before.EndsConnections(protocol) {
			found = append(found, t.listKeptByProtocol(before, after, protocol)...)
		}
	}
	return found
}

// listKeptByProtocol is listKeptConnections for one protocol. after is an empty Service for a deletion.
func (t Transition) listKeptByProtocol(before, after *Service, protocol Protocol) (found []Disruption) {
	// Find the ports whose listener is changed or removed.
	var ports []string
	keepsListener := false
	for _, l := range before.Listeners {
		switch {
		case l.Protocol != protocol:
		case before.Address == after.Address && slices.Contains(after.Listeners, l):
			keepsListener = true
		default:
			ports = append(ports, strconv.Itoa(l.Port))
		}
	}

	// Find the running backends that are removed from a listener that stays.
	var attachments []*Resource
	var backends []string
	for _, old := range before.EnabledBackends() {
		attachment := t.Before.Get(t.Old.siblingID(KindAttachment, old.Name))
		attachments = append(attachments, attachment)
		isRemoved := !slices.ContainsFunc(after.Backends, func(b Backend) bool { return b.Address == old.Address })
		if keepsListener && isRemoved && t.isRunning(attachment) {
			backends = append(backends, old.Address.String())
		}
	}

	number := traffic.TCP
	if protocol == ProtoUDP {
		number = traffic.UDP
	}
	fix := fmt.Sprintf("to end them, run on the gateway chassis and the clients' hypervisors: %s %s,ct_nw_proto=%d",
		flushCommand, formatTupleField("dst", before.Address), number)

	if len(ports) > 0 && t.hasRunningGuest(attachments...) {
		effect := "continue"
		if before.Address != after.Address {
			effect = "may continue or stall"
		}
		found = append(found, t.warn("", fix+",ct_tp_dst="+formatOneOrPlaceholder(ports, "PORT"),
			"established %s connections to %s on port %s %s", protocol, before.Address, diag.Abbreviate(ports), effect))
	}
	if len(backends) > 0 {
		replies := tupleKey("src", familyOf(before.Address)) + "=" + formatOneOrPlaceholder(backends, "BACKEND")
		found = append(found, t.warn("", fix+" "+replies,
			"established %s connections to %s do not leave the removed backend %s", protocol, before.Address, diag.Abbreviate(backends)))
	}
	return found
}

// formatOneOrPlaceholder returns the only value, or else a placeholder for the user to fill in.
func formatOneOrPlaceholder(values []string, placeholder string) string {
	if len(values) == 1 {
		return values[0]
	}
	return placeholder
}

// disruptions collects the warnings about an attachment. Most are in disruption_guest.go and disruption_member.go.
func (s *AttachmentSpec) disruptions(t Transition) []Disruption {
	if t.Old == nil {
		return nil
	}

	old := t.Old.Spec.(*AttachmentSpec)
	found := t.listEgressLeak(old)
	found = append(found, t.listRemoval()...)
	found = append(found, t.listAttachmentCutoffs()...)
	if t.New == nil {
		return found
	}
	return append(found, t.listMigrationOutage(old, s)...)
}

// listMigrationOutage reports the start of a migration. OVN runs health checks and distributed NAT only on
// spec.chassis, also after the guest has left it.
func (t Transition) listMigrationOutage(old, s *AttachmentSpec) []Disruption {
	if s.MigratingTo == "" || old.MigratingTo == s.MigratingTo {
		return nil
	}

	var cutOff []string
	for _, r := range ListTrafficUsers(t.After, t.New) {
		spec, isBalancer := r.Spec.(*LoadBalancerSpec)
		// A UDP probe without an answer counts as a success.
		if isBalancer && spec.HealthCheck != nil && slices.ContainsFunc(spec.Listeners, func(l Listener) bool { return l.Protocol == ProtoTCP }) {
			cutOff = append(cutOff, r.ID().String())
		}
	}

	for _, vip := range t.After.Referrers(t.New.ID(), IndexOf(KindVirtualIP)) {
		for _, r := range t.After.Referrers(vip.ID(), IndexOf(KindFloatingIP)) {
			if r.Spec.(*FloatingIPSpec).Distributed {
				cutOff = append(cutOff, r.ID().String())
			}
		}
	}

	if len(cutOff) == 0 || !t.isRunning(t.Old) {
		return nil
	}
	fix := "the last step ends this outage and must follow at once: remove spec.migratingTo, and set spec.chassis to " + s.MigratingTo
	return []Disruption{t.warn("spec.migratingTo", fix,
		"once the guest runs on %s, it gets no new connections from %s", s.MigratingTo, diag.Abbreviate(cutOff))}
}

// listNeighborDisruptions returns the external IPv6 addresses that the resource's VPC releases or takes over.
// OVN announces a new IPv4 address with gratuitous ARP, but sends nothing for IPv6.
func (t Transition) listNeighborDisruptions() (found []Disruption) {
	const fix = "delete the neighbor entry on the upstream router; on Linux: ip -6 neighbor flush to "

	// Addresses that the resource releases.
	for _, c := range t.listNeighborClaims(t.Before, t.Old) {
		if len(t.After.Holders(c)) == 0 {
			found = append(found, t.warn("", "before another VPC uses it, "+fix+c.Value,
				"%s is released, but the upstream router keeps its MAC for a while", c.Value))
		}
	}

	// Addresses that it takes from another VPC, or that were released recently.
	for _, c := range t.listNeighborClaims(t.After, t.New) {
		holders := t.Before.Holders(c)
		wasInOtherVPC := len(holders) > 0 && holders[0].Scope() != t.New.Scope()
		releasedAt := t.Released(c.Within).TimeOf(c.Value)
		wasReleased := len(holders) == 0 && releasedAt != NotReleased && t.Now.Sub(time.Unix(releasedAt, 0)) < neighborLifetime
		if wasInOtherVPC || wasReleased {
			found = append(found, t.warn(c.Field, fix+c.Value,
				"%s may have had another MAC, and is then unreachable until the upstream router's neighbor entry expires", c.Value))
		}
	}
	return found
}

// listNeighborClaims returns the claims on IPv6 addresses of bridged networks of which r is the first holder. r may be nil.
func (t Transition) listNeighborClaims(v View, r *Resource) []Claim {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(r.Claims(), func(c Claim) bool {
		addr, err := netip.ParseAddr(c.Value)
		isExternalIPv6 := c.Within.Kind == KindExternalNetwork && err == nil && addr.Is6()
		return !isExternalIPv6 || t.isRouted(c.Within.Name) || v.Holders(c)[0] != r.ID()
	})
}
