//go:build hosts

package wire_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// TestFixedOVNRepliesOnlyWithWhatItReceived sends packets that claim to be longer than they are, on every path on which
// ovn-controller replies. It needs the result of "make ovn-debs", so only "make test-hosts" runs it.
func TestFixedOVNRepliesOnlyWithWhatItReceived(t *testing.T) {
	w := startWireLab(t, lab.Options{Hypervisors: 1, PhysicalNetwork: "physnet1", Root: unpackFixedOVN(t)})
	probes := w.addLengthProbes(t)
	require.Len(t, probes, 47)

	listLeaks := func() (names []string) {
		for _, probe := range probes {
			if w.leaksMemory(t, probe) {
				names = append(names, probe.name)
			}
		}
		return names
	}

	assert.Empty(t, listLeaks())
	w.waitForSecurityFixes(t, api.CheckOK)

	t.Log("the same probes find both bugs in Debian's plain package, which also removes the mark from the Chassis row")
	require.NoError(t, w.lab.Hypervisors[0].ReplaceController(t.Context(), labtest.Root()))
	w.waitForSecurityFixes(t, api.CheckWarning)
	require.NoError(t, w.lab.WaitHV(t.Context()))
	assert.Subset(t, listLeaks(), []string{
		"DHCPv6 with a long client ID, from front-guarded",
		"a stateless ACL rejects, from 10.2.1.12",
		"a stateless ACL rejects, from fd00:2:0:1::12",
	})
}

// unpackFixedOVN returns a copy of the root under test, with the packages of "make ovn-debs".
func unpackFixedOVN(t *testing.T) string {
	require.Equal(t, "25.03", labtest.Version(t), "run make test-hosts-ovn")
	require.NotEmpty(t, labtest.Root(), "run make test-hosts-ovn")
	packages, err := filepath.Glob("../../dist/ovn/amd64/*.deb")
	require.NoError(t, err)
	require.Len(t, packages, 3, "run make ovn-debs")

	root := t.TempDir()
	commands := [][]string{{"cp", "--archive", "--no-target-directory", labtest.Root(), root}}
	for _, file := range packages {
		commands = append(commands, []string{"dpkg-deb", "--extract", file, root})
	}
	for _, argv := range commands {
		out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	return root
}

func (w *wireLab) waitForSecurityFixes(t *testing.T, want api.CheckStatus) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		checks := doctor.Run(t.Context(), w.engine, doctor.Options{}).Checks
		i := slices.IndexFunc(checks, func(check api.DoctorCheck) bool { return check.Name == "security-fixes" })
		require.Equal(c, want, checks[i].Status)
	}, changeTimeout, 200*time.Millisecond)
}

// lengthProbe is one path on which ovn-controller replies to a packet.
type lengthProbe struct {
	name string
	from *lab.Guest
	// encodeCorrect and encodeWrong return a frame with a tag of three bytes, which the reply repeats.
	encodeCorrect, encodeWrong func(tag []byte) []byte
	// isLeak reports whether the reply to the wrong frame has bytes that were not sent.
	isLeak func(reply, correctReply []byte) bool
}

// claimedBytes is the amount by which a wrong length exceeds the packet.
const claimedBytes = 400

