package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file divides the ports of a gateway's IPv4 address between SNAT and the services (port forwards and load
// balancers) on that address. SNATPorts decides. Validation calls checkSNATPorts, and the disruptions hooks of
// gateways and services call the methods of Transition.

// SNAT and services can share a gateway's address, but not a port. A guest whose source port is that of a
// service gets another one. A NAT row has one port range for all protocols, so that range contains the port of no service.
const (
	firstHighPort = 32768
	firstSNATPort = 1024 // firewalls and servers treat lower source ports specially
	lastSNATPort  = 65535

	// MinSNATPorts is the number of consecutive ports that services must leave to SNAT.
	MinSNATPorts = 1024
)

// highPorts are those from which guests usually take their source ports.
var highPorts = PortRange{firstHighPort, lastSNATPort}

// SNATPorts returns the range from which a gateway's SNAT takes a random port in place of a service's port:
// 32768-65535 if no service on its IPv4 address has a port there, and otherwise the largest range from 1024 that no
// service uses. The gateway must use SNAT. Validation ensures that the range has MinSNATPorts.
//
// All other connections keep their source port if that is free. NFS, STUN and a gateway's move depend on this.
// Without CanMatchNAT, every connection gets a port of the range.
func SNATPorts(v View, gateway *Resource) (ports PortRange, isRestricted bool) {
	used := collectPorts(listSNATServices(v, gateway))
	if len(used) == 0 {
		return PortRange{}, false
	}

	if !slices.ContainsFunc(used, highPorts.overlaps) {
		return highPorts, true
	}
	return findLargestGap(used), true
}

// ServicePorts returns the sorted public ports that the services on a gateway's IPv4 address have in one protocol.
func ServicePorts(v View, gateway *Resource, protocol Protocol) []PortRange {
	var ranges []PortRange
	for _, r := range listSNATServices(v, gateway) {
		for _, ports := range r.Spec.(serviceSpec).listPorts() {
			if ports.protocol == protocol {
				ranges = append(ranges, ports.PortRange)
			}
		}
	}
	return mergePorts(ranges)
}

// CanMatchNAT reports whether the NAT rows of a northbound schema have a match and a priority. That needs
// OVN 24.09. An unknown version, "", counts as the newest.
func CanMatchNAT(schemaVersion string) bool { return !isSchemaOlder(schemaVersion, 7, 6) }

// IsPublicService reports whether r is a port forward or a public load balancer. The rows of its gateway
// depend on its address and ports. r may be nil.
func IsPublicService(r *Resource) bool {
	if r == nil {
		return false
	}
	spec, isService := r.Spec.(serviceSpec)
	return isService && spec.publicAddress().gateway != ""
}

// listSNATServices returns the valid services on a gateway's IPv4 address.
func listSNATServices(v View, gateway *Resource) (services []*Resource) {
	address := gateway.Spec.(*GatewaySpec).Address(IPv4)
	for _, r := range listPublicServices(v, gateway.ID()) {
		key := r.Spec.(serviceSpec).addressKey(r, gateway)
		awaitsAllocation := key.owner == gateway.ID()
		hasAddress := address.IsValid() && key.address == address
		if awaitsAllocation || hasAddress {
			services = append(services, r)
		}
	}
	return services
}

// collectPorts returns the sorted public ports of services, in any protocol.
func collectPorts(services []*Resource) []PortRange {
	var ranges []PortRange
	for _, r := range services {
		for _, ports := range r.Spec.(serviceSpec).listPorts() {
			ranges = append(ranges, ports.PortRange)
		}
	}
	return mergePorts(ranges)
}

// findLargestGap returns the largest range for SNAT between sorted ranges, and the highest of equally
// large ones. It returns the zero value if no port is free.
func findLargestGap(used []PortRange) (largest PortRange) {
	first := firstSNATPort
	keepIfLargest := func(last int) {
		if first <= last && last-first >= int(largest.Last-largest.First) {
			largest = PortRange{uint16(first), uint16(last)}
		}
	}

	for _, r := range used {
		keepIfLargest(int(r.First) - 1)
		first = max(first, int(r.Last)+1)
	}
	keepIfLargest(lastSNATPort)
	return largest
}

