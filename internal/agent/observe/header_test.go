package observe

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

type headerCase struct {
	frame []byte
	want  string
}

func listHeaderCases() map[string]headerCase {
	encode := func(p lab.Packet) []byte {
		return p.WithMACs(make(net.HardwareAddr, 6), make(net.HardwareAddr, 6)).Frame()
	}
	udp4 := lab.UDP(netip.MustParseAddrPort("10.0.0.1:1"), netip.MustParseAddrPort("10.0.0.2:2"), make([]byte, 64))
	udp6 := lab.UDP(netip.MustParseAddrPort("[fd00::1]:1"), netip.MustParseAddrPort("[fd00::2]:2"), make([]byte, 64))
	const (
		v4    = `"source": "10.0.0.1", "destination": "10.0.0.2", `
		v6    = `"source": "fd00::1", "destination": "fd00::2", `
		udp   = `"protocol": "udp"`
		ports = udp + `, "sourcePort": 1, "destinationPort": 2`
	)
	const nextHeaderOffset, payloadOffset = ethernetLength + 6, ethernetLength + 40
	withOptions := slices.Insert(encode(udp6), payloadOffset, 17, 0, 1, 4, 0, 0, 0, 0)
	withOptions[nextHeaderOffset] = 60
	return map[string]headerCase{
		"IPv4":                {encode(udp4), v4 + ports},
		"IPv6":                {encode(udp6), v6 + ports},
		"IPv6 with options":   {withOptions, v6 + ports},
		"truncated":           {encode(udp4)[:ethernetLength+22], v4 + udp},
		"first IPv4 fragment": {encode(udp4.Fragments(32)[0]), v4 + ports + `, "fragment": true`},
		"later IPv4 fragment": {encode(udp4.Fragments(32)[1]), v4 + udp + `, "fragment": true`},
		"first IPv6 fragment": {encode(udp6.Fragments(32)[0]), v6 + ports + `, "fragment": true`},
		"later IPv6 fragment": {encode(udp6.Fragments(32)[1]), v6 + udp + `, "fragment": true`},
		"ICMP": {
			encode(lab.ICMP(netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), 3, 4, make([]byte, 4))),
			v4 + `"protocol": "icmp", "icmpType": 3, "icmpCode": 4`,
		},
	}
}

func TestParseHeader(t *testing.T) {
	for name, c := range listHeaderCases() {
		h, isIP := parseHeader(c.frame)
		require.True(t, isIP, name)
		got, err := json.Marshal(h.describe())
		require.NoError(t, err)
		require.JSONEq(t, "{"+c.want+"}", string(got), name)
	}
}

// FuzzParseHeader checks that no packet of a guest makes a client reject the agent's answer.
func FuzzParseHeader(f *testing.F) {
	for _, c := range listHeaderCases() {
		f.Add(c.frame)
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		h, isIP := parseHeader(frame)
		if !isIP {
			return
		}
		data, err := json.Marshal(h.describe())
		require.NoError(t, err)
		var decoded api.PacketHeader
		require.NoError(t, json.Unmarshal(data, &decoded))
		require.Equal(t, h.describe(), decoded)
		require.True(t, decoded.Source.IsValid() && decoded.Destination.IsValid())
	})
}
