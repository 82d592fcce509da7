package model

import (
	"fmt"
	"slices"
	"time"
)

// This file warns about the changes of a VPC that affect its running guests: another MTU, and the loss of the
// resolver or of its domain. Each function named measure... is the measure of one cutoff: it returns when the
// guest's old setting expires, and whether the guest is affected at all. See disruption_guest.go for those
// types.

// disruptions returns the warnings about an update of a VPC, for Transition.Disruptions.
func (s *VPCSpec) disruptions(t Transition) []Disruption {
	if t.Old == nil || t.New == nil {
		return nil
	}

	found := t.listVPCCutoffs(s)
	if t.Old.Spec.(*VPCSpec).LogConnections && !s.LogConnections {
		found = append(found, t.warn("spec.logConnections", "to keep them, set the field to true",
			"the change ends the recording, and deletes the recorded connections"))
	}
	return found
}

// listVPCCutoffs returns the cutoffs that concern all guests of a VPC. See disruption_guest.go.
func (t Transition) listVPCCutoffs(s *VPCSpec) []Disruption {
	var cutoffs []cutoff
	if old := t.Old.Spec.(*VPCSpec); old.MTU != s.MTU {
		// A guest drops the packets that exceed its own MTU, so a larger MTU is no safer than a smaller one.
		cutoffs = append(cutoffs, cutoff{
			cause: "MTU",
			field: "spec.mtu",
			problem: func(guests string) string {
				return "guests do not all follow the new MTU, which can cut off " + guests + " from large packets"
			},
			fix:     fmt.Sprintf("run ip link set eth0 mtu %d in each guest, and likewise for its interface on the hypervisor", s.MTU),
			measure: func(g guest, family IPFamily) (time.Duration, bool) { return g.measureNewMTU(family, old.MTU, s.MTU) },
		})
	}

	oldDomain := DNSDomain(t.Old)
	newDomain := DNSDomain(t.New)
	switch {
	case oldDomain == "" || oldDomain == newDomain:
		// The guests lose nothing.
	case newDomain == "":
		cutoffs = append(cutoffs, cutoff{
			cause:   "lost resolver",
			field:   "spec.dns.enabled",
			problem: func(guests string) string { return "removing the resolver cuts off " + guests + " from DNS" },
			fix:     "first announce another server in spec.dhcp.dnsServers of the tiers; then, " + restartInterface,
			measure: guest.measureLostResolver,
		})
	default:
		cutoffs = append(cutoffs, cutoff{
			cause: "lost domain",
			field: "spec.dns.domain",
			problem: func(guests string) string {
				return "the search domain " + oldDomain + " no longer exists, which cuts off " + guests + " from short DNS names"
			},
			fix:     restartInterface,
			measure: func(g guest, family IPFamily) (time.Duration, bool) { return g.measureLostDomain(family, oldDomain) },
		})
	}

	if len(cutoffs) == 0 {
		return nil
	}
	return t.listCutoffs(t.listGuests(t.listAttachments()...), cutoffs...)
}

func (g guest) measureNewMTU(family IPFamily, oldMTU, newMTU int) (time.Duration, bool) {
	// Linux ignores an advertised MTU that exceeds the MTU of the interface, which dhclient does not change.
	if family == IPv6 && g.before.DHCP.IsEnabled() && newMTU < oldMTU {
		return advertisementInterval, true
	}
	return forever, true
}

// usesResolver reports whether the guest has learned the address of the VPC's resolver in a family.
func (g guest) usesResolver(family IPFamily) bool {
	return g.before.DHCP.IsEnabled() && slices.Contains(g.before.DHCP.DNSServers, family.findFirst(ResolverAddresses()))
}

func (g guest) measureLostResolver(family IPFamily) (time.Duration, bool) {
	switch {
	case !g.usesResolver(family) || g.canUseExternalDNSServer(g.before):
		return 0, false
	case !g.canUseExternalDNSServer(g.after):
		return forever, true // a new lease brings no other server
	}
	return g.leaseTime(family), true
}

func (g guest) measureLostDomain(family IPFamily, domain string) (time.Duration, bool) {
	switch {
	case !g.usesResolver(family) || g.before.DHCP.Domain != domain:
		return 0, false
	case g.after.DHCP.Domain == domain: // the tier names it
		return forever, true
	}
	return g.leaseTime(family), true
}
