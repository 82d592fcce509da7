package wire_test

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// probeService connects to a service through the guest's own network stack.
func (w *wireLab) probeService(t *testing.T, from *guest, network string, to netip.Addr, port uint16) lab.Outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	outcome, err := from.Probe(ctx, network, netip.AddrPortFrom(to, port))
	require.NoError(t, err)
	return outcome
}

// testAcrossTiersNeedsBothACLs checks that a packet reaches another tier only if the sender's ACL
// allows egress and the receiver's ACL allows ingress.
func (w *wireLab) testAcrossTiersNeedsBothACLs(t *testing.T) {
	rules := func(direction string) aclSpec {
		return aclSpec{rules: []string{
			"{number: 10, direction: " + direction + ", protocol: tcp, ports: [80]}",
			"{number: 20, direction: " + direction + ", protocol: udp, ports: [80, 8000-9000]}",
			"{number: 30, direction: " + direction + ", protocol: icmp, icmp: {type: 8}}",
			"{number: 1000000000, direction: " + direction + ", protocol: icmpv6, icmp: {type: 128}}",
		}}
	}
	for _, c := range []struct {
		name    string
		out, in aclSpec
		pass    bool
	}{
		{"neither", aclSpec{}, aclSpec{}, false},
		{"egress only", rules("egress"), aclSpec{}, false},
		{"ingress only", aclSpec{}, rules("ingress"), false},
		{"both", rules("egress"), rules("ingress"), true},
		{"egress rule, ingress by default", rules("egress"), aclSpec{ingress: "allow"}, true},
	} {
		w.applyACLs(t, c.out, c.in, aclSpec{})
		for _, to := range []*guest{w.app1, w.app2} {
			for _, f := range []family{ipv4, ipv6} {
				w.requireDelivery(t, c.pass, w.web1, to, w.newSYN(w.web1, to, f, 80), c.name+": TCP")
				w.requireDelivery(t, c.pass, w.web1, to, w.newUDP(w.web1, to, f, 80), c.name+": UDP")
				w.requireDelivery(t, c.pass, w.web1, to, w.newUDP(w.web1, to, f, 8500), c.name+": UDP, a range")
				w.requireDelivery(t, c.pass, w.web1, to, w.newPing(w.web1, to, f), c.name+": echo")
				w.requireDelivery(t, false, w.web1, to, w.newSYN(w.web1, to, f, 81), c.name+": TCP, another port")
				w.requireDelivery(t, false, w.web1, to, w.newUDP(w.web1, to, f, 9001), c.name+": UDP, beyond the range")
				w.requireDelivery(t, false, to, w.web1, w.newPing(to, w.web1, f), c.name+": reverse direction")
			}
		}
	}
	w.checkRemoteSelectors(t)
}

// checkRemoteSelectors checks that a rule's cidrs and tiers select the remote endpoint, that the
// matching rule with the lowest number wins, and that an IPv4 prefix does not match IPv6.
func (w *wireLab) checkRemoteSelectors(t *testing.T) {
	w.applyACLs(t, allowAll(), aclSpec{rules: []string{
		"{number: 10, action: deny, cidrs: [10.10.1.12/32]}",
		"{number: 20, protocol: tcp, cidrs: [10.10.1.0/24]}",
		"{number: 30, protocol: udp, tiers: [web]}",
		"{number: 40, protocol: udp, cidrs: [10.10.3.0/24], tiers: [web]}",
	}}, allowAll())
	for _, c := range []struct {
		name  string
		from  *guest
		build func(from, to *guest, f family, port uint16) lab.Packet
		f     family
		want  bool
	}{
		{"prefix", w.web1, w.newSYN, ipv4, true},
		{"prefix of the other family", w.web1, w.newSYN, ipv6, false},
		{"outside the prefix", w.web3, w.newSYN, ipv4, false},
		{"tier", w.web1, w.newUDP, ipv4, true},
		{"tier, second prefix", w.web3, w.newUDP, ipv4, true},
		{"tier, IPv6", w.web1, w.newUDP, ipv6, true},
		{"denied by an earlier rule", w.web2, w.newSYN, ipv4, false},
		{"denied by an earlier rule", w.web2, w.newUDP, ipv4, false},
		{"denied for IPv4 only", w.web2, w.newUDP, ipv6, true},
		{"union", w.db1, w.newUDP, ipv4, true},
		{"no rule", w.db1, w.newUDP, ipv6, false},
		{"no rule", w.db1, w.newSYN, ipv4, false},
	} {
		// Markers from web2 still arrive, because their rule precedes rule 10.
		w.requireDelivery(t, c.want, c.from, w.app1, c.build(c.from, w.app1, c.f, 80), c.name)
	}
}

