// Package resolver answers the DNS queries of one VPC's guests. It is authoritative for the VPC's
// names and addresses, and forwards or refuses all other queries. It has no cache.
//
// The package runs as root and parses the input of tenants. Everything that a guest can make it do
// is bounded, for each guest and for the VPC; see limits.go.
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

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Options configures a Server. All fields are required.
type Options struct {
	// VPC labels the metrics.
	VPC     string
	Metrics *Metrics
	Log     *slog.Logger
}

// Server is the resolver of one VPC on one hypervisor. Its methods are safe for concurrent use.
type Server struct {
	opts      Options
	zone      atomic.Pointer[zone]
	limits    *limits
	forwarder *forwarder
	handlers  sync.WaitGroup // of TCP connections and forwarded UDP queries
}

// New returns a Server. Call Update before Serve.
func New(opts Options) *Server {
	return &Server{
		opts:      opts,
		limits:    newLimits(time.Now),
		forwarder: newForwarder(model.DNSPort, opts.Metrics, opts.Log),
	}
}

// Update replaces the VPC's configuration and the addresses of its attachments, which are given by name.
// The arguments must not be modified afterwards.
func (s *Server) Update(config translate.DNSConfig, attachments map[string][]netip.Addr) {
	z := newZone(config, attachments)
	s.zone.Store(z)
	s.limits.retainGuests(z.hasName)
}

// Serve answers queries until ctx ends, and then returns nil. It returns an error if a socket fails.
// In both cases it closes all sockets. Queries are forwarded from the network namespace of the process.
func (s *Server) Serve(ctx context.Context, packets []net.PacketConn, streams []net.Listener) error {
	defer s.opts.Metrics.forgetVPC(s.opts.VPC)
	defer s.handlers.Wait()
	group, groupCtx := errgroup.WithContext(ctx)
	for _, conn := range packets {
		group.Go(func() error { return s.serveUDP(groupCtx, conn) })
	}
	for _, listener := range streams {
		group.Go(func() error { return s.serveTCP(groupCtx, listener) })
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
	buffer := make([]byte, maxQuerySize+1) // the extra byte reveals a longer datagram
	for {
		size, source, err := conn.ReadFrom(buffer)
		if err != nil {
			return fmt.Errorf("reading a query: %w", err)
		}
		guest := s.findGuest(source)
		if !s.admitQuery(guest, size) {
			continue
		}
		s.handle(ctx, request{guest: guest, packet: buffer[:size]}, s.handlers.Go, func(reply []byte) {
			// A reply that cannot be sent is like a lost one: the guest asks again.
			_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
			_, _ = conn.WriteTo(reply, source)
		})
	}
}

func (s *Server) serveTCP(ctx context.Context, listener net.Listener) error {
	defer closeWhenDone(ctx, listener)()
	for {
		conn, err := listener.Accept()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			// Other connections will end. Until then, UDP still works.
			s.countDrop(limitConnections)
			select {
			case <-ctx.Done():
			case <-time.After(acceptRetryDelay):
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("accepting a connection: %w", err)
		}
		release, admitted := s.limits.acquire(s.findGuest(conn.RemoteAddr()), limitConnections)
		if !admitted {
			s.countDrop(limitConnections)
			_ = conn.Close() // nothing was written
			continue
		}
		s.handlers.Go(func() {
			defer closeWhenDone(ctx, conn)()
			defer release()
			s.serveConnection(ctx, conn)
		})
	}
}

// serveConnection answers the queries of a TCP connection in order (RFC 7766), until it is idle or exceeds a limit.
func (s *Server) serveConnection(ctx context.Context, conn net.Conn) {
	for {
		var size uint16
		if conn.SetReadDeadline(time.Now().Add(idleTimeout)) != nil || binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		guest := s.findGuest(conn.RemoteAddr())
		if !s.admitQuery(guest, int(size)) {
			return
		}
		packet := make([]byte, size)
		if _, err := io.ReadFull(conn, packet); err != nil {
			return
		}
		answered := false
		s.handle(ctx, request{guest: guest, packet: packet, overTCP: true}, func(forward func()) { forward() }, func(reply []byte) {
			framed := append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...)
			if conn.SetWriteDeadline(time.Now().Add(writeTimeout)) == nil {
				_, err := conn.Write(framed)
				answered = err == nil
			}
		})
		if !answered {
			return
		}
	}
}

// findGuest returns the budget of the resource that has a source address.
func (s *Server) findGuest(source net.Addr) *budget {
	name := unknownGuest
	if address, ok := source.(interface{ AddrPort() netip.AddrPort }); ok {
		name = s.zone.Load().findHolder(address.AddrPort().Addr().Unmap())
	}
	return s.limits.budgetOf(name)
}

// admitQuery applies the limits that precede parsing. size is in bytes.
func (s *Server) admitQuery(guest *budget, size int) bool {
	if !s.limits.allowQuery(guest) {
		s.countDrop(limitRate)
		return false
	}
	if size > maxQuerySize {
		s.countDrop(limitSize)
		return false
	}
	return true
}

func (s *Server) countDrop(exceeded limit) {
	s.opts.Metrics.limited.WithLabelValues(s.opts.VPC, string(exceeded)).Inc()
}
