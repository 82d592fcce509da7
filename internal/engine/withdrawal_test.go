package engine_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// onLog returns a logger that calls fn for each line that contains text.
func onLog(text string, fn func()) *slog.Logger {
	return slog.New(slog.NewTextHandler(logWatcher{text, fn}, nil))
}

type logWatcher struct {
	text string
	fn   func()
}

func (w logWatcher) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(w.text)) {
		w.fn()
	}
	return len(line), nil
}

// tryWithoutWaiting runs an action, but gives up at its first conflict. It reports whether the action succeeded.
func (f *fixture) tryWithoutWaiting(act action) bool {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	impatient := f.with(f.Options)
	impatient.ctx = ctx
	impatient.Log = onLog("planning again", cancel)
	err := act(impatient)
	if err != nil {
		require.ErrorIs(f.t, err, context.Canceled)
	}
	return err == nil
}

func TestPeerCannotPreventWithdrawal(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	stored := shop + publicNetwork(10, 29) + gateway("g") + opsVPC + gateway("ops/g") + link("shop", "ops") + zooVPC
	offering := func(from, to, format string) func(int) action {
		return func(i int) action { return applying(peering(from, to, fmt.Sprintf(format, i))) }
	}
	routing := func(i int) action { return applying(blackhole("ops/r", fmt.Sprintf("172.16.%d.0/24", i))) }
	withdraw := deleting("Peering shop/ops")
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		stored string
		change action
		churn  func(i int) action
	}{
		"route":               {"", withdraw, routing},
		"route, VPC deletion": {"", cascading("VPC shop"), routing},
		"offer":               {"", withdraw, offering("ops", "shop", "cidrs: [10.1.%d.0/24]")},
		"offer, VPC deletion": {"", cascading("VPC shop"), offering("ops", "shop", "cidrs: [10.1.%d.0/24]")},
		"another peer":        {link("shop", "zoo"), withdraw, offering("zoo", "shop", "cidrs: [10.2.%d.0/24]")},
		"peer of the peer":    {link("ops", "zoo"), withdraw, offering("zoo", "ops", "cidrs: [10.2.%d.0/24]")},
		"tier": {"", withdraw, func(i int) action {
			return applying(tier("ops/t", "10.1.1.0/24", []string{"acl: default-deny", "acl: default-allow"}[i%2]))
		}},
		"SNAT ports": {attachment("ops/a", "t"), withdraw, func(i int) action {
			return applying(portForward("ops/p", fmt.Sprint(2000+i), "a"))
		}},
		"backends": {attachment("ops/a", "t"), withdraw, func(i int) action {
			return applying(publicBalancer("ops/b", []string{"backends: [a]", ""}[i%2]))
		}},
		"consent": {"", withdraw, func(i int) action {
			return []action{deleting("Peering ops/shop"), applying(peering("ops", "shop"))}[i%2]
		}},
	} {
		f.run(name, stored+c.stored, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			peer := f.newPeer()
			writes := 0
			interfere := func(commit func() error) error {
				require.True(t, peer.tryWithoutWaiting(applying(vpc("stranger", "10.9.0.0/16", fmt.Sprint("mtu: ", 1400+writes)))),
					"a tenant can pause only its peers")
				if peer.tryWithoutWaiting(c.churn(writes)) {
					writes++
				}
				return commit()
			}
			f.db.hooks = slices.Repeat([]hook{interfere}, 100) // more than any operation sends
			require.NoError(t, c.change(f.asTenant("shop")))
			f.db.hooks = nil
			require.GreaterOrEqual(t, writes, 3)
			require.NotContains(t, f.listLinkPorts(), "shop/peer.ops/gw")
			require.NotContains(t, f.listLinkPorts(), "ops/peer.shop/gw")
			f.requireConsistent()
			require.True(t, peer.tryWithoutWaiting(c.churn(writes)), "the peer must continue afterwards")
		})
	}
}

// A hostile peer can spend the time of one pause with withdrawals of its own, which never yield.
func TestWithdrawalRenewsItsPause(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	peer := f.newPeer()
	expire := func(func() error) error {
		peer.pause(store.PauseOfPeers("shop"), time.Now().Add(-time.Second))
		return errConflict
	}
	requirePaused := func(commit func() error) error {
		require.False(t, peer.tryWithoutWaiting(applying(blackhole("ops/r", "172.16.0.0/16"))))
		return commit()
	}
	conflict := failWith(errConflict)
	f.intercept(conflict, conflict, conflict, pass, expire, pass, requirePaused) // each pass is a write of the pause
	f.delete("Peering shop/ops")
}

func TestPauseOfVPCDelaysOnlyRoutingChangesOfPeers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+zooVPC+link("shop", "ops")+peering("zoo", "shop"))
	f.pause(store.PauseOfPeers("shop"), time.Now().Add(2*store.PauseLifetime))
	route := applying(blackhole("ops/r", "172.16.0.0/16"))
	require.False(t, f.tryWithoutWaiting(route))
	for name, act := range map[string]action{
		"ACL":        applying(acl("ops/l", "protocol: tcp")),
		"attachment": attaching("ops/a", "t"),
		"metadata":   applying(withMetadata(opsVPC)),
		"stranger":   applying(blackhole("zoo/r", "172.16.0.0/16")),
	} {
		require.True(t, f.tryWithoutWaiting(act), name)
	}

	f.pause(store.PauseOfPeers("shop"), time.Now().Add(-time.Hour))
	require.True(t, f.tryWithoutWaiting(route), "the pause has expired")
	f.pause(store.PauseOfPeers("shop"), time.Now().Add(time.Hour))
	require.True(t, f.tryWithoutWaiting(applying(blackhole("ops/s", "172.17.0.0/16"))), "the pause is from a wrong clock")

	f.pause(store.PauseOfPeers("shop"), time.Now().Add(2*store.PauseLifetime))
	require.True(t, f.tryWithoutWaiting(deleting("Peering ops/shop")), "a withdrawal never waits")
}

// The peer may make these changes during the pause, so they must not conflict. Public services
// determine the SNAT ports, so their changes yield instead: see TestPeerCannotPreventWithdrawal.
func TestWithdrawalDoesNotDependOnPeersOtherResources(t *testing.T) {
	t.Parallel()
	stored := opsVPC + publicNetwork(10, 29) + gateway("g") + gateway("ops/g") + link("shop", "ops") + attachment("ops/a", "t")
	others := []action{applying(
		floatingIP("ops/f", "attachment: a") +
			document("LoadBalancer ops/b", "scheme: internal, tier: t, listeners: [{port: 80}], backends: [a]") +
			securityGroup("ops/s", "protocol: tcp") +
			expectation("ops/e", "outside", "t", "tcp/22", "allow"))}
	runInterleavings(t, map[string]interleaving{
		"peering": {stored, deleting("Peering shop/ops"), others},
		"VPC":     {stored, cascading("VPC shop"), others},
	}, 1)
}
