package aclgen

import (
	"net/netip"
	"slices"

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

func (n need) withRemote(direction model.Direction, remote api.ConnectionEndpoint, tier string) need {
	n.direction = direction
	n.remote = remote
	n.remoteTier = tier
	return n
}

// listNeeds returns the needs of each tier. A routed packet passes the ACL of the tier that it leaves,
// and that of the tier that it enters. It enters and leaves the tier of a next hop.
func (g *generator) listNeeds(connections []ratedConnection) map[string][]need {
	table := model.RoutingTableOf(g.graph, g.VPC)
	needs := map[string][]need{}
	for _, c := range connections {
		clientTier, clientExists := g.locate(table, c.Client)
		serverTier, serverExists := g.locate(table, c.Server)

		// A connection within a tier needs no rule, unless it goes through a service.
		isSwitched := clientTier != "" && clientTier == serverTier && !c.Via.IsValid()
		if isSwitched || !clientExists || !serverExists {
			continue
		}

		service := c.Service
		service.ICMPCode = 0 // rules name only the type
		common := need{service: service, evidence: c.evidence, client: c.Client.Name(), server: c.Server.Name()}
		egress := common.withRemote(model.Egress, c.Server, serverTier)
		ingress := common.withRemote(model.Ingress, c.Client, clientTier)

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

// locate returns the tier that has or had an endpoint's address, if any. exists is false for an
// address of the VPC that leads nowhere, such as one of a deleted tier.
func (g *generator) locate(table *model.RoutingTable, e api.ConnectionEndpoint) (tier string, exists bool) {
	entry, hasRoute := table.Lookup(e.Address)

	// The guest's tier may have got another prefix since the connection was recorded.
	if e.Attachment != "" && (entry.Type == model.RouteTier || entry.Type == model.RouteUnused) {
		return e.Tier, true
	}
	if entry.Type == model.RouteTier {
		return entry.Owner.Metadata.Name, true
	}

	leadsNowhere := !hasRoute || entry.Type == model.RouteUnused
	isVacant := leadsNowhere && e.Tier == "" && iputil.ContainsAddr(g.vpc.CIDRs, e.Address)
	return "", !isVacant
}

func hasFamilyOf(prefixes []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return iputil.FamilyOf(p.Addr()) == iputil.FamilyOf(address) })
}