// checkSNATPorts checks the services on the address of a valid public gateway against its SNAT.
func (v *Validator) checkSNATPorts(gateway *Resource) {
	if !gateway.Spec.(*GatewaySpec).usesSNAT() {
		return
	}
	ports, isRestricted := SNATPorts(v.view, gateway)
	if !isRestricted || countPorts([]PortRange{ports}) >= MinSNATPorts {
		return
	}

	// Blame the last service that changes, or else the gateway.
	cause := fieldRef{gateway, "spec.snat"}
	for _, r := range v.sortByNovelty(listSNATServices(v.view, gateway)) {
		if v.isChanged(r) {
			cause = fieldRef{r, r.Spec.(serviceSpec).listPorts()[0].field}
		}
	}
	v.reject(cause, diag.CodeLimit,
		fmt.Sprintf("the services on the address of %s would leave fewer than %d consecutive ports for SNAT", gateway.ID(), MinSNATPorts),
		"use ports that are closer together, or move a service to a floating IP")
}

// listSNATRestriction returns the effect on a gateway of the first services that share its SNAT address, before
// OVN 24.09. It does not depend on running guests, because a guest that starts later cannot keep its ports either.
func (t Transition) listSNATRestriction(before, after *Uplink) []Disruption {
	if CanMatchNAT(t.SchemaVersion) || len(before.SNATPrefixes()) == 0 || len(after.SNATPrefixes()) == 0 {
		return nil
	}
	_, wasRestricted := SNATPorts(t.Before, t.Old)
	ports, isRestricted := SNATPorts(t.After, t.New)
	if wasRestricted || !isRestricted {
		return nil
	}

	service := listSNATServices(t.After, t.New)[0]
	return []Disruption{t.warn("", "to keep the source ports, move the service to a floating IP",
		"before OVN 24.09, sharing the address with %s restricts the SNAT ports to %s: new outgoing connections get a random source port, "+
			"which can break NFS and STUN, and established ones break if a service takes their port",
		service.ID(), ports)}
}

// listLostSNATPorts returns the effect of ports that pass from SNAT to a service. Connections with
// other ports survive a change of the range, because connection tracking keeps their translation.
func (t Transition) listLostSNATPorts() []Disruption {
	if t.New == nil {
		return nil
	}

	spec := t.New.Spec.(serviceSpec)
	public := spec.publicAddress()
	id := t.New.siblingID(KindGateway, public.gateway)
	isSNATAddress := func(gateway *Resource) bool {
		return gateway != nil && gateway.Spec.(*GatewaySpec).usesSNAT() && gateway.Spec.(*GatewaySpec).Address(IPv4) == public.address
	}
	if !isSNATAddress(t.Before.Get(id)) || !isSNATAddress(t.After.Get(id)) {
		return nil
	}

	// Find the ports that outgoing connections are likely to have.
	likely := highPorts
	if !CanMatchNAT(t.SchemaVersion) {
		var wasRestricted bool
		if likely, wasRestricted = SNATPorts(t.Before, t.Before.Get(id)); !wasRestricted {
			return nil // the gateway warns once for all its first services: see listSNATRestriction
		}
	}

	for _, ports := range spec.listPorts() {
		isNew := !slices.ContainsFunc(ServicePorts(t.Before, t.Before.Get(id), ports.protocol), func(old PortRange) bool {
			return old.First <= ports.First && ports.Last <= old.Last
		})
		if isNew && ports.overlaps(likely) && t.hasRunningGuest(t.listSNATUsers(t.Before.Get(id))...) {
			return []Disruption{t.warn(ports.field, "reconnect those clients, or move the service to a floating IP",
				"outgoing connections through %s can break if they have a port of this service", id)}
		}
	}
	return nil
}

// listSNATUsers returns the attachments that a gateway's SNAT covers before the plan.
func (t Transition) listSNATUsers(gateway *Resource) []*Resource {
	uplink := UplinkOf(t.Before, gateway)
	if uplink == nil {
		return nil
	}
	prefixes := uplink.SNATPrefixes()
	return slices.DeleteFunc(t.listAttachments(), func(r *Resource) bool {
		return !slices.ContainsFunc(r.Spec.(*AttachmentSpec).Addresses, func(a netip.Addr) bool { return iputil.ContainsAddr(prefixes, a) })
	})
}

func (r PortRange) overlaps(other PortRange) bool {
	return r.First <= other.Last && other.First <= r.Last
}
