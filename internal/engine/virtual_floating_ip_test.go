package engine_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

var keepalivedPair = shop + running + virtualIP("v", "app", "a, b", "addresses: [10.0.1.50, 10.0.1.51]")

func TestFloatingIPOfVirtualIPIsValidated(t *testing.T) {
	t.Parallel()
	f := newFixture(t, keepalivedPair+floatingIP("f", "virtualIP: v")+floatingIP("own", "attachment: a"))
	f.requireRejected(floatingIP("x", "virtualIP: w"), "VirtualIP shop/w not found")
	f.requireRejected(floatingIP("x", "virtualIP: v"), "10.0.1.50 is already the target of FloatingIP shop/f")
	f.requireRejected(floatingIP("x", "virtualIP: v, targetAddress: 10.0.1.11"), "is not an address of VirtualIP shop/v")
	f.apply(floatingIP("x", "virtualIP: v, targetAddress: 10.0.1.51"))

	f.requireRejected(virtualIP("v", "app", "a, b", "addresses: [10.0.1.50]"), "10.0.1.51, the target of FloatingIP shop/x")
	f.requireRejected(virtualIP("v", "app", "a, b", "addresses: [10.0.1.51]"), "would be the target of")
	f.delete("FloatingIP own")
	f.requireRejected(gateway("g", "routedTiers: [app]"), "cannot be the target of FloatingIP shop/f")
	f.requireRejected(vpc("shop", `10.0.0.0/16, "fd00::/48"`)+tier("six", `"fd00::/64"`)+virtualIP("six", "six", "")+
		floatingIP("y", "virtualIP: six"), "has no IPv4 address")
}

func TestFloatingIPOutlivesItsVirtualIP(t *testing.T) {
	t.Parallel()
	f := newFixture(t, keepalivedPair+floatingIP("f", address12, "virtualIP: v, targetAddress: 10.0.1.51, distributed: true"))
	require.Contains(t, f.nbctl("list", "NAT"), "shop/vip.v/10.0.1.51")
	require.NoError(t, f.tryDelete("Attachment a"))
	require.Equal(t, netip.MustParseAddr("10.0.1.51"), f.get(id("FloatingIP f")).Status.(*model.FloatingIPStatus).TargetAddress)

	require.NoError(t, f.tryDelete("VirtualIP v"))
	want := &model.FloatingIPStatus{Address: netip.MustParseAddr("203.0.113.12"), State: "held"}
	require.Equal(t, want, f.get(id("FloatingIP f")).Status)
	require.NotContains(t, f.nbctl("list", "NAT"), "203.0.113.12")
}

func TestRollbackUnassignsFloatingIPOfVirtualIP(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running)
	f.apply(keepalivedPair + floatingIP("f", "virtualIP: v"))
	f.rollBack(0)
	require.True(t, specOf[*model.FloatingIPSpec](f, "FloatingIP f").IsHeld())
}

func TestExpectationsCoverEveryHolderOfAFloatingIP(t *testing.T) {
	t.Parallel()
	closed := expectation("closed", "192.0.2.7", "attachment/d", "tcp/22", "deny")
	f := newFixture(t, shop+running+attachment("c", "db")+attachment("d", "db")+virtualIP("v", "db", "c, d")+closed)
	f.apply(acl("db", "number: 10, protocol: tcp, ports: [22]"))
	f.requireRejected(floatingIP("f", "virtualIP: v"), "Expectation shop/closed", "FloatingIP f")
	f.apply(virtualIP("v", "db", "c") + floatingIP("f", "virtualIP: v"))
	f.requireRejected(virtualIP("v", "db", "c, d"), "Expectation shop/closed")
}
