package model

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file finds the changes that cut off a running guest. OVN cannot tell a guest that a setting has
// changed, so the guest uses what it has learned by DHCP or from router advertisements until that expires.
// docs/reference/running-guests.md lists the settings, including those that are safe to change.
//
// The disruptions hooks of attachments, tiers and VPCs all work in the same way. They collect the affected
// guests with listGuests, describe each harmful change as a cutoff, and let listCutoffs write the warnings.
// The first half of this file has those tools. From listRemoval on, it has the changes of an attachment.

// The times after which a guest replaces a setting by itself. For DHCPv4, see guest.leaseTime.
const (
	// forever is the lifetime of DHCPv6 leases, and of advertised prefixes, routes and DNS settings.
	// dhclient also keeps its gateway, routes and MTU forever: its script applies them only to a new lease, not at a renewal.
	forever time.Duration = math.MaxInt64
	// guestNeighborLifetime is the time in which a guest notices that a neighbor's MAC is dead (RFC 4861, 7.3).
	guestNeighborLifetime = time.Minute
	// advertisementInterval is the default of ipv6_ra_configs:max_interval (ovn-nb(5)).
	advertisementInterval = 600 * time.Second
	// routerLifetime is the lifetime of the default route that OVN advertises.
	routerLifetime = 65535 * time.Second
)

// restartInterface makes a guest forget all that it has learned. A mere renewal does not: OVN ignores
// a renewal from an old IPv4 address, and dhclient restores a saved IPv6 address even after its release.
const restartInterface = "on each guest's console, run networkctl reconfigure eth0, or with dhclient: " +
	"dhclient -r eth0; dhclient -6 -x eth0; rm -f /var/lib/dhcp/dhclient6*; ip link set eth0 down; ip link set eth0 up; " +
	"dhclient eth0; for DHCPv6 also dhclient -6 eth0"

// guest is an interface that exists before and after a plan.
type guest struct {
	attachment *Resource // before the plan
	old, new   *AttachmentSpec
	// before and after are the guest's tier, with the DNS settings that it inherits.
	before, after *TierSpec
}

// cutoff describes one way in which a change cuts off guests. Its warning is the problem, followed by the times:
//
//	the new IPv6 addresses cut off 2 running guests: IPv6 indefinitely
type cutoff struct {
	// cause is equal for the cutoffs of several resources that one warning can summarize.
	cause string
	field string
	// problem receives the number of guests, such as "2 running guests".
	problem func(guests string) string
	fix     string

	// isDelayed is set if the guests work until a setting expires. Usually they fail until then.
	isDelayed bool
	// measure reports whether a family that the guest has is cut off, and returns the time until the setting expires.
	measure func(guest, IPFamily) (expiry time.Duration, isCutOff bool)
}

// listCutoffs returns one disruption for each cutoff that affects a running guest.
func (t Transition) listCutoffs(guests []guest, cutoffs ...cutoff) (found []Disruption) {
	for _, c := range cutoffs {
		count, longest := t.measureCutoff(guests, c)
		if count == 0 {
			continue
		}

		times := c.formatTimes(longest)
		d := t.warn(c.field, c.fix, "%s: %s", c.problem(formatGuestCount(count)), times)
		d.cause = c.cause + ": " + times // so that a summary does not hide a longer time
		d.guests = count
		found = append(found, d)
	}
	return found
}

// measureCutoff returns the number of running guests that a cutoff affects, and the longest time of each family.
func (t Transition) measureCutoff(guests []guest, c cutoff) (count int, longest map[IPFamily]time.Duration) {
	longest = map[IPFamily]time.Duration{}
	for _, g := range guests {
		times := map[IPFamily]time.Duration{}
		for _, family := range []IPFamily{IPv4, IPv6} {
			if !slices.ContainsFunc(g.old.Addresses, family.contains) {
				continue
			}
			if d, isCutOff := c.measure(g, family); isCutOff {
				times[family] = d
			}
		}
		if len(times) == 0 || !t.isRunning(g.attachment) {
			continue
		}

		count++
		for family, d := range times {
			longest[family] = max(longest[family], d)
		}
	}
	return count, longest
}

// formatTimes returns a text such as "IPv4 for up to 1h, IPv6 indefinitely".
func (c cutoff) formatTimes(times map[IPFamily]time.Duration) string {
	var parts []string
	for _, family := range slices.Sorted(maps.Keys(times)) {
		switch d := times[family]; {
		case d == forever:
			parts = append(parts, fmt.Sprintf("%s indefinitely", family))
		case c.isDelayed:
			parts = append(parts, fmt.Sprintf("%s within %s", family, formatDuration(d)))
		default:
			parts = append(parts, fmt.Sprintf("%s for up to %s", family, formatDuration(d)))
		}
	}
	return strings.Join(parts, ", ")
}

