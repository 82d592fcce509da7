package uplink

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
)

// The times to wait for an answer. Together they are shorter than checkInterval.
const (
	unicastTimeout   = 200 * time.Millisecond
	broadcastTimeout = 550 * time.Millisecond
)

// maxAnswerSize is the number of bytes that are read of a packet.
const maxAnswerSize = 256

// neighbor is a router whose MAC address is known.
type neighbor struct {
	address netip.Addr
	mac     net.HardwareAddr
}

// prober probes the upstream routers of one network.
type prober struct {
	runGuarded func(func() error) error
	last       *neighbor // the router that answered the last probe, or nil
}

// probe reports whether any of the routers answers. One is enough, because all subnets share the
// uplink, and moving the gateways does not help against a failed router.
//
// Every gateway on the network has to process a broadcast. Therefore probe first asks only the
// router that answered last, by unicast.
func (p *prober) probe(ctx context.Context, link *net.Interface, routers []netip.Addr) (answered bool, err error) {
	if p.last != nil && slices.Contains(routers, p.last.address) {
		unicastCtx, cancel := context.WithTimeout(ctx, unicastTimeout)
		defer cancel()
		p.last, err = askRouter(unicastCtx, link, p.last.address, p.last.mac)
		if p.last != nil || err != nil {
			return p.last != nil, err
		}
	}
	p.last, err = p.askAllRouters(ctx, link, routers)
	return p.last != nil, err
}

// askAllRouters returns the first router that answers a broadcast, or nil.
func (p *prober) askAllRouters(ctx context.Context, link *net.Interface, routers []netip.Addr) (*neighbor, error) {
	ctx, cancel := context.WithTimeout(ctx, broadcastTimeout)
	defer cancel()
	type answer struct {
		router *neighbor
		err    error
	}
	answers := make(chan answer, len(routers))
	for _, address := range routers {
		go func() {
			var a answer
			a.err = p.runGuarded(func() (err error) {
				a.router, err = askRouter(ctx, link, address, protocolOf(address).groupMAC(address))
				return err
			})
			answers <- a
		}()
	}
	var err error
	for range routers {
		a := <-answers
		if a.router != nil {
			return a.router, nil
		}
		if a.err != nil {
			err = a.err
		}
	}
	return nil, err
}

// askRouter sends one request to a MAC address. It returns nil if the router has not answered when
// ctx ends. Each call has a socket of its own, so that no earlier answer can hide a failure.
func askRouter(ctx context.Context, link *net.Interface, router netip.Addr, to net.HardwareAddr) (*neighbor, error) {
	protocol := protocolOf(router)
	request, err := protocol.buildRequest(link.HardwareAddr, router)
	if err != nil {
		return nil, fmt.Errorf("building a probe for %s: %w", router, err)
	}
	conn, err := packet.Listen(link, packet.Datagram, protocol.etherType(), nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	_, err = conn.WriteTo(request, &packet.Addr{HardwareAddr: to})
	buffer := make([]byte, maxAnswerSize)
	for err == nil {
		var size int
		var from net.Addr
		size, from, err = conn.ReadFrom(buffer)
		if err == nil && protocol.isAnswer(buffer[:size], router) {
			return &neighbor{address: router, mac: from.(*packet.Addr).HardwareAddr}, nil
		}
	}
	if ctx.Err() != nil {
		return nil, nil
	}
	return nil, err
}