// testRejectRespondsAndDenyDrops checks, for ingress and egress, that reject responds with a TCP
// reset or an ICMP unreachable error and that deny does not respond.
func (w *wireLab) testRejectRespondsAndDenyDrops(t *testing.T) {
	rules := func(direction string) aclSpec {
		return aclSpec{ingress: "allow", egress: "allow", rules: []string{
			"{number: 10, direction: " + direction + ", action: reject, protocol: tcp, ports: [90]}",
			"{number: 20, direction: " + direction + ", action: reject, protocol: udp, ports: [90]}",
			"{number: 30, direction: " + direction + ", action: deny, protocol: tcp, ports: [91]}",
			"{number: 40, direction: " + direction + ", action: deny, protocol: udp, ports: [91]}",
		}}
	}
	for _, stateless := range []bool{false, true} {
		out, in := rules("egress"), rules("ingress")
		out.stateless, in.stateless = stateless, stateless
		for name, acls := range map[string][2]aclSpec{"ingress": {allowAll(), in}, "egress": {out, allowAll()}} {
			w.applyACLs(t, acls[0], acls[1], aclSpec{})
			for _, to := range []*guest{w.app1, w.app2} {
				for _, f := range []family{ipv4, ipv6} {
					for _, build := range []func(from, to *guest, f family, port uint16) lab.Packet{w.newSYN, w.newUDP} {
						for port, wantRejected := range map[uint16]bool{90: true, 91: false} {
							p := build(w.web1, to, f, port)
							arrives, rejected := w.sendAndObserve(t, wantRejected, w.web1, to, p, matchRejection(p))
							require.False(t, arrives, "%s: %v", name, p.Dst)
							require.Equal(t, wantRejected, rejected, "%s: rejection from %v port %d", name, p.Dst, port)
						}
					}
				}
			}
		}
	}
}

// testStatefulAllowsReplies checks that replies and related ICMP errors pass ACLs that deny their
// direction.
func (w *wireLab) testStatefulAllowsReplies(t *testing.T) {
	w.applyACLs(t, aclSpec{egress: "allow"}, aclSpec{ingress: "allow"}, aclSpec{})
	for _, to := range []*guest{w.app1, w.app2} {
		for _, f := range []family{ipv4, ipv6} {
			for _, network := range []string{"tcp", "udp"} {
				require.Equal(t, lab.Answered, w.probeService(t, w.web1, network, to.addr(f), echoPort))
			}
			received, err := w.web1.Ping(t.Context(), to.addr(f), 2)
			require.NoError(t, err)
			require.Equal(t, 2, received)
			closed := w.newUDP(w.web1, to, f, 81)
			require.True(t, w.getsResponse(t, true, w.web1, matchRejection(closed), closed.Frame()), "port unreachable from %v", closed.Dst)
			w.requireDelivery(t, false, to, w.web1, w.newUDP(to, w.web1, f, 81), "new connection in the reply direction")
		}
	}
}

// testStatelessNeedsReplyRules checks that a stateless ACL drops replies unless a rule allows them.
func (w *wireLab) testStatelessNeedsReplyRules(t *testing.T) {
	in := aclSpec{stateless: true, rules: []string{"{number: 10, protocol: tcp, ports: [80]}", "{number: 20, protocol: udp, ports: [80]}"}}
	both := in
	both.rules = append([]string{
		"{number: 30, direction: egress, protocol: tcp, ports: [1024-65535]}",
		"{number: 40, direction: egress, protocol: udp, ports: [1024-65535]}"}, in.rules...)
	for _, c := range []struct {
		name string
		app  aclSpec
		want bool
	}{{"ingress only", in, false}, {"both", both, true}} {
		w.applyACLs(t, allowAll(), c.app, aclSpec{})
		for _, to := range []*guest{w.app1, w.app2} {
			for _, f := range []family{ipv4, ipv6} {
				for _, p := range []lab.Packet{w.newSYN(w.web1, to, f, 80), w.newUDP(w.web1, to, f, 80)} {
					arrives, replied := w.sendAndObserve(t, c.want, w.web1, to, p, matchReply(p))
					require.True(t, arrives, c.name)
					require.Equal(t, c.want, replied, "%s: the reply to %v", c.name, p.Dst)
				}
			}
		}
	}
}

