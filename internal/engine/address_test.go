package engine_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

var dualStackVPC = vpc("shop", "10.0.0.0/16, fd00::/16")

func (f *fixture) addresses(name string) string { return fmt.Sprint(f.attachment(name).Addresses) }

func TestReleasedAddressIsReusedLast(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("web", "10.0.0.0/28, fd00::/64")+attachment("a", "web"))
	released := f.attachment("a").Addresses
	require.Len(t, released, 2)
	f.delete("Attachment a")
	for i := range 12 {
		f.apply(attachment(fmt.Sprint("b", i), "web"))
	}
	f.apply(attachment("last", "web"))
	require.Equal(t, released[0], f.attachment("last").Addresses[0])
	requireCode(t, f.tryApply(attachment("surplus", "web")), diag.CodeLimit, "shop/web", "13", "10.0.0.0/28")
	f.requireConsistent()
}

// A server combines concurrent deletions and creations into one change, as pruning does.
func TestAddressReleasedByTheSameChangeIsReusedLast(t *testing.T) {
	t.Parallel()
	network := dualStackVPC + tier("web", "10.0.0.0/29") // five addresses
	f := newFixture(t, network+attachment("a0", "web"))
	now := f.Now()
	f.Now = func() time.Time { return now }

	// Each change replaces the only attachment. In the second round, all addresses have been released before.
	var used []string
	for i := range 10 {
		used = append(used, f.addresses(fmt.Sprint("a", i)))
		now = now.Add(time.Minute)
		require.NoError(t, f.tryPrune(network+attachment(fmt.Sprint("a", i+1), "web")))
	}
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(used[:5]))), 5, "%v", used)
	require.Equal(t, used[:5], used[5:])

	// If there is no other address, the change can use those that it releases.
	require.NoError(t, f.tryPrune(network+attachments("b", "web", 5)))
	require.NoError(t, f.tryPrune(network+attachments("c", "web", 5)))
	requireCode(t, f.tryPrune(network+attachments("d", "web", 6)), diag.CodeLimit, "shop/web", "10.0.0.0/29")
	f.requireConsistent()
}

func TestIPv6OnlyAttachmentsGetDistinctMACs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("web", "fd00::/64")+attachments("a", "web", 20))
	require.Regexp(t, "^0a:59:", f.attachment("a0").MAC)
	f.requireConsistent()
}

func TestAttachmentKeepsAddressWhenTierGrows(t *testing.T) {
	t.Parallel()
	a := attachment("a", "web")
	f := newFixture(t, dualStackVPC+tier("web", "10.0.0.0/24")+a)
	first := f.attachment("a").Addresses[0]
	f.apply(tier("web", "10.0.0.0/23, fd00::/64") + a)
	require.Len(t, f.attachment("a").Addresses, 2)
	require.Equal(t, first, f.attachment("a").Addresses[0])
	f.requireRejected(tier("web", "fd00::/64"), "10.0.0.0/23", "spec.cidrs")
	f.requireRejected(tier("web", "fd00::/64")+a, "10.0.0.0/23", "spec.cidrs")
	f.requireConsistent()
}

func TestAttachmentsCanSwapAddresses(t *testing.T) {
	t.Parallel()
	const ten, eleven = "addresses: [10.0.1.10]", "addresses: [10.0.1.11]"
	f := newFixture(t, shop+attachment("a", "app", ten)+attachment("b", "app", eleven))
	f.apply(attachment("a", "app", eleven) + attachment("b", "app", ten))
	require.Equal(t, "[10.0.1.11]", f.addresses("a"))
	require.EqualValues(t, "0a:58:0a:00:01:0a", f.attachment("a").MAC)
	require.EqualValues(t, "0a:58:0a:00:01:0b", f.attachment("b").MAC)
	f.requireConsistent()
}

