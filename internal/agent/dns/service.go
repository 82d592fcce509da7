// Package dns connects a resolver to each VPC that has DNS enabled and a port on this chassis.
//
//	southbound database --> zone --> resolver.Server
//	                                        |
//	guest -- router -- localport -- veth -- sockets in an unnamed network namespace
//
// A zone has the names and addresses of one VPC (zone.go). The zones are kept in memory, so the resolvers keep
// answering while a database is unreachable. An endpoint is the namespace with the veth pair and the sockets
// (endpoint.go). Service.Run keeps both up to date, and package resolver implements the protocol.
package dns

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// checkInterval is the time between two checks of the interfaces and of the upstream servers.
	checkInterval = 2 * time.Second
	// stopTimeout limits the cleanup, so that it ends before a service manager kills the agent.
	stopTimeout = 5 * time.Second
)

// keyOwner marks the interface of a resolver in Open vSwitch. Its value is the installation.
const keyOwner = nbdb.KeyPrefix + "dns-owner"

// IsResolverPort reports whether an interface leads to a resolver of any installation.
func IsResolverPort(i vswitchdb.Interface) bool { return i.ExternalIDs[keyOwner] != "" }

// Options configures a Service. Limits, Registerer, Panics, Log and Now are required.
type Options struct {
	// Disabled turns the resolvers off. The Service then only removes the ports of an earlier run.
	Disabled bool
	// Southbound configures the connection to the southbound database. Remotes defaults to
	// external_ids:ovn-remote.
	Southbound nbdb.Options
	// OVS is the remote of the hypervisor's Open vSwitch database.
	OVS string
	// Host overrides the settings of ovn-controller.
	Host vswitchdb.Host
	// Owner is the installation whose VPCs are served.
	Owner string
	// Limits says what guests may use of the resolvers.
	Limits resolver.Limits
	// Timeout limits the database requests of each check of the interfaces.
	Timeout    time.Duration
	Registerer prometheus.Registerer
	Panics     *panics.Recoverer
	Log        *slog.Logger
	Now        func() time.Time
}

// Service runs the resolvers of one installation on one hypervisor. Use New to create it.
type Service struct {
	opts    Options
	metrics *metrics
	ovs     vswitchdb.OpenVSwitch

	limiter   *resolver.Limiter
	upstreams *resolver.Upstreams
	probes    sync.WaitGroup
	// forwarders has the upstream servers of each VPC that forwards. The map is replaced, never modified.
	forwarders atomic.Pointer[map[string][]netip.Addr]

	watcher *sbdb.Watcher
	chassis atomic.Value             // the name, for the watcher's next connection
	loaded  chan map[string]zoneData // holds the latest zones until Run takes them

	vpcs map[string]*servedVPC // by name
	// isClean is true if Open vSwitch is known to have no port of a resolver.
	isClean bool
}

// servedVPC is the resolver of one VPC.
type servedVPC struct {
	zone       zoneData
	zoneErr    error        // why the server does not have zone
	forwarders []netip.Addr // those that the server uses
	server     *resolver.Server
	endpoint   *endpoint // nil while there is none
}

// New returns a Service and registers its metrics. It does not connect to any database.
func New(opts Options) (*Service, error) {
	client, err := nbdb.New(nbdb.Options{Remotes: opts.OVS, Database: nbdb.OpenVSwitch, Logger: opts.Log})
	if err != nil {
		return nil, err
	}

	s := &Service{
		opts:   opts,
		ovs:    vswitchdb.OpenVSwitch{Client: client},
		loaded: make(chan map[string]zoneData, 1),
		vpcs:   map[string]*servedVPC{},
	}
	s.limiter = resolver.NewLimiter(opts.Limits)
	s.upstreams = resolver.NewUpstreams(model.DNSPort, opts.Now)
	s.publishForwarders()

	s.metrics, err = newMetrics(opts.Registerer)
	if err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}

	selector := &zoneSelector{owner: opts.Owner, now: opts.Now, leftAt: map[string]time.Time{}}
	monitor := func(ctx context.Context, sb sbdb.Southbound) error {
		return s.runWithRecovery(func() error { return selector.watch(ctx, sb, s.chassis.Load().(string), s.offerZones) })
	}
	s.watcher = sbdb.NewWatcher(opts.Southbound, monitor, func(ctx context.Context, err error) {
		opts.Log.WarnContext(ctx, "cannot watch the names of VPCs, retrying", "error", err)
	})
	return s, nil
}

