// Package node provides a net/rpc server and client that generate and measure traffic in the guests
// of one lab hypervisor.
//
// In the namespace lab, client and server share a process, and the server creates the guests. In
// the container lab, a server runs in each hypervisor container, and the ovn-vpc agent creates the
// guests.
package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/rpc"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// measurer is the server side of a Measurement.
type measurer interface {
	stop() (Stats, error)
}

// guest is a lab guest and its servers.
type guest struct {
	*lab.Guest
	listening map[uint16]bool // the ports of the echo servers
	webServer io.Closer       // nil while stopped
}

// Server manages the guests of one hypervisor. Guests persist across client connections.
type Server struct {
	hv   *lab.Hypervisor
	plug func(context.Context, lab.GuestSpec) (*lab.Guest, error)

	mu     sync.Mutex
	guests map[string]*guest
}

// NewPluggingServer returns a server that creates and deletes guests itself.
func NewPluggingServer(hv *lab.Hypervisor) *Server {
	return &Server{hv: hv, plug: hv.Plug, guests: map[string]*guest{}}
}

// NewAdoptingServer returns a server that relies on the ovn-vpc agent to create and delete guests.
func NewAdoptingServer(hv *lab.Hypervisor) *Server {
	return &Server{hv: hv, plug: hv.Adopt, guests: map[string]*guest{}}
}

// Serve handles one client until conn is closed, and then stops that client's measurements and
// restores the links that it cut. Canceling ctx aborts blocked calls.
func (s *Server) Serve(ctx context.Context, conn io.ReadWriteCloser) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h := &handler{Server: s, ctx: ctx, measurements: map[int]measurer{}}
	server := rpc.NewServer()
	if err := server.RegisterName(serviceName, h); err != nil {
		return fmt.Errorf("serve %s: %w", s.hv.Name, err)
	}
	server.ServeConn(conn)
	for _, m := range h.measurements {
		_, _ = m.stop() // the client is gone, so the result cannot be reported
	}
	var errs []error
	if h.uplinkCut.Load() {
		errs = append(errs, s.hv.RestoreUplink(context.WithoutCancel(ctx)))
	}
	if h.disconnected.Load() {
		errs = append(errs, s.hv.Reconnect())
	}
	return errors.Join(errs...)
}

// handler serves one client connection. net/rpc calls its exported methods.
type handler struct {
	*Server
	ctx context.Context // net/rpc does not pass a context to methods

	disconnected atomic.Bool
	uplinkCut    atomic.Bool

	mu           sync.Mutex
	measurements map[int]measurer
	lastID       int
}

// Plug implements Client.Plug.
func (h *handler) Plug(spec lab.GuestSpec, _ *Empty) error {
	h.Server.mu.Lock()
	defer h.Server.mu.Unlock()
	if g := h.guests[spec.Name]; g != nil {
		exists, err := g.Exists()
		if err != nil || exists && sameNetworkConfig(g.Spec, spec) {
			return err
		}
		if err := h.unplugLocked(h.ctx, spec.Name); err != nil {
			return err
		}
	}
	g, err := h.plug(h.ctx, spec)
	if err != nil {
		return err
	}
	return h.addGuestLocked(g)
}

// addGuestLocked registers a guest and starts its web server. The caller must hold Server.mu.
func (s *Server) addGuestLocked(g *lab.Guest) error {
	webServer, err := g.StartWebServer()
	s.guests[g.Spec.Name] = &guest{Guest: g, listening: map[uint16]bool{}, webServer: webServer}
	return err
}

func sameNetworkConfig(a, b lab.GuestSpec) bool {
	return fmt.Sprint(a.InterfaceID, a.MAC, a.Addresses, a.Gateways, a.Routes) ==
		fmt.Sprint(b.InterfaceID, b.MAC, b.Addresses, b.Gateways, b.Routes)
}

// Unplug implements Client.Unplug.
func (h *handler) Unplug(name string, _ *Empty) error {
	h.Server.mu.Lock()
	defer h.Server.mu.Unlock()
	if g := h.guests[name]; g != nil {
		if err := g.WaitRemoved(h.ctx); err != nil {
			return err
		}
	}
	return h.unplugLocked(h.ctx, name)
}

// unplugLocked removes a guest if it exists. The caller must hold Server.mu.
func (s *Server) unplugLocked(ctx context.Context, name string) error {
	g := s.guests[name]
	if g == nil {
		return nil
	}
	delete(s.guests, name)
	return g.Unplug(ctx)
}

func (h *handler) findGuest(name string) (*guest, error) {
	h.Server.mu.Lock()
	defer h.Server.mu.Unlock()
	if g := h.guests[name]; g != nil {
		return g, nil
	}
	return nil, fmt.Errorf("guest %q not found on %s", name, h.hv.Name)
}

// Disconnect implements Client.Disconnect.
func (h *handler) Disconnect(_ Empty, _ *Empty) error {
	h.disconnected.Store(true)
	return h.hv.Disconnect()
}

