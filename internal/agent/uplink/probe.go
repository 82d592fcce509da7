package uplink

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// The times to wait for an answer. Together they are shorter than checkInterval.
const (
	unicastTimeout   = 200 * time.Millisecond
	broadcastTimeout = 550 * time.Millisecond
)

// prober probes the upstream routers of one network, with ARP or neighbor solicitations. Checker.probeRouters
// calls it.
//
// A full queue drops most requests or answers, and a failed uplink drops all. To tell them apart, a
// probe repeats its requests until the first answer:
//
//	0 ms          200 ms                                    750 ms
//	| one unicast | repeated unicasts, and a few broadcasts |
//
// A router that answers in time thus gets one request for each probe. The repetitions end with the
// probe that makes the uplink count as down, so that they do not burden a network whose router has failed.
type prober struct {
	last   *neighbor // the router that answered last, or nil; at first, one that a gateway knows
	misses int       // the number of probes since the last answer
}

// isNew reports whether no probe has been made yet.
func (p *prober) isNew() bool { return p.last == nil && p.misses == 0 }

// hasGivenUp reports whether so many probes have failed that a full queue is no explanation.
func (p *prober) hasGivenUp() bool { return p.misses >= checksWithoutAnswer }

// result returns the result of the last probe.
func (p *prober) result() sbdb.UplinkResult {
	if p.misses > 0 {
		return sbdb.UplinkNoAnswer
	}
	return sbdb.UplinkUp
}

// probe finds out whether any of the routers answers before ctx ends. One is enough, because all subnets share
// the uplink, and moving the gateways does not help against a failed router.
//
// Each probe has a socket of its own, so that no earlier answer can hide a failure.
func (p *prober) probe(ctx context.Context, link *net.Interface, routers []netip.Addr, pace pace) error {
	s, err := openSocket(link)
	if err != nil {
		return err
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()

	router, err := p.askRouters(s, routers, pace)
	if err != nil && ctx.Err() == nil {
		return err
	}
	p.record(router)
	return nil
}

// record takes the router that has answered a probe, or nil.
func (p *prober) record(router *neighbor) {
	if router != nil {
		p.last = router
		p.misses = 0
		return
	}

	p.misses++
	if p.hasGivenUp() {
		p.last = nil
	}
}

// askRouters returns the first router that answers, or nil.
//
// Every gateway on the network has to process a broadcast. Therefore askRouters first asks only the router
// that answered last, by unicast. The broadcasts find a router whose MAC address is unknown or has changed.
func (p *prober) askRouters(s socket, routers []netip.Addr, pace pace) (*neighbor, error) {
	broadcast := &schedule{interval: pace.broadcastInterval * time.Duration(len(routers))}
	if p.hasGivenUp() {
		broadcast.interval = checkInterval // which leaves one request for each router
	}
	for _, address := range routers {
		broadcast.targets = append(broadcast.targets, newUnknownNeighbor(address))
	}
	schedules := []*schedule{broadcast}

	if p.last != nil && slices.Contains(routers, p.last.address) {
		if err := s.ask(*p.last); err != nil {
			return nil, err
		}
		if router, err := s.waitForAnswer(routers, time.Now().Add(unicastTimeout)); router != nil || err != nil {
			return router, err
		}
		schedules = append(schedules, &schedule{targets: []neighbor{*p.last}, interval: pace.unicastIntervals[p.misses]})
	}

	// Send the requests that are due, and wait for an answer until the next request is due.
	end := time.Now().Add(broadcastTimeout)
	for {
		deadline := end
		for _, requests := range schedules {
			if err := requests.sendIfDue(s); err != nil {
				return nil, err
			}
			if requests.next.Before(deadline) {
				deadline = requests.next
			}
		}

		router, err := s.waitForAnswer(routers, deadline)
		if router != nil || err != nil || !time.Now().Before(end) {
			return router, err
		}
	}
}

// schedule repeats a request to each of its targets.
type schedule struct {
	targets  []neighbor
	interval time.Duration
	next     time.Time // zero before the first request
}

func (r *schedule) sendIfDue(s socket) error {
	if time.Now().Before(r.next) {
		return nil
	}
	for _, target := range r.targets {
		if err := s.ask(target); err != nil {
			return err
		}
	}
	r.next = time.Now().Add(r.interval)
	return nil
}
