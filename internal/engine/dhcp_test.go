package engine_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
)

func TestSLAACAddressFollowsMAC(t *testing.T) {
	f := newFixture(t, false)
	attach := func(name, spec string) string { return document("Attachment", "shop", name, spec) }
	addresses := func(name string) string { return fmt.Sprint(f.attachments("shop")[name].Addresses) }
	six := tierWith("shop", "six", `cidrs: ["fd00:6::/64"], dhcp: {ipv6Mode: slaac}`)
	f.apply(vpc("shop", `10.0.0.0/16, "fd00::/16"`) + tier("shop", "six", `"fd00:6::/64"`) + att("shop", "old", "six"))
	f.refused(six, "spec.dhcp.ipv6Mode", "shop/old")

	input := six + att("shop", "old", "six") + att("shop", "new", "six") +
		tierWith("shop", "dual", `cidrs: [10.0.1.0/24, "fd00:1::/64"], dhcp: {ipv6Mode: slaac}`) + attach("fixed", "tier: dual, addresses: [10.0.1.5]")
	f.apply(input)
	require.Equal(t, "[10.0.1.5 fd00:1::858:aff:fe00:105]", addresses("fixed"))
	for _, name := range []string{"old", "new"} {
		spec := f.attachments("shop")[name]
		require.Equal(t, []netip.Addr{spec.MAC.EUI64(netip.MustParseAddr("fd00:6::"))}, spec.Addresses)
	}
	before := f.dump()
	f.apply(input)
	require.Equal(t, before, f.dump())

	f.apply(attach("new", `tier: six, mac: "52:54:00:12:34:56"`))
	require.Equal(t, "[fd00:6::5054:ff:fe12:3456]", addresses("new"))
	f.refused(attach("other", `tier: six, addresses: ["fd00:6::50"]`), "spec.addresses[0]", "SLAAC")
	f.noDrift()
}

func TestSwitchToSLAACSeesConcurrentAttachment(t *testing.T) {
	f := newFixture(t, false)
	f.apply(vpc("shop", `"fd00::/16"`) + tier("shop", "six", `"fd00:6::/64"`))
	slow := connect(t, f.sandbox, "default")
	slow.NB = &overtaken{Store: slow.NB, comes: func() { f.apply(att("shop", "a", "six")) }}
	_, err := slow.Apply(f.ctx, load(t, tierWith("shop", "six", `cidrs: ["fd00:6::/64"], dhcp: {ipv6Mode: slaac}`)), false, engine.WaitNone)
	require.ErrorContains(t, err, "with SLAAC")
}

func TestTierOptionsLeaveRoomForStoredHostnames(t *testing.T) {
	f := newFixture(t, false)
	f.apply(vpc("shop", "10.0.0.0/16") + tier("shop", "web", "10.0.1.0/24") + document("Attachment", "shop", "a", "tier: web, hostname: a.example.org"))
	f.refused(tierWith("shop", "web", "cidrs: [10.0.1.0/24], dhcp: {options: {wpad: "+strings.Repeat("a", 255)+"}}"), "hostname of Attachment shop/a")
}
