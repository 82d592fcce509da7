package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file decides which address a public service has, and who can share it. The hooks of port forwards and
// load balancers use it, and Validator.Validate calls checkPublicPorts. For the terms input, changed and
// valid, see Validator.

// serviceSpec is the spec of a PortForward or a LoadBalancer. The public ones of a VPC can share an
// address with each other, with the public gateway, or with a held floating IP.
type serviceSpec interface {
	publicAddress() publicAddress
	// floatingIP returns the name of the floating IP whose address the service uses, if any.
	floatingIP() string
	withAddress(address netip.Addr) Spec
	// listPorts returns the ports that clients connect to.
	listPorts() []servicePorts
	// addressKey identifies the address of a public service, given the VPC's public gateway, which may be nil.
	addressKey(r, gateway *Resource) addressKey
}

var (
	_ serviceSpec = (*PortForwardSpec)(nil)
	_ serviceSpec = (*LoadBalancerSpec)(nil)
)

// servicePorts is a range of ports that clients of a service connect to.
type servicePorts struct {
	PortRange
	protocol Protocol
	field    string // the path of the field that lists the ports
}

// addressKey is equal for the services that share an address. Offline validation does not allocate
// addresses, so the key has either the address, or the resource that will hold it.
type addressKey struct {
	address netip.Addr
	owner   ID
}

// listPublicServices returns the valid port forwards and load balancers of a gateway.
func listPublicServices(v View, gateway ID) []*Resource {
	services := slices.Concat(v.Referrers(gateway, IndexOf(KindPortForward)), v.Referrers(gateway, IndexOf(KindLoadBalancer)))
	return slices.DeleteFunc(services, func(r *Resource) bool { return !isValid(r, "spec") })
}

// listAddressRefs returns the references of a service to the providers of its public address.
func listAddressRefs(r *Resource, spec serviceSpec) []Ref {
	refs := spec.publicAddress().refs(r)
	if name := spec.floatingIP(); name != "" {
		refs = append(refs, Ref{To: r.siblingID(KindFloatingIP, name), Field: "spec.floatingIP"})
	}
	return refs
}

// listAddressClaims returns the claim of a public service on its address. A floating IP holds its
// address alone, because only Versioned resources can share a claim.
func listAddressClaims(r *Resource, spec serviceSpec) []Claim {
	if spec.floatingIP() != "" {
		return nil
	}
	claim := spec.publicAddress().claim(r)
	claim.Shareable = true // with the gateway and other services
	claim.fix = "choose another address; to share that of a held floating IP, set spec.floatingIP"
	return []Claim{claim}
}

// findFloatingAddress returns the address of the floating IP that a service names. The result is
// invalid if the floating IP is missing, which validation reports.
func findFloatingAddress(v View, r *Resource, name string) netip.Addr {
	if fip := v.Get(r.siblingID(KindFloatingIP, name)); fip != nil {
		return fip.Spec.(*FloatingIPSpec).Address
	}
	return netip.Addr{}
}

// WithRuntimeValues returns an earlier version of a resource with the values that it copies from the Runtime
// resources of a view. Those are not rolled back, so a service follows the present address of its floating IP,
// and the members of its backend group. current is the present version of the resource, or nil.
func (r *Resource) WithRuntimeValues(v View, current *Resource) *Resource {
	r = withoutUnusedSources(v, r, current)

	spec, isService := r.Spec.(serviceSpec)
	if !isService || spec.floatingIP() == "" {
		return r
	}

	address := findFloatingAddress(v, r, spec.floatingIP())
	if !address.IsValid() {
		return r
	}
	return r.WithSpec(spec.withAddress(address))
}

// findServiceAddress returns an address of a service that a new gateway can share, or else an invalid address.
func findServiceAddress(v View, gateway *Resource, families []IPFamily) netip.Addr {
	for _, r := range listPublicServices(v, gateway.ID()) {
		spec := r.Spec.(serviceSpec)
		address := spec.publicAddress().address
		if address.IsValid() && spec.floatingIP() == "" && slices.Contains(families, familyOf(address)) {
			return address
		}
	}
	return netip.Addr{}
}

