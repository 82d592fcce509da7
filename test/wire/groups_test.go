package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestGroups covers security groups, address groups, the DHCP guard and virtual IPs. Each subtest
// can run alone. The first two need a VPC without groups, and the last two add load balancers and guests.
func TestGroups(t *testing.T) {
	w := newWireLab(t, "physnet1")
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"DHCPGuard", w.testDHCPGuard},
		{"FirstGroup", w.testFirstGroup},
		{"Matrix", w.testGroupMatrix},
		{"RandomPolicies", w.testRandomPolicies},
		{"ForwarderInFrontOfAMember", runAtFullLevel(w.testForwarderInFrontOfAMember)},
		{"RepliesFromSecondInterface", runAtFullLevel(w.testMemberGetsRepliesFromSecondInterface)},
		{"MembersThatBothSend", runAtFullLevel(w.testMembersThatBothSend)},
		{"AddressGroupChanges", runAtFullLevel(w.testAddressGroupChanges)},
		{"EntriesWithSameFlow", runAtFullLevel(w.testEntriesWithSameFlow)},
		{"Revocation", runAtFullLevel(w.testRevocation)},
		{"NewMemberIsFiltered", runAtFullLevel(w.testNewMemberIsFiltered)},
		{"ReleasedMember", runAtFullLevel(w.testReleasedMember)},
		{"Migration", runAtFullLevel(w.testMemberMigration)},
		{"Infrastructure", w.testMemberInfrastructure},
		{"Broadcasts", w.testMemberBroadcasts},
		{"Logging", runAtFullLevel(w.testMemberLogging)},
		{"NoBypassOfGroups", w.testNoBypassOfGroups},
		{"NoBypassOfACLs", runAtFullLevel(w.testNoBypassOfACLsByMembers)},
		{"VirtualIP", runAtFullLevel(w.testVirtualIP)},
		{"Services", runAtFullLevel(w.testMemberServices)},
		{"GroupWithAllAddresses", runAtFullLevel(w.testGroupWithAllAddresses)},
	} {
		t.Run(subtest.name, subtest.test)
		w.requireNoAbort(t)
		w.flushConntrack(t)
	}
	// OVN ignores a row whose match it cannot parse. Most subtests leave tier db without members.
	for _, h := range w.lab.Hypervisors {
		require.Empty(t, regexp.MustCompile(".*error parsing.*").FindAllString(w.readControllerLog(t, h), -1), h.Name)
	}
}

func (w *wireLab) readControllerLog(t *testing.T, h *lab.Hypervisor) string {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(w.lab.Dir(), h.Name, "controller.log"))
	require.NoError(t, err)
	return string(log)
}

// groupYAML returns a security group that allows only the given rules and marker packets.
func groupYAML(vpc, name string, rules ...string) string {
	return resourceYAML("SecurityGroup", name+", vpc: "+vpc, fmt.Sprintf(
		"rules: [{protocol: udp, ports: [%[1]d]}, {direction: egress, protocol: udp, ports: [%[1]d]}, %[2]s]",
		markerPort, strings.Join(rules, ", ")))
}

// memberships holds the comma-separated security groups of each member.
type memberships map[*guest]string

// listSecuredGuests returns the guests of VPC shop that can be members.
func (w *wireLab) listSecuredGuests() []*guest {
	return []*guest{w.web1, w.web2, w.web3, w.app1, w.app2, w.db1}
}

// membersYAML returns the attachments of all secured guests, and the groups "open" and "closed".
func (w *wireLab) membersYAML(members memberships) string {
	yaml := groupYAML("shop", "closed") + resourceYAML("SecurityGroup", "open, vpc: shop", "rules: [{protocol: all}]")
	for _, g := range w.listSecuredGuests() {
		name := path.Base(g.port)
		spec := fmt.Sprintf(`tier: %s, addresses: [%s, "%s"], hostname: %s.shop.example`, path.Base(g.tier), g.v4, g.v6, name)
		if members[g] != "" {
			spec += ", securityGroups: [" + members[g] + "]"
		}
		yaml += resourceYAML("Attachment", name+", vpc: shop", spec)
	}
	return yaml
}

// applyMembers opens all ACLs, and applies memberships and further documents in the same transaction.
func (w *wireLab) applyMembers(t *testing.T, members memberships, documents ...string) {
	t.Helper()
	w.apply(t, tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+w.membersYAML(members)+strings.Join(documents, ""))
}

// openConnections returns working TCP connections in both families from each client.
func openConnections(t *testing.T, server *guest, clients ...*guest) (conns []net.Conn) {
	t.Helper()
	for _, client := range clients {
		for _, f := range []family{ipv4, ipv6} {
			conn, err := client.Dial(t.Context(), "tcp", netip.AddrPortFrom(server.addr(f), echoPort))
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, conn.Close()) })
			requireEcho(t, lab.Answered, conn)
			conns = append(conns, conn)
		}
	}
	return conns
}