// formatDuration omits the trailing units that are zero.
func formatDuration(d time.Duration) string {
	return strings.Replace(strings.Replace(d.String(), "m0s", "m", 1), "h0m", "h", 1)
}

func formatGuestCount(count int) string {
	if count == 1 {
		return "1 running guest"
	}
	return fmt.Sprintf("%d running guests", count)
}

// listGuests returns the guests of attachments from before the plan. It omits those that lose their
// attachment, and those that the agent configures, because the agent applies every change at once.
func (t Transition) listGuests(attachments ...*Resource) (guests []guest) {
	for _, r := range attachments {
		old := r.Spec.(*AttachmentSpec)
		successor := t.findSuccessor(r)
		isConfiguredByAgent := old.Plug != nil && old.Plug.Type != PlugTap
		if successor == nil || isConfiguredByAgent {
			continue
		}

		g := guest{attachment: r, old: old, new: successor.Spec.(*AttachmentSpec)}
		g.before = announcedTier(t.Before, r.siblingID(KindTier, g.old.Tier))
		g.after = announcedTier(t.After, r.siblingID(KindTier, g.new.Tier))
		if g.before != nil && g.after != nil {
			guests = append(guests, g)
		}
	}
	return guests
}

// findSuccessor returns an attachment after the plan. For a deleted attachment, it returns the one of the
// same VPC that takes over the interface, or nil.
func (t Transition) findSuccessor(attachment *Resource) *Resource {
	if r := t.After.Get(attachment.ID()); r != nil {
		return r
	}
	for _, id := range t.After.Holders(PortClaim(attachment.Spec.(*AttachmentSpec).InterfaceID)) {
		if id.Kind == KindAttachment && id.Scope() == attachment.Scope() {
			return t.After.Get(id)
		}
	}
	return nil
}

// announcedTier returns a tier with the settings that its guests receive, or nil if the view lacks it.
func announcedTier(v View, id ID) *TierSpec {
	tier := v.Get(id)
	if tier == nil {
		return nil
	}
	return tier.Spec.(*TierSpec).WithDNSDefaults(v, id.VPC)
}

// leaseTime returns how long the guest keeps the address and the DNS settings that it had before the plan.
func (g guest) leaseTime(family IPFamily) time.Duration {
	dhcp := g.before.DHCP
	if family == IPv6 || !dhcp.IsEnabled() || dhcp.LeaseTime == maxLeaseTime {
		return forever
	}
	return time.Duration(dhcp.LeaseTime) * time.Second
}

// listRemoval reports that a running guest loses its attachment, or that the attachment is disabled or moved.
func (t Transition) listRemoval() (found []Disruption) {
	switch successor := t.findSuccessor(t.Old); {
	case successor == nil:
		found = append(found, t.warn("", noFix, "the deletion disconnects the running guest"))
	case IsSuspended(successor):
		found = append(found, t.warn(SuspendedField, noFix, "the running guest is disconnected until an operator lifts the suspension"))
	case !successor.Spec.(*AttachmentSpec).IsEnabled():
		found = append(found, t.warn("spec.enabled", noFix, "the running guest is disconnected until the attachment is enabled again"))
	case LeavesAddresses(t.Old, t.New):
		found = append(found, t.warn("spec.tier", noFix, "the move to tier %s breaks the connections of the running guest",
			t.New.Spec.(*AttachmentSpec).Tier))
	}
	return t.keepIfRunning(found, t.Old)
}

// listAttachmentCutoffs returns the effects of an attachment's own fields on its guest.
func (t Transition) listAttachmentCutoffs() []Disruption {
	guests := t.listGuests(t.Old)
	if len(guests) == 0 {
		return nil
	}

	g := guests[0]
	t.New = t.findSuccessor(t.Old) // the subject of the warnings
	return append(t.listDisconnections(g), t.listCutoffs(guests, t.describeAddressChange(g), t.describeTargetChange())...)
}

// listDisconnections returns the changes after which OVN no longer recognizes the guest's interface.
func (t Transition) listDisconnections(g guest) []Disruption {
	found := t.listNewMAC(g.old.MAC, g.new.MAC, "the running guest is disconnected until its interface has the new MAC")

	// The agent gives a tap its new ID.
	if g.old.InterfaceID != g.new.InterfaceID && g.old.Plug == nil {
		found = append(found, t.warn("spec.interfaceID",
			"on its hypervisor, run ovs-vsctl set Interface NAME external_ids:iface-id="+g.new.InterfaceID,
			"the running guest is disconnected until its interface has the new ID"))
	}

	if g.old.IsMovedWithoutMigration(g.new) {
		found = append(found, t.warn("spec.chassis", "for a live migration, set spec.migratingTo instead",
			"the running guest is disconnected unless it runs on %s", g.new.Chassis))
	}
	return t.keepIfRunning(found, g.attachment)
}

