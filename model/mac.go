package model

import (
	"fmt"
	"net/netip"
	"path"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/ipam"
)

// This file claims and allocates MACs, for the hooks of several kinds. An attachment has a MAC in its tier. A
// gateway or a distributed floating IP has one on its external network: see externalPort.

// macClaim returns the claim on a MAC on the switch of a tier or an external network.
func macClaim(within ID, mac MAC) Claim {
	c := Claim{Within: within, Type: "mac", isAddress: true, Value: string(mac), Field: "spec.mac", DelayReuse: true,
		problem: "%s is already used by", fix: "choose another MAC"}
	if within.Kind == KindExternalNetwork {
		c.Type = "external-mac"
	}
	return c
}

// pickMAC returns a free MAC for a resource that has none. That is the MAC that it had before, if possible.
// The preferred MAC follows from addr, so an earlier holder of that address may have kept it. The result is then in the spare range.
func (a *Allocator) pickMAC(r *Resource, within ID, addr netip.Addr, preferred MAC, spare ipam.SpareMACs) MAC {
	// A resource whose record was lost gets its old MAC back.
	for _, held := range a.Held[r.ID()] {
		if mac, err := ParseMAC(path.Base(held)); err == nil && strings.HasSuffix(held, macClaim(within, mac).Key()) {
			return mac
		}
	}

	if mac := a.findFormerMAC(r); mac != "" && !a.isTaken(r, macClaim(within, mac)) {
		return mac
	}

	isUnavailable := func(mac MAC) bool {
		return a.isTaken(r, macClaim(within, mac)) || a.isAwaited(within, string(mac), addr) || a.hasMovedAway(within, addr, mac)
	}
	mac := preferred
	for attempt := 0; isUnavailable(mac); attempt++ {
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
type externalPort struct {
	network string
	address netip.Addr // from which the default MAC is derived
	mac     MAC        // spec.mac
}

// externalPortOwner is a Spec that may have an externalPort.
type externalPortOwner interface {
	// externalPort returns the zero value if the resource has no MAC of its own.
	externalPort() externalPort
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
func ExternalMACOf(r *Resource) MAC { return externalPortOf(r).mac }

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
	if p.address.Is6() { // its derived MAC is outside the range of checkExternalMAC
		preferred = ipam.SpareExternalMACs.Pick(p.address.String())
	}
	return a.pickMAC(r, NetworkID(p.network), p.address, MAC(preferred), ipam.SpareExternalMACs)
}

// checkExternalMAC keeps a tenant from using the MAC of another host on the network, or that of a tier's router.
func checkExternalMAC(c *checker, mac MAC) {
	if mac != "" && !strings.HasPrefix(string(mac), "0e:5a:") && !strings.HasPrefix(string(mac), "0e:5b:") {
		c.reject("spec.mac", string(mac)+" is outside the range for gateways and floating IPs",
			"omit the field, or use a MAC that starts with 0e:5a or 0e:5b")
	}
}
