// Package observe records the packets that ACL rows deny on this chassis, and counts the hits of each row.
// It also runs the recorder of package connections.
//
//	            logged packets                       flow counters, every 15 s
//	dropLog  <-----------------  integration bridge  ------------------------->  switchCounters
//	per VPC                                                                      per tier
//
// The bridge names datapaths and ports by their tunnel keys, which OVN gives to others after a
// deletion. The service therefore resolves them at once, with the southbound database. It only reads
// from the bridge, so it cannot affect forwarding. Denied packets and counters are kept only in memory.
//
// This file follows the local ports and runs the loops. Denied packets are in drops.go, header.go and drop_log.go,
// hits in hits.go and counters.go, and connections in connections.go.
package observe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/observe/connections"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// checkInterval is the time between two reads of the host's settings, and between two attempts to listen.
	checkInterval = 2 * time.Second
	// lingerTime is how long the denied packets of a VPC are kept after the last guest that can send to it has left the chassis.
	lingerTime = 24 * time.Hour
)

var (
	errStarting     = errors.New("the agent is starting")
	errNoSouthbound = errors.New("the agent is not connected to the southbound database")
)

// Options configures a Service. Registerer, Panics, Log and Now are required.
type Options struct {
	// Southbound configures the connection to the southbound database. Remotes defaults to external_ids:ovn-remote.
	Southbound nbdb.Options
	// OVS is the remote of the hypervisor's Open vSwitch database.
	OVS string
	// Host overrides the settings of ovn-controller.
	Host vswitchdb.Host
	// Owner is the installation whose VPCs are observed.
	Owner string
	// StateDir is the directory for the file of recorded connections.
	StateDir string
	// Timeout limits each read of the settings or the counters.
	Timeout    time.Duration
	Registerer prometheus.Registerer
	Panics     *panics.Recoverer
	Log        *slog.Logger
	Now        func() time.Time
}

// Service observes the VPCs of one installation on one hypervisor. Use New to create it. It is safe for concurrent use.
type Service struct {
	opts     Options
	metrics  *metrics
	ovs      vswitchdb.OpenVSwitch
	recorder *connections.Recorder

	// requests lets concurrent requests about a VPC share one update of its counters.
	requests singleflight.Group
	// refreshes does the same for its connections.
	refreshes singleflight.Group

	mu   sync.Mutex
	host vswitchdb.Host
	sb   *sbdb.Southbound // nil while the ports are not being watched
	// watchFailures counts the attempts to watch the ports that have failed in a row, and watchErr is the last error.
	watchFailures int
	watchErr      error

	listenErr error                   // nil while packets are being received
	switches  map[string]*localSwitch // by datapath
	byKey     map[uint64]*localSwitch // the same, by tunnel key
	logs      map[string]*dropLog     // by VPC
}

// localSwitch is the switch of a tier to which a guest on this chassis can send, or once could.
type localSwitch struct {
	datapath string // UUID of the Datapath_Binding
	vpc      string
	counters *switchCounters

	// The other fields are protected by Service.mu.
	key         uint64
	attachments map[uint32]string // names by tunnel key
	lastArrival time.Time         // when an attachment last came to this chassis
	lastSeen    time.Time         // when a local guest last could send to the tier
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

	s := &Service{
		opts:      opts,
		metrics:   m,
		ovs:       vswitchdb.OpenVSwitch{Client: client},
		listenErr: errStarting,
		switches:  map[string]*localSwitch{},
		logs:      map[string]*dropLog{},
	}
	s.recorder, err = s.newRecorder()
	return s, err
}

