package wake

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

var (
	guestMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 11}
	routerMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
)

// newShop returns a VPC with a port forward on its gateway's address, and a load balancer on another address.
func newShop() *vpc {
	state := sbdb.GatewayState{
		Gateways: []sbdb.BoundGateway{{ID: shopGateway, Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.10")}}},
		VPCs: map[string]sbdb.LocalVPC{"shop": {
			Guests: []sbdb.Guest{{
				Port: "shop/a", MAC: guestMAC, Addresses: []netip.Addr{netip.MustParseAddr("10.0.1.11"), netip.MustParseAddr("fd00::11")},
			}},
			Subnets: []sbdb.Subnet{
				{Prefix: netip.MustParsePrefix("10.0.2.0/24")},
				{Prefix: netip.MustParsePrefix("10.0.1.0/24"), RouterMAC: routerMAC},
				{Prefix: netip.MustParsePrefix("fd00::/64"), RouterMAC: routerMAC},
			},
		}},
	}
	return newVPC("shop", state, sbdb.Services{
		TCPListeners: []netip.AddrPort{netip.MustParseAddrPort("203.0.113.10:2222"), netip.MustParseAddrPort("203.0.113.50:5000")},
		TCPBackends:  []netip.AddrPort{netip.MustParseAddrPort("10.0.1.11:22")},
	}, 2)
}

func newGuest(v *vpc) *guest { return &guest{Guest: v.Guests[0], vpc: v} }

func newEntry(client, server string) conntrack.Entry {
	to := netip.MustParseAddrPort(server)
	return conntrack.Entry{Client: netip.MustParseAddrPort(client), Server: to, Destination: to}
}

func TestOnlyOutgoingConnectionsWithAStablePortAreWoken(t *testing.T) {
	balanced := newEntry("10.0.1.11:40000", "192.0.2.7:80")
	balanced.Destination = netip.MustParseAddrPort("192.0.2.8:80")

	for name, c := range map[string]struct {
		entry   conntrack.Entry
		isWoken bool
	}{
		"to the internet":                      {newEntry("10.0.1.11:40000", "192.0.2.7:80"), true},
		"to an office":                         {newEntry("10.0.1.11:40000", "10.9.0.1:80"), true},
		"from the port of a service elsewhere": {newEntry("10.0.1.11:5000", "192.0.2.7:80"), true},
		"from the port of a port forward":      {newEntry("10.0.1.11:2222", "192.0.2.7:80"), false},
		"incoming":                             {newEntry("192.0.2.7:40000", "10.0.1.11:22"), false},
		"incoming, tracked from the middle":    {newEntry("10.0.1.11:22", "192.0.2.7:40000"), false},
		"forwarded for another guest":          {newEntry("10.0.1.12:40000", "192.0.2.7:80"), false},
		"to another tier":                      {newEntry("10.0.1.11:40000", "10.0.2.11:80"), false},
		"to the resolver":                      {newEntry("10.0.1.11:40000", "169.254.169.253:53"), false},
		"to a service of the VPC":              {newEntry("10.0.1.11:40000", "203.0.113.50:5000"), false},
		"balanced on this chassis":             {balanced, false},
		"IPv6":                                 {newEntry("[fd00::11]:40000", "[2001:db8::1]:80"), false},
	} {
		g := newGuest(newShop())
		g.addConnection(c.entry)
		assert.Equal(t, c.isWoken, len(g.connections) == 1, name)
	}
}

func TestGuestsNeedAZoneAndAnInterface(t *testing.T) {
	vpcs := []*vpc{newShop()}
	bridge := &vswitchdb.Bridge{ExternalIDs: map[string]string{"ct-zone-shop/a": "7", "ct-zone-bank/a": "8"}}
	require.Empty(t, findGuests(bridge, vpcs))

	bridge.Interfaces = []vswitchdb.Interface{
		{OFPort: 1, ExternalIDs: map[string]string{"iface-id": "shop/a"}},
		{OFPort: 2, ExternalIDs: map[string]string{"iface-id": "shop/a", "ovn-installed": "true"}},
		{OFPort: 3, ExternalIDs: map[string]string{"iface-id": "shop/a"}},
		{OFPort: 4, ExternalIDs: map[string]string{"iface-id": "bank/a"}},
	}
	guests := findGuests(bridge, vpcs)
	require.Len(t, guests, 1)
	require.EqualValues(t, 2, guests[7].ofPort)

	bridge.ExternalIDs = nil
	require.Empty(t, findGuests(bridge, vpcs))
}

func TestBusyGuestsDoNotDisplaceOthers(t *testing.T) {
	var guests []*guest
	for _, count := range []int{20_000, 20_000, 20_000, 20_000, 20_000, 20_000, 0, 3} {
		g := newGuest(newShop())
		entry := newEntry("10.0.1.11:0", "192.0.2.7:80")
		for i := range count {
			entry.Client = netip.AddrPortFrom(entry.Client.Addr(), uint16(30_000+i))
			g.addConnection(entry)
		}
		require.Len(t, g.connections, min(count, maxPerGuest))
		guests = append(guests, g)
	}

	segments, omitted := listSegments(guests)
	require.Equal(t, maxPerRound, len(segments))
	require.Equal(t, 120_003-maxPerRound, omitted)
	for _, position := range []int{6, 13, 20} {
		require.Same(t, guests[7], segments[position].guest)
	}
}

func TestConnectionsThatShareAPublicPortAreNotWoken(t *testing.T) {
	shop := newShop()
	guests := []*guest{newGuest(shop), newGuest(shop), newGuest(newShop())}
	for _, g := range guests {
		g.addConnection(newEntry("10.0.1.11:40000", "192.0.2.7:80"))
	}

	segments, omitted := listSegments(guests)
	require.Zero(t, omitted)
	require.Len(t, segments, 1)
	require.Same(t, guests[2], segments[0].guest)
}

func TestSegmentIsABareACKFromTheServer(t *testing.T) {
	g := newGuest(newShop())
	entry := newEntry("10.0.1.11:40000", "192.0.2.7:80")
	g.addConnection(entry)

	want := lab.TCP(entry.Server, entry.Client, lab.FlagACK, 1<<30, 3<<30, nil).WithMACs(routerMAC, guestMAC)
	require.Equal(t, want.Frame(), segment{guest: g, connection: g.connections[0]}.encode())
}
