package translate

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// ChangesNATOfAdvertisingRouter reports whether rows change the NAT or the load balancers of a router that
// sends IPv6 router advertisements. after has the resources after the change. If it is nil, every router may send them.
func ChangesNATOfAdvertisingRouter(rows []txn.RowChange, after *model.Graph) bool {
	return slices.ContainsFunc(rows, func(row txn.RowChange) bool {
		if row.Table != nbdb.NATTable && row.Table != nbdb.LoadBalancerTable {
			return false
		}
		if after == nil {
			return true
		}
		id := parseResourceKey(row.Key)
		if r := after.Get(id); r != nil && !usesVPCRouter(r) {
			return false
		}
		return slices.ContainsFunc(model.List(after, id.VPC, model.KindTier), func(tier *model.Resource) bool {
			return sendsAdvertisements(tier.Spec.(*model.TierSpec))
		})
	})
}

// usesVPCRouter reports whether the NAT or Load_Balancer rows of a resource are on the router of its VPC.
func usesVPCRouter(r *model.Resource) bool {
	switch spec := r.Spec.(type) {
	case *model.GatewaySpec:
		return spec.Type == model.GatewayPublic
	case *model.LoadBalancerSpec:
		return spec.Scheme == model.SchemePublic
	}
	return true
}

// LeavesSharedAddress reports whether rows move a service away from an address that another service keeps.
// after has the resources after the change. If it is nil, every address may be shared.
func LeavesSharedAddress(rows []txn.RowChange, after *model.Graph) bool {
	return slices.ContainsFunc(rows, func(row txn.RowChange) bool {
		i := slices.IndexFunc(row.Columns, func(c txn.ColumnChange) bool { return c.Column == "vips" })
		if row.Op != txn.Update || i < 0 {
			return false
		}
		previous := findVIP(row.Columns[i].Old)
		if previous == findVIP(row.Columns[i].New) {
			return false
		}
		if after == nil {
			return true
		}
		vpc := parseResourceKey(row.Key).VPC
		services := slices.Concat(model.List(after, vpc, model.KindPortForward), model.List(after, vpc, model.KindLoadBalancer))
		return slices.ContainsFunc(services, func(r *model.Resource) bool {
			service := model.ServiceOf(after, r)
			return service != nil && service.Address == previous
		})
	})
}

// findVIP returns the address in a value of Load_Balancer.vips, whose keys differ only in the port.
// The address is invalid if there is none.
func findVIP(vips any) netip.Addr {
	entries, _ := vips.(map[string]string)
	for key := range entries {
		if endpoint, err := netip.ParseAddrPort(key); err == nil {
			return endpoint.Addr()
		}
	}
	return netip.Addr{}
}

// parseResourceKey returns the resource in a result of resourceKey, or the zero ID for another text.
func parseResourceKey(key string) model.ID {
	parts := strings.SplitN(key, "/", 4)
	kind, isKind := model.ParseKind(parts[0])
	if !isKind || len(parts) < 4 {
		return model.ID{}
	}
	return model.ID{Kind: kind, VPC: parts[1], Name: parts[2]}
}
