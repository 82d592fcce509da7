package reach

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file finds out whether anybody holds an address. The other files treat a free address of a tier like that of
// a guest without security groups, because such a guest may take it at any time. That is right for denied traffic.
// But an expectation of allowed traffic to the address of a deleted load balancer must fail.

// WithHolders returns a copy of the policy that looks up the holders of addresses in a view. Verify needs that if the
// policy lacks the ordinary attachments, or the other VPCs on its external networks.
func (p *Policy) WithHolders(v model.View) *Policy {
	complete := *p
	complete.world = v
	return &complete
}

// explainUnheld says why nobody can answer for a destination, or returns "". It can tell only for the addresses that
// ovn-vpc allocates: those of a tier of this VPC or of a peer, and those in the pools of an external network.
func (p *Policy) explainUnheld(addr netip.Addr, wanted traffic.Set) string {
	if p.frontends[addr] != nil {
		return "" // findConnections checks its targets
	}

	entry, _ := p.table.Lookup(addr)
	switch entry.Type {
	case model.RouteTier:
		isRouter := slices.Contains(entry.Owner.Spec.(*model.TierSpec).GatewayAddresses, addr)
		if isRouter && meansPing(wanted) {
			return ""
		}
		return p.explainUnheldInTier(p.world, addr)

	case model.RoutePeer:
		remote := p.findPeeringWith(model.PeerOf(entry.Owner)).load().peer
		if remote.policy == nil {
			return "" // resolveAddress reports that
		}
		// As for the peer's policy, a precondition would guarantee nothing.
		if reason := remote.policy.explainUnheldInTier(model.WithoutPreconditions(p.world), addr); reason != "" {
			return remote.describeLoss(reason)
		}

	case model.RouteExternalNetwork, model.RouteGateway, model.RouteBlocked: // a tier route also takes blocked addresses
		if model.IsFreePoolAddress(p.world, p.vpc, addr) {
			return DescribeFreePoolAddress(addr)
		}
	}
	return ""
}

// DescribeFreePoolAddress explains why nobody answers for an address that any VPC could still get.
func DescribeFreePoolAddress(addr netip.Addr) string {
	return fmt.Sprintf("no VPC has %s, which is in the pools of an external network", addr)
}

// meansPing reports whether traffic is all ICMP and includes the echo request, which is all that a router answers.
func meansPing(wanted traffic.Set) bool {
	icmp := traffic.Protocol(traffic.ICMP).Union(traffic.Protocol(traffic.ICMPv6))
	return wanted.Minus(icmp).Empty() && !wanted.Intersect(EchoRequests()).Empty()
}

// EchoRequests returns the headers of a ping in both families.
func EchoRequests() traffic.Set {
	return traffic.ICMPCodes(traffic.IPv4, 8, 0, 0).Union(traffic.ICMPCodes(traffic.IPv6, 128, 0, 0))
}

// explainUnheldInTier is explainUnheld for the tiers of p. It returns "" for other addresses.
func (p *Policy) explainUnheldInTier(v model.View, addr netip.Addr) string {
	entry, _ := p.table.Lookup(addr)
	if entry.Type != model.RouteTier {
		return ""
	}

	if owner := model.FindAddressOwner(v, entry.Owner.ID(), addr); owner != nil {
		switch spec := owner.Spec.(type) {
		case *model.AttachmentSpec:
			if !spec.IsEnabled() {
				return describeDisabled(owner.Metadata.Name, spec)
			}
			return ""
		case *model.VirtualIPSpec:
			return "" // resolveHolders checks its attachments
		}
	}

	if len(p.table.Holders(addr)) > 0 { // the address is in the allowedAddresses of a guest
		return ""
	}
	return fmt.Sprintf("no guest has the address %s", addr)
}

func describeDisabled(attachment string, spec *model.AttachmentSpec) string {
	return fmt.Sprintf("attachment %s is %s and cannot send or receive traffic", attachment, spec.DescribeDisabled())
}