func TestSLAACAddressFollowsMAC(t *testing.T) {
	t.Parallel()
	const slaac = "dhcp: {ipv6Mode: slaac}"
	f := newFixture(t, dualStackVPC+tier("six", "fd00:6::/64")+attachment("old", "six"))
	six := tier("six", "fd00:6::/64", slaac)
	f.requireRejected(six, "spec.dhcp.ipv6Mode", "shop/old")
	text := six + attachment("old", "six") + attachment("new", "six") +
		tier("dual", "10.0.1.0/24, fd00:1::/64", slaac) + attachment("fixed", "dual", "addresses: [10.0.1.5]")
	f.apply(text)
	require.Equal(t, "[10.0.1.5 fd00:1::858:aff:fe00:105]", f.addresses("fixed"))
	for _, spec := range []*model.AttachmentSpec{f.attachment("old"), f.attachment("new")} {
		require.Equal(t, []netip.Addr{spec.MAC.EUI64(netip.MustParseAddr("fd00:6::"))}, spec.Addresses)
	}
	require.False(t, f.apply(text).Changed())
	f.apply(attachment("new", "six", `mac: "52:54:00:12:34:56"`))
	require.Equal(t, "[fd00:6::5054:ff:fe12:3456]", f.addresses("new"))
	f.requireRejected(attachment("other", "six", `addresses: ["fd00:6::50"]`), "spec.addresses[0]", "SLAAC")
	f.requireConsistent()
}

func TestDHCPOptionsLeaveRoomForStoredHostnames(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app", "hostname: a.example.org"))
	f.requireRejected(tier("app", "10.0.1.0/24", "dhcp: {options: {wpad: "+strings.Repeat("a", 255)+"}}"), "hostname of Attachment shop/a")
}

func TestLinkLocalExclusionTracksRouterMAC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("web", "fd00::/64")+attachment("a", "web", `allowedAddresses: ["fe80::/64"]`))
	f.apply(tier("web", "fd00::/64, 10.0.0.0/24")) // the router becomes fe80::c58:aff:fe00:1
	require.Contains(t, f.nbctl("lsp-get-port-security", "shop/a"), " fe80::c58:aff:fe00:0 fe80::c58:aff:fe00:2/127 ")
}

func TestTierShrinksIfItsAllowedAddressesStillFit(t *testing.T) {
	t.Parallel()
	guest := func(allowed string) string {
		return attachment("a", "app", "addresses: [10.0.1.9]", "allowedAddresses: ["+allowed+"]")
	}
	large := tier("app", "10.0.0.0/23")
	small := tier("app", "10.0.1.0/25")
	f := newFixture(t, shopWith("")+large)

	// These are outside, the network address, the new gateway, and the broadcast address.
	for _, allowed := range []string{"10.0.0.77", "10.0.0.64/28", "10.0.1.0", "10.0.1.1", "10.0.1.127", "00:00:5e:00:01:07 10.0.0.77"} {
		f.apply(guest(allowed))
		f.requireRejected(small, "Tier shop/app", "cannot shrink")
	}
	f.apply(small + guest("10.0.1.77"))

	// A router or a firewall also forwards addresses that are not those of its tier.
	f.apply(large + guest("10.0.1.64/28, 10.0.0.0/23, 10.0.0.0/16, 192.0.2.7"))
	f.apply(small)
}

func TestTierShrinksIfItsAddressesStillFit(t *testing.T) {
	t.Parallel()
	large := leasingVPC() + tier("app", `10.0.0.0/23, "fd00::/63"`) + attachment("fits", "app", leasedAddresses)
	f := newFixture(t, "")
	for name, user := range map[string]func(address string) string{
		"attachment":    func(address string) string { return attachment("u", "app", "addresses: ["+address+"]") },
		"virtual IP":    func(address string) string { return virtualIP("u", "app", "", "addresses: ["+address+"]") },
		"load balancer": func(address string) string { return internalBalancer("u", "app", "address: "+address) },
		"probe source": func(address string) string {
			own := "address: 10.0.1.7"
			if strings.Contains(address, ":") {
				own = `address: "fd00:0:0:1::7"`
			}
			return internalBalancer("u", "app", own, "backends: [fits], healthCheck: {sources: [{tier: app, address: "+address+"}]}")
		},
	} {
		f.run(name, large, func(t *testing.T, f *fixture) {
			small := tier("app", `10.0.1.0/25, "fd00:0:0:1::/64"`)
			// These are outside, the network address, the new gateway, and the broadcast address.
			for _, address := range []string{"10.0.0.9", "10.0.1.0", "10.0.1.1", "10.0.1.127", `"fd00::9"`, `"fd00:0:0:1::"`, `"fd00:0:0:1::1"`} {
				f.apply(user(address))
				require.Len(t, f.requireRejected(small, "Tier shop/app").Diagnostics.Errors(), 1, address)
				f.requireRejected(small + user(address))
			}
			f.apply(user("10.0.1.126"))
			f.apply(small)
			f.requireConsistent()
		})
	}
}
