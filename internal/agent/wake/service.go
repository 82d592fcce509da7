// Package wake keeps the TCP connections of waiting guests alive when their gateway moves to another chassis.
//
// The new chassis knows no connection, and only a packet of the guest creates the SNAT entry there. A guest that
// waits for a download sends nothing, so the server's packets would be dropped for ever. The service makes the
// guest send:
//
//	agent --(1) stray ACK--> guest --(2) correct ACK--> gateway on the new chassis --> server
//
// TCP answers a segment outside its window with an ACK, and otherwise ignores the segment (RFC 9293, 3.10.7.4).
// The stray ACK leaves the integration bridge directly through the guest's port, so no connection tracking of the
// host sees its wrong numbers.
//
// This file follows the gateways and sends. schedule.go decides when, connections.go chooses the connections,
// and segment.go builds the packet.
package wake

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// checkInterval is the time between two reads of the host's settings.
	checkInterval = 2 * time.Second
	// roundInterval is the time between two looks at the schedule. Gateways that move together share a read of the table.
	roundInterval = 500 * time.Millisecond
	// batchSize and batchInterval limit the chassis to 2,000 packets per second.
	batchSize     = 100
	batchInterval = 50 * time.Millisecond
)

// Options configures a Service. Registerer, Panics, Log and Now are required.
type Options struct {
	// Southbound configures the connection to the southbound database. Remotes defaults to external_ids:ovn-remote.
	Southbound nbdb.Options
	// OVS is the remote of the hypervisor's Open vSwitch database.
	OVS string
	// Host overrides the settings of ovn-controller.
	Host vswitchdb.Host
	// Owner is the installation whose guests are woken.
	Owner string
	// Timeout limits each request to a database or to the bridge.
	Timeout    time.Duration
	Registerer prometheus.Registerer
	Panics     *panics.Recoverer
	Log        *slog.Logger
	Now        func() time.Time
}

// Service wakes the guests of one installation on one hypervisor. Use New to create it.
type Service struct {
	opts    Options
	metrics *metrics
	ovs     vswitchdb.OpenVSwitch

	mu       sync.Mutex
	host     vswitchdb.Host
	sb       *sbdb.Southbound // nil while the gateways are not being watched
	state    sbdb.GatewayState
	schedule *schedule
}

// New returns a Service and registers its metrics. It does not connect to anything.
func New(opts Options) (*Service, error) {
	client, err := nbdb.New(nbdb.Options{Remotes: opts.OVS, Database: nbdb.OpenVSwitch, Logger: opts.Log})
	if err != nil {
		return nil, err
	}
	m, err := newMetrics(opts.Registerer)
	if err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}
	return &Service{opts: opts, metrics: m, ovs: vswitchdb.OpenVSwitch{Client: client}, schedule: newSchedule()}, nil
}

// Run wakes guests until ctx is canceled. It logs errors and continues.
func (s *Service) Run(ctx context.Context) {
	defer s.ovs.Close()

	monitor := func(ctx context.Context, sb sbdb.Southbound) error {
		return s.runWithRecovery(func() error { return s.watchGateways(ctx, sb) })
	}
	watcher := sbdb.NewWatcher(s.opts.Southbound, monitor, func(ctx context.Context, err error) {
		s.opts.Log.WarnContext(ctx, "cannot watch gateways, retrying", "error", err)
	})
	defer watcher.Stop()

	var rounds sync.WaitGroup
	defer rounds.Wait()
	rounds.Go(func() {
		for sleep.For(ctx, roundInterval) {
			if err := s.runWithRecovery(func() error { return s.runDueRounds(ctx) }); err != nil && ctx.Err() == nil {
				s.metrics.failures.Inc()
				s.opts.Log.WarnContext(ctx, "cannot wake the connections of guests", "error", err)
			}
		}
	})

	var lastError string
	for ctx.Err() == nil {
		if err := s.runWithRecovery(func() error { return s.followHost(ctx, watcher) }); err == nil {
			lastError = ""
		} else if ctx.Err() == nil && err.Error() != lastError {
			s.opts.Log.WarnContext(ctx, "cannot read the settings of the host, retrying", "error", err)
			lastError = err.Error()
		}
		sleep.For(ctx, checkInterval)
	}
}

func (s *Service) runWithRecovery(work func() error) error {
	return s.opts.Panics.Run(s.opts.Log, panics.Wake, work)
}

// followHost reads the settings of the host, and points the watcher at its southbound database.
func (s *Service) followHost(ctx context.Context, watcher *sbdb.Watcher) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	settings, err := s.ovs.ReadSettings(ctx)
	if err != nil {
		return err
	}

	host := s.opts.Host.WithDefaults(settings)
	s.mu.Lock()
	s.host = host
	s.mu.Unlock()

	watcher.Start(host.Southbound)
	return nil
}