// testDenyStopsEstablished checks that a new deny rule stops an established connection at its next
// packet in the request direction. Replies pass until then. The connection resumes when the rule is
// removed.
func (w *wireLab) testDenyStopsEstablished(t *testing.T) {
	allow := aclSpec{ingress: "allow", egress: "deny"}
	deny := aclSpec{ingress: "allow", rules: []string{
		"{number: 10, action: deny, protocol: tcp}",
		"{number: 20, action: deny, protocol: udp, ports: [1-4000]}",
	}}
	w.applyACLs(t, aclSpec{egress: "allow"}, allow, aclSpec{})
	var conns []net.Conn
	for _, to := range []*guest{w.app1, w.app2} {
		for _, f := range []family{ipv4, ipv6} {
			for _, network := range []string{"tcp", "udp"} {
				conn, err := w.web1.Dial(t.Context(), network, netip.AddrPortFrom(to.addr(f), echoPort))
				require.NoError(t, err)
				defer conn.Close()
				requireEcho(t, lab.Answered, conn)
				conns = append(conns, conn)
			}
		}
	}
	request := w.newUDP(w.web1, w.app2, ipv4, 2000)
	src, dst := request.Ports()
	reply := func() lab.Packet {
		return w.app2.viaRouter(lab.UDP(netip.AddrPortFrom(w.app2.v4, dst), netip.AddrPortFrom(w.web1.v4, src), w.uniquePayload()))
	}
	w.requireDelivery(t, true, w.web1, w.app2, request, "allowed")
	w.requireDelivery(t, true, w.app2, w.web1, reply(), "reply")

	w.applyACLs(t, aclSpec{egress: "allow"}, deny, aclSpec{})
	w.requireDelivery(t, true, w.app2, w.web1, reply(), "reply before the next request")
	w.requireDelivery(t, false, w.web1, w.app2, request, "denied")
	w.requireDelivery(t, false, w.app2, w.web1, reply(), "reply after a denied request")
	for _, conn := range conns {
		requireEcho(t, lab.TimedOut, conn)
	}
	w.applyACLs(t, aclSpec{egress: "allow"}, allow, aclSpec{})
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
	}
}

// requireEcho sends data over an open connection and checks the outcome.
func requireEcho(t *testing.T, want lab.Outcome, conn net.Conn) {
	t.Helper()
	limit := waitTimeout // TCP retransmits with exponential backoff
	if want == lab.TimedOut {
		limit = time.Second
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for {
		got, err := lab.Echo(ctx, conn)
		require.NoError(t, err)
		if want == lab.Answered && got == lab.TimedOut && ctx.Err() == nil {
			continue
		}
		require.Equal(t, want, got, "%s %v", conn.LocalAddr().Network(), conn.RemoteAddr())
		return
	}
}

// testRejectDropsEstablished checks that a reject rule responds only to new connections. It drops
// the packets of established connections, as deny does.
func (w *wireLab) testRejectDropsEstablished(t *testing.T) {
	w.applyACLs(t, aclSpec{egress: "allow"}, aclSpec{ingress: "allow"}, aclSpec{})
	conn, err := w.web1.Dial(t.Context(), "tcp", netip.AddrPortFrom(w.app1.v4, echoPort))
	require.NoError(t, err)
	defer conn.Close()
	requireEcho(t, lab.Answered, conn)
	w.applyACLs(t, aclSpec{egress: "allow"}, aclSpec{ingress: "allow", rules: []string{"{number: 10, action: reject, protocol: tcp}"}}, aclSpec{})
	require.Equal(t, lab.Refused, w.probeService(t, w.web1, "tcp", w.app1.v4, echoPort))
	requireEcho(t, lab.TimedOut, conn)
}