// Run observes until ctx is canceled. It logs errors and continues.
func (s *Service) Run(ctx context.Context) {
	defer s.ovs.Close()
	if err := s.runWithRecovery(s.recorder.Load); err != nil {
		s.opts.Log.WarnContext(ctx, "cannot load the recorded connections, starting without them", "error", err)
	}

	monitor := func(ctx context.Context, sb sbdb.Southbound) error {
		return s.runWithRecovery(func() error { return s.watchPorts(ctx, sb) })
	}
	watcher := sbdb.NewWatcher(s.opts.Southbound, monitor, func(ctx context.Context, err error) {
		s.opts.Log.WarnContext(ctx, "cannot watch ports, retrying", "error", err)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.watchFailures++
		s.watchErr = err
	})
	defer watcher.Stop()

	// The loops need the name of the bridge, so they start after the first successful read of the settings.
	var loops sync.WaitGroup
	defer loops.Wait()
	start := sync.OnceFunc(func() {
		loops.Go(func() { s.repeat(ctx, checkInterval, "cannot receive denied packets", s.listen) })
		loops.Go(func() { s.repeat(ctx, pollInterval, "cannot read the counters", s.pollCounters) })
		loops.Go(func() { s.recordConnections(ctx) })
	})

	s.repeat(ctx, checkInterval, "cannot read the settings of the host", func(ctx context.Context) error {
		host, err := s.followHost(ctx)
		if err != nil {
			return err
		}
		watcher.Start(host.Southbound)
		start()
		return nil
	})
}

// toleratedWatchFailures covers the restart of a southbound server.
const toleratedWatchFailures = 2

// SouthboundError returns the reason why the service cannot watch the ports of its chassis, or nil.
func (s *Service) SouthboundError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchFailures <= toleratedWatchFailures {
		return nil
	}
	return s.watchErr
}

// repeat calls step until ctx is canceled, with an interval between the calls. It logs an error unless it is repeated.
func (s *Service) repeat(ctx context.Context, interval time.Duration, problem string, step func(context.Context) error) {
	var lastError string
	for ctx.Err() == nil {
		if err := s.runWithRecovery(func() error { return step(ctx) }); err == nil {
			lastError = ""
		} else if ctx.Err() == nil && err.Error() != lastError {
			s.opts.Log.WarnContext(ctx, problem+", retrying", "error", err)
			lastError = err.Error()
		}

		sleep.For(ctx, interval)
	}
}

func (s *Service) runWithRecovery(work func() error) error {
	return s.opts.Panics.Run(s.opts.Log, panics.Observe, work)
}

func (s *Service) followHost(ctx context.Context) (vswitchdb.Host, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	settings, err := s.ovs.ReadSettings(ctx)
	if err != nil {
		return vswitchdb.Host{}, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.host = s.opts.Host.WithDefaults(settings)
	return s.host, nil
}

func (s *Service) currentHost() vswitchdb.Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.host
}

func (s *Service) findSocket() (string, error) {
	socket, isKnown := vswitchdb.FindManagementSocket(s.opts.OVS, s.currentHost().Bridge)
	if !isKnown {
		return "", errors.New("the directory of Open vSwitch's sockets is unknown: set --ovs to a unix: remote")
	}
	return socket, nil
}

// watchPorts follows the ports of the chassis until ctx ends or the connection breaks.
func (s *Service) watchPorts(ctx context.Context, sb sbdb.Southbound) error {
	defer s.recorder.Suspend()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sb = nil
	}()

	return sb.WatchPorts(ctx, sbdb.PortWatch{
		Chassis:   s.currentHost().Chassis,
		Select:    func([]sbdb.Port, bool) sbdb.PortSelection { return s.recorder.SelectPorts() },
		Interval:  time.Minute,
		Datapaths: true,
		Loaded: func(state sbdb.PortState) {
			if s.opts.Panics.Do(s.opts.Log, panics.Observe, func() { s.recorder.SetPorts(state) }) != nil {
				s.recorder.Suspend()
			}

			s.mu.Lock()
			defer s.mu.Unlock()
			s.forgetOldSwitches(state.DatapathKeys)
			if s.sb == nil { // the first result of this connection
				s.markMissedSwitches(state.Ports)
			}
			s.addReceivingSwitches(state)
			s.updateSwitches(state.Ports, state.DatapathKeys)
			s.sb = &sb
			s.watchFailures = 0
		},
	})
}

