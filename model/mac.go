package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// macClaim returns the claim on a MAC on the switch of a tier or an external network.
func macClaim(within ID, mac MAC) Claim {
	c := Claim{Within: within, Type: "mac", isAddress: true, Value: string(mac), Field: "spec.mac", problem: "%s is already used by",
		fix: "choose another MAC"}
	if within.Kind == KindExternalNetwork {
		c.Type = "external-mac"
	}
	return c
}

// pickMAC returns a free MAC for a resource that has none. The preferred MAC follows from an address,
// so an earlier holder of that address may have kept it. The result is then in the spare range.
func (a *Allocator) pickMAC(r *Resource, within ID, preferred MAC, spare ipam.SpareMACs) MAC {
	for _, held := range a.Held[r.ID()] {
		if mac, err := ParseMAC(path.Base(held)); err == nil && strings.HasSuffix(held, macClaim(within, mac).Key()) {
			return mac
		}
	}
	mac := preferred
	for attempt := 0; a.isTaken(r, macClaim(within, mac)); attempt++ {
		mac = MAC(spare.Pick(fmt.Sprint(r.ID(), a.Salt, attempt)))
	}
	return mac
}

// listNewMAC returns the effect of replacing a resource's MAC. Either MAC may be empty.
func (t Transition) listNewMAC(previous, mac MAC, consequence string) []Disruption {
	if previous == "" || mac == "" || mac == previous {
		return nil
	}
	return []Disruption{t.warn("spec.mac", "omit the field to keep the MAC", "changes from %s to %s: %s", previous, mac, consequence)}
}

func (t Transition) listNewExternalMAC() []Disruption {
	if t.isRouted(externalPortOf(t.New).network) { // the agent follows the MAC
		return nil
	}
	return t.listNewMAC(ExternalMACOf(t.Old), ExternalMACOf(t.New),
		"hosts on the external network may use the old MAC until their neighbor entries expire")
}

// externalPort is the presence of a gateway or a distributed floating IP on an external network.
//
// Earlier versions did not store its MAC, but derived it from the address. Such a record implies that MAC,
// and has no claim on it. It gets the field and the claim when its spec changes.
type externalPort struct {
	network string
	address netip.Addr // from which the default MAC is derived
	mac     MAC        // spec.mac
}

// externalPortOwner is a Spec that may have an externalPort.
type externalPortOwner interface {
	// externalPort returns the zero value if the resource has no MAC of its own.
	externalPort() externalPort
	withMAC(mac MAC) Spec
}

// externalPortOf returns the zero value if r is nil or has no external port.
func externalPortOf(r *Resource) externalPort {
	if r != nil {
		if spec, ok := r.Spec.(externalPortOwner); ok {
			return spec.externalPort()
		}
	}
	return externalPort{}
}

// ExternalMACOf returns the MAC that a stored gateway or distributed floating IP has on its external
// network. It returns "" for other resources, and for nil.
func ExternalMACOf(r *Resource) MAC {
	port := externalPortOf(r)
	return cmp.Or(port.mac, port.impliedMAC())
}

// impliedMAC returns "" if the MAC is explicit, or if there is no address.
func (p externalPort) impliedMAC() MAC {
	if p.mac != "" || !p.address.IsValid() {
		return ""
	}
	return MAC(ipam.ExternalMAC(p.address))
}

// WithImpliedValues returns a stored resource with the allocated values that the record of an earlier
// version only implies. Applying the result yields the same rows, whatever has changed in between.
func (r *Resource) WithImpliedValues() *Resource {
	if mac := externalPortOf(r).impliedMAC(); mac != "" {
		return r.WithSpec(r.Spec.(externalPortOwner).withMAC(mac))
	}
	return r
}

// claims returns no claim while the network is unknown, as it can be in offline validation.
func (p externalPort) claims() []Claim {
	if p.network == "" {
		return nil
	}
	return []Claim{macClaim(NetworkID(p.network), p.mac)}
}

