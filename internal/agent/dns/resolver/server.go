// Package resolver answers the DNS queries of one VPC's guests. It is authoritative for the VPC's
// names and addresses, and forwards or refuses all other queries. It has no cache.
//
// The package runs as root and parses the input of tenants. Everything that a guest can make it do
// is bounded, for each guest, for the VPC and for all VPCs together; see limits.go.
//
// Read the files in the order in which a query passes them:
//
//	server.go    reads the query from a socket, within the limits (limits.go, pool.go, mute.go)
//	query.go     parses it (message.go), and decides what to do
//	zone.go      answers it, if the name belongs to the VPC
//	forward.go   otherwise asks the upstream servers, which are the VPC's forwarders (upstream.go)
package resolver

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Options configures a Server. All fields are required.
type Options struct {
	// VPC labels the metrics.
	VPC string
	// Limiter, Upstreams and Metrics are the same for all Servers of a hypervisor.
	Limiter   *Limiter
	Upstreams *Upstreams
	Metrics   *Metrics

	Panics *panics.Recoverer
	Log    *slog.Logger
}

// Server is the resolver of one VPC on one hypervisor. Its methods are safe for concurrent use.
type Server struct {
	opts      Options
	zone      atomic.Pointer[zone]
	budgets   *budgets
	forwarder *forwarder
	handlers  sync.WaitGroup // of TCP connections and forwarded UDP queries
}

// New returns a Server. Call Update before Serve.
func New(opts Options) *Server {
	return &Server{
		opts:      opts,
		budgets:   newBudgets(opts.Limiter, time.Now),
		forwarder: newForwarder(opts.Upstreams, opts.Metrics, opts.Log),
	}
}

// Update replaces the VPC's configuration and the addresses of its attachments, which are given by name.
// The arguments must not be modified afterwards.
func (s *Server) Update(config translate.DNSConfig, attachments map[string][]netip.Addr) {
	z := newZone(config, attachments)
	s.zone.Store(z)
	s.budgets.retainGuests(z.hasName)
}

// Serve answers queries until ctx ends, and then returns nil. It returns an error if a socket fails, or if its
// reader panics outside a query. In all cases it closes all sockets. Queries are forwarded from the network
// namespace of the process.
func (s *Server) Serve(ctx context.Context, packets []net.PacketConn, streams []net.Listener) error {
	defer s.opts.Metrics.forgetVPC(s.opts.VPC)
	defer s.handlers.Wait()

	group, groupCtx := errgroup.WithContext(ctx)
	start := func(serve func() error) {
		group.Go(func() error { return s.opts.Panics.Run(s.opts.Log, panics.DNS, serve) })
	}
	for _, conn := range packets {
		start(func() error { return s.serveUDP(groupCtx, conn) })
	}
	for _, listener := range streams {
		start(func() error { return s.serveTCP(groupCtx, listener) })
	}

	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

// closeWhenDone closes a socket when ctx ends, which interrupts its reader, or else when the result is called.
func closeWhenDone(ctx context.Context, socket io.Closer) (closeNow func()) {
	closeSocket := func() { _ = socket.Close() } // nothing is buffered
	stop := context.AfterFunc(ctx, closeSocket)
	return func() {
		stop()
		closeSocket()
	}
}

func (s *Server) serveUDP(ctx context.Context, conn net.PacketConn) error {
	defer closeWhenDone(ctx, conn)()
	if udp, ok := conn.(*net.UDPConn); ok {
		if err := udp.SetReadBuffer(udpBufferSize); err != nil {
			return fmt.Errorf("setting the receive buffer: %w", err)
		}
	}

	floods := newMuter(conn)
	buffer := make([]byte, maxQuerySize+1) // the extra byte reveals a longer datagram
	for {
		size, source, err := conn.ReadFrom(buffer)
		if err != nil {
			return fmt.Errorf("reading a query: %w", err)
		}

		guest := s.findGuest(source)
		if !s.admitRate(guest) {
			floods.mute(addressOf(source))
			continue
		}
		if !s.admitSize(size) {
			continue
		}

		send := func(reply []byte) {
			// A reply that cannot be sent is like a lost one: the guest asks again.
			_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
			_, _ = conn.WriteTo(reply, source)
		}

		// A forwarded query waits in its own goroutine, so that it does not delay the next queries.
		reply, forward := s.handle(request{guest: guest, packet: buffer[:size]})
		if forward != nil {
			s.handlers.Go(func() { send(forward(ctx)) })
		} else if reply != nil {
			send(reply)
		}
	}
}

func (s *Server) serveTCP(ctx context.Context, listener net.Listener) error {
	defer closeWhenDone(ctx, listener)()
	for {
		conn, err := listener.Accept()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			// Other connections will end. Until then, UDP still works.
			s.countDrop(limitConnections)
			sleep.For(ctx, acceptRetryDelay)
			continue
		}
		if err != nil {
			return fmt.Errorf("accepting a connection: %w", err)
		}

		guest := s.findGuest(conn.RemoteAddr())
		if !s.admitRate(guest) { // A new connection counts as a query.
			_ = conn.Close() // nothing was written
			continue
		}

		ctx, release := s.acquire(ctx, guest, limitConnections)
		s.handlers.Go(func() {
			defer release()
			defer closeWhenDone(ctx, conn)()
			s.runWithRecovery(func() { s.serveConnection(ctx, conn.(*net.TCPConn)) })
		})
	}
}