// Reconnect implements Client.Reconnect.
func (h *handler) Reconnect(_ Empty, _ *Empty) error {
	h.disconnected.Store(false)
	return h.hv.Reconnect()
}

// CutUplink implements Client.CutUplink.
func (h *handler) CutUplink(_ Empty, _ *Empty) error {
	h.uplinkCut.Store(true)
	return h.hv.CutUplink(h.ctx)
}

// RestoreUplink implements Client.RestoreUplink.
func (h *handler) RestoreUplink(_ Empty, _ *Empty) error {
	h.uplinkCut.Store(false)
	return h.hv.RestoreUplink(h.ctx)
}

// Revalidate implements Client.Revalidate.
func (h *handler) Revalidate(_ Empty, _ *Empty) error {
	_, err := h.hv.Appctl(h.ctx, "revalidator/wait")
	return err
}

// WaitInstalled implements Client.WaitInstalled.
func (h *handler) WaitInstalled(name string, _ *Empty) error {
	g, err := h.findGuest(name)
	if err != nil {
		return err
	}
	return g.WaitInstalled(h.ctx)
}

// Listen implements Client.Listen.
func (h *handler) Listen(args TrafficArgs, _ *Empty) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	h.Server.mu.Lock()
	defer h.Server.mu.Unlock()
	if port := args.Endpoint.Port(); !g.listening[port] {
		if _, err := g.Listen("tcp", port); err != nil {
			return err
		}
		g.listening[port] = true
	}
	return nil
}

// Probe implements Client.Probe.
func (h *handler) Probe(args TrafficArgs, outcome *lab.Outcome) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(h.ctx, probeTimeout)
	defer cancel()
	*outcome, err = g.Probe(ctx, "tcp", args.Endpoint)
	return err
}

// probeTimeout is long enough for one SYN retransmission.
const probeTimeout = 1500 * time.Millisecond

// Ping implements Client.Ping.
func (h *handler) Ping(p PingArgs, received *int) error {
	g, err := h.findGuest(p.Guest)
	if err != nil {
		return err
	}
	*received, err = g.Ping(h.ctx, p.Endpoint.Addr(), p.Count)
	return err
}

// WaitPing implements Client.WaitPing.
func (h *handler) WaitPing(args TrafficArgs, _ *Empty) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	return g.WaitPing(h.ctx, args.Endpoint.Addr())
}

// SendRARP implements Client.SendRARP.
func (h *handler) SendRARP(name string, _ *Empty) error {
	g, err := h.findGuest(name)
	if err != nil {
		return err
	}
	mac, err := net.ParseMAC(g.Spec.MAC)
	if err != nil {
		return fmt.Errorf("send RARP from %s: %w", name, err)
	}
	return g.Send(lab.RARP(mac))
}

// addMeasurement registers a measurement and stores its new ID in id.
func (h *handler) addMeasurement(m measurer, id *int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastID++
	*id, h.measurements[h.lastID] = h.lastID, m
}

// StartStream implements Client.StartStream.
func (h *handler) StartStream(args TrafficArgs, id *int) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	conn, err := g.Dial(h.ctx, "tcp", args.Endpoint)
	if err != nil {
		return err
	}
	h.addMeasurement(newStream(conn), id)
	return nil
}

// StartDownload implements Client.StartDownload.
func (h *handler) StartDownload(args TrafficArgs, id *int) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	conn, err := g.Dial(h.ctx, "tcp", args.Endpoint)
	if err != nil {
		return err
	}
	h.addMeasurement(newDownload(conn.(*net.TCPConn)), id)
	return nil
}

// StartPing implements Client.StartPing.
func (h *handler) StartPing(args TrafficArgs, id *int) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	p, err := startPing(h.ctx, g.Guest, args.Endpoint.Addr())
	if err == nil {
		h.addMeasurement(p, id)
	}
	return err
}

// StartCounter implements Client.StartCounter.
func (h *handler) StartCounter(pair AddrPair, id *int) error {
	c, err := h.hv.CountUnderlay(func(inner []byte) bool {
		p, err := lab.ParsePacket(inner)
		if err != nil || p.ICMPType() < 0 {
			return false
		}
		return p.Src == pair[0] && p.Dst == pair[1] || p.Src == pair[1] && p.Dst == pair[0]
	})
	if err == nil {
		h.addMeasurement(packetCounter{c}, id)
	}
	return err
}

// Stats implements Measurement.Stats.
func (h *handler) Stats(id int, stats *Stats) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, ok := h.measurements[id].(*stream)
	if !ok {
		return fmt.Errorf("%s: stream %d not found", h.hv.Name, id)
	}
	*stats = s.currentStats()
	return nil
}

// Stop implements Measurement.Stop.
func (h *handler) Stop(id int, stats *Stats) error {
	h.mu.Lock()
	m := h.measurements[id]
	delete(h.measurements, id)
	h.mu.Unlock()
	if m == nil {
		return fmt.Errorf("%s: measurement %d not found", h.hv.Name, id)
	}
	var err error
	*stats, err = m.stop()
	return err
}