// allocateExternalMAC returns the port's MAC, or a free one if it has none. It returns "" if there is no address.
func (a *Allocator) allocateExternalMAC(r *Resource, p externalPort) MAC {
	if p.mac != "" || !p.address.IsValid() {
		return p.mac
	}
	preferred := ipam.ExternalMAC(p.address)
	if p.address.Is6() { // see IsLegacyGatewayMAC
		preferred = ipam.SpareExternalMACs.Pick(p.address.String())
	}
	return a.pickMAC(r, NetworkID(p.network), MAC(preferred), ipam.SpareExternalMACs)
}

// IsLegacyGatewayMAC reports whether the MAC is in the range that earlier versions used for gateways without
// an IPv4 address. Only its first byte is fixed, so it also contains the random MACs of other hosts.
func (m MAC) IsLegacyGatewayMAC() bool { return strings.HasPrefix(string(m), "12:") }

// checkExternalMAC keeps a tenant from using the MAC of another host on the network, or that of a tier's router.
func checkExternalMAC(c *checker, mac MAC) {
	if mac != "" && !strings.HasPrefix(string(mac), "0e:5a:") && !strings.HasPrefix(string(mac), "0e:5b:") {
		c.reject("spec.mac", describeForeignMAC(mac), foreignMACFix)
	}
	if mac == RoutedNextHopMAC {
		c.reject("spec.mac", string(mac)+" is reserved for the chassis of routed networks", "omit the field, or choose another MAC")
	}
}

func describeForeignMAC(mac MAC) string {
	return string(mac) + " is outside the range for gateways and floating IPs"
}

const foreignMACFix = "omit the field, or use a MAC that starts with 0e:5a or 0e:5b"

// validateExternalMAC checks a MAC that the resource does not have yet. Claims cover most conflicts.
func validateExternalMAC(v *Validator, r, network *Resource) {
	port := externalPortOf(r)
	previous := ExternalMACOf(v.Previous(r.ID()))
	if !isInput(r) || port.mac == "" || port.mac == previous {
		return
	}
	if !port.mayBeImpliedByOthers(network.Spec.(*ExternalNetworkSpec)) {
		return
	}
	// No precondition is needed, because no record starts to imply a MAC.
	for _, other := range Unguarded(v.view).Referrers(network.ID(), IndexAll) {
		impliesMAC := externalPortOf(other).impliedMAC() == port.mac && ExternalMACOf(v.Previous(other.ID())) == port.mac
		if impliesMAC && other.ID() != r.ID() {
			v.reject(fieldRef{r, "spec.mac"}, diag.CodeTaken, fmt.Sprintf("%s is already used on %s", port.mac, network.ID()), "choose another MAC")
		}
	}
}

// mayBeImpliedByOthers reports whether the MAC can be derived from an address that another resource holds.
// Only then is it necessary to read other VPCs. That is never so for an allocated MAC.
func (p externalPort) mayBeImpliedByOthers(network *ExternalNetworkSpec) bool {
	if p.mac.IsLegacyGatewayMAC() {
		return true
	}
	address := netip.AddrFrom4([4]byte(p.mac.hardwareAddr()[2:]))
	return address != p.address && p.mac == MAC(ipam.ExternalMAC(address)) && iputil.ContainsAddr(network.CIDRs, address)
}

// checkLegacyMAC accepts a MAC of the legacy range only for a gateway that can have got it from an earlier version.
func (g gatewayValidator) checkLegacyMAC() {
	mac := g.Spec.MAC
	if !mac.IsLegacyGatewayMAC() || mac == ExternalMACOf(g.v.Previous(g.Gateway.ID())) {
		return
	}
	ipv6 := g.Spec.Address(IPv6)
	isDerived := ipv6.IsValid() && mac == MAC(ipam.ExternalMAC(ipv6))
	if !isDerived && g.hasFamily(IPv4) {
		g.v.reject(fieldRef{g.Gateway, "spec.mac"}, "", describeForeignMAC(mac), foreignMACFix)
	}
}
