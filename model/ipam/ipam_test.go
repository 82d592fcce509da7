package ipam

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	"pgregory.net/rapid"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func mustAddr(s string) netip.Addr { return netip.MustParseAddr(s) }

func TestPoolOmitsNetworkBroadcastAndExcludedAddresses(t *testing.T) {
	p := NewPool(netip.MustParsePrefix("10.0.0.0/29"), []netipx.IPRange{netipx.MustParseIPRange("10.0.0.1-10.0.0.1"), netipx.MustParseIPRange("10.0.0.3-10.0.0.4")})
	require.EqualValues(t, 3, p.Size())
	var got []string
	taken := map[netip.Addr]bool{}
	for range 3 {
		a, ok := p.Pick(1, func(a netip.Addr) bool { return taken[a] })
		require.True(t, ok)
		taken[a] = true
		got = append(got, a.String())
	}
	require.Equal(t, []string{"10.0.0.5", "10.0.0.6", "10.0.0.2"}, got)
	_, ok := p.Pick(1, func(a netip.Addr) bool { return taken[a] })
	require.False(t, ok)
}

func TestIPv6PoolIsLimitedTo32Bits(t *testing.T) {
	p := NewPool(netip.MustParsePrefix("2001:db8::/64"), []netipx.IPRange{netipx.MustParseIPRange("2001:db8::1-2001:db8::1")})
	require.EqualValues(t, 1<<32-2, p.Size())
	a, ok := p.Pick(1<<32-3, func(netip.Addr) bool { return false })
	require.True(t, ok)
	require.Equal(t, "2001:db8::ffff:ffff", a.String())
	small := NewPool(netip.MustParsePrefix("2001:db8::8/126"), nil)
	require.EqualValues(t, 3, small.Size())
}

func TestEmbedPlacesIPv4InLowBits(t *testing.T) {
	a, ok := Embed(netip.MustParsePrefix("2001:db8::/64"), mustAddr("10.10.1.5"))
	require.True(t, ok)
	require.Equal(t, "2001:db8::a0a:105", a.String())
	_, ok = Embed(netip.MustParsePrefix("2001:db8::/97"), mustAddr("10.10.1.5"))
	require.False(t, ok)
}

func TestPickReturnsEveryAddressExactlyOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		bits := rapid.IntRange(24, 30).Draw(t, "bits")
		prefix, _ := mustAddr("10.1.2.0").Prefix(bits)
		p := NewPool(prefix, []netipx.IPRange{netipx.MustParseIPRange("10.1.2.1-10.1.2.1")})
		taken := map[netip.Addr]bool{}
		for range p.Size() {
			a, ok := p.Pick(rapid.Uint64().Draw(t, "seed"), func(a netip.Addr) bool { return taken[a] })
			require.True(t, ok)
			require.False(t, taken[a])
			require.True(t, prefix.Contains(a))
			taken[a] = true
		}
		_, ok := p.Pick(0, func(a netip.Addr) bool { return taken[a] })
		require.False(t, ok)
	})
}

func TestMACsDoNotCollideWithinPool(t *testing.T) {
	require.Equal(t, "0a:58:0a:0a:01:05", MAC("shop", mustAddr("10.10.1.5")))
	rapid.Check(t, func(t *rapid.T) {
		base := mustAddr("2001:db8:1::")
		a := withLow32(base, rapid.Uint32().Draw(t, "a"))
		b := withLow32(base, rapid.Uint32().Draw(t, "b"))
		if a != b {
			require.NotEqual(t, MAC("shop", a), MAC("shop", b))
		}
	})
}

func TestPoolCutsAnIPv6RangeAtTheEndOfIts96(t *testing.T) {
	var b netipx.IPSetBuilder
	b.AddRange(netipx.MustParseIPRange("2001:db8::ffff:fffe-2001:db8::1:0:5"))
	set, err := b.IPSet()
	require.NoError(t, err)

	p := NewPoolOf(netip.MustParsePrefix("2001:db8::/64"), set)
	require.EqualValues(t, 2, p.Size())
	require.True(t, p.Contains(mustAddr("2001:db8::ffff:ffff")))
	require.False(t, p.Contains(mustAddr("2001:db8::1:0:0")))
}
