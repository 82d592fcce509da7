package model

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Size limits on all load balancers and port forwards of a VPC.
const (
	// MaxServiceMatches limits the ports multiplied by the backends and tiers. OVN needs flows for
	// each port on every switch, and for each backend.
	MaxServiceMatches = 50_000
	// MaxHealthProbes limits the listeners multiplied by the backends, where health checks are on.
	MaxHealthProbes = 2000
)

// Service is the common form of a LoadBalancer and a PortForward: destination NAT from the ports
// of a virtual IP address (VIP) to backends.
type Service struct {
	Resource *Resource
	Address  netip.Addr
	// Tier contains the VIP of an internal load balancer. It is empty for a public service.
	Tier string
	// Gateway is the gateway of a public service.
	Gateway string

	Listeners   []Listener
	Backends    []Backend
	HealthCheck *HealthCheck // nil if there is none
	// KeepsClients is set if all connections from one address go to the same backend.
	KeepsClients bool
}

// Backend is an attachment behind a service.
type Backend struct {
	Name       string
	Attachment *AttachmentSpec
	// Address is the attachment's first address in the family of the VIP.
	Address netip.Addr
	// IsDrained is set if the server has taken the backend out, because the gateway cannot reach it.
	IsDrained bool
}

// EnabledBackends returns the backends that get connections. A service without any refuses all connections.
// Validation and limits cover the disabled backends too, so that enabling an attachment cannot fail.
func (s *Service) EnabledBackends() []Backend {
	return slices.DeleteFunc(slices.Clone(s.Backends), func(b Backend) bool { return !b.Attachment.IsEnabled() })
}

// ActiveBackends returns the enabled backends that are not drained. The server drains a backend that the gateway
// cannot reach. If a user then removes all other backends, only drained ones are left, and those count as
// active.
//
// Drains are brief, so they affect only the load balancer's rows in OVN. The analysis of specs ignores them.
func (s *Service) ActiveBackends() []Backend {
	if active := slices.DeleteFunc(s.EnabledBackends(), func(b Backend) bool { return b.IsDrained }); len(active) > 0 {
		return active
	}
	return s.EnabledBackends()
}

// DrainedBackends returns the enabled backends that are not active.
func (s *Service) DrainedBackends() []Backend {
	drained := slices.DeleteFunc(s.EnabledBackends(), func(b Backend) bool { return !b.IsDrained })
	if len(drained) == len(s.EnabledBackends()) {
		return nil
	}
	return drained
}

func (s *Service) hasBackendIn(tier string) bool {
	return slices.ContainsFunc(s.Backends, func(b Backend) bool { return b.Attachment.Tier == tier })
}

// HasRangeWith reports whether the spec lists a public port as part of a range.
func (s *Service) HasRangeWith(port int) bool {
	return slices.ContainsFunc(s.Resource.Spec.(serviceSpec).listPorts(), func(r servicePorts) bool {
		return r.First < r.Last && int(r.First) <= port && port <= int(r.Last)
	})
}

func (s *Service) listensOn(protocol Protocol, port int) bool {
	return slices.ContainsFunc(s.Listeners, func(l Listener) bool { return l.Protocol == protocol && l.Port == port })
}

// listProbes returns the probes that OVN runs for the service.
func (s *Service) listProbes() (probes []Probe) {
	if s.HealthCheck == nil {
		return nil
	}
	for _, backend := range s.EnabledBackends() {
		for _, listener := range s.Listeners {
			probes = append(probes, ProbeOf(backend, listener))
		}
	}
	return probes
}

// ServiceOf returns the service of a valid LoadBalancer or PortForward, and nil for any other
// resource. It omits backends that the view lacks.
func ServiceOf(v View, r *Resource) *Service {
	if !isValid(r, "spec") {
		return nil
	}

	var s *Service
	var backends []*Resource
	switch spec := r.Spec.(type) {
	case *LoadBalancerSpec:
		s = &Service{Resource: r, Address: spec.Address, Tier: spec.Tier, Gateway: spec.Gateway,
			Listeners: spec.Listeners, HealthCheck: spec.HealthCheck, KeepsClients: spec.SessionAffinity == AffinityClientIP}
		backends = spec.listBackends(v, r)
	case *PortForwardSpec:
		s = &Service{Resource: r, Address: spec.Address, Gateway: spec.Gateway, Listeners: spec.buildListeners()}
		backends = []*Resource{v.Get(r.siblingID(KindAttachment, spec.Attachment))}
	}

	for _, attachment := range backends {
		if isValid(attachment, "spec") {
			name := attachment.Metadata.Name
			spec := attachment.Spec.(*AttachmentSpec)
			s.Backends = append(s.Backends, Backend{
				Name:       name,
				Attachment: spec,
				Address:    familyOf(s.Address).findFirst(spec.Addresses),
				IsDrained:  slices.Contains(r.State.DrainedBackends, name),
			})
		}
	}
	return s
}

// EndsConnections reports whether the established connections of a protocol end when their listener or
// backend is removed. A TCP load balancer keeps them, so that a removed backend can finish its work.
func (s *Service) EndsConnections(protocol Protocol) bool {
	return s.Resource.Kind == KindPortForward || protocol == ProtoUDP
}

// CheckedServices returns the load balancers of a VPC that have a health check. They must be valid.
func CheckedServices(v View, vpc string) (services []*Service) {
	for _, r := range List(v, vpc, KindLoadBalancer) {
		if r.Spec.(*LoadBalancerSpec).HealthCheck != nil {
			services = append(services, ServiceOf(v, r))
		}
	}
	return services
}

