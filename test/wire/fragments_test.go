package wire_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
)

// fragmentSize is large enough for userspace connection tracking, which treats smaller fragments as
// invalid (ovs-appctl dpctl/ipf-set-min-frag).
const fragmentSize = 1280

// newFragments returns a packet split into three fragments. Only the first has the transport
// header. kind is "udp", "tcp" or "echo".
func (w *wireLab) newFragments(from, to *guest, f family, kind string, port uint16) []lab.Packet {
	data := append(w.uniquePayload(), make([]byte, 2*fragmentSize)...)
	src, dst := netip.AddrPortFrom(from.addr(f), w.nextPort()), netip.AddrPortFrom(to.addr(f), port)
	var p lab.Packet
	switch kind {
	case "udp":
		p = lab.UDP(src, dst, data)
	case "tcp":
		src = netip.AddrPortFrom(src.Addr(), w.nextTCPPort())
		p = lab.TCP(src, dst, lab.FlagSYN, w.nextID(), 0, data)
	case "echo":
		p = w.newEchoRequest(from.addr(f), to.addr(f), data...)
	}
	p.FragmentID = w.nextID()
	return from.frameTo(to, p).Fragments(fragmentSize)
}

// testFragments checks how ACLs treat fragments. Only rules without ports or ICMP types allow
// fragments. A deny or reject rule with ports or types drops all fragments of its protocol.
//
// Open vSwitch does not see the protocol of later IPv6 fragments (nw_proto is 44), so only rules
// for all protocols allow them. A deny rule with ports drops the first fragment, which prevents
// reassembly.
//
// The exception is a stateful ACL on the kernel datapath. It sees the reassembled packet, which
// every case here allows.
func (w *wireLab) testFragments(t *testing.T) {
	for _, stateless := range []bool{false, true} {
		for _, c := range []struct {
			name  string
			rules []string
			pass4 string // kinds whose fragments all arrive
			pass6 string
		}{
			{"allow without ports", []string{"{number: 10, protocol: udp}", "{number: 20, protocol: tcp}",
				"{number: 30, protocol: icmp}", "{number: 40, protocol: icmpv6}"}, "udp tcp echo", ""},
			{"allow with ports", []string{"{number: 10, protocol: udp, ports: [80]}", "{number: 20, protocol: tcp, ports: [80]}",
				"{number: 30, protocol: icmp, icmp: {type: 8}}", "{number: 40, protocol: icmpv6, icmp: {type: 128}}"}, "", ""},
			{"deny of another port", []string{"{number: 10, action: deny, protocol: tcp, ports: [22]}", "{number: 20}"}, "udp echo", "udp echo"},
			{"reject of another port", []string{"{number: 10, action: reject, protocol: udp, ports: [22]}", "{number: 20}"}, "tcp echo", "tcp echo"},
			{"deny of another type", []string{"{number: 10, action: deny, protocol: icmp, icmp: {type: 13}}",
				"{number: 11, action: deny, protocol: icmpv6, icmp: {type: 1}}", "{number: 20}"}, "udp tcp", "udp tcp"},
		} {
			web := allowAll()
			web.stateless = stateless
			w.applyACLs(t, web, aclSpec{stateless: stateless, rules: c.rules}, aclSpec{})
			for _, to := range []*guest{w.app1, w.app2} {
				for _, kind := range []string{"udp", "tcp", "echo"} {
					for f, pass := range map[family]string{ipv4: c.pass4, ipv6: c.pass6} {
						parts := w.newFragments(w.web1, to, f, kind, 80)
						complete := w.countDelivered(t, w.web1, to, parts...) == len(parts)
						want := strings.Contains(pass, kind) || labtest.KernelDatapath() && !stateless
						assert.Equal(t, want, complete, "stateless %t, %s: %s IPv%d to %s", stateless, c.name, kind, f, to.Spec.Name)
					}
				}
			}
		}
	}
}

// testFragmentsToDeniedPort checks that fragmenting a datagram does not get it to a
// denied port, whichever of the two ACLs is stateless.
func (w *wireLab) testFragmentsToDeniedPort(t *testing.T) {
	for _, app := range []aclSpec{
		{rules: []string{"{number: 10, protocol: udp, ports: [80]}"}},
		{ingress: "allow", rules: []string{"{number: 10, action: deny, protocol: udp, ports: [22]}"}},
	} {
		for _, stateless := range []bool{false, true} {
			app.stateless = stateless
			w.applyACLs(t, aclSpec{egress: "allow"}, app, aclSpec{stateless: true, egress: "allow"})
			for _, from := range []*guest{w.web1, w.db1} {
				for _, to := range []*guest{w.app1, w.app2} {
					if stateless && from == w.web1 && to == w.app1 && !labtest.KernelDatapath() {
						continue // a known leak of the userspace datapath: see docs/reference/known-issues.md
					}
					for _, f := range []family{ipv4, ipv6} {
						parts := w.newFragments(from, to, f, "udp", 22)
						assert.Less(t, w.countDelivered(t, from, to, parts...), len(parts),
							"%s: IPv%d from %s to %s", app.yaml(), f, from.Spec.Name, to.Spec.Name)
					}
				}
			}
		}
	}
}