func (s *Service) runWithRecovery(work func() error) error {
	return s.opts.Panics.Run(s.opts.Log, panics.DNS, work)
}

// offerZones passes zones to Run without blocking. It has only one caller at a time.
func (s *Service) offerZones(zones map[string]zoneData) {
	// Discard the older zones if Run has not taken them yet, so that the channel has room.
	select {
	case <-s.loaded:
	default:
	}
	s.loaded <- zones
}

// Run answers queries until ctx is canceled, and then removes the ports. It logs errors and continues.
func (s *Service) Run(ctx context.Context) {
	defer s.ovs.Close()
	defer s.probes.Wait()
	defer func() { _ = s.opts.Panics.Do(s.opts.Log, panics.DNS, func() { s.stop(context.WithoutCancel(ctx)) }) }()

	check := time.NewTimer(0)
	defer check.Stop()
	var lastError string
	for {
		select {
		case <-ctx.Done():
			return
		case zones := <-s.loaded:
			changed := true // also after a panic, which may leave some VPCs updated
			_ = s.opts.Panics.Do(s.opts.Log, panics.DNS, func() { changed = s.updateVPCs(ctx, zones) })
			if changed {
				check.Reset(0)
			}
		case <-check.C:
			s.probes.Go(func() { s.probeUpstreams(ctx) })
			err := s.runWithRecovery(func() error { return s.checkInterfaces(ctx) })
			if err == nil {
				lastError = ""
			} else if ctx.Err() == nil && err.Error() != lastError {
				s.opts.Log.WarnContext(ctx, "cannot connect all resolvers, retrying", "error", err)
				lastError = err.Error()
			}
			check.Reset(checkInterval)
		}
	}
}

// stop ends all resolvers and removes their ports.
func (s *Service) stop(ctx context.Context) {
	s.watcher.Stop()
	// Without zones, updateVPCs stops all resolvers. If there were none, there is nothing to clean up.
	if !s.updateVPCs(ctx, nil) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	host, err := s.readHost(ctx)
	if err == nil {
		_, err = s.syncPorts(ctx, host.Bridge)
	}
	if err != nil {
		s.opts.Log.WarnContext(ctx, "failed to remove the ports of the resolvers", "error", err)
	}
}

// updateVPCs passes the zones to the servers. It reports whether it has added or removed a VPC.
func (s *Service) updateVPCs(ctx context.Context, zones map[string]zoneData) (changed bool) {
	defer s.publishForwarders()

	for name, v := range s.vpcs {
		if _, isNeeded := zones[name]; !isNeeded {
			v.closeEndpoint()
			delete(s.vpcs, name)
			s.opts.Log.InfoContext(ctx, "stopped resolver", "vpc", name)
			changed = true
		}
	}

	for name, z := range zones {
		v := s.vpcs[name]
		if v == nil {
			v = &servedVPC{server: resolver.New(resolver.Options{
				VPC:       name,
				Limiter:   s.limiter,
				Upstreams: s.upstreams,
				Metrics:   s.metrics.queries,
				Panics:    s.opts.Panics,
				Log:       s.opts.Log,
			})}

			s.setZone(v, z)
			s.vpcs[name] = v
			changed = true
		} else if !z.equal(v.zone) {
			s.setZone(v, z)
		}
	}
	return changed
}

// setZone passes a zone to the server of a VPC. It keeps an error in v.zoneErr, which connectVPC reports.
func (s *Service) setZone(v *servedVPC, z zoneData) {
	v.zone = z
	v.zoneErr = s.runWithRecovery(func() error {
		var config translate.DNSConfig
		if err := json.Unmarshal([]byte(z.config), &config); err != nil {
			return err
		}
		v.server.Update(config, z.attachments)
		v.forwarders = config.Forwarders
		return nil
	})
}

func (v *servedVPC) closeEndpoint() {
	if v.endpoint != nil {
		v.endpoint.close()
		v.endpoint = nil
	}
}

