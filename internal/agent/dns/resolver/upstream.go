package resolver

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
)

const (
	// quietTime is how long a server must have sent no response before it is probed.
	quietTime = 3 * time.Second
	// probeInterval is the shortest time between two probes of a server.
	probeInterval = 2 * time.Second
	// maxFailedProbes is the number of probes in a row that a server must miss to be down.
	maxFailedProbes = 3
	// evidenceTime is how long a response or a failed probe says something about a server.
	evidenceTime = 15 * time.Second
)

// Upstreams exchanges messages with the upstream servers of all VPCs, and knows which of them answer.
// It is safe for concurrent use.
//
// Any response shows that a server is up, whatever its response code. Only probes show that a server is down,
// because a guest can choose names for which a working server stays silent.
type Upstreams struct {
	port uint16
	now  func() time.Time

	mu      sync.Mutex
	servers map[netip.Addr]*upstream // those of the last call of Probe
}

// upstream is what is known about one server.
type upstream struct {
	answeredAt   time.Time
	probedAt     time.Time
	failedProbes int // since answeredAt
	failedAt     time.Time
	err          error // of the probe that failed at failedAt
}

// NewUpstreams returns an Upstreams for servers that listen on a port.
func NewUpstreams(port uint16, now func() time.Time) *Upstreams {
	return &Upstreams{port: port, now: now, servers: map[netip.Addr]*upstream{}}
}

// State returns PathUp if any of the servers answers, and PathDown if none does. Without recent evidence, it
// returns PathUnknown. The reason is empty for PathUp. servers must not be empty.
func (u *Upstreams) State(servers []netip.Addr) (state model.PathState, reason string) {
	u.mu.Lock()
	defer u.mu.Unlock()

	isRecent := func(t time.Time) bool { return u.now().Sub(t) < evidenceTime }
	var names []string
	var failed []*upstream
	for _, address := range servers {
		names = append(names, address.String())
		server := u.servers[address]
		if server == nil {
			continue
		}
		if server.failedProbes >= maxFailedProbes && isRecent(server.failedAt) {
			failed = append(failed, server)
		} else if isRecent(server.answeredAt) {
			return model.PathUp, ""
		}
	}

	if len(failed) < len(servers) {
		return model.PathUnknown, "waiting for an answer from " + strings.Join(names, ", ")
	}
	last := slices.MaxFunc(failed, func(a, b *upstream) int { return a.failedAt.Compare(b.failedAt) })
	return model.PathDown, fmt.Sprintf("no answer from %s: %v", strings.Join(names, ", "), last.err)
}

// Probe sends one query to each of the servers that has been quiet, and waits for the results. It forgets all other
// servers. Call it every few seconds, without waiting for the previous call. It returns an error only after a panic.
func (u *Upstreams) Probe(ctx context.Context, servers []netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()

	var probes errgroup.Group
	startedAt := u.now()
	for _, address := range u.selectQuietServers(servers, startedAt) {
		probes.Go(func() error {
			return panics.Catch(func() error {
				// Without recursion, a server responds at once, even if it cannot reach the internet.
				query := new(dns.Msg).SetQuestion(".", dns.TypeSOA)
				query.RecursionDesired = false
				if _, err := u.exchange(ctx, "udp", address, query); err != nil {
					u.recordFailedProbe(address, startedAt, err)
				}
				return nil
			})
		})
	}
	return probes.Wait()
}

// selectQuietServers returns the servers whose probe is due, each of them once.
func (u *Upstreams) selectQuietServers(servers []netip.Addr, now time.Time) (quiet []netip.Addr) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.servers, func(address netip.Addr, _ *upstream) bool { return !slices.Contains(servers, address) })

	for _, address := range servers {
		if u.servers[address] == nil {
			u.servers[address] = &upstream{}
		}
		server := u.servers[address]
		if now.Sub(server.answeredAt) >= quietTime && now.Sub(server.probedAt) >= probeInterval {
			server.probedAt = now
			quiet = append(quiet, address)
		}
	}
	return quiet
}

func (u *Upstreams) recordResponse(address netip.Addr) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if server := u.servers[address]; server != nil {
		server.answeredAt = u.now()
		server.failedProbes = 0
	}
}

// recordFailedProbe ignores a probe if the server has answered another query in the meantime.
func (u *Upstreams) recordFailedProbe(address netip.Addr, startedAt time.Time, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if server := u.servers[address]; server != nil && server.answeredAt.Before(startedAt) {
		server.failedProbes++
		server.failedAt = u.now()
		server.err = err
	}
}

// exchange sends a query and returns the encoded response. Its errors name no address.
// It uses a new socket for each query, whose random port makes forged responses hard (RFC 5452, 9.2).
func (u *Upstreams) exchange(ctx context.Context, network string, server netip.Addr, query *dns.Msg) ([]byte, error) {
	packet, err := query.Pack()
	if err != nil {
		return nil, err
	}

	send := exchangeUDP
	if network == "tcp" {
		send = exchangeTCP
	}
	response, err := send(ctx, netip.AddrPortFrom(server, u.port), packet)
	if err != nil {
		return nil, findCause(ctx, err)
	}

	u.recordResponse(server)
	return response, nil
}

// findCause reduces the error of a socket to words such as "i/o timeout" or "connection refused".
func findCause(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return os.ErrDeadlineExceeded // instead of the error of the closed socket
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		return call.Err
	}
	return err
}

func exchangeUDP(ctx context.Context, server netip.AddrPort, query []byte) ([]byte, error) {
	conn, err := new(net.Dialer).DialUDP(ctx, "udp", netip.AddrPort{}, server)
	if err != nil {
		return nil, err
	}
	defer closeWhenDone(ctx, conn)()

	if _, err := conn.Write(query); err != nil {
		return nil, err
	}

	buffer := make([]byte, maxUDPSize)
	for {
		size, err := conn.Read(buffer)
		if err != nil {
			return nil, err
		}
		// Any other datagram is forged, or is late for an earlier socket with the same port.
		if size >= headerSize && binary.BigEndian.Uint16(buffer) == binary.BigEndian.Uint16(query) {
			return buffer[:size], nil
		}
	}
}

func exchangeTCP(ctx context.Context, server netip.AddrPort, query []byte) ([]byte, error) {
	conn, err := new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, server)
	if err != nil {
		return nil, err
	}
	defer closeWhenDone(ctx, conn)()

	// In TIME_WAIT, the connections of one guest could use up the hypervisor's ports.
	if err := conn.SetLinger(0); err != nil {
		return nil, err
	}

	if err := writeTCPMessage(conn, query); err != nil {
		return nil, err
	}

	var size uint16
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	response := make([]byte, size)
	_, err = io.ReadFull(conn, response)
	return response, err
}

// writeTCPMessage writes a message after its length (RFC 1035, 4.2.2), without copying it.
func writeTCPMessage(conn net.Conn, packet []byte) error {
	parts := net.Buffers{binary.BigEndian.AppendUint16(nil, uint16(len(packet))), packet}
	_, err := parts.WriteTo(conn)
	return err
}
