package aclgen

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// need is traffic that the ACL of one tier must allow.
type need struct {
	direction model.Direction
	service   api.Service
	// remote is the client for ingress, and the server for egress.
	remote api.ConnectionEndpoint
	// remoteTier is the tier whose CIDRs contain the remote address, if any. Unlike remote.Tier, it is
	// not set for an address behind a route.
	remoteTier string
	evidence   evidence
	// client and server are names for the comment.
	client, server string
}

// listNeeds returns the needs of each tier. A routed packet passes the ACL of the tier that it leaves,
// and that of the tier that it enters. It enters and leaves the tier of a next hop.
func (g *generator) listNeeds(connections []ratedConnection) map[string][]need {
	table := model.RoutingTableOf(g.graph, g.VPC)
	needs := map[string][]need{}
	for _, c := range connections {
		clientTier, clientExists := g.locate(table, c.Client)
		serverTier, serverExists := g.locate(table, c.Server)
		isSwitched := clientTier != "" && clientTier == serverTier && !c.Via.IsValid()
		if isSwitched || !clientExists || !serverExists {
			continue
		}
		service := c.Service
		service.ICMPCode = 0 // rules name only the type
		egress := need{model.Egress, service, c.Server, serverTier, c.evidence, c.Client.Name(), c.Server.Name()}
		ingress := need{model.Ingress, service, c.Client, clientTier, c.evidence, c.Client.Name(), c.Server.Name()}
		add := func(tier string, n ...need) {
			if tier != "" {
				needs[tier] = append(needs[tier], n...)
			}
		}
		add(c.Client.Tier, egress)
		add(c.Server.Tier, ingress)
		add(c.NextHop.Tier, ingress, egress)
	}
	return needs
}

// locate returns the tier whose CIDRs contain an endpoint's address, if any. exists is false for an
// address of the VPC that leads nowhere, such as one of a deleted tier.
func (g *generator) locate(table *model.RoutingTable, e api.ConnectionEndpoint) (tier string, exists bool) {
	entry, hasRoute := table.Lookup(e.Address)
	if entry.Type == model.RouteTier {
		return entry.Owner.Metadata.Name, true
	}
	leadsNowhere := !hasRoute || entry.Type == model.RouteUnused
	isVacant := leadsNowhere && e.Tier == "" && iputil.ContainsAddr(g.vpc.CIDRs, e.Address)
	return "", !isVacant
}

// addDNSNeeds keeps the DNS servers of the external network usable for the tiers that can use them now.
// Guests turn to a second server or to TCP too rarely for a recording to show it.
func (g *generator) addDNSNeeds(ctx context.Context, needs map[string][]need) error {
	closed := g.graph.Clone()
	for _, tier := range g.tiers {
		closed.Put(model.WithACL(tier, model.ACLDefaultDeny))
	}
	blockedIfClosed, err := g.findTiersWithoutDNS(ctx, closed)
	if err != nil {
		return err
	}
	blockedNow, err := g.findTiersWithoutDNS(ctx, g.graph)
	if err != nil {
		return err
	}
	for _, tier := range g.tiers {
		if id := tier.ID().String(); !blockedIfClosed[id] || blockedNow[id] {
			continue
		}
		spec := tier.Spec.(*model.TierSpec)
		for _, server := range spec.WithDNSDefaults(g.graph, g.VPC).DHCP.DNSServers {
			if !hasFamilyOf(spec.CIDRs, server) {
				continue
			}
			for _, protocol := range []model.Protocol{model.ProtoTCP, model.ProtoUDP} {
				needs[tier.Metadata.Name] = append(needs[tier.Metadata.Name], need{
					direction: model.Egress,
					service:   api.Service{Protocol: protocol, Port: model.DNSPort},
					remote:    api.ConnectionEndpoint{Address: server},
					evidence:  announcedByDHCP,
				})
			}
		}
	}
	return nil
}

// findTiersWithoutDNS returns the IDs of the tiers that cannot use the DNS servers of the external network.
func (g *generator) findTiersWithoutDNS(ctx context.Context, v model.View) (map[string]bool, error) {
	warnings, err := lint.CheckDNSServers(ctx, v, g.VPC)
	if err != nil {
		return nil, err
	}
	tiers := map[string]bool{}
	for _, warning := range warnings {
		tiers[warning.Resource] = true
	}
	return tiers, nil
}

func hasFamilyOf(prefixes []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return iputil.FamilyOf(p.Addr()) == iputil.FamilyOf(address) })
}
