package uplink

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// A gateway learns the MAC address of an upstream router once, and may then keep it for ever (see
// translate.setGatewayAging). If the router gets another MAC and the gateway misses the announcement, the
// gateway is offline. So each gateway chassis tracks the MACs of all routers of the network. When an answer is
// new to the agent, it deletes the MAC bindings that differ, and the gateways ask the router again.

const (
	// listenTime is the time for which a pass of the tracker collects answers.
	listenTime = 3 * time.Second
	// compareInterval is the time after which the MAC bindings are read again, although the answer is the same.
	// A gateway can learn a MAC that the agent never hears, for example during a very short takeover.
	compareInterval = time.Minute
)

// routerMACs holds what the agent knows about the MAC addresses of one network's routers.
type routerMACs struct {
	// isBusy is set during a pass. Only that pass may use the other fields.
	isBusy atomic.Bool

	routers   map[netip.Addr]*routerMAC
	isFailing bool // whether the last pass could not delete MAC bindings
}

// routerMAC is the last answer of one router.
type routerMAC struct {
	neighbor
	hasAnswered bool // in the last pass
	hasChanged  bool // in the last pass
	// comparedAt is when the MAC bindings last agreed with this MAC. It is zero while the MAC is new.
	comparedAt time.Time
}

// isDue reports whether the MAC bindings must be compared with the router's MAC. The router must have kept that MAC for a
// whole pass: a pair of routers that balances the load, as with GLBP, answers with several MACs in turn, and all of them work.
func (r *routerMAC) isDue() bool {
	return r.hasAnswered && !r.hasChanged && time.Since(r.comparedAt) >= compareInterval
}

// startTrackers starts a pass for each uplink of a gateway chassis, unless its last pass still runs.
// The passes run beside the rounds, so that neither a silent router nor a slow database delays a probe.
func (c *Checker) startTrackers(ctx context.Context) {
	for _, u := range c.uplinks {
		if !u.isGatewayChassis || u.link == nil || u.routerMACs.isBusy.Swap(true) {
			continue
		}

		// The next round changes these fields.
		n := u.network
		link := u.link
		c.trackers.Go(func() {
			defer u.routerMACs.isBusy.Store(false)
			_ = c.opts.Panics.Do(c.opts.Log, panics.Uplinks, func() { c.trackRouterMACs(ctx, n, link, &u.routerMACs) }) // Do logs a panic
		})
	}
}

// trackRouterMACs makes one pass. It asks the routers, and deletes the MAC bindings that their new answers have made stale.
func (c *Checker) trackRouterMACs(ctx context.Context, n network, link *net.Interface, m *routerMACs) {
	// The probes use the same port, and report its errors.
	s, err := openSocket(link)
	if err != nil {
		return
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := m.askRouters(s, n.Routers); err != nil {
		return
	}

	err = c.deleteStaleMACs(ctx, n, m)
	if err != nil && ctx.Err() == nil {
		c.metrics.errors.Inc()
		if !m.isFailing {
			c.opts.Log.WarnContext(ctx, "cannot delete stale MAC bindings, retrying", "network", n.Name, "error", err)
		}
	}
	m.isFailing = err != nil
}

// askRouters sends one request to each router, and records the answers of the next listenTime, also those to the probes.
// Every gateway has to process a broadcast, so a router that answered in the last pass is asked by unicast.
func (m *routerMACs) askRouters(s socket, addresses []netip.Addr) error {
	current := map[netip.Addr]*routerMAC{}
	for _, address := range addresses {
		current[address] = cmp.Or(m.routers[address], &routerMAC{})
	}
	m.routers = current

	for address, router := range m.routers {
		target := newUnknownNeighbor(address)
		if router.hasAnswered {
			target = router.neighbor
		}
		router.hasAnswered = false
		router.hasChanged = false
		if err := s.ask(target); err != nil {
			return err
		}
	}

	deadline := time.Now().Add(listenTime)
	for {
		answer, err := s.waitForAnswer(addresses, deadline)
		if answer == nil {
			return err
		}

		router := m.routers[answer.address]
		router.hasAnswered = true
		if !slices.Equal(answer.mac, router.mac) {
			router.neighbor = *answer
			router.hasChanged = true
			router.comparedAt = time.Time{}
		}
	}
}

// deleteStaleMACs deletes the MAC bindings that differ from the routers' answers. After an error, the next pass tries again.
func (c *Checker) deleteStaleMACs(ctx context.Context, n network, m *routerMACs) error {
	ctx, cancel := context.WithTimeout(ctx, c.opts.Timeout)
	defer cancel()

	for _, router := range m.routers {
		if !router.isDue() {
			continue
		}

		count, err := c.watch.deleteStaleMACs(ctx, n, router.neighbor)
		if err != nil {
			return fmt.Errorf("router %s: %w", router.address, err)
		}
		router.comparedAt = time.Now()

		if count > 0 {
			c.opts.Log.InfoContext(ctx, "deleted stale MAC bindings of an upstream router",
				"network", n.Name, "router", router.address, "mac", router.mac.String(), "gateways", count)
		}
	}
	return nil
}
