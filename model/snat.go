package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// SNAT and services can share a gateway's address, but not a port: the replies to an outgoing
// connection would be forwarded to the service's backend. A NAT row has one port range for all
// protocols, so SNAT gets one range that contains the port of no service.
const (
	firstDefaultSNATPort = 32768
	firstSNATPort        = 1024 // firewalls and servers treat lower source ports specially
	lastSNATPort         = 65535

	// MinSNATPorts is the number of consecutive ports that services must leave to SNAT.
	MinSNATPorts = 1024
)

// indexHighPorts selects the services of a gateway that have a port in the default range of SNAT.
// Without any, the gateway's rows do not depend on its services, so its readers do not conflict with their writers.
const indexHighPorts Index = "highPorts"

// SNATPorts returns the source ports of a gateway's SNAT: 32768-65535 if no service on the gateway's
// IPv4 address has a port there, and otherwise the largest range from 1024 that no such service uses.
// The gateway must use SNAT. Validation ensures that the range has MinSNATPorts.
func SNATPorts(v View, gateway *Resource) PortRange {
	var used []PortRange
	if v.Count(gateway.ID(), indexHighPorts) > 0 {
		used = collectPorts(listSNATServices(v, gateway))
	}
	if !hasHighPort(used) {
		return PortRange{firstDefaultSNATPort, lastSNATPort}
	}
	return findLargestGap(used)
}

// AffectsSNATPorts reports whether SNATPorts reads a resource of the view. r may be nil.
func AffectsSNATPorts(v View, r *Resource) bool {
	if r == nil {
		return false
	}
	spec, isService := r.Spec.(serviceSpec)
	return isService && v.Count(r.siblingID(KindGateway, spec.publicAddress().gateway), indexHighPorts) > 0
}

func hasHighPort(ports []PortRange) bool {
	return slices.ContainsFunc(ports, func(r PortRange) bool { return r.Last >= firstDefaultSNATPort })
}

// listSNATServices returns the valid services on a gateway's IPv4 address.
func listSNATServices(v View, gateway *Resource) (services []*Resource) {
	address := gateway.Spec.(*GatewaySpec).Address(IPv4)
	for _, r := range listPublicServices(v, gateway.ID()) {
		key := r.Spec.(serviceSpec).addressKey(r, gateway)
		awaitsAllocation := key.owner == gateway.ID()
		if awaitsAllocation || address.IsValid() && key.address == address {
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
	services := listSNATServices(v.view, gateway)
	if countPorts([]PortRange{SNATPorts(v.view, gateway)}) >= MinSNATPorts {
		return
	}
	cause := fieldRef{gateway, "spec.snat"}
	for _, r := range v.sortByNovelty(services) {
		if v.isChanged(r) {
			cause = fieldRef{r, r.Spec.(serviceSpec).listPorts()[0].field}
		}
	}
	v.reject(cause, diag.CodeLimit,
		fmt.Sprintf("the services on the address of %s would leave fewer than %d consecutive ports for SNAT", gateway.ID(), MinSNATPorts),
		"use ports that are closer together, or move a service to a floating IP")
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
	before := SNATPorts(t.Before, t.Before.Get(id))
	for _, ports := range spec.listPorts() {
		if ports.overlaps(before) && t.hasRunningGuest(t.listSNATUsers(t.Before.Get(id))...) {
			return []Disruption{t.warn(ports.field, "reconnect those clients, or move the service to a floating IP",
				"the SNAT ports of %s change from %s to %s: outgoing connections that use a port of this service break",
				id, before, SNATPorts(t.After, t.After.Get(id)))}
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
