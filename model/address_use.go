package model

import (
	"fmt"
	"net/netip"
	"strings"
)

// AddressUse is an IP address that a resource has, and where the traffic for that address goes.
// Two uses are equal if the address has neither moved nor been pointed elsewhere.
type AddressUse struct {
	Address netip.Addr
	// Within is the tier or the external network of the address.
	Within ID
	// Target names the resources that get the traffic, such as "Attachment shop/web-1, Attachment shop/web-2".
	// It is empty if the resource passes the traffic to no other, as an attachment or a held floating IP does.
	Target string
	// Ports lists the ports of a port forward or a load balancer, such as "tcp/80,tcp/8000-8010".
	// Several of those can share an address. It is empty for the other kinds.
	Ports string
}

// AddressUses returns the IP addresses of a stored resource. r may be nil.
func (r *Resource) AddressUses() []AddressUse {
	if r == nil {
		return nil
	}

	// A service has no claim on the address of a floating IP, but it decides where that address leads.
	claims := r.Claims()
	if service, ok := r.Spec.(serviceSpec); ok && service.floatingIP() != "" {
		claims = append(claims, service.publicAddress().claim(r))
	}

	var uses []AddressUse
	for _, c := range claims {
		addr, err := netip.ParseAddr(c.Value)
		if err == nil && c.isAddress && !c.Advisory {
			use := AddressUse{Address: addr, Within: c.Within}
			use.Target, use.Ports = describeTarget(r, addr)
			uses = append(uses, use)
		}
	}
	return uses
}

// describeTarget returns the fields Target and Ports for one of a resource's addresses.
func describeTarget(r *Resource, addr netip.Addr) (target, ports string) {
	var targets, portList []string
	for _, ref := range r.Refs() {
		if ref.To.Kind == KindAttachment || ref.To.Kind == KindVirtualIP || ref.Field == backendGroupField {
			targets = append(targets, ref.To.String())
		}
	}
	target = strings.Join(targets, ", ")

	switch spec := r.Spec.(type) {
	case *FloatingIPSpec:
		if spec.TargetAddress.IsValid() {
			target += " at " + spec.TargetAddress.String()
		}
	case *PortForwardSpec:
		for _, portRange := range spec.Ports {
			portList = append(portList, fmt.Sprintf("%s/%s", spec.Protocol, portRange))
		}
	case *LoadBalancerSpec:
		if addr != spec.Address {
			return "", "" // the source address of a health check
		}
		for _, listener := range spec.Listeners {
			portList = append(portList, fmt.Sprintf("%s/%d", listener.Protocol, listener.Port))
		}
	}
	return target, strings.Join(portList, ",")
}