// IsMovedWithoutMigration reports whether the next version of an attachment requires a chassis that this version
// does not name. A plan does not know where the guest runs, so the guest may be on that chassis already.
func (s *AttachmentSpec) IsMovedWithoutMigration(next *AttachmentSpec) bool {
	if s.Chassis == "" && next.MigratingTo != "" {
		return false // the first step of a migration names the guest's present chassis
	}
	return next.Chassis != "" && next.Chassis != s.Chassis && next.Chassis != s.MigratingTo
}

// describeAddressChange covers a guest that can no longer use one of its addresses.
func (t Transition) describeAddressChange(g guest) cutoff {
	lost := t.listLostAddresses(g)
	if g.changesIPv6Mode() { // the tier has one warning for all of its guests
		lost = slices.DeleteFunc(lost, netip.Addr.Is6)
	}

	// DHCP hands out only the first address of each family. The others are configured in the guest.
	isLeased := func(addr netip.Addr) bool {
		return g.before.DHCP.IsEnabled() && addr == familyOf(addr).findFirst(g.old.Addresses)
	}
	fix := "change the addresses in the guest"
	if slices.ContainsFunc(lost, isLeased) {
		fix = restartInterface
	}

	return cutoff{
		cause:   "lost address",
		field:   "spec.addresses",
		problem: func(guests string) string { return "giving up " + joinValues(lost) + " cuts off " + guests },
		fix:     fix,
		measure: func(g guest, family IPFamily) (time.Duration, bool) {
			if !slices.ContainsFunc(lost, family.contains) {
				return 0, false
			}

			losesStatic := slices.ContainsFunc(lost, func(addr netip.Addr) bool { return family.contains(addr) && !isLeased(addr) })
			getsNewLease := g.after.DHCP.IsEnabled() && slices.ContainsFunc(g.new.Addresses, family.contains)
			if losesStatic || !getsNewLease {
				return forever, true
			}
			return g.leaseTime(family), true
		},
	}
}

// describeTargetChange covers a guest whose old address keeps working, but is no longer the first of its family.
// Floating IPs and services then send to an address that the guest does not have yet.
func (t Transition) describeTargetChange() cutoff {
	return cutoff{
		cause: "first address",
		field: "spec.addresses",
		problem: func(guests string) string {
			return "the new first address cuts off " + guests + " from its floating IP, port forwards or load balancers"
		},
		fix: restartInterface,
		measure: func(g guest, family IPFamily) (time.Duration, bool) {
			target := family.findFirst(g.new.Addresses)
			isNew := target.IsValid() && !slices.Contains(g.old.Addresses, target)
			if !isNew || slices.ContainsFunc(t.listLostAddresses(g), family.contains) || !t.receivesTraffic(target) {
				return 0, false
			}
			return g.leaseTime(family), true
		},
	}
}

// receivesTraffic reports whether a floating IP or a service leads to an address of the attachment after the plan.
func (t Transition) receivesTraffic(addr netip.Addr) bool {
	isTarget := func(b Backend) bool { return b.Address == addr }
	for _, user := range ListTrafficUsers(t.After, t.New) {
		if user.Kind == KindFloatingIP {
			if target := FloatingTargetOf(t.After, user); target != nil && target.Address == addr {
				return true
			}
		} else if service := ServiceOf(t.After, user); service != nil && slices.ContainsFunc(service.Backends, isTarget) {
			return true
		}
	}
	return false
}

// listLostAddresses returns the addresses that the guest can no longer use. An address that the attachment
// gives up still works if port security admits it and no other resource takes it.
func (t Transition) listLostAddresses(g guest) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(g.old.Addresses), func(addr netip.Addr) bool {
		if slices.Contains(g.new.Addresses, addr) {
			return true
		}

		isAllowed := slices.ContainsFunc(g.new.AllowedAddresses, func(a AllowedAddress) bool { return a.Prefix.Contains(addr) })
		isAdmitted := isAllowed || !g.new.HasPortSecurity()
		isFree := len(t.After.Holders(addressClaim(g.attachment.siblingID(KindTier, g.new.Tier), addr))) == 0
		return isAdmitted && isFree && iputil.ContainsAddr(g.after.CIDRs, addr)
	})
}
