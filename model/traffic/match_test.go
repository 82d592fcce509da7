package traffic_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// matchesPacket evaluates an entry as the documentation tells scripts to.
func matchesPacket(m traffic.ProtocolMatch, p traffic.Packet) bool {
	includes := func(n int, ranges ...traffic.NumberRange) bool {
		return slices.ContainsFunc(ranges, func(r traffic.NumberRange) bool { return r.First <= n && n <= r.Last })
	}
	if m.Family != strings.Replace(p.Family.String(), "ip", "IP", 1) || p.Fragment != (m.Protocol == "fragment") {
		return false
	}
	if m.Protocol == "fragment" || m.Protocol == "other" {
		return includes(int(p.Protocol), m.Numbers...)
	}
	numbers := map[string]uint8{"tcp": 6, "udp": 17, "sctp": 132, "icmp": 1, "icmpv6": 58}
	if numbers[m.Protocol] != p.Protocol {
		return false
	}
	return includes(int(p.Port), m.Ports...) || slices.ContainsFunc(m.ICMP, func(icmp traffic.ICMPMatch) bool {
		return includes(int(p.Type), icmp.Type) && includes(int(p.Code), icmp.Code)
	})
}

func TestMatchesAreExact(t *testing.T) {
	all := samplePackets()
	rapid.Check(t, func(t *rapid.T) {
		d := genSet(t, all)
		matches := d.set.Matches()
		for i, p := range all {
			listed := slices.ContainsFunc(matches, func(m traffic.ProtocolMatch) bool { return matchesPacket(m, p) })
			require.Equal(t, d.has[i], listed, "%+v in %s", p, d.set)
		}
		decoded, err := traffic.FromMatches(matches)
		require.NoError(t, err)
		require.True(t, decoded.Equal(d.set), "%s became %s", d.set, decoded)
	})
}

func TestPacketSetHasOneHeader(t *testing.T) {
	for _, p := range samplePackets() {
		headers, _ := p.Set().Headers(2)
		require.Equal(t, []traffic.Packet{p}, headers)
		parsed, err := traffic.Parse(p.Set().String())
		require.NoError(t, err)
		require.True(t, parsed.Equal(p.Set()), "%+v is not canonical", p)
	}
}

func TestFromMatchesValidatesInput(t *testing.T) {
	for text, want := range map[string]string{
		`[{"family": "IPv4", "protocol": "tcp", "ports": [{"first": 5, "last": 9}, {"first": 1, "last": 6}]}]`: "ipv4 tcp 1-9",

		`[{"family": "ipv5", "protocol": "tcp"}]`:                                         "must be IPv4 or IPv6",
		`[{"family": "IPv6", "protocol": "icmp"}]`:                                        "no such protocol",
		`[{"family": "IPv4", "protocol": "tcp"}, {"family": "IPv4", "protocol": "tcp"}]`:  "listed twice",
		`[{"family": "IPv4", "protocol": "tcp", "ports": [{"first": 1, "last": 65536}]}]`: "between 0 and 65535",
		`[{"family": "IPv4", "protocol": "udp", "ports": [{"first": 2, "last": 1}]}]`:     "ascending range",
		`[{"family": "IPv4", "protocol": "fragment", "numbers": [{"first": -1}]}]`:        "between 0 and 255",
		`[{"family": "IPv4", "protocol": "other", "numbers": [{"first": 5, "last": 7}]}]`: "protocol 6 must be listed by its name",
		`[{"family": "IPv4", "protocol": "icmp", "icmp": [{"code": {"last": 256}}]}]`:     "between 0 and 255",
		`[{"family": "IPv4", "protocol": "icmp", "icmp": [{"type": {"last": 1}}]}]`:       "must have all codes",
	} {
		var matches []traffic.ProtocolMatch
		require.NoError(t, json.Unmarshal([]byte(text), &matches))
		if set, err := traffic.FromMatches(matches); err != nil {
			require.ErrorContains(t, err, want, text)
		} else {
			require.Equal(t, want, set.String(), text)
		}
	}
}
