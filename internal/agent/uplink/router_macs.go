package uplink

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
// new to the agent, it looks for MAC bindings that differ.
//
// Such a binding is only a suspect. A router can have two MACs that both work, and a gateway can have followed
// a takeover while the old router still answers. So the agent asks the suspect MAC, and deletes its bindings
// only if that MAC does not answer. The gateways then ask the router again.

const (
	// listenTime is the time for which a pass of the tracker collects answers.
	listenTime = 3 * time.Second
	// compareInterval is the time after which the MAC bindings are read again, although the answer is the same.
	// A gateway can learn a MAC that the agent never hears, for example during a very short takeover.
	compareInterval = time.Minute
	// requestsPerSuspect is the number of requests that a MAC must leave unanswered to count as dead.
	requestsPerSuspect = 2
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
	// comparedAt is the time of the last comparison with the MAC bindings. It is zero if a comparison is needed.
	comparedAt time.Time
	// otherMACs are the suspects of the last comparison that have answered. Each pass asks them again.
	otherMACs []string
}

// isDue reports whether the MAC bindings must be compared with the router's MAC. The router must have kept that MAC for a
// whole pass: a pair of routers that balances the load, as with GLBP, answers with several MACs in turn, and all of them work.
func (r *routerMAC) isDue() bool {
	return r.hasAnswered && !r.hasChanged && time.Since(r.comparedAt) >= compareInterval
}

// findLearnedRouter returns a router with a MAC that a gateway has learned for it, or nil. Without a MAC, a restarted agent
// could only broadcast, and may not repeat a broadcast often enough to get it through a full uplink.
//
// Errors count as no result, because a probe must not depend on the database.
func (c *Checker) findLearnedRouter(ctx context.Context, n network) *neighbor {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	sb, err := c.watch.southbound()
	if err != nil {
		return nil
	}

	for _, address := range n.Routers {
		macs, err := sb.ListOtherMACs(ctx, n.ExternalNetwork, address, nil)
		if err != nil {
			return nil
		}
		for _, text := range macs {
			if mac, err := net.ParseMAC(text); err == nil {
				return &neighbor{address: address, mac: mac}
			}
		}
	}
	return nil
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

// trackRouterMACs makes one pass. It asks the routers, and deletes the MAC bindings whose MAC is dead.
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

	err = c.checkMACBindings(ctx, n, s, m)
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

// checkMACBindings asks the MACs again that gateways have kept, and calls deleteStaleMACs for the routers that are due.
// After an error, the next pass tries again.
func (c *Checker) checkMACBindings(ctx context.Context, n network, s socket, m *routerMACs) error {
	routers := slices.Collect(maps.Values(m.routers))
	dead, err := askOtherMACs(s, routers)
	if err != nil {
		return err
	}

	var due []*routerMAC
	for _, router := range routers {
		// If a MAC dies that gateways have kept, compare in the next pass, without waiting for compareInterval. This pass
		// would be too early: in a failover all MACs of the router are silent for a moment, and then work again.
		if len(dead[router.address]) > 0 {
			router.comparedAt = time.Time{}
			continue
		}
		if router.isDue() {
			due = append(due, router)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return c.deleteStaleMACs(ctx, n, s, due)
}

// deleteStaleMACs deletes the MAC bindings that have another MAC than their router's answer, unless that MAC answers too.
func (c *Checker) deleteStaleMACs(ctx context.Context, n network, s socket, routers []*routerMAC) error {
	ctx, cancel := context.WithTimeout(ctx, c.opts.Timeout)
	defer cancel()
	sb, err := c.watch.southbound()
	if err != nil {
		return err
	}

	for _, router := range routers {
		router.otherMACs, err = sb.ListOtherMACs(ctx, n.ExternalNetwork, router.address, router.mac)
		if err != nil {
			return fmt.Errorf("router %s: %w", router.address, err)
		}
	}

	dead, err := askOtherMACs(s, routers)
	if err != nil {
		return err
	}

	for _, router := range routers {
		count, err := sb.DeleteMACBindings(ctx, n.ExternalNetwork, router.address, dead[router.address])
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

// askOtherMACs asks the otherMACs of all routers at the same time. It returns the MACs that do not answer, by the router's
// address, and removes them from otherMACs.
//
// It asks by unicast (RFC 4861, section 7.3), because a proxy can answer a broadcast with a dead MAC.
func askOtherMACs(s socket, routers []*routerMAC) (map[netip.Addr][]string, error) {
	silent := map[netip.Addr][]string{}
	for _, router := range routers {
		if len(router.otherMACs) > 0 {
			silent[router.address] = slices.Clone(router.otherMACs)
		}
	}

	for range requestsPerSuspect {
		if err := removeAnswering(s, silent); err != nil {
			return nil, err
		}
	}

	for _, router := range routers {
		router.otherMACs = slices.DeleteFunc(router.otherMACs, func(mac string) bool { return slices.Contains(silent[router.address], mac) })
	}
	return silent, nil
}

// removeAnswering sends one request to each MAC of each router's address, and removes the MACs that answer in time.
func removeAnswering(s socket, silent map[netip.Addr][]string) error {
	for address, macs := range silent {
		for _, text := range macs {
			mac, err := net.ParseMAC(text)
			if err != nil {
				continue // no router can have this MAC, so it stays silent
			}
			if err := s.ask(neighbor{address: address, mac: mac}); err != nil {
				return err
			}
		}
	}

	deadline := time.Now().Add(unicastTimeout)
	for len(silent) > 0 {
		answer, err := s.waitForAnswer(slices.Collect(maps.Keys(silent)), deadline)
		if answer == nil {
			return err
		}

		silent[answer.address] = slices.DeleteFunc(silent[answer.address], func(mac string) bool { return mac == answer.mac.String() })
		if len(silent[answer.address]) == 0 {
			delete(silent, answer.address)
		}
	}
	return nil
}