// validateSharedFloatingIP checks the floating IP that a valid service names. A change of the floating
// IP runs this check too, because its services are its dependents.
func validateSharedFloatingIP(v *Validator, r *Resource, spec serviceSpec) {
	fip := v.view.Get(r.siblingID(KindFloatingIP, spec.floatingIP()))
	if !isValid(fip, "spec") {
		return
	}

	floating := fip.Spec.(*FloatingIPSpec)
	switch {
	case floating.IsHeld():
		// The floating IP has no target, so services can use its ports.
	case v.isChanged(fip) && !v.isChanged(r):
		// The service was there first, so the new target is the mistake.
		problem := fmt.Sprintf("cannot be set while %s uses the address", r.ID())
		v.reject(fieldRef{fip, floating.targetRef(fip).Field}, diag.CodeInUse, problem,
			"move or delete that service first, or use another floating IP")
	default:
		v.reject(fieldRef{r, "spec.floatingIP"}, "", fmt.Sprintf("%s has a target, which gets all its ports", fip.ID()),
			"remove the target of the floating IP, or use another floating IP")
	}

	// Both must have the same address, unless one of them is not allocated yet.
	address := spec.publicAddress().address
	if !address.IsValid() || !floating.Address.IsValid() || address == floating.Address {
		return
	}
	if isInput(r) {
		v.reject(fieldRef{r, "spec.address"}, "", fmt.Sprintf("%s is not the address of %s, %s", address, fip.ID(), floating.Address),
			"remove spec.address or spec.floatingIP")
		return
	}

	// The service is stored, and can get no error. The floating IP must be what has changed.
	v.reject(fieldRef{fip, "spec.address"}, diag.CodeInUse, fmt.Sprintf("cannot change while %s uses %s", r.ID(), address),
		"apply the floating IP together with its services, and omit their spec.address")
}

// checkPublicPorts checks that each port of a VPC's public addresses has one user.
func (v *Validator) checkPublicPorts(vpc string) {
	if v.lastInput(vpc, KindPortForward, KindLoadBalancer, KindGateway) == nil {
		return // the input has nothing that uses a port
	}

	gateway := PublicGateway(v.view, vpc)
	if !isValid(gateway, "spec") {
		gateway = nil
	}

	v.checkPortClashes(vpc, gateway)
	if gateway != nil {
		v.checkSNATPorts(gateway)
	}
}

// checkPortClashes rejects the later of two services with the same address, protocol and port. gateway may be nil.
func (v *Validator) checkPortClashes(vpc string, gateway *Resource) {
	type endpoint struct {
		addressKey
		protocol Protocol
		port     int
	}
	users := map[endpoint]*Resource{}

	services := slices.Concat(List(v.view, vpc, KindPortForward), List(v.view, vpc, KindLoadBalancer))
	for _, r := range v.sortByNovelty(services) {
		if !isValid(r, "spec") {
			continue
		}
		if balancer, ok := r.Spec.(*LoadBalancerSpec); ok && balancer.Scheme == SchemeInternal {
			continue // the claim of an internal load balancer is not shareable
		}

		spec := r.Spec.(serviceSpec)
		address := spec.addressKey(r, gateway)
		reported := map[ID]bool{} // one error for each other service is enough
		for _, ports := range spec.listPorts() {
			for _, port := range expandPorts([]PortRange{ports.PortRange}) {
				key := endpoint{address, ports.protocol, port}
				other := users[key]
				if other == nil {
					users[key] = r
				} else if !reported[other.ID()] {
					reported[other.ID()] = true
					v.reject(fieldRef{r, ports.field}, diag.CodeTaken,
						fmt.Sprintf("overlaps the ports of %s (%s) on the same address: %s %d", other.ID(), other.describeOrigin(), ports.protocol, port),
						"use other ports, or another address")
				}
			}
		}
	}
}
