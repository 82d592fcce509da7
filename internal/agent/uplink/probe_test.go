package uplink

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var (
	router4   = neighbor{netip.MustParseAddr("192.0.2.1"), net.HardwareAddr{2, 0, 0, 0, 0, 1}}
	router6   = neighbor{netip.MustParseAddr("2001:db8::1"), net.HardwareAddr{2, 0, 0, 0, 0, 1}}
	otherMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 2}
	addresses = []netip.Addr{router4.address, router6.address}
)

// fakeUplink is a socket whose link passes one request out of lossFactor. It needs a synctest bubble.
type fakeUplink struct {
	routers    []neighbor // those that work
	lossFactor int

	unicasts, broadcasts int
	reachable            int // the requests that would have been answered without loss
	answer               *neighbor
}

func (f *fakeUplink) ask(to neighbor) error {
	isBroadcast := to.mac[0]&1 != 0
	if isBroadcast {
		f.broadcasts++
	} else {
		f.unicasts++
	}
	for _, router := range f.routers {
		if router.address == to.address && (isBroadcast || slices.Equal(router.mac, to.mac)) {
			f.reachable++
			if f.reachable%f.lossFactor == 0 {
				f.answer = &router
			}
		}
	}
	return nil
}

func (f *fakeUplink) waitForAnswer(_ []netip.Addr, deadline time.Time) (*neighbor, error) {
	answer := f.answer
	f.answer = nil
	if answer == nil {
		time.Sleep(time.Until(deadline))
	}
	return answer, nil
}

// runProbes reports whether the prober has given up at any time.
func (f *fakeUplink) runProbes(t *testing.T, p *prober, pace pace, count int) (hasGivenUp bool) {
	for range count {
		start := time.Now()
		router, err := p.askRouters(f, addresses, pace)
		require.NoError(t, err)
		require.Less(t, time.Since(start), checkInterval)
		p.record(router)
		hasGivenUp = hasGivenUp || p.hasGivenUp()
	}
	return hasGivenUp
}

func TestProbesGetThroughAFullUplink(t *testing.T) {
	for name, test := range map[string]struct {
		known  *neighbor
		uplink fakeUplink
	}{
		"IPv4":           {&router4, fakeUplink{routers: []neighbor{router4}, lossFactor: 500}},
		"IPv6":           {&router6, fakeUplink{routers: []neighbor{router6}, lossFactor: 500}},
		"unknown MAC":    {nil, fakeUplink{routers: []neighbor{router4}, lossFactor: 50}},
		"changed MAC":    {&neighbor{router4.address, otherMAC}, fakeUplink{routers: []neighbor{router4}, lossFactor: 50}},
		"another router": {&router4, fakeUplink{routers: []neighbor{router6}, lossFactor: 50}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &prober{last: test.known}
				require.False(t, test.uplink.runProbes(t, p, gatewayPace, 20))
				require.Equal(t, &test.uplink.routers[0], p.last)
			})
		})
	}
}

func TestWorkingRouterGetsOneUnicastForEachProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeUplink{routers: []neighbor{router4}, lossFactor: 1}
		f.runProbes(t, &prober{last: &router4}, gatewayPace, 10)
		assert.Equal(t, 10, f.unicasts)
		assert.Zero(t, f.broadcasts)
	})
}

func TestRepetitionsEndWhenTheUplinkIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &prober{last: &router4}
		f := &fakeUplink{}
		require.True(t, f.runProbes(t, p, hypervisorPace, checksWithoutAnswer))
		assert.Less(t, f.unicasts, 60)
		assert.Less(t, f.broadcasts, 20)

		f = &fakeUplink{}
		f.runProbes(t, p, gatewayPace, 10)
		assert.Zero(t, f.unicasts)
		assert.Equal(t, 10*len(addresses), f.broadcasts)

		// One answer starts them again, so that a full uplink can recover.
		f = &fakeUplink{routers: []neighbor{router4}, lossFactor: 10}
		f.runProbes(t, p, gatewayPace, 10)
		require.False(t, f.runProbes(t, p, gatewayPace, 10))
	})
}

// silentRouter is the socket of a router that does not answer between two times. It needs a synctest bubble.
type silentRouter struct {
	fakeUplink
	from, until time.Time
}

func (r *silentRouter) ask(to neighbor) error {
	if now := time.Now(); now.After(r.from) && now.Before(r.until) {
		return nil
	}
	return r.fakeUplink.ask(to)
}

// TestChassisAgreeSoonAfterARouterFailover lets three chassis check at random phases. The server moves gateways if
// their reports differ for two seconds.
func TestChassisAgreeSoonAfterARouterFailover(t *testing.T) {
	const settleTime = 2 * time.Second
	random := testflag.Rand(t.Name())
	for range 200 {
		silence := 2*time.Second + time.Duration(random.Int64N(int64(8*time.Second)))
		synctest.Test(t, func(t *testing.T) {
			start := time.Now().Add(3 * time.Second)
			end := start.Add(silence + 5*time.Second)

			var isUp [3]atomic.Bool
			var chassis sync.WaitGroup
			defer chassis.Wait()
			for i := range isUp {
				phase := time.Duration(random.Int64N(int64(checkInterval)))
				router := &silentRouter{fakeUplink{routers: []neighbor{router4}, lossFactor: 1}, start, start.Add(silence)}
				chassis.Go(func() {
					p := &prober{}
					d := damper{recoveryTime: time.Minute}
					for next := time.Now().Add(phase); next.Before(end); next = next.Add(checkInterval) {
						time.Sleep(time.Until(next))
						answer, _ := p.askRouters(router, addresses, gatewayPace) // the fake has no errors
						p.record(answer)
						d.observe(p.result(), time.Now())
						isUp[i].Store(d.result == sbdb.UplinkUp)
					}
				})
			}

			for agreedAt := start; time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
				if isUp[0].Load() == isUp[1].Load() && isUp[1].Load() == isUp[2].Load() {
					agreedAt = time.Now()
				}
				require.Less(t, time.Since(agreedAt), settleTime, "after a silence of %v", silence)
			}
		})
	}
}

