package lint

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// CheckDNSServers warns about each tier that announces the DNS servers of the external network by
// default, but can use none of them. It reads only Versioned resources and external networks.
func CheckDNSServers(ctx context.Context, v model.View, vpc string) (diag.Diagnostics, error) {
	// The guests of a VPC with its own resolver do not get the network's servers.
	if model.DNSDomain(v.Get(model.VPCID(vpc))) != "" || len(model.UpstreamDNSServers(v, vpc)) == 0 {
		return nil, nil
	}

	tiers := model.List(v, vpc, model.KindTier)
	resources := slices.Concat(tiers, model.List(v, vpc, model.KindACL), model.List(v, vpc, model.KindAddressGroup))
	policy, err := reach.NewWithPeers(ctx, vpc, resources, reach.Peers{})
	if err != nil {
		return nil, err
	}

	table := model.RoutingTableOf(v, vpc)
	uplinks := model.Uplinks(v, vpc)
	isBlocked := func(server netip.Addr) bool {
		entry, _ := table.Lookup(server)
		return entry.Type == model.RouteBlocked
	}

	var warnings diag.Diagnostics
	for _, tier := range tiers {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		spec := tier.Spec.(*model.TierSpec)
		servers := spec.WithDNSDefaults(v, vpc).DHCP.DNSServers
		if !spec.DHCP.IsEnabled() || len(spec.DHCP.DNSServers) > 0 || len(servers) == 0 {
			continue
		}

		routed := slices.DeleteFunc(slices.Clone(servers), func(server netip.Addr) bool { return !hasPath(table, uplinks, tier, server) })
		isDroppedByRoute := func(server netip.Addr) bool {
			entry, _ := table.LookupFrom(tier.Metadata.Name, server)
			return entry.Type == model.RouteBlackhole
		}
		isAllowed := func(server netip.Addr) bool {
			return iputil.ContainsAddr(spec.CIDRs, server) || policy.AllowsQueries(ctx, tier.Metadata.Name, server)
		}

		const alternative = ", or set spec.dns.enabled of the VPC"
		switch {
		case len(routed) == 0 && slices.ContainsFunc(servers, isBlocked):
			problem := "blockedPrefixes keeps the guests from the DNS servers that they get from the external network: " + formatAddresses(servers)
			warnings = append(warnings, tier.FieldWarning("", problem, "set spec.dhcp.dnsServers to other servers"+alternative))
		case len(routed) == 0 && slices.ContainsFunc(servers, isDroppedByRoute):
			problem := "a blackhole route keeps the guests from the DNS servers that they get from the external network: " + formatAddresses(servers)
			fix := "set spec.dhcp.dnsServers to other servers" + alternative + ", with spec.dns.forward false to keep the tier private"
			warnings = append(warnings, tier.FieldWarning("", problem, fix))
		case len(routed) == 0:
			problem := "the tier has no path to the DNS servers that its guests get from the external network: " + formatAddresses(servers)
			fix := "give it SNAT or list it in routedTiers of a gateway that leads there" + alternative
			warnings = append(warnings, tier.FieldWarning("", problem, fix))
		case !slices.ContainsFunc(routed, isAllowed):
			problem := fmt.Sprintf("ACL %s blocks the DNS servers that the guests get from the external network: %s",
				spec.ACL, formatAddresses(routed))
			fix := "allow UDP and TCP port 53 to them with an egress rule"
			if model.ACLOf(v, tier).Stateless {
				fix += " and the replies with an ingress rule"
			}
			warnings = append(warnings, tier.FieldWarning("spec.acl", problem, fix+alternative))
		}
	}
	return warnings, ctx.Err()
}

// hasPath reports whether the guests of a tier may reach a server without a floating IP, if the rules allow it.
func hasPath(table *model.RoutingTable, uplinks []*model.Uplink, tier *model.Resource, server netip.Addr) bool {
	// The routes and the NAT of a gateway depend on its addresses, which files need not specify.
	if slices.ContainsFunc(uplinks, func(u *model.Uplink) bool { return len(u.Spec.Addresses) == 0 }) {
		return true
	}

	entry, routed := table.Lookup(server)
	if !routed || entry.Type == model.RouteBlocked {
		return false
	}
	entry, _ = table.LookupFrom(tier.Metadata.Name, server) // a blocked server stays blocked for a next hop

	// Through a gateway, the tier needs SNAT or a routed prefix in the server's family.
	cidrs := tier.Spec.(*model.TierSpec).CIDRs
	for _, u := range uplinks {
		if u.Gateway.ID() == entry.Owner.ID() {
			outbound := iputil.SetOf(slices.Concat(u.RoutedPrefixes(), u.SNATPrefixes()))
			return slices.ContainsFunc(cidrs, func(p netip.Prefix) bool { return p.Addr().Is4() == server.Is4() && outbound.OverlapsPrefix(p) })
		}
	}
	return entry.Type == model.RouteTier || entry.Type == model.RoutePeer || entry.Type == model.RouteNextHop
}

func formatAddresses(addresses []netip.Addr) string {
	var texts []string
	for _, a := range addresses {
		texts = append(texts, a.String())
	}
	return strings.Join(texts, ", ")
}
