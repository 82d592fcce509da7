package model

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// Size limits that apply with or without an offering.
const (
	MaxPortForwards   = 256  // per VPC
	MaxForwardedPorts = 1000 // per port forward; OVN needs flows for each port
)

// PortForwardSpec is the spec of a PortForward, which forwards ports of a public address to an attachment.
type PortForwardSpec struct {
	Address     netip.Addr  `json:"address,omitzero" computed:"resolved" doc:"Public address in the network's pools. The VPC's public gateway, port forwards and load balancers can share it. Default: the address of floatingIP, or else of the public gateway, IPv4 if it has one."`
	FloatingIP  string      `json:"floatingIP,omitempty" doc:"Floating IP without a target, whose address to use. Default: none."`
	Protocol    Protocol    `json:"protocol,omitempty" enum:"tcp,udp" default:"tcp" doc:"tcp or udp. Default: tcp."`
	Ports       []PortRange `json:"ports" doc:"Public ports or ranges, up to 1,000 ports in total. Required."`
	Attachment  string      `json:"attachment" doc:"Attachment to forward to. Required."`
	TargetPorts []PortRange `json:"targetPorts,omitzero" doc:"The attachment's ports: one for each public port, in the same order. Default: the public ports."`
	Gateway     string      `json:"gateway,omitempty" computed:"resolved" doc:"The VPC's public gateway. Set automatically."`
	Network     string      `json:"network,omitempty" computed:"resolved" doc:"The external network of that gateway. Set automatically."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                                  CALLED BY
//	setDefaults                           NewSpec
//	normalize                             Resource.FinishDecoding, ParseStored
//	checkFields                           Resource.FinishDecoding, Resource.Check
//	refs                                  Resource.Refs
//	validateRelations                     Validator.Validate
//	claims                                Resource.Claims
//	inherit                               Resource.Inherit
//	allocate                              Allocator.Allocate
//	isAllocated                           ParseRecord
//	resolveRefs                           Resource.ResolveRefs
//	frontends                             RoutingTable.Frontends
//	disruptions (disruption_external.go)  Transition.Disruptions
//	status                                Resource.Status
var (
	_ claimer        = (*PortForwardSpec)(nil)
	_ refResolver    = (*PortForwardSpec)(nil)
	_ allocatable    = (*PortForwardSpec)(nil)
	_ statusReporter = (*PortForwardSpec)(nil)
)

// The next five methods implement serviceSpec, for the code that port forwards share with load balancers.

func (s *PortForwardSpec) publicAddress() publicAddress {
	return publicAddress{s.Address, s.Gateway, s.Network}
}

func (s *PortForwardSpec) floatingIP() string { return s.FloatingIP }

func (s *PortForwardSpec) withAddress(address netip.Addr) Spec {
	spec := *s
	spec.Address = address
	return &spec
}

func (s *PortForwardSpec) listPorts() (ports []servicePorts) {
	for _, r := range s.Ports {
		ports = append(ports, servicePorts{r, s.Protocol, "spec.ports"})
	}
	return ports
}

func (s *PortForwardSpec) addressKey(r, gateway *Resource) addressKey {
	if s.FloatingIP != "" {
		return addressKey{owner: r.siblingID(KindFloatingIP, s.FloatingIP)}
	}
	address := s.addressOn(gateway)
	if !address.IsValid() && gateway != nil {
		return addressKey{owner: gateway.ID()}
	}
	return addressKey{address: address}
}

func (s *PortForwardSpec) setDefaults()        { s.Protocol = ProtoTCP }
func (s *PortForwardSpec) normalize(*Resource) {}

func (s *PortForwardSpec) checkFields(c *checker) {
	s.publicAddress().checkFields(c)
	c.checkOptional("spec.floatingIP", s.FloatingIP, syntax.DNSLabel)
	c.checkServiceProtocol("spec.protocol", s.Protocol)
	c.checkRequired("spec.attachment", s.Attachment, syntax.DNSLabel)

	count := countPorts(s.Ports)
	if count == 0 {
		c.reject("spec.ports", "is required", "add a port, such as 2222")
	}
	c.checkSize("spec.ports", count, MaxForwardedPorts, "ports")
	if countPorts(mergePorts(s.Ports)) != count {
		c.reject("spec.ports", "lists a port more than once", "remove the overlap")
	}

	if targets := countPorts(s.TargetPorts); s.TargetPorts != nil && targets != count && c.decodedWithoutError("spec.ports") {
		c.reject("spec.targetPorts", fmt.Sprintf("has %d ports, but spec.ports has %d", targets, count), "list one target port for each port")
	}
}

func countPorts(ranges []PortRange) (count int) {
	for _, r := range ranges {
		count += int(r.Last) - int(r.First) + 1
	}
	return count
}

func expandPorts(ranges []PortRange) (ports []int) {
	for _, r := range ranges {
		for port := int(r.First); port <= int(r.Last); port++ {
			ports = append(ports, port)
		}
	}
	return ports
}

// buildListeners returns one listener for each forwarded port.
func (s *PortForwardSpec) buildListeners() (listeners []Listener) {
	for _, port := range expandPorts(s.Ports) {
		listeners = append(listeners, Listener{Protocol: s.Protocol, Port: port, TargetPort: port})
	}
	for i, port := range expandPorts(s.TargetPorts) {
		listeners[i].TargetPort = port
	}
	return listeners
}

func (s *PortForwardSpec) refs(r *Resource) []Ref {
	return append(listAddressRefs(r, s), Ref{To: r.siblingID(KindAttachment, s.Attachment), Field: "spec.attachment"})
}

func (s *PortForwardSpec) claims(r *Resource) []Claim { return listAddressClaims(r, s) }

func (s *PortForwardSpec) resolveRefs(v View, r *Resource) Spec {
	spec := *s
	spec.Gateway, spec.Network = s.publicAddress().resolveNames(v, r)
	return &spec
}

func (s *PortForwardSpec) isAllocated() bool { return s.publicAddress().isAllocated() }

// inherit keeps nothing, so that each apply takes the default from the current address of the gateway or floating IP.
func (s *PortForwardSpec) inherit(*Resource) Spec { return s }

func (s *PortForwardSpec) allocate(a *Allocator, r *Resource, _ Spec) (Spec, diag.Diagnostics) {
	spec := *s
	if s.FloatingIP != "" {
		spec.Address = cmp.Or(s.Address, findFloatingAddress(a.View, r, s.FloatingIP))
	} else {
		spec.Address = s.addressOn(PublicGateway(a.View, r.Scope()))
	}
	return &spec, nil
}

// addressOn returns the public address, with the default from a gateway, which may be nil.
func (s *PortForwardSpec) addressOn(gateway *Resource) netip.Addr {
	if gateway == nil {
		return s.Address
	}
	spec := gateway.Spec.(*GatewaySpec)
	return cmp.Or(s.Address, spec.Address(IPv4), spec.Address(IPv6))
}

func (s *PortForwardSpec) frontends(r *Resource) []Frontend {
	return []Frontend{{Address: s.Address, Owner: r, Gateway: s.Gateway}}
}

func (s *PortForwardSpec) validateRelations(v *Validator, r *Resource) {
	if !isValid(r, "spec") {
		return
	}
	s.publicAddress().validateRelations(v, r)
	validateService(v, r)
}

// PortForwardStatus is the status of a PortForward.
type PortForwardStatus struct {
	Address       netip.Addr `json:"address" doc:"The public address."`
	TargetAddress netip.Addr `json:"targetAddress,omitzero" doc:"The attachment's address."`
}

func (s *PortForwardSpec) status(r *Resource, v View, _ OVNState) any {
	status := &PortForwardStatus{Address: s.Address}
	for _, backend := range ServiceOf(v, r).Backends {
		status.TargetAddress = backend.Address
	}
	return status
}
