package analysis

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// A rollback restores the old rules, but keeps attachments and floating IPs. Suppose that a provisional change
// limits the ACL of the private guest web-1 to HTTPS, and that a write gives web-1 a floating IP:
//
//	state                               ACL           floating IP   open from outside
//	after a rollback, without the write allows all    no            nothing
//	during the wait, with the write     allows HTTPS  yes           HTTPS
//	after a rollback, with the write    allows all    yes           everything
//
// Nobody has asked for the last state. So a write is rejected if that state admits traffic which both others do not.

// CheckRollbackExposure returns an error for each attachment or floating IP through which a rollback would open
// new traffic from outside. c.Before and c.After are the states after a rollback, without and with the changed
// resources. during is the state that the write leads to.
//
// A new guest of a routed tier passes, because its address is open under the old rules even without the guest.
func CheckRollbackExposure(ctx context.Context, c Change, during model.View) diag.Diagnostics {
	if found := c.checkRestoredNextHops(); len(found) > 0 {
		return found
	}

	c.Changed = slices.DeleteFunc(slices.Clone(c.Changed), func(id model.ID) bool { return !c.mayExpose(id) })
	if len(c.Changed) == 0 {
		return nil
	}

	opened, err := c.findOpenedByRollback(ctx, during)
	if err != nil {
		return diag.Diagnostics{during.Get(c.Changed[0]).FieldError("", "cannot verify what a rollback would open: "+describeSkip(err), "")}
	}

	var found diag.Diagnostics
	for _, id := range c.Changed {
		if description, opens := opened[id]; opens {
			found = append(found, during.Get(id).FieldError("", "a rollback would keep it, and open "+description+" under the old rules", ""))
		}
	}
	return found
}

// checkRestoredNextHops rejects the deletion of the last next hop of a Route that a rollback would restore.
// Without its firewall, the old rules would admit traffic that the Route has kept away, or the rollback would fail.
func (c Change) checkRestoredNextHops() (found diag.Diagnostics) {
	deleted := slices.DeleteFunc(slices.Clone(c.Changed), func(id model.ID) bool {
		return id.Kind != model.KindAttachment || c.After.Get(id) != nil
	})
	if len(deleted) == 0 {
		return nil
	}

	hasNextHops := func(r *model.Resource) bool { return r != nil && len(r.Spec.(*model.RouteSpec).NextHops) > 0 }
	for _, route := range model.List(c.Before, c.VPC, model.KindRoute) {
		if !hasNextHops(route) || hasNextHops(c.After.Get(route.ID())) {
			continue
		}
		for _, id := range deleted {
			if isNextHop(c.Before, route, id) {
				problem := fmt.Sprintf("a rollback would restore %s, which needs it as a next hop", route.ID())
				found = append(found, model.Placeholder(id).FieldError("", problem, ""))
			}
		}
	}
	return found
}

// isNextHop reports whether a Route leads to an attachment, directly or through a virtual IP.
func isNextHop(v model.View, route *model.Resource, attachment model.ID) bool {
	return slices.ContainsFunc(route.Spec.(*model.RouteSpec).NextHops, func(hop model.NextHop) bool {
		target := v.Get(hop.ID(route.Scope()))
		if target == nil {
			return false
		}
		if virtual, isVirtual := target.Spec.(*model.VirtualIPSpec); isVirtual {
			return slices.Contains(virtual.Attachments, attachment.Name)
		}
		return target.ID() == attachment
	})
}

// mayExpose reports whether the change of an attachment or a floating IP can add traffic from outside.
// It spares the usual writes of an orchestrator the analysis.
func (c Change) mayExpose(id model.ID) bool {
	r := c.After.Get(id)
	if r == nil || !c.changesSpec(id) || model.OnlySuspends(c.Before.Get(id), r) {
		return false
	}

	if len(model.ListGroupBalancers(model.WithoutPreconditions(c.After), r)) > 0 && c.changesMember(id) {
		return true
	}

	// An old port forward, for example, can name a guest that is deleted and then created again.
	hasUsers := model.WithoutPreconditions(c.After).Count(id, model.IndexAll) > 0
	if floating, isFloating := r.Spec.(*model.FloatingIPSpec); isFloating {
		return hasUsers || !floating.IsHeld()
	}
	old := c.Before.Get(id)
	if old == nil {
		return hasUsers
	}

	gainsAddresses := len(c.listGainedAddresses(r)) > 0
	return gainsAddresses || classOf(old) != classOf(r) || c.changesNATTarget(id)
}

// listGainedAddresses returns the addresses at which an updated attachment starts to receive traffic.
func (c Change) listGainedAddresses(attachment *model.Resource) []netip.Addr {
	old := attachmentSpec(c.Before.Get(attachment.ID()))
	spec := attachmentSpec(attachment)
	return slices.DeleteFunc(slices.Clone(spec.Addresses), func(a netip.Addr) bool {
		wasInUse := old.IsEnabled() && slices.Contains(old.Addresses, a)
		return wasInUse || !spec.IsEnabled()
	})
}