// markMissedSwitches is called after the southbound database was unreachable. If the first guest of a tier has
// arrived in that time, its switch was unknown, and recordPacket has discarded its packets. The log of its VPC
// therefore gets an interruption.
func (s *Service) markMissedSwitches(ports []sbdb.Port) {
	for _, port := range ports {
		if id, ok := s.findAttachment(port); ok && s.switches[port.Datapath] == nil && s.logs[id.VPC] != nil {
			s.logs[id.VPC].addInterruption(s.opts.Now())
		}
	}
}

// findAttachment returns false for a port that is no attachment of the installation.
func (s *Service) findAttachment(port sbdb.Port) (model.ID, bool) {
	id, ok := model.ParseID(port.ExternalIDs[translate.KeyResource])
	return id, ok && id.Kind == model.KindAttachment && port.ExternalIDs[translate.KeyOwner] == s.opts.Owner
}

// addReceivingSwitches observes all tiers to which a local guest can send: those of its VPC and of that VPC's peers.
// Their ingress rules deny the first packet of a connection on the sender's chassis.
func (s *Service) addReceivingSwitches(state sbdb.PortState) {
	hasGuest := map[string]bool{}
	for _, port := range state.Ports {
		if id, ok := s.findAttachment(port); ok {
			hasGuest[id.VPC] = true
		}
	}

	isReceiver := maps.Clone(hasGuest)
	for _, name := range state.SwitchNames {
		vpc, peer, isTransit := translate.ParseTransitSwitchName(name)
		if isTransit && (hasGuest[vpc] || hasGuest[peer]) {
			isReceiver[vpc] = true
			isReceiver[peer] = true
		}
	}

	now := s.opts.Now()
	for datapath, name := range state.SwitchNames {
		if vpc, isTier := translate.ParseSwitchName(name); isTier && isReceiver[vpc] {
			s.ensureSwitch(datapath, vpc).lastSeen = now
		}
	}
}

// updateSwitches records the tiers and attachments behind the tunnel keys of the local ports.
func (s *Service) updateSwitches(ports []sbdb.Port, keys map[string]int) {
	now := s.opts.Now()
	attachments := map[*localSwitch]map[uint32]string{}
	for _, port := range ports {
		id, ok := s.findAttachment(port)
		if !ok {
			continue
		}

		sw := s.ensureSwitch(port.Datapath, id.VPC)
		sw.lastSeen = now
		if sw.attachments[uint32(port.Key)] != id.Name {
			sw.lastArrival = now
		}

		if attachments[sw] == nil {
			attachments[sw] = map[uint32]string{}
		}
		attachments[sw][uint32(port.Key)] = id.Name
	}

	s.byKey = map[uint64]*localSwitch{}
	for _, sw := range s.switches {
		sw.attachments = attachments[sw]
		sw.key = uint64(keys[sw.datapath])
		s.byKey[sw.key] = sw
	}
}

func (s *Service) ensureSwitch(datapath, vpc string) *localSwitch {
	if s.logs[vpc] == nil {
		s.logs[vpc] = newDropLog(s.opts.Now())
	}
	if sw := s.switches[datapath]; sw != nil {
		return sw
	}
	s.switches[datapath] = &localSwitch{datapath: datapath, vpc: vpc, counters: &switchCounters{}}
	return s.switches[datapath]
}

// forgetOldSwitches removes the switches that were deleted or have left, and the logs of VPCs without any others.
// A switch that has left keeps its hits, because a rule would otherwise look as if it had never been used.
func (s *Service) forgetOldSwitches(keys map[string]int) {
	isObserved := map[string]bool{}
	for datapath, sw := range s.switches {
		_, exists := keys[datapath]
		hasLeft := len(sw.attachments) == 0 && s.opts.Now().Sub(sw.lastSeen) > lingerTime
		switch {
		case exists && !hasLeft:
			isObserved[sw.vpc] = true
		case !exists || !sw.counters.hasHits():
			delete(s.switches, datapath)
		}
	}

	for vpc := range s.logs {
		if !isObserved[vpc] {
			delete(s.logs, vpc)
		}
	}
}