// waitForTraffic waits until one more packet of each running stream arrives.
func waitForTraffic(t *testing.T, streams ...*stream) {
	t.Helper()
	for _, s := range streams {
		before := len(s.capture.Frames())
		require.Eventually(t, func() bool { return len(s.capture.Frames()) > before }, waitTimeout, sendInterval, "from %s", s.from.port)
	}
}

// requireNoLeak checks that no packet of the stopped streams has arrived.
func (w *wireLab) requireNoLeak(t *testing.T, streams ...*stream) {
	t.Helper()
	for _, s := range streams {
		w.sendMarker(t, s.from, s.to)
		require.Positive(t, s.sent)
		require.Zero(t, s.stopCapture(t), "denied packets from %s", s.from.port)
	}
}

// testFirstGroup adds a VPC's first group under traffic, which replaces most of its ACL rows. The
// group takes over a denial from the ACL.
func (w *wireLab) testFirstGroup(t *testing.T) {
	w.applyACLs(t, allowAll(),
		aclSpec{ingress: "allow", rules: []string{"{number: 10, action: deny, protocol: udp, ports: [7002]}"}}, aclSpec{})
	conns := openConnections(t, w.app2, w.web1, w.app1)
	routed, inTier, denied := w.newStream(t, w.web1, w.app2, 7001), w.newStream(t, w.app1, w.app2, 7001), w.newStream(t, w.web1, w.app2, 7002)
	stop := w.startStreams(t, []*stream{routed, inTier, denied})
	waitForTraffic(t, routed, inTier)
	w.applyMembers(t, memberships{w.web1: "open", w.app2: "server"},
		groupYAML("shop", "server", "{protocol: tcp, ports: [80]}", "{protocol: udp, ports: [7001]}"))
	waitForTraffic(t, routed, inTier)
	stop()
	for _, s := range []*stream{routed, inTier} {
		w.waitForStream(t, s)
		require.Equal(t, s.sent, s.stopCapture(t))
	}
	w.requireNoLeak(t, denied)
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
	}
}

// testRevocation checks that established connections stop when their permission goes, and that others continue.
func (w *wireLab) testRevocation(t *testing.T) {
	const bystander = "{protocol: tcp, tiers: [db]}"
	members := memberships{w.web1: "client", w.app1: "client", w.app2: "server"}
	client := groupYAML("shop", "client", "{direction: egress, protocol: tcp, addressGroups: [servers]}")
	server := groupYAML("shop", "server", bystander, "{protocol: tcp, securityGroups: [client]}")
	cases := []struct{ name, change string }{
		{"client leaves", w.membersYAML(memberships{w.app2: "server"})},
		{"egress rule", groupYAML("shop", "client")},
		{"ingress rule", groupYAML("shop", "server", bystander)},
		{"address group", addressGroupYAML("servers")},
	}
	servers := addressGroupYAML("servers", "10.10.2.12/32", "fd00:10:2::12/128")
	w.applyMembers(t, members, client, server, servers)
	revoked, kept := openConnections(t, w.app2, w.web1, w.app1), openConnections(t, w.app2, w.db1)
	data := []byte("revoked!")
	for _, c := range cases[:testflag.Size(2, len(cases))] {
		t.Run(c.name, func(t *testing.T) {
			w.apply(t, c.change)
			capture, err := w.app2.Capture(matchPayload(data))
			require.NoError(t, err)
			for _, conn := range revoked {
				require.NoError(t, conn.SetDeadline(time.Time{}))
				_, err := conn.Write(data)
				require.NoError(t, err)
			}
			w.sendMarker(t, w.web1, w.app2)
			w.sendMarker(t, w.app1, w.app2)
			for _, conn := range kept {
				requireEcho(t, lab.Answered, conn)
			}
			require.Empty(t, stopCapture(t, capture))

			// The connections must also work to close. Later keepalives could hit an expired entry: see sendMarker.
			w.applyMembers(t, members, client, server, servers)
			for _, conn := range revoked {
				requireEcho(t, lab.Answered, conn)
			}
		})
	}
}

// testNewMemberIsFiltered creates and deletes the attachment of a running guest under traffic. It is
// the only member in its VPC, and the VPC's only port on its hypervisor.
func (w *wireLab) testNewMemberIsFiltered(t *testing.T) {
	// The delay would cause a leak without ovn-monitor-all: see TestMonitorAll.
	h := w.lab.Hypervisors[2]
	defer w.delaySouthbound(t, h)()
	attachment := resourceYAML("Attachment", "new, vpc: mirror",
		`tier: app, mac: "02:00:00:00:00:40", addresses: [10.10.2.40], securityGroups: [server]`)
	w.apply(t, tierACLsYAML("mirror", allowAll(), allowAll(), aclSpec{})+attachment+
		groupYAML("mirror", "server", "{protocol: udp, ports: [7001]}"))
	g := w.startGuest(t, 2, "mirror", "new", "new")
	allowed := w.newStream(t, w.mirrorWeb, g, 7001)
	denied := []*stream{w.newStream(t, w.mirrorWeb, g, 7002), w.newStream(t, w.mirrorApp, g, 7002), w.newStream(t, g, w.mirrorApp, 7003)}
	stop := w.startStreams(t, append(denied, allowed))
	for range testflag.Cases(1, 5) {
		_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindAttachment, VPC: "mirror", Name: "new"}}, false, api.WaitHV)
		require.NoError(t, err)
		w.apply(t, attachment)
		waitForTraffic(t, allowed)
	}
	stop()
	allowed.stopCapture(t)
	w.requireNoLeak(t, denied...)
}

