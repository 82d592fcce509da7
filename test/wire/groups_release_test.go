package wire_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// testDeletedMember deletes the attachment of a member that keeps sending. It checks the extent of the
// leak that docs/design/released-ports.md describes, the warning about the leak, and the warning's remedy.
func (w *wireLab) testDeletedMember(t *testing.T) {
	const fields = `, mac: "02:00:00:00:00:41", addresses: [10.10.2.41], securityGroups: [closed]`
	acl := allowAll()
	acl.rules = []string{"{number: 10, direction: egress, action: deny, tiers: [db]}"}
	w.apply(t, tierACLsYAML("shop", allowAll(), acl, allowAll())+w.membersYAML(memberships{w.app2: "closed"}))
	w.applyAttachment(t, "leaver", fields)
	g := w.startGuest(t, 2, "shop", "leaver", "leaver")
	h := g.Hypervisor()

	connect := func(t *testing.T) {
		w.applyAttachment(t, "leaver", fields)
		w.waitStatus(t, "leaver", true, h.Name, "")
		require.NoError(t, w.lab.WaitHV(t.Context()))
	}
	deleteMember := func(t *testing.T) diag.Diagnostics {
		result, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: "leaver"}}, false, api.WaitHV)
		require.NoError(t, err)
		return result.Diagnostics.FilterByCode(diag.CodeDisruption)
	}
	// keepDatapathFlows prolongs the moment between a change of OpenFlow flows and their revalidation.
	keepDatapathFlows := func(t *testing.T) (resume func()) {
		w.appctl(t, h, "revalidator/pause")
		return func() { w.appctl(t, h, "revalidator/resume") }
	}

	t.Run("BypassesOnlyItsOwnGroups", func(t *testing.T) {
		connect(t)
		defer keepDatapathFlows(t)()
		for _, to := range []*guest{w.app1, w.app2, w.db1} {
			w.sendMarker(t, g, to)
		}
		require.Contains(t, deleteMember(t).String(), "can bypass the egress rules")
		w.requireDelivery(t, true, g, w.app1, w.newUDP(g, w.app1, ipv4, 7003), "this OVN may not need the warning")
		w.requireDelivery(t, false, g, w.app2, w.newUDP(g, w.app2, ipv4, 7003), "denied by the receiver's group")
		w.requireDelivery(t, false, g, w.db1, w.newUDP(g, w.db1, ipv4, 7003), "denied by the tier's ACL")
	})

	t.Run("DisabledFirst", func(t *testing.T) {
		connect(t)
		w.sendMarker(t, g, w.app1)
		denied := w.newStream(t, g, w.app1, 7003)
		stop := w.startStreams(t, []*stream{denied})
		w.applyAttachment(t, "leaver", fields+", enabled: false")
		stop()

		defer keepDatapathFlows(t)()
		require.NoError(t, g.Send(w.newUDP(g, w.app1, ipv4, markerPort).Frame()))
		require.Empty(t, deleteMember(t))
		require.NoError(t, g.Send(denied.nextPacket(w).Frame()))
		w.sendMarker(t, w.db1, w.app1) // through the same tunnel
		require.Zero(t, denied.stopCapture(t))
	})
	require.NoError(t, g.Unplug(t.Context()))
}
