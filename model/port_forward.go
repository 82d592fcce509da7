package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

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
	Address     netip.Addr  `json:"address,omitzero" doc:"Public address in the network's pools. Port forwards of one VPC can share it. Default: the public gateway's address, IPv4 if it has one."`
	Protocol    Protocol    `json:"protocol,omitempty" enum:"tcp,udp" default:"tcp" doc:"tcp or udp. Default: tcp."`
	Ports       []PortRange `json:"ports" doc:"Public ports or ranges, up to 1,000 ports in total. On the SNAT address they must be below 32768. Required."`
	Attachment  string      `json:"attachment" doc:"Attachment to forward to. Required."`
	TargetPorts []PortRange `json:"targetPorts,omitzero" doc:"The attachment's ports: one for each public port, in the same order. Default: the public ports."`
	Gateway     string      `json:"gateway,omitempty" doc:"The VPC's public gateway. Set automatically."`
	Network     string      `json:"network,omitempty" doc:"The external network of that gateway. Set automatically."`
}

var (
	_ claimer        = (*PortForwardSpec)(nil)
	_ refResolver    = (*PortForwardSpec)(nil)
	_ allocatable    = (*PortForwardSpec)(nil)
	_ statusReporter = (*PortForwardSpec)(nil)
)

func (s *PortForwardSpec) publicAddress() publicAddress {
	return publicAddress{s.Address, s.Gateway, s.Network}
}

func (s *PortForwardSpec) setDefaults()        { s.Protocol = ProtoTCP }
func (s *PortForwardSpec) normalize(*Resource) {}

func (s *PortForwardSpec) checkFields(c *checker) {
	s.publicAddress().checkFields(c)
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
	if targets := countPorts(s.TargetPorts); s.TargetPorts != nil && targets != count {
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
	return append(s.publicAddress().refs(r), Ref{To: r.siblingID(KindAttachment, s.Attachment), Field: "spec.attachment"})
}

func (s *PortForwardSpec) claims(r *Resource) []Claim {
	claim := s.publicAddress().claim(r)
	claim.Shareable = true // with the gateway and other port forwards
	return []Claim{claim}
}

func (s *PortForwardSpec) resolveRefs(v View, r *Resource) Spec {
	spec := *s
	spec.Gateway, spec.Network = s.publicAddress().resolveNames(v, r)
	return &spec
}

func (s *PortForwardSpec) isAllocated() bool { return s.publicAddress().isAllocated() }

// inherit keeps nothing, so that each apply takes the default from the gateway's current address.
func (s *PortForwardSpec) inherit(*Resource) Spec { return s }

func (s *PortForwardSpec) allocate(a *Allocator, r *Resource, _ Spec) (Spec, diag.Diagnostics) {
	spec := *s
	spec.Address = s.addressOn(PublicGateway(a.View, r.Scope()))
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
	gateway, _ := s.publicAddress().validateRelations(v, r)
	at, address, ports := fieldRef{r, "spec.ports"}, s.addressOn(gateway), mergePorts(s.Ports)
	if gateway != nil && ports[len(ports)-1].Last >= FirstSNATPort {
		if spec := gateway.Spec.(*GatewaySpec); spec.usesSNAT() && address == spec.Address(IPv4) {
			v.rejectFirstInput(fmt.Sprintf("%s overlaps the SNAT ports of %s, %d-65535", r.ID(), gateway.ID(), FirstSNATPort),
				"use lower ports, or another address", at, fieldRef{gateway, "spec.snat"})
		}
	}
	validateService(v, r)
	if !isInput(r) {
		return
	}
	for _, other := range List(v.view, r.Scope(), KindPortForward) {
		spec := other.Spec.(*PortForwardSpec)
		if v.position[other.ID()] >= v.position[r.ID()] || !isValid(other, "spec") ||
			spec.Protocol != s.Protocol || spec.addressOn(gateway) != address {
			continue
		}
		if both := slices.Concat(ports, spec.Ports); countPorts(mergePorts(both)) < countPorts(both) {
			v.reject(at, diag.CodeTaken, fmt.Sprintf("overlaps the ports of %s (%s) on the same address", other.ID(), other.describeOrigin()),
				"use other ports, or another address")
		}
	}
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