// testMemberMigration checks that groups apply on both hypervisors in every phase of a live migration.
func (w *wireLab) testMemberMigration(t *testing.T) {
	testflag.LongOnly(t)
	const fields = `, addresses: [10.10.2.20, "fd00:10:2::20"], securityGroups: [server], chassis: `
	w.applyMembers(t, memberships{w.web1: "open", w.app2: "open"},
		groupYAML("shop", "server", "{protocol: udp, ports: [80], securityGroups: [open]}"))
	check := func(g *guest) {
		for _, client := range []*guest{w.web1, w.app2} {
			waitForEcho(t, client.Guest, "udp", "10.10.2.20:80", "[fd00:10:2::20]:80")
			w.requireDelivery(t, false, g, client, w.newUDP(g, client, ipv6, echoPort), "egress")
		}
	}
	w.applyAttachment(t, "mover", fields+"hv1")
	source, target := w.startGuest(t, 0, "shop", "mover", "source"), w.startGuest(t, 2, "shop", "mover", "target")
	atSource := w.newStream(t, w.app1, source, echoPort)
	atTarget := []*stream{w.newStream(t, w.app1, target, echoPort), w.newStream(t, w.db1, target, echoPort)}
	stop := w.startStreams(t, atTarget)
	check(source)

	w.applyAttachment(t, "mover", fields+"hv1, migratingTo: hv3")
	require.NoError(t, target.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	check(source)
	require.NoError(t, target.Send(lab.RARP(target.mac)))
	require.NoError(t, target.WaitPing(t.Context(), target.gw4))
	check(target)
	require.Zero(t, atSource.stopCapture(t))

	require.NoError(t, source.Unplug(t.Context()))
	w.applyAttachment(t, "mover", fields+"hv3")
	w.waitStatus(t, "mover", true, "hv3", "")
	check(target)
	stop()
	w.requireNoLeak(t, atTarget...)
	require.NoError(t, target.Unplug(t.Context()))
}

// testMemberInfrastructure checks that a member without any rule can configure its network.
func (w *wireLab) testMemberInfrastructure(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "empty"}, resourceYAML("SecurityGroup", "empty, vpc: shop", "defaults: {egress: deny}"))
	w.checkGatewayDiscovery(t)
	w.checkGatewayPing(t)
	w.checkDHCPv4(t)
	w.checkDHCPv6(t)
	requireNoResponse(t, w.web1.Guest, "udp", "10.10.1.12:80")
}

// testMemberBroadcasts checks that the groups of both ends filter broadcast and multicast packets.
func (w *wireLab) testMemberBroadcasts(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "mdns", w.web2: "closed"},
		groupYAML("shop", "mdns", "{protocol: udp, ports: [5353]}", "{direction: egress, protocol: udp, ports: [5353]}"))
	for _, c := range []struct {
		from, to *guest
		want     fate
	}{{w.web1, w.rogue, fateUnanswered}, {w.rogue, w.web1, fateUnanswered}, {w.web1, w.web2, fateDropped}, {w.web2, w.rogue, fateDropped}} {
		b := batch{from: c.from, to: c.to}
		for _, p := range w.multicastPackets(c.from) {
			b.add(c.want, p)
		}
		w.checkBatch(t, b)
	}
}

// testMemberLogging checks that an ACL's rules log under the same name for members and other guests.
func (w *wireLab) testMemberLogging(t *testing.T) {
	acl := aclSpec{rules: []string{
		"{number: 10, protocol: udp, ports: [7010], log: alert}", "{number: 20, action: deny, protocol: udp, ports: [7020], log: alert}",
	}}
	w.apply(t, tierACLsYAML("shop", allowAll(), acl, aclSpec{})+w.membersYAML(memberships{w.app1: "open"}))
	for _, to := range []*guest{w.app1, w.app2} {
		for number, verdict := range map[uint16]string{10: "allow", 20: "drop"} {
			w.requireDelivery(t, verdict == "allow", w.web1, to, w.newUDP(w.web1, to, ipv4, 7000+number), verdict)
			line := regexp.MustCompile(fmt.Sprintf(`name="shop/app/ingress/%d", verdict=%s, severity=alert.*nw_dst=%s`, number, verdict, to.v4))
			logger := to.Hypervisor()
			if verdict == "drop" {
				logger = w.findDenier(w.web1, to)
			}
			isLogged := func() bool { return line.MatchString(w.readControllerLog(t, logger)) }
			require.Eventually(t, isLogged, waitTimeout, 10*time.Millisecond, line.String())
		}
	}
}