// addLengthProbes creates a VPC with a gateway, and another with a stateless ACL. It returns the probes for both.
func (w *wireLab) addLengthProbes(t *testing.T) (probes []lengthProbe) {
	const emptyBalancer = "scheme: internal, tier: front, listeners: [{protocol: udp, port: 9}], address: "
	w.apply(t, resourceYAML("ExternalNetwork", "public", `physicalNetwork: physnet1, chassis: [hv1], distributedFloatingIPs: true,
		cidrs: [203.0.113.0/24, "2001:db8::/64"], routablePrefixes: ["fd00:1::/48"]`)+
		resourceYAML("VPC", "shop", `cidrs: [10.1.0.0/16, "fd00:1::/48"], mtu: 1300`)+
		resourceYAML("ACL", "front, vpc: shop", "rules: [{direction: egress, action: reject, tiers: [banned]}], defaults: {ingress: allow, egress: allow}")+
		resourceYAML("ACL", "back, vpc: shop", "defaults: {ingress: reject, egress: reject}")+
		resourceYAML("Tier", "front, vpc: shop", `cidrs: [10.1.1.0/24, "fd00:1:0:1::/64"], acl: front`)+
		resourceYAML("Tier", "back, vpc: shop", `cidrs: [10.1.2.0/24, "fd00:1:0:2::/64"], acl: back`)+
		resourceYAML("Tier", "banned, vpc: shop", `cidrs: [10.1.3.0/24, "fd00:1:0:3::/64"]`)+
		resourceYAML("Gateway", "internet, vpc: shop", `network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [front, back]`)+
		resourceYAML("LoadBalancer", "ipv4, vpc: shop", emptyBalancer+"10.1.1.100")+
		resourceYAML("LoadBalancer", "ipv6, vpc: shop", emptyBalancer+`"fd00:1:0:1::100"`)+
		resourceYAML("VPC", "stateless", `cidrs: [10.2.0.0/16, "fd00:2::/48"]`)+
		resourceYAML("ACL", "main, vpc: stateless", `stateless: true, defaults: {ingress: allow, egress: reject},
			rules: [{direction: egress, cidrs: [10.2.0.0/16, "fd00:2::/48"]}]`)+
		resourceYAML("Tier", "main, vpc: stateless", `cidrs: [10.2.1.0/24, "fd00:2:0:1::/64"], acl: main`))

	udp := icmpCause{proto: lab.ProtoUDP}
	expiring := icmpCause{proto: lab.ProtoUDP, ttl: 1}
	tooBig := icmpCause{proto: lab.ProtoUDP, size: 1310}
	add := func(name string, g *guest, cause icmpCause, ipv4, ipv6 string) {
		probes = append(probes,
			newICMPProbe(name, g.Guest, g.gwMAC, g.v4, netip.MustParseAddr(ipv4), cause),
			newICMPProbe(name, g.Guest, g.gwMAC, g.v6, netip.MustParseAddr(ipv6), cause))
	}

	for _, kind := range []struct{ name, host, fields string }{{"guarded", "11", ""}, {"open", "12", ", portSecurity: false"}} {
		front := w.addGuest(t, 0, "shop", "front", "front-"+kind.name, "10.1.1."+kind.host, "fd00:1:0:1::"+kind.host, kind.fields)
		back := w.addGuest(t, 0, "shop", "back", "back-"+kind.name, "10.1.2."+kind.host, "fd00:1:0:2::"+kind.host, kind.fields)
		stateless := w.addGuest(t, 0, "stateless", "main", kind.name, "10.2.1."+kind.host, "fd00:2:0:1::"+kind.host, kind.fields)

		add("the TTL expires", front, expiring, "10.1.2.11", "fd00:1:0:2::11")
		add("an egress rule rejects", front, udp, "10.1.3.11", "fd00:1:0:3::11")
		add("an ingress default rejects", front, udp, "10.1.2.11", "fd00:1:0:2::11")
		add("a load balancer has no backend", front, udp, "10.1.1.100", "fd00:1:0:1::100")
		add("the packet is too big", front, tooBig, "198.51.100.7", "2001:db8:f::7")
		add("an egress default rejects", back, udp, "10.1.1.11", "fd00:1:0:1::11")
		add("a stateless ACL rejects", stateless, udp, "198.51.100.7", "2001:db8:f::7")
		add("the router's port is closed", stateless, udp, "10.2.1.1", "fd00:2:0:1::1")
		add("the router lacks the protocol", stateless, icmpCause{proto: 253}, "10.2.1.1", "fd00:2:0:1::1")
		probes = append(probes, listDHCPv6Probes("front-"+kind.name, front)...)
	}

	w.apply(t, resourceYAML("FloatingIP", "back, vpc: shop", "address: 203.0.113.20, attachment: back-guarded"))
	for _, g := range w.lab.Guests() {
		require.NoError(t, g.WaitInstalled(t.Context()))
	}

	internet := (&externalLab{wireLab: w}).addHost(t, 0, "203.0.113.1/24", "2001:db8::1/64")
	gatewayMAC, err := net.ParseMAC(string(translate.ExternalMAC(netip.MustParseAddr("203.0.113.10"))))
	require.NoError(t, err)
	router := netip.MustParseAddr("203.0.113.1")
	floatingIP := netip.MustParseAddr("203.0.113.20")
	return append(probes,
		newICMPProbe("the TTL expires", internet, gatewayMAC, router, floatingIP, expiring),
		newICMPProbe("an ingress default rejects", internet, gatewayMAC, router, floatingIP, udp),
		newICMPProbe("the packet is too big", internet, gatewayMAC, router, floatingIP, tooBig))
}

