package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// applyAttachment applies an attachment in tier app. fields must begin with a comma.
func (w *wireLab) applyAttachment(t *testing.T, name, fields string) {
	t.Helper()
	w.apply(t, fmt.Sprintf(`{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: shop}, spec: {tier: app%s}}`, name, fields))
}

func (w *wireLab) attachmentStatus(t *testing.T, name string) *model.AttachmentStatus {
	t.Helper()
	objects, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindAttachment, VPC: "shop", Name: name})
	require.NoError(t, err)
	require.Len(t, objects, 1)
	return objects[0].Status.(*model.AttachmentStatus)
}

// waitStatus waits until an attachment has the given status. reason is a regular expression that
// must match the whole reason.
func (w *wireLab) waitStatus(t *testing.T, name string, up bool, chassis, reason string) {
	t.Helper()
	var st *model.AttachmentStatus
	ok := func() bool {
		st = w.attachmentStatus(t, name)
		return st.Up != nil && *st.Up == up && st.Chassis == chassis && regexp.MustCompile("^("+reason+")$").MatchString(st.Reason)
	}
	for deadline := time.Now().Add(waitTimeout); !ok(); {
		require.True(t, time.Now().Before(deadline), "timed out waiting for up=%t on %q (%s), got up=%t on %q (%s)",
			up, chassis, reason, st.Up != nil && *st.Up, st.Chassis, st.Reason)
		require.NoError(t, w.lab.WaitHV(t.Context()))
	}
}

// testMigration moves a guest to another hypervisor, where its RARP activates the port. The guest
// must keep its addresses. Pings are normally not lost, but the test tolerates 10% loss on a busy
// machine.
func (w *wireLab) testMigration(t *testing.T) {
	w.applyACLs(t, aclSpec{}, allowAll(), allowAll())
	w.applyAttachment(t, "mover", `, addresses: [10.10.2.20, "fd00:10:2::20"], chassis: hv1`)
	source := w.startGuest(t, 0, "shop", "mover", "mover-source")
	w.waitStatus(t, "mover", true, "hv1", "")
	before := w.attachmentStatus(t, "mover")
	require.NoError(t, w.db1.WaitPing(t.Context(), source.v4))

	const count = 100 // ten seconds
	received := 0
	done := make(chan error, 1)
	go func() {
		var err error
		received, err = w.db1.Ping(t.Context(), source.v4, count)
		done <- err
	}()
	w.applyAttachment(t, "mover", `, addresses: [10.10.2.20, "fd00:10:2::20"], chassis: hv1, migratingTo: hv2`)
	target := w.startGuest(t, 1, "shop", "mover", "mover-target")
	require.NoError(t, target.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	require.Equal(t, "hv1", w.attachmentStatus(t, "mover").Chassis)
	require.NoError(t, target.Send(lab.RARP(target.mac)))
	require.NoError(t, target.WaitPing(t.Context(), target.gw4))
	require.NoError(t, source.Unplug(t.Context()))
	w.applyAttachment(t, "mover", `, addresses: [10.10.2.20, "fd00:10:2::20"], chassis: hv2`)
	w.waitStatus(t, "mover", true, "hv2", "")
	require.NoError(t, <-done)
	t.Logf("%d of %d pings answered during the migration", received, count)
	require.GreaterOrEqual(t, received, count*9/10)

	after := w.attachmentStatus(t, "mover")
	require.Equal(t, before.Addresses, after.Addresses)
	require.Equal(t, before.MAC, after.MAC)
	direct := underlayCounts{{}, {pingCount, pingCount}, {pingCount, pingCount}}
	require.Equal(t, direct, w.countUnderlayPings(t, w.db1, target.v4, w.db1.v4), "traffic must go directly to the new hypervisor")
	require.NoError(t, target.Unplug(t.Context()))
}

// checkSuspension suspends the attachment "late" while its guest has connections inside its tier and through the router.
func (w *wireLab) checkSuspension(t *testing.T, g *guest, fields string) {
	var conns []net.Conn
	for _, server := range []*guest{w.app1, w.web1} {
		conn, err := g.Dial(t.Context(), "tcp", netip.AddrPortFrom(server.v4, echoPort))
		require.NoError(t, err)
		defer conn.Close()
		requireEcho(t, lab.Answered, conn)
		conns = append(conns, conn)
	}

	w.applyAttachment(t, "late", fields+", suspended: true")
	w.applyAttachment(t, "late", fields+", enabled: true, hostname: late")
	w.waitStatus(t, "late", true, "hv3", "an operator has suspended the attachment .*")
	require.Zero(t, w.countPingReplies(t, g), "ping to a suspended attachment")
	for _, conn := range conns {
		requireEcho(t, lab.TimedOut, conn)
	}

	w.applyAttachment(t, "late", fields+", suspended: false")
	require.NoError(t, w.web1.WaitPing(t.Context(), g.v4))
}

// testStatusMatchesConnectivity takes an attachment through several states and checks that its
// status agrees with its connectivity.
func (w *wireLab) testStatusMatchesConnectivity(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	const address = `, addresses: [10.10.2.30]`
	w.applyAttachment(t, "late", address)
	w.waitStatus(t, "late", false, "", "no hypervisor has an interface with external_ids:iface-id=shop/late")

	w.applyAttachment(t, "late", address+", chassis: hv1")
	g := w.startGuest(t, 2, "shop", "late", "late")
	w.waitStatus(t, "late", false, "", `chassis "hv1" has no interface with external_ids:iface-id=shop/late`)
	require.Zero(t, w.countPingReplies(t, g), "on a hypervisor that may not bind it")

	w.applyAttachment(t, "late", address+", chassis: nowhere")
	w.waitStatus(t, "late", false, "", `requested chassis "nowhere" is not registered with OVN`)
	require.Zero(t, w.countPingReplies(t, g))

	w.applyAttachment(t, "late", address+", chassis: hv3")
	w.waitStatus(t, "late", true, "hv3", "")
	require.NoError(t, w.web1.WaitPing(t.Context(), g.v4))
	require.NoError(t, g.WaitPing(t.Context(), w.app1.v4))

	w.applyAttachment(t, "late", address+", chassis: hv3, enabled: false")
	require.Zero(t, w.countPingReplies(t, g), "ping to a disabled attachment")
	received, err := g.Ping(t.Context(), w.app1.v4, 2)
	require.NoError(t, err)
	require.Zero(t, received, "ping from a disabled attachment")
	w.waitStatus(t, "late", true, "hv3", `attachment is disabled \(spec.enabled is false\)`)

	w.applyAttachment(t, "late", address)
	require.NoError(t, w.web1.WaitPing(t.Context(), g.v4))
	w.waitStatus(t, "late", true, "hv3", "")

	w.checkSuspension(t, g, address)
	require.NoError(t, g.Unplug(t.Context()))
	w.waitStatus(t, "late", false, "", "no hypervisor has an interface with external_ids:iface-id=shop/late")
}

// countPingReplies sends two pings from web1 and returns the number of replies.
func (w *wireLab) countPingReplies(t *testing.T, to *guest) int {
	t.Helper()
	received, err := w.web1.Ping(t.Context(), to.v4, 2)
	require.NoError(t, err)
	return received
}
