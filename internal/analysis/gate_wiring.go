package analysis

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PredictDenials compares addresses, routes and rules. It does not know the wiring: how a guest is plugged in, how a
// network reaches its upstream router, and whether the resolver answers. CheckGaps refuses the edits of those in any VPC.

// unwiredFields leave a guest plugged in, and a network connected.
var unwiredFields = fieldsByKind{
	model.KindExternalNetwork: {"cidrs", "routablePrefixes", "blockedPrefixes", "dnsServers", "mtu", "chassis", "distributedFloatingIPs"},
	model.KindAttachment: {"tier", "addresses", "ipFamilies", "migratingTo", "portSecurity", "allowedAddresses", "securityGroups",
		"bandwidth", "enabled", "suspended"},
}

// describeRewiredTraffic names the traffic whose wiring an edit changes. It returns "" if there is none.
// recordedGuests has the names of the attachments that take part in a recorded connection.
func (c Change) describeRewiredTraffic(e edit, recordedGuests map[string]bool) string {
	if c.isInPeer(e.id) {
		return ""
	}

	// The resolver forwards to the servers of its VPC, or to those of the public gateway's network.
	editsPublicGateway := isPublicGateway(e.before) || isPublicGateway(e.after)
	concernsResolver := e.id.Kind == model.KindVPC || e.id.Kind == model.KindExternalNetwork || editsPublicGateway
	switch {
	case rewiresNetwork(e):
		return "all traffic through the network"
	case e.id.Kind == model.KindAttachment && e.isUpdate() && recordedGuests[e.id.Name] && rewiresGuest(e):
		return "the recorded connections of the guest"
	case concernsResolver && c.cutsOffResolver():
		return "the queries to the VPC's resolver, which are not recorded"
	}
	return ""
}

func isPublicGateway(r *model.Resource) bool {
	return r != nil && r.Kind == model.KindGateway && r.Spec.(*model.GatewaySpec).Type == model.GatewayPublic
}

// RewiresNetwork reports whether the change connects an external network differently, although AffectsReach may be false.
func (c Change) RewiresNetwork() bool { return slices.ContainsFunc(c.listEdits(), rewiresNetwork) }

func rewiresNetwork(e edit) bool {
	if e.id.Kind != model.KindExternalNetwork || !e.isUpdate() {
		return false
	}

	// A new subnet brings its own upstream router.
	before := e.before.Spec.(*model.ExternalNetworkSpec).GatewayAddresses
	after := e.after.Spec.(*model.ExternalNetworkSpec).GatewayAddresses
	if !slices.ContainsFunc(before, func(router netip.Addr) bool { return !slices.Contains(after, router) }) {
		e = e.without("gatewayAddresses")
	}
	return !e.isListedIn(unwiredFields)
}

func rewiresGuest(e edit) bool {
	if !attachmentSpec(e.before).IsMovedWithoutMigration(attachmentSpec(e.after)) {
		e = e.without("chassis")
	}
	return !e.isListedIn(unwiredFields)
}

func listRecordedGuests(recorded *api.ConnectionList) map[string]bool {
	guests := map[string]bool{}
	for _, c := range recorded.Items {
		if c.State != api.ConnectionFailed {
			guests[c.Client.Attachment] = true
			guests[c.Server.Attachment] = true
			guests[c.NextHop.Attachment] = true
		}
	}
	return guests
}