// icmpCause describes a packet that causes an ICMP error. A zero ttl or size selects an ordinary value.
type icmpCause struct {
	proto, ttl uint8
	size       int
}

// The offsets of fields in a frame.
const (
	ipOffset           = 14
	ipv4LengthOffset   = ipOffset + 2
	ipv4FlagsOffset    = ipOffset + 6
	ipv4ChecksumOffset = ipOffset + 10
	ipv6LengthOffset   = ipOffset + 4
	udp6LengthOffset   = ipOffset + 40 + 4
)

func newICMPProbe(name string, from *lab.Guest, nextHop net.HardwareAddr, src, dst netip.Addr, cause icmpCause) lengthProbe {
	encode := func(tag []byte) []byte {
		p := lab.UDP(netip.AddrPortFrom(src, 40000), netip.AddrPortFrom(dst, 9), slices.Concat(tag, make([]byte, max(cause.size, 32))))
		p.Proto = cause.proto
		p.TTL = cause.ttl
		mac, _ := net.ParseMAC(from.Spec.MAC) // the lab has accepted it
		frame := p.WithMACs(mac, nextHop).Frame()
		if dst.Is4() {
			const dontFragment = 1 << 14
			raiseIPv4Field(frame, ipv4FlagsOffset, dontFragment)
		}
		return frame
	}

	return lengthProbe{
		name:          fmt.Sprintf("%s, from %s", name, src),
		from:          from,
		encodeCorrect: encode,
		encodeWrong: func(tag []byte) []byte {
			frame := encode(tag)
			if dst.Is4() {
				return raiseIPv4Field(frame, ipv4LengthOffset, claimedBytes)
			}
			return raiseField(frame, ipv6LengthOffset, claimedBytes)
		},
		isLeak: isLonger,
	}
}

func isLonger(reply, correctReply []byte) bool { return len(reply) > len(correctReply) }

// raiseField adds to a field of 16 bits, and returns the frame.
func raiseField(frame []byte, offset int, amount uint16) []byte {
	binary.BigEndian.PutUint16(frame[offset:], binary.BigEndian.Uint16(frame[offset:])+amount)
	return frame
}

// raiseIPv4Field is like raiseField, and also updates the checksum of the header (RFC 1624).
func raiseIPv4Field(frame []byte, offset int, amount uint16) []byte {
	sum := uint32(^binary.BigEndian.Uint16(frame[ipv4ChecksumOffset:])) + uint32(amount)
	binary.BigEndian.PutUint16(frame[ipv4ChecksumOffset:], ^uint16(sum+sum>>16))
	return raiseField(frame, offset, amount)
}