// listUpdatedAttachments returns the new versions of the changed attachments that existed before.
func (c Change) listUpdatedAttachments() []*model.Resource {
	return slices.DeleteFunc(getExisting(c.After, c.Changed), func(r *model.Resource) bool {
		return r.Kind != model.KindAttachment || c.Before.Get(r.ID()) == nil
	})
}

// findOpenedByRollback describes traffic that only c.After admits, by the changed resource that causes it.
func (c Change) findOpenedByRollback(ctx context.Context, during model.View) (map[model.ID]string, error) {
	// Other floating IPs and members are left out, so that the write does not conflict with their changes.
	known := slices.Concat(c.Changed, c.listFloatingIPsOfChanged())
	compile := func(v model.View) (*reach.Policy, error) {
		return compilePolicy(ctx, v, c.VPC, c.CanView, readPolicyInputs(v, c.VPC, getExisting(v, known)))
	}
	before, err := compile(c.Before)
	if err != nil {
		return nil, err
	}
	after, err := compile(c.After)
	if err != nil {
		return nil, err
	}

	// A free address of a routed tier counts as open. An existing guest that starts to use the address was not.
	var gained []netip.Addr
	for _, r := range c.listUpdatedAttachments() {
		gained = append(gained, c.listGainedAddresses(r)...)
	}
	byWrite, err := reach.DiffExposure(ctx, before.WithoutFreeAddresses(iputil.SetOf(iputil.HostPrefixes(gained))), after)
	if err != nil || len(byWrite.Opens) == 0 {
		return nil, err
	}

	provisional, err := compile(during)
	if err != nil {
		return nil, err
	}
	byRollback, err := reach.DiffExposure(ctx, provisional, after)
	if err != nil {
		return nil, err
	}
	return c.describeOverlaps(ctx, byWrite.Opens, byRollback.Opens)
}

// listFloatingIPsOfChanged returns the floating IPs that can lead to the changed attachments.
func (c Change) listFloatingIPsOfChanged() (ids []model.ID) {
	var floatingIPs []*model.Resource
	for _, id := range c.Changed {
		// The holder of a virtual IP and the next hop of a route get the traffic of floating IPs that do not name them.
		if c.After.Count(id, model.IndexOf(model.KindVirtualIP))+c.After.Count(id, model.IndexOf(model.KindRoute)) > 0 {
			floatingIPs = model.List(c.After, c.VPC, model.KindFloatingIP)
			break
		}
		floatingIPs = append(floatingIPs, c.After.Referrers(id, model.IndexOf(model.KindFloatingIP))...)
	}

	for _, r := range floatingIPs {
		ids = append(ids, r.ID())
	}
	return ids
}

// describeOverlaps describes traffic that is in both lists, by the changed resource that causes it.
func (c Change) describeOverlaps(ctx context.Context, first, second []api.Exposure) (map[model.ID]string, error) {
	type entrance struct{ network, address, tier, attachment string }
	byEntrance := map[entrance][]api.PacketSet{}
	for _, e := range second {
		key := entrance{e.Network, e.Address, e.Tier, e.Attachment}
		byEntrance[key] = append(byEntrance[key], e.Packets)
	}

	descriptions := map[model.ID]string{}
	for _, e := range first {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		for _, other := range byEntrance[entrance{e.Network, e.Address, e.Tier, e.Attachment}] {
			common := e.Packets.Traffic.Intersect(other.Traffic)
			if common.Empty() || !iputil.Overlap(e.Packets.From, other.From) {
				continue
			}

			text := common.Describe(traffic.All().Only(e.Family()))
			for _, id := range c.findExposureCauses(e, other) {
				descriptions[id] = fmt.Sprintf("%s (%s) to the outside", cmp.Or(e.Attachment, "tier "+e.Tier), text)
			}
		}
	}
	return descriptions, nil
}

// findExposureCauses returns the changed resources that cause the packets which an exposure has in common with other.
func (c Change) findExposureCauses(e api.Exposure, other api.PacketSet) (causes []model.ID) {
	if isRoutedTier := e.Attachment == ""; isRoutedTier {
		isOpened := func(a netip.Addr) bool { return e.Packets.To.Contains(a) && other.To.Contains(a) }
		for _, r := range c.listUpdatedAttachments() {
			if slices.ContainsFunc(attachmentSpec(r).Addresses, isOpened) {
				causes = append(causes, r.ID())
			}
		}

		// A firewall that starts to work opens the tiers behind it.
		route := c.After.Get(model.ID{Kind: model.KindRoute, VPC: c.VPC, Name: e.Through})
		for _, id := range c.Changed {
			if route != nil && id.Kind == model.KindAttachment && isNextHop(c.After, route, id) {
				causes = append(causes, id)
			}
		}
		return causes
	}

	way := model.ID{Kind: e.Kind, VPC: c.VPC, Name: e.Name}
	guest := model.ID{Kind: model.KindAttachment, VPC: c.VPC, Name: e.Attachment}
	for _, id := range []model.ID{way, guest} {
		if slices.Contains(c.Changed, id) {
			return []model.ID{id}
		}
	}
	return c.Changed[:1] // the cause is indirect, such as the floating IP of a port forward
}