// watchGateways follows the gateways until ctx ends or the connection breaks. The schedule outlives the connection,
// because the host that fails with a gateway may also have run this agent's database server.
func (s *Service) watchGateways(ctx context.Context, sb sbdb.Southbound) error {
	s.mu.Lock()
	chassis := s.host.Chassis
	s.mu.Unlock()

	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sb = nil
		s.metrics.gateways.Set(0)
	}()

	return sb.WatchGateways(ctx, s.opts.Owner, chassis, func(state sbdb.GatewayState) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sb = &sb
		s.state = state
		for _, id := range s.schedule.update(state, s.opts.Now()) {
			s.opts.Log.InfoContext(ctx, "a gateway has moved, waking the connections of its guests", "vpc", id.VPC, "gateway", id.Name)
		}
		s.metrics.setGateways(state)
	})
}

// runDueRounds runs one round for each VPC that is due. Rounds wait while the southbound database is unreachable.
func (s *Service) runDueRounds(ctx context.Context) error {
	s.mu.Lock()
	host := s.host
	sb := s.sb
	state := s.state
	due := s.schedule.listDue(s.opts.Now())
	s.mu.Unlock()
	if sb == nil || len(due) == 0 {
		return nil
	}

	// A round that fails counts too, so that the work for one move is bounded.
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.schedule.finish(due, s.opts.Now())
	}()

	socket, isKnown := vswitchdb.FindManagementSocket(s.opts.OVS, host.Bridge)
	if !isKnown {
		return errors.New("the directory of Open vSwitch's sockets is unknown: set --ovs to a unix: remote")
	}
	vpcs, err := s.describeVPCs(ctx, *sb, state, due)
	if err != nil {
		return err
	}
	guests, err := s.readConnections(ctx, host.Bridge, filepath.Dir(socket), vpcs)
	if err != nil {
		return err
	}

	segments, omitted := listSegments(guests)
	if omitted > 0 {
		s.opts.Log.WarnContext(ctx, "the guests have too many connections to wake all", "omitted", omitted)
	}
	return s.send(ctx, socket, segments)
}

// describeVPCs reads the services of the VPCs that are due.
func (s *Service) describeVPCs(ctx context.Context, sb sbdb.Southbound, state sbdb.GatewayState, due map[string]series) ([]*vpc, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	services, err := sb.ReadServices(ctx, slices.Collect(maps.Keys(due)))
	if err != nil {
		return nil, err
	}

	var vpcs []*vpc
	for name, progress := range due {
		v := newVPC(name, state, services[name], progress.round)
		// Before OVN 24.09, a service on the gateway's address gives all connections a random port.
		if !v.hasSharedAddress || sb.CanMatchNAT() {
			vpcs = append(vpcs, v)
		}
	}
	return vpcs, nil
}

// readConnections returns the guests of some VPCs, with the connections to wake. runDir has the sockets of ovs-vswitchd.
func (s *Service) readConnections(ctx context.Context, bridgeName, runDir string, vpcs []*vpc) ([]*guest, error) {
	if len(vpcs) == 0 {
		return nil, nil
	}
	bridge, err := s.readBridge(ctx, bridgeName)
	if err != nil {
		return nil, err
	}

	guests := findGuests(bridge, vpcs)
	scan := func(ctx context.Context, visit func(string), command string, args ...string) error {
		return vswitchdb.ScanDaemon(ctx, filepath.Join(runDir, "*vswitchd*.ctl"), visit, command, args...)
	}
	err = conntrack.ReadEstablishedTCP(ctx, bridge.Datapath, scan, func(entry conntrack.Entry) {
		if g := guests[entry.Zone]; g != nil {
			g.addConnection(entry)
		}
	})
	if err != nil {
		return nil, err
	}

	// If a zone has gone to another port during the read, its entries may be those of another VPC.
	if bridge, err = s.readBridge(ctx, bridgeName); err != nil {
		return nil, err
	}
	var stable []*guest
	for zone, now := range findGuests(bridge, vpcs) {
		if g := guests[zone]; g != nil && g.Port == now.Port && g.ofPort == now.ofPort {
			stable = append(stable, g)
		}
	}
	return stable, nil
}

func (s *Service) readBridge(ctx context.Context, name string) (*vswitchdb.Bridge, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	bridge, err := s.ovs.ReadBridge(ctx, name)
	if err == nil && bridge == nil {
		return nil, fmt.Errorf("bridge %s does not exist", name)
	}
	return bridge, err
}

// send sends segments through the management socket of the bridge, at a limited rate.
func (s *Service) send(ctx context.Context, socket string, segments []segment) error {
	for batch := range slices.Chunk(segments, batchSize) {
		var packets []openflow.PacketOut
		for _, segment := range batch {
			packets = append(packets, openflow.PacketOut{Port: segment.guest.ofPort, Frame: segment.encode()})
		}

		batchCtx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
		err := openflow.SendPackets(batchCtx, socket, packets)
		cancel()
		if err != nil {
			return err
		}

		s.metrics.packets.Add(float64(len(packets)))
		sleep.For(ctx, batchInterval)
	}
	return nil
}