func TestMACBindingsAreComparedWithAMACThatStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &routerMACs{}
		f := &fakeUplink{routers: []neighbor{router6}, lossFactor: 1}
		runPasses := func(count int) (comparisons int) {
			for range count {
				require.NoError(t, m.askRouters(f, []netip.Addr{router6.address}))
				if router := m.routers[router6.address]; router.isDue() {
					require.Equal(t, f.routers[0], router.neighbor)
					router.comparedAt = time.Now()
					comparisons++
				}
			}
			return comparisons
		}

		assert.Equal(t, 1, runPasses(2), "after the start")
		assert.Zero(t, runPasses(10))
		assert.Equal(t, 1, f.broadcasts)

		f.routers[0].mac = otherMAC
		assert.Equal(t, 1, runPasses(3), "after a new MAC")
		assert.Zero(t, runPasses(10))
		assert.Equal(t, 2, f.broadcasts)
		assert.Equal(t, 3, runPasses(3*int(compareInterval/listenTime)), "while the MAC stays the same")

		for i := range 10 {
			f.routers[0].mac = []net.HardwareAddr{router6.mac, otherMAC}[i%2]
			assert.Zero(t, runPasses(2), "while the MACs alternate")
		}
	})
}

func TestOnlySilentMACsCountAsDead(t *testing.T) {
	const silentMAC = "02:00:00:00:00:03"
	for name, lossFactor := range map[string]int{"no loss": 1, "first request lost": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeUplink{routers: []neighbor{router4, {router4.address, otherMAC}}, lossFactor: lossFactor}
				router := &routerMAC{neighbor: router4, otherMACs: []string{otherMAC.String(), silentMAC, "invalid"}}
				// A MAC can be alive for one address, and dead for another.
				second := &routerMAC{neighbor: router6, otherMACs: []string{otherMAC.String()}}

				start := time.Now()
				dead, err := askOtherMACs(f, []*routerMAC{router, second})
				require.NoError(t, err)
				assert.Equal(t, []string{silentMAC, "invalid"}, dead[router4.address])
				assert.Equal(t, []string{otherMAC.String()}, dead[router6.address])
				assert.Equal(t, requestsPerSuspect*unicastTimeout, time.Since(start), "the routers share the waiting time")
				assert.Equal(t, []string{otherMAC.String()}, router.otherMACs)
				assert.Zero(t, f.broadcasts)
			})
		})
	}
}

// brokenPort is a socket that cannot send.
type brokenPort struct{ fakeUplink }

func (*brokenPort) ask(neighbor) error { return net.ErrClosed }

func TestMACThatCannotBeAskedIsNotDead(t *testing.T) {
	router := &routerMAC{neighbor: router4, otherMACs: []string{otherMAC.String()}}
	dead, err := askOtherMACs(&brokenPort{}, []*routerMAC{router})
	require.ErrorIs(t, err, net.ErrClosed)
	assert.Empty(t, dead)
}

func TestDeathOfAKeptMACStartsAComparisonInTheNextPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := &routerMAC{neighbor: router4, hasAnswered: true, comparedAt: time.Now(), otherMACs: []string{otherMAC.String()}}
		m := &routerMACs{routers: map[netip.Addr]*routerMAC{router4.address: router}}
		f := &fakeUplink{routers: []neighbor{router4, {router4.address, otherMAC}}, lossFactor: 1}
		// The checker has no database, so each comparison ends with an error.
		c := &Checker{watch: &networkWatch{}}

		require.NoError(t, c.checkMACBindings(t.Context(), network{}, f, m))
		assert.Equal(t, 1, f.unicasts)

		// In a failover, the whole router is silent. Neither this pass nor the next one compares.
		f.routers = nil
		require.NoError(t, c.checkMACBindings(t.Context(), network{}, f, m))
		require.NoError(t, m.askRouters(f, []netip.Addr{router4.address}))
		require.NoError(t, c.checkMACBindings(t.Context(), network{}, f, m))

		f.routers = []neighbor{router4}
		require.NoError(t, m.askRouters(f, []netip.Addr{router4.address}))
		require.ErrorContains(t, c.checkMACBindings(t.Context(), network{}, f, m), "not connected")
		assert.True(t, router.isDue(), "the next pass tries again")
	})
}

func TestHypervisorsCheckOnlyNetworksWithDistributedFloatingIPs(t *testing.T) {
	central := network{sbdb.ExternalNetwork{Chassis: []string{"gw"}}}
	distributed := network{sbdb.ExternalNetwork{Chassis: []string{"gw"}, IsDistributed: true}}
	assert.True(t, central.isCheckedOn("gw", noBridge))
	assert.False(t, central.isCheckedOn("hv", "br-ex"))
	assert.True(t, distributed.isCheckedOn("hv", "br-ex"))
	assert.False(t, distributed.isCheckedOn("hv", noBridge))
	assert.Equal(t, gatewayPace, distributed.paceOn("gw"))
	assert.Equal(t, hypervisorPace, distributed.paceOn("hv"))
}