// serveConnection answers the queries of a TCP connection, and bounds the memory that it takes in the kernel.
func (s *Server) serveConnection(ctx context.Context, conn *net.TCPConn) {
	// The kernel would hold megabytes for a guest that does not read, and would keep them after the connection is
	// closed and no longer counts against any limit. So closing resets the connection, unless all data is delivered.
	if errors.Join(conn.SetReadBuffer(tcpBufferSize), conn.SetWriteBuffer(tcpBufferSize), conn.SetLinger(0)) != nil {
		return
	}

	s.answerQueries(ctx, conn)
	if waitForDelivery(ctx, conn) {
		_ = conn.SetLinger(-1) // fails only if the connection is closed
	}
}

// waitForDelivery reports whether the guest acknowledges all data within writeTimeout.
func waitForDelivery(ctx context.Context, conn *net.TCPConn) bool {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	socket, err := conn.SyscallConn()
	if err != nil {
		return false
	}

	for {
		var unacknowledged int
		var ioctlErr error
		err := socket.Control(func(fd uintptr) { unacknowledged, ioctlErr = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
		if err != nil || ioctlErr != nil {
			return false
		}
		if unacknowledged == 0 {
			return true
		}

		if !sleep.For(ctx, deliveryCheckInterval) {
			return false
		}
	}
}

// answerQueries answers the queries of a TCP connection in order (RFC 7766), until it is idle or exceeds a limit.
func (s *Server) answerQueries(ctx context.Context, conn net.Conn) {
	for {
		// Over TCP, each message follows its length.
		var size uint16
		if conn.SetReadDeadline(time.Now().Add(idleTimeout)) != nil || binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}

		guest := s.findGuest(conn.RemoteAddr())
		if !s.admitRate(guest) || !s.admitSize(int(size)) {
			return
		}
		packet := make([]byte, size)
		if _, err := io.ReadFull(conn, packet); err != nil {
			return
		}

		reply, forward := s.handle(request{guest: guest, packet: packet, overTCP: true})
		if forward != nil {
			reply = forward(ctx)
		}

		if reply == nil || conn.SetWriteDeadline(time.Now().Add(writeTimeout)) != nil {
			return
		}
		if writeTCPMessage(conn, reply) != nil {
			return
		}
	}
}

// addressOf returns the IP address of a UDP or TCP endpoint.
func addressOf(endpoint net.Addr) netip.Addr {
	if address, ok := endpoint.(interface{ AddrPort() netip.AddrPort }); ok {
		return address.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// findGuest returns the budget of the resource that has a source address.
func (s *Server) findGuest(source net.Addr) *budget {
	return s.budgets.budgetOf(s.zone.Load().findHolder(addressOf(source)))
}

// acquire counts a connection or a forwarded query against the limits, until release is called.
// The returned context ends early if the connection or the query must make room for another.
func (s *Server) acquire(ctx context.Context, guest *budget, resource limit) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancel(ctx)
	releaseSlot := s.budgets.acquire(guest, resource, func() {
		s.countDrop(resource)
		cancel()
	})
	return ctx, func() {
		releaseSlot()
		cancel()
	}
}

func (s *Server) admitRate(guest *budget) bool {
	allowed := s.budgets.allowQuery(guest)
	if !allowed {
		s.countDrop(limitRate)
	}
	return allowed
}

func (s *Server) admitSize(bytes int) bool {
	if bytes > maxQuerySize {
		s.countDrop(limitSize)
	}
	return bytes <= maxQuerySize
}

func (s *Server) countDrop(exceeded limit) {
	s.opts.Metrics.limited.WithLabelValues(s.opts.VPC, string(exceeded)).Inc()
}
