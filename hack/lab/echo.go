package lab

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Outcome is the result of probing an echo server.
type Outcome string

// Probe outcomes.
const (
	Answered    Outcome = "answered"    // the server echoed the data
	Refused     Outcome = "refused"     // RST, or ICMP port unreachable
	Unreachable Outcome = "unreachable" // another ICMP error, or no route in the guest
	TimedOut    Outcome = "timed out"   // no response
)

const (
	// probeTimeout limits a probe. It allows for two SYN retransmissions (RFC 6298, section 2.1).
	probeTimeout = 4 * time.Second
	// probeInterval is the retransmission interval of a UDP probe.
	probeInterval = 200 * time.Millisecond
)

// Connections use the source ports of the kernel's default range (ip_local_port_range in ip(7)).
const (
	firstSourcePort = 32768
	sourcePorts     = 61000 - firstSourcePort
)

var (
	// dials counts the connections of all guests, because NAT can give two guests the same address.
	dials atomic.Uint32
	// sourcePortOffset keeps the processes of the compose lab from using the same ports.
	sourcePortOffset = rand.Uint32N(sourcePorts)
)

// Listen runs an echo server on each address in the guest's spec, or on the wildcard address if the
// spec has none. network is "tcp" or "udp". The server runs until stop is called or the guest is
// unplugged.
func (g *Guest) Listen(network string, port uint16) (stop func() error, err error) {
	addresses := []netip.Addr{netip.IPv6Unspecified()}
	if len(g.Spec.Addresses) > 0 {
		addresses = nil
		for _, prefix := range g.Spec.Addresses {
			addresses = append(addresses, prefix.Addr())
		}
	}
	var servers closers
	for _, address := range addresses {
		server, err := g.startEchoServer(network, netip.AddrPortFrom(address, port))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listen in %s: %w", g.Spec.Name, err), servers.Close())
		}
		servers = append(servers, server)
	}
	g.ns.closeOnRelease(servers)
	return servers.Close, nil
}

// ListenAt runs an echo server on an address from AddAddress, until the guest is unplugged.
func (g *Guest) ListenAt(network string, addr netip.AddrPort) error {
	server, err := g.startEchoServer(network, addr)
	if err != nil {
		return fmt.Errorf("listen in %s: %w", g.Spec.Name, err)
	}
	g.ns.closeOnRelease(server)
	return nil
}

// startEchoServer runs an echo server on one address until the result is closed.
func (g *Guest) startEchoServer(network string, addr netip.AddrPort) (server io.Closer, err error) {
	err = g.ns.runInside(func() error {
		switch network {
		case "tcp":
			listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr))
			if err != nil {
				return err
			}
			go serveTCPEcho(listener)
			server = listener
		case "udp":
			conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(addr))
			if err != nil {
				return err
			}
			go serveUDPEcho(conn)
			server = conn
		default:
			return fmt.Errorf("invalid network %q: must be tcp or udp", network)
		}
		return nil
	})
	return server, err
}

func serveTCPEcho(listener *net.TCPListener) {
	for {
		conn, err := listener.AcceptTCP()
		if err != nil {
			return // closed
		}
		defer conn.Close()
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, conn) // the client detects failures
		}()
	}
}

func serveUDPEcho(conn *net.UDPConn) {
	buffer := make([]byte, 65535)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			_, _ = conn.WriteToUDPAddrPort(buffer[:n], from) // the client retransmits
		}
	}
}

// Dial opens a connection from the guest. network is "tcp" or "udp". Unplugging the guest closes
// the connection.
func (g *Guest) Dial(ctx context.Context, network string, to netip.AddrPort) (net.Conn, error) {
	// UDP has no handshake to wait for, so only a pause of a busy machine could exceed the timeout.
	if network != "udp" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, probeTimeout)
		defer cancel()
	}

	conn, err := g.dialFromNextPort(ctx, network, to)
	if err != nil {
		return nil, fmt.Errorf("dial from %s: %w", g.Spec.Name, err)
	}
	g.ns.closeOnRelease(conn)
	return conn, nil
}

// dialFromNextPort connects from the next source port that is free in the guest.
//
// The kernel would choose at random, and could repeat the port of a connection that has just ended.
// The userspace datapath of Open vSwitch before 3.1.3 then aborts in conn_update_state.
func (g *Guest) dialFromNextPort(ctx context.Context, network string, to netip.AddrPort) (conn net.Conn, err error) {
	err = g.ns.runInside(func() error {
		for {
			port := firstSourcePort + int((sourcePortOffset+dials.Add(1))%sourcePorts)
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}}
			if network == "udp" {
				dialer.LocalAddr = &net.UDPAddr{Port: port}
			}
			conn, err = dialer.DialContext(ctx, network, to.String())
			if !errors.Is(err, syscall.EADDRINUSE) || ctx.Err() != nil {
				return err
			}
		}
	})
	return conn, err
}

// Probe tests whether the guest can exchange data with an echo server over "tcp" or "udp". It waits
// for 4 seconds or until the deadline of ctx, whichever is earlier. Blocked traffic is reported in
// the Outcome; an error means that the probe itself failed.
func (g *Guest) Probe(ctx context.Context, network string, to netip.AddrPort) (Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	outcome, err := g.dialAndEcho(ctx, network, to)
	if err != nil || outcome == TimedOut && errors.Is(ctx.Err(), context.Canceled) {
		return "", fmt.Errorf("probe %s %s from %s: %w", network, to, g.Spec.Name, errors.Join(err, ctx.Err()))
	}
	return outcome, nil
}

func (g *Guest) dialAndEcho(ctx context.Context, network string, to netip.AddrPort) (Outcome, error) {
	conn, err := g.dialFromNextPort(ctx, network, to)
	if err != nil {
		return classifyError(err)
	}
	defer conn.Close()
	return Echo(ctx, conn)
}

// Echo sends a unique token to an echo server and waits for it to return, ignoring replies to
// earlier calls. It retransmits over UDP, and has the same timeout as Guest.Probe.
func Echo(ctx context.Context, conn net.Conn) (Outcome, error) {
	deadline := time.Now().Add(probeTimeout)
	if earlier, ok := ctx.Deadline(); ok && earlier.Before(deadline) {
		deadline = earlier
	}
	token := binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano()))
	for {
		until := deadline
		if next := time.Now().Add(probeInterval); strings.HasPrefix(conn.LocalAddr().Network(), "udp") && next.Before(deadline) {
			until = next
		}
		err := exchangeToken(conn, token, until)
		if err == nil {
			return Answered, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || until.Equal(deadline) {
			return classifyError(err)
		}
	}
}

// exchangeToken sends the token once and waits for its echo.
func exchangeToken(conn net.Conn, token []byte, until time.Time) error {
	if err := conn.SetDeadline(until); err != nil {
		return err
	}
	if _, err := conn.Write(token); err != nil {
		return err
	}
	buffer := make([]byte, 4096)
	for received := []byte(nil); !bytes.Contains(received, token); {
		n, err := conn.Read(buffer)
		if err != nil {
			return err
		}
		received = append(received, buffer[:n]...)
	}
	return nil
}

// classifyError maps a socket error to an Outcome. It returns unrecognized errors unchanged.
func classifyError(err error) (Outcome, error) {
	var timeout net.Error
	switch {
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF):
		return Refused, nil
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EACCES):
		return Unreachable, nil
	case errors.As(err, &timeout) && timeout.Timeout(), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return TimedOut, nil
	}
	return "", err
}
