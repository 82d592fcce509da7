package model

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

func TestCountComplementEqualsTheNumberOfPrefixes(t *testing.T) {
	for _, texts := range [][]string{
		{"10.0.0.1"},
		{"10.0.0.3", "10.0.0.2"},
		{"10.0.0.1", "10.0.0.2", "10.0.7.9", "192.0.2.1"},
		{"fd00::1", "fd00::8000:0:0:1", "fd00:1::1", "2001:db8::5"},
	} {
		var addresses []netip.Addr
		var hosts []netip.Prefix
		for _, text := range texts {
			addresses = append(addresses, netip.MustParseAddr(text))
			hosts = append(hosts, iputil.HostPrefix(netip.MustParseAddr(text)))
		}
		const otherFamily = 1
		want := len(iputil.Complement(iputil.SetOf(hosts)).Prefixes()) - otherFamily
		require.Equal(t, want, countComplement(addresses), "%v", texts)
		require.Equal(t, want, countComplement(append(addresses, netip.Addr{})), "%v", texts)
	}
}
