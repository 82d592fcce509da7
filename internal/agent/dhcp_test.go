package agent

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/stretchr/testify/require"
)

func newDHCPv4Ack(t *testing.T, options ...dhcpv4.Option) *dhcpv4.DHCPv4 {
	options = append(options, dhcpv4.OptSubnetMask(net.CIDRMask(24, 32)), dhcpv4.OptServerIdentifier(net.IPv4(10, 10, 1, 1)),
		dhcpv4.OptIPAddressLeaseTime(time.Hour), dhcpv4.OptRouter(net.IPv4(10, 10, 1, 254), net.IPv4(10, 10, 1, 253)))
	mods := []dhcpv4.Modifier{dhcpv4.WithYourIP(net.IPv4(10, 10, 1, 5))}
	for _, o := range options {
		mods = append(mods, dhcpv4.WithOption(o))
	}
	ack, err := dhcpv4.New(mods...)
	require.NoError(t, err)
	return ack
}

func TestLeaseFromDHCPv4Ack(t *testing.T) {
	l := &Lease{Seconds: infiniteLease}
	require.NoError(t, l.addDHCPv4Ack(newTestConfig(), newDHCPv4Ack(t)))
	defaultPrefix := netip.MustParsePrefix("0.0.0.0/0")
	require.Equal(t, &Lease{Addresses: newTestConfig().Net.Addresses, Servers: []string{"10.10.1.1"}, Seconds: 3600,
		Routes: []route{{defaultPrefix, netip.MustParseAddr("10.10.1.254")}}}, l)

	_, all, err := net.ParseCIDR("0.0.0.0/0")
	require.NoError(t, err)
	_, other, err := net.ParseCIDR("10.10.11.0/24")
	require.NoError(t, err)
	l = &Lease{Seconds: infiniteLease}
	require.NoError(t, l.addDHCPv4Ack(newTestConfig(), newDHCPv4Ack(t, dhcpv4.OptGeneric(dhcpv4.OptionInterfaceMTU, []byte{5, 120}),
		dhcpv4.OptClasslessStaticRoute(&dhcpv4.Route{Dest: other, Router: net.IPv4zero}, &dhcpv4.Route{Dest: all, Router: net.IPv4(10, 10, 1, 1)}))))
	require.Equal(t, []route{{To: netip.MustParsePrefix("10.10.11.0/24")}, {defaultPrefix, netip.MustParseAddr("10.10.1.1")}}, l.Routes,
		"classless routes replace the routers")
	require.Equal(t, 1400, l.MTU)

	otherConfig := newTestConfig()
	otherConfig.Net.Addresses = []netip.Prefix{netip.MustParsePrefix("10.10.1.6/24")}
	require.ErrorContains(t, (&Lease{}).addDHCPv4Ack(otherConfig, newDHCPv4Ack(t)), "10.10.1.5, which is not assigned to the attachment")
}

func TestLeaseFromDHCPv6Reply(t *testing.T) {
	cfg := newTestConfig()
	cfg.Net.Addresses = []netip.Prefix{netip.MustParsePrefix("fd00::5/64")}
	reply, err := dhcpv6.NewMessage()
	require.NoError(t, err)
	reply.MessageType = dhcpv6.MessageTypeReply
	require.ErrorContains(t, (&Lease{}).addDHCPv6Reply(cfg, reply), "no address")
	dhcpv6.WithIANA(dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP("fd00::5"), ValidLifetime: infiniteLease * time.Second})(reply)
	l := &Lease{Seconds: infiniteLease}
	require.NoError(t, l.addDHCPv6Reply(cfg, reply))
	require.Equal(t, []netip.Prefix{netip.MustParsePrefix("fd00::5/128")}, l.Addresses, "on-link prefixes come from router advertisements")
	require.True(t, l.IsInfinite())
}