// Services returns the port forwards and load balancers of a VPC, sorted by ID.
func Services(v View, vpc string) (services []*Service) {
	for _, r := range listValidServices(v, vpc) {
		services = append(services, ServiceOf(v, r))
	}
	return services
}

func listValidServices(v View, vpc string) []*Resource {
	services := slices.Concat(List(v, vpc, KindPortForward), List(v, vpc, KindLoadBalancer))
	return slices.DeleteFunc(services, func(r *Resource) bool { return !isValid(r, "spec") })
}

// serviceWithoutBackends is ServiceOf for a caller that must not depend on the backends.
func serviceWithoutBackends(r *Resource) *Service { return ServiceOf(NewGraph(), r) }

// HasServices reports whether a VPC has a port forward or a load balancer.
func HasServices(v View, vpc string) bool {
	return v.Count(VPCID(vpc), IndexOf(KindPortForward))+v.Count(VPCID(vpc), IndexOf(KindLoadBalancer)) > 0
}

func (c *checker) checkServiceProtocol(field string, protocol Protocol) {
	if protocol != ProtoTCP && protocol != ProtoUDP {
		c.reject(field, fmt.Sprintf("protocol %s is not supported", protocol), "use tcp or udp")
	}
}

// validateService checks the floating IP and the backends of a valid LoadBalancer or PortForward.
// It is the common part of their validateRelations hooks.
func validateService(v *Validator, r *Resource) {
	s := ServiceOf(v.view, r)
	spec := r.Spec.(serviceSpec)
	if spec.floatingIP() != "" {
		validateSharedFloatingIP(v, r, spec)
	}

	isPublic := s.Tier == ""
	checkedTiers := map[string]bool{} // the backends of a tier share one warning
	for _, backend := range s.Backends {
		id := r.siblingID(KindAttachment, backend.Name)
		at := findBackendField(r, id)
		attachment := WithoutPreconditions(v.view).Get(id) // ServiceOf has added the preconditions

		if s.Address.IsValid() {
			requireAddress(v, at, attachment, familyOf(s.Address))
		} else if spec.floatingIP() != "" {
			requireAddress(v, at, attachment, IPv4) // the floating IP has no address yet, but it will be IPv4
		}

		// OVN ends the port's name at the first colon, and would probe another port (ovn-nb(5), ip_port_mappings).
		if s.HealthCheck != nil && strings.Contains(backend.Attachment.InterfaceID, ":") {
			v.rejectFirstInput(fmt.Sprintf("%s cannot check the health of %s, whose interface ID contains ':'", r.ID(), id),
				"use another interface ID, or remove the health check", at, fieldRef{attachment, "spec.interfaceID"})
		}

		if cause, isNew := v.findBackendCause(r, attachment); isPublic && isNew {
			rejectDistributedBackend(v, id)
			if tier := backend.Attachment.Tier; !checkedTiers[tier] {
				checkedTiers[tier] = true
				warnAboutMissingDefaultRoute(v, cause, tier)
			}
		}
		if isPublic {
			rejectPrivateBackend(v, s, at, attachment)
		}
	}

	if !isInput(r) {
		return
	}
	warnAboutAffinity(v, s)

	stateless := slices.DeleteFunc(List(v.view, r.Scope(), KindTier), func(tier *Resource) bool {
		acl := ACLOf(v.view, tier)
		return acl == nil || !acl.Stateless
	})
	if len(stateless) > 0 {
		v.warn(fieldRef{r, "metadata.name"}, "guests in stateless tiers cannot connect to its address: "+diag.Abbreviate(namesOf(stateless)),
			"connect to the backends directly, or use a stateful ACL")
	}
}

// checkServiceLimits checks a VPC against MaxServiceMatches and MaxHealthProbes.
func (v *Validator) checkServiceLimits(vpc string) {
	changed := v.lastInput(vpc, KindLoadBalancer, KindPortForward, KindTier)
	if changed == nil {
		changed = v.findJoiningBackend(vpc)
	}
	if changed == nil {
		return
	}

	// Most VPCs are within the limits even if all backend groups are full. The members then need
	// no preconditions, so that the attaches to different load balancers do not conflict.
	matches, probes := measureServices(v.view, vpc, func(r *Resource) int {
		if HasBackendGroup(r) {
			return MaxBackends
		}
		return len(ServiceOf(WithoutPreconditions(v.view), r).Backends)
	})
	if matches > MaxServiceMatches || probes > MaxHealthProbes {
		matches, probes = measureServices(v.view, vpc, func(r *Resource) int { return len(ServiceOf(v.view, r).Backends) })
	}

	v.checkTotal(changed, matches, MaxServiceMatches, "matches for load balancers and port forwards (ports x (backends + tiers))")
	v.checkTotal(changed, probes, MaxHealthProbes, "health probes (listeners x backends)")
}

// measureServices returns the usage of MaxServiceMatches and MaxHealthProbes, for the given numbers of backends.
func measureServices(v View, vpc string, countBackends func(service *Resource) int) (matches, probes int) {
	for _, r := range listValidServices(v, vpc) {
		s := serviceWithoutBackends(r)
		backends := countBackends(r)
		matches += len(s.Listeners) * (backends + v.Count(VPCID(vpc), IndexOf(KindTier)))
		if s.HealthCheck != nil {
			probes += len(s.Listeners) * backends
		}
	}
	return matches, probes
}