func listDHCPv6Probes(name string, g *guest) []lengthProbe {
	clientID := dhcp6Option(1, append([]byte{0, 3, 0, 1}, g.mac...))
	lease := dhcp6Option(3, append([]byte("IAID"), make([]byte, 8)...))
	solicit := func(tag []byte, options ...[]byte) []byte {
		servers := netip.MustParseAddrPort("[ff02::1:2]:547")
		p := lab.UDP(netip.AddrPortFrom(g.linkLocal, 546), servers, slices.Concat([]byte{1}, tag, slices.Concat(options...)))
		p.TTL = 1
		return g.viaMulticast(p).Frame()
	}
	encodeCorrect := func(tag []byte) []byte { return solicit(tag, lease, clientID) }
	newProbe := func(field string, encodeWrong func(tag []byte) []byte) lengthProbe {
		return lengthProbe{
			name:          fmt.Sprintf("DHCPv6 with a long %s, from %s", field, name),
			from:          g.Guest,
			encodeCorrect: encodeCorrect,
			encodeWrong:   encodeWrong,
			isLeak: func(reply, correctReply []byte) bool {
				hasForeignIAID := len(reply) == len(correctReply) && !bytes.Contains(reply, []byte("IAID"))
				return isLonger(reply, correctReply) || hasForeignIAID
			},
		}
	}

	const optionLengthOffset = 2
	longClientID := raiseField(slices.Clone(clientID), optionLengthOffset, claimedBytes)
	leaseWithoutBody := lease[:4]
	return []lengthProbe{
		newProbe("client ID", func(tag []byte) []byte { return solicit(tag, lease, longClientID) }),
		newProbe("IA_NA", func(tag []byte) []byte { return solicit(tag, clientID, leaseWithoutBody) }),
		newProbe("datagram", func(tag []byte) []byte { return raiseField(encodeCorrect(tag), udp6LengthOffset, claimedBytes) }),
		newProbe("packet", func(tag []byte) []byte { return raiseField(encodeCorrect(tag), ipv6LengthOffset, claimedBytes) }),
	}
}

// leaksMemory sends wrong frames between correct ones, which fill the datapath's cache and mark the end.
// It watches all guests, because the reply to a wrong packet can go to another address.
func (w *wireLab) leaksMemory(t *testing.T, probe lengthProbe) bool {
	t.Helper()
	newTag := func() []byte { return binary.BigEndian.AppendUint16([]byte{'T'}, uint16(w.nextID())) }
	exchangeCorrect := func() (reply lab.Frame) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			tag := newTag()
			var isAnswered bool
			reply, isAnswered = w.roundTripFrame(t, false, &guest{Guest: probe.from}, matchReplyWithTag(tag), probe.encodeCorrect(tag))
			require.True(c, isAnswered)
		}, waitTimeout, time.Millisecond, "no reply to a correct packet: %s", probe.name)
		return reply
	}

	wrongTag := newTag()
	var captures []*lab.Capture
	for _, g := range append(w.lab.Guests(), probe.from) {
		capture, err := g.Capture(matchReplyWithTag(wrongTag))
		require.NoError(t, err)
		captures = append(captures, capture)
	}

	correctReply := exchangeCorrect()
	for range 3 {
		require.NoError(t, probe.from.Send(probe.encodeWrong(wrongTag)))
		exchangeCorrect()
	}

	hasLeaked := false
	for _, capture := range captures {
		replies, err := capture.Stop()
		require.NoError(t, err)
		for _, reply := range replies {
			hasLeaked = hasLeaked || probe.isLeak(reply.Data, correctReply.Data)
		}
	}
	return hasLeaked
}

// matchReplyWithTag matches an incoming ICMP error that quotes the tag, or a DHCPv6 reply with the tag as its transaction ID.
func matchReplyWithTag(tag []byte) func(lab.Frame) bool {
	return matchIncoming(func(p lab.Packet) bool {
		src, _ := p.Ports()
		isReply := p.ICMPType() >= 0 || src == 547

		// Further on, leaked memory could have the tag of an earlier packet.
		const quotedHeaders = 64
		return isReply && bytes.Contains(p.Payload[:min(len(p.Payload), quotedHeaders)], tag)
	})
}