func (s *Service) readHost(ctx context.Context) (vswitchdb.Host, error) {
	settings, err := s.ovs.ReadSettings(ctx)
	if err != nil {
		return vswitchdb.Host{}, err
	}
	return s.opts.Host.WithDefaults(settings), nil
}

// checkInterfaces follows the settings of the host, and creates, repairs and removes interfaces.
func (s *Service) checkInterfaces(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	failing := len(s.vpcs) // until the resolvers are known to have their ports
	defer func() { s.metrics.setVPCs(len(s.vpcs), failing) }()

	host, err := s.readHost(ctx)
	if err != nil {
		return err
	}

	if !s.opts.Disabled {
		s.chassis.Store(host.Chassis)
		s.watcher.Start(host.Southbound)
	}
	failing, err = s.syncPorts(ctx, host.Bridge)
	return err
}

// syncPorts gives each VPC a working endpoint with a port on the bridge, and removes all other ports
// of this installation's resolvers. It returns the number of VPCs that fail.
func (s *Service) syncPorts(ctx context.Context, bridge string) (failing int, err error) {
	if len(s.vpcs) == 0 && s.isClean {
		return 0, nil
	}

	s.isClean = false
	ports, err := s.readPorts(ctx, bridge)
	if err != nil {
		return len(s.vpcs), err
	}

	// Old ports go first, because ovn-controller uses only one of several with the same iface-id.
	unused := maps.Clone(ports)
	for name, v := range s.vpcs {
		if v.endpoint == nil {
			continue
		}
		if err := v.endpoint.maintain(); err != nil {
			s.opts.Log.WarnContext(ctx, "restarting resolver", "vpc", name, "error", err)
			v.closeEndpoint()
			continue
		}
		delete(unused, v.endpoint.name)
	}
	var errs []error
	for name, port := range unused {
		if err := s.ovs.RemoveInterface(ctx, port, map[string]string{keyOwner: s.opts.Owner}, bridge, nil); err != nil {
			errs = append(errs, fmt.Errorf("removing port %s: %w", name, err))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(s.vpcs)) {
		if err := s.runWithRecovery(func() error { return s.connectVPC(ctx, name, bridge, ports) }); err != nil {
			errs = append(errs, fmt.Errorf("VPC %s: %w", name, err))
			failing++
		}
	}

	s.isClean = len(s.vpcs) == 0 && len(errs) == 0
	return failing, errors.Join(errs...)
}

// readPorts returns the interfaces of this installation's resolvers on a bridge, by name.
func (s *Service) readPorts(ctx context.Context, name string) (map[string]vswitchdb.Interface, error) {
	bridge, err := s.ovs.ReadBridge(ctx, name)
	if err != nil || bridge == nil {
		return nil, err
	}

	ports := map[string]vswitchdb.Interface{}
	for _, i := range bridge.Interfaces {
		if i.ExternalIDs[keyOwner] == s.opts.Owner {
			ports[i.Name] = i
		}
	}
	return ports, nil
}

// connectVPC creates the endpoint and the port of a VPC, if they are missing.
func (s *Service) connectVPC(ctx context.Context, name, bridge string, ports map[string]vswitchdb.Interface) error {
	v := s.vpcs[name]
	if v.zoneErr != nil {
		return fmt.Errorf("invalid external_ids:%s of port %s: %w", translate.KeyDNS, translate.ResolverPortName(name), v.zoneErr)
	}

	if v.endpoint == nil {
		e, err := startEndpoint(ctx, v.server)
		if err != nil {
			return err
		}
		v.endpoint = e
		if err := e.maintain(); err != nil {
			return err
		}
		s.opts.Log.InfoContext(ctx, "started resolver", "vpc", name, "interface", e.name)
	}

	port, exists := ports[v.endpoint.name]
	if !exists {
		return s.ovs.AddInterface(ctx, bridge, vswitchdb.NewInterface{
			Name:        v.endpoint.name,
			ExternalIDs: map[string]string{vswitchdb.KeyIfaceID: translate.ResolverPortName(name), keyOwner: s.opts.Owner},
		})
	}
	if port.OFPort < 0 {
		return fmt.Errorf("port %s: Open vSwitch: %s", port.Name, port.Error)
	}
	return nil
}
