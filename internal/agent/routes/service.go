// Package routes makes a chassis the upstream router of a routed external network.
//
//	guest -- VPC router -- external switch -- mapped bridge -- port vpcr-0 -- kernel routes -- NICs
//	                                                            filter --^     ^-- FRR or BIRD announces them
//
// The kernel gets one route for each public address and routed tier that OVN serves on this chassis.
// The routes, the port and the filter stay when the agent stops, so a restart loses no packet.
//
// A host serves at most one routed network, because two would share its routing table.
//
// Start with Service.Run. It checks the host, which means the port (port.go) and the nftables filter that protects
// the host (filter.go). Then it decides the routes (plan.go), and writes them (kernel.go).
package routes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// checkInterval is the time between two checks of the host. A check restores whatever others have removed.
	checkInterval = time.Second
	// checkTimeout is short, because the routes follow the southbound database only between two checks.
	checkTimeout = 2 * time.Second
)

// Options configures a Service. Registerer, Panics and Log are required.
type Options struct {
	// Disabled turns the service off. It then only removes the port, the routes and the filter of an earlier run.
	Disabled bool
	// Southbound configures the connection to the southbound database. Remotes defaults to
	// external_ids:ovn-remote.
	Southbound nbdb.Options
	// OVS is the remote of the hypervisor's Open vSwitch database. The sockets of the bridges must be in the same directory.
	OVS string
	// Host overrides the settings of ovn-controller.
	Host vswitchdb.Host
	// Owner is the installation whose networks are served.
	Owner      string
	Registerer prometheus.Registerer
	Panics     *panics.Recoverer
	Log        *slog.Logger
}

// Service keeps the routes of one installation on one hypervisor. Use New to create it.
type Service struct {
	opts    Options
	metrics *metrics
	ovs     vswitchdb.OpenVSwitch

	watcher *sbdb.Watcher
	chassis atomic.Value // the name, for the watcher's next connection
	// networks is nil until the southbound database has been read. It stays while that is unreachable.
	networks atomic.Pointer[[]sbdb.RoutedNetwork]
	changed  chan struct{} // has an element after a change of networks

	// Only Run uses these fields.
	host           hostState
	isFilterLoaded bool // by this process, and so in the present version

	latest atomic.Pointer[report] // nil until the southbound database has been read, or is known not to be needed
}

// hostState is the result of the last check of the host.
type hostState struct {
	port portConfig // the zero value if the host has no port of this installation
	// problems says for each routed network why the host cannot serve it.
	problems map[string]error
	// isCutOff is true if the chassis has tunnels with BFD, and all of them are down.
	isCutOff bool
}

// report is the result of the last update of the routes.
type report struct {
	host   hostState
	routes []api.AgentRoute
}

// New returns a Service and registers its metrics. It does not connect to any database.
func New(opts Options) (*Service, error) {
	client, err := nbdb.New(nbdb.Options{Remotes: opts.OVS, Database: nbdb.OpenVSwitch, Logger: opts.Log})
	if err != nil {
		return nil, err
	}

	s := &Service{opts: opts, ovs: vswitchdb.OpenVSwitch{Client: client}, changed: make(chan struct{}, 1)}
	s.metrics, err = newMetrics(opts.Registerer)
	if err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}

	monitor := func(ctx context.Context, sb sbdb.Southbound) error {
		return s.runWithRecovery(func() error { return sb.WatchRoutedNetworks(ctx, opts.Owner, s.chassis.Load().(string), s.setNetworks) })
	}
	s.watcher = sbdb.NewWatcher(opts.Southbound, monitor, func(ctx context.Context, err error) {
		opts.Log.WarnContext(ctx, "cannot watch routed networks, retrying", "error", err)
	})
	return s, nil
}

func (s *Service) runWithRecovery(work func() error) error {
	return s.opts.Panics.Run(s.opts.Log, panics.Routes, work)
}

// setNetworks passes the networks to Run without blocking.
func (s *Service) setNetworks(networks []sbdb.RoutedNetwork) {
	s.networks.Store(&networks)
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Run keeps the routes until ctx is canceled. It logs errors and continues.
func (s *Service) Run(ctx context.Context) {
	defer s.ovs.Close()
	defer s.watcher.Stop()
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()

	var checkErr error
	var lastError string
	for isCheckDue := true; ; {
		if isCheckDue {
			checkErr = s.runWithRecovery(func() error { return s.checkHost(ctx) })
		}

		// The routes do not wait for a failed check, because they must also be withdrawn while Open vSwitch is down.
		err := errors.Join(checkErr, s.runWithRecovery(func() error { return s.updateRoutes(ctx) }))
		if err == nil {
			lastError = ""
		} else if ctx.Err() == nil && err.Error() != lastError {
			s.opts.Log.WarnContext(ctx, "cannot serve a routed network, retrying", "error", err)
			lastError = err.Error()
		}

		select {
		case <-ctx.Done():
			return
		case <-s.changed:
			// A tunnel may just have recovered and brought a gateway back. Check now, or its routes would wait for the ticker.
			isCheckDue = s.host.isCutOff
		case <-ticker.C:
			isCheckDue = true
		}
	}
}

// checkHost follows the settings of the host, and creates, repairs or removes the port.
func (s *Service) checkHost(ctx context.Context) error {
	// The filter comes first, because it must not depend on any database.
	var filterErr error
	if s.host.port != noPort {
		filterErr = s.ensureFilter()
	}

	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	settings, err := s.ovs.ReadSettings(ctx)
	if err != nil {
		return errors.Join(filterErr, err)
	}
	present, err := s.ovs.ReadInterface(ctx, PortName)
	if err != nil {
		return errors.Join(filterErr, err)
	}

	host := s.opts.Host.WithDefaults(settings)
	bridges := sbdb.ParseBridgeMappings(vswitchdb.Setting(settings, host.Chassis, "ovn-bridge-mappings"))
	wanted := parsePortConfig(present, s.opts.Owner)

	// Most hosts have no external network, and need not load the southbound database with another monitor.
	needsNetworks := len(bridges) > 0 || wanted != noPort
	if needsNetworks && !s.opts.Disabled {
		s.chassis.Store(host.Chassis)
		s.watcher.Start(host.Southbound)
	} else {
		s.latest.CompareAndSwap(nil, &report{routes: describeRoutes(nil)})
	}

	// Decide which port the host needs.
	problems := map[string]error{}
	if s.opts.Disabled {
		wanted = noPort
	} else if networks := s.networks.Load(); networks != nil { // Until then, the port of an earlier run stays.
		wanted, problems = choosePort(*networks, bridges, wanted.network)
	}

	isForeign := present != nil && parsePortConfig(present, s.opts.Owner) == noPort
	if isForeign && wanted != noPort {
		problems[wanted.network] = fmt.Errorf("port %s belongs to the installation %q, and a host can serve only one routed network",
			PortName, present.ExternalIDs[keyOwner])
		wanted = noPort
	}

	s.host.port = wanted
	s.host.problems = problems
	if wanted == noPort {
		s.host.isCutOff = false // no route depends on it
		return s.removePort(ctx, present)
	}

	tunnelErr := s.checkTunnels(ctx)
	if err := s.ensurePort(ctx, wanted, present); err != nil {
		problems[wanted.network] = err
		return errors.Join(tunnelErr, ignorePending(err))
	}
	return errors.Join(tunnelErr, s.ensureMTU(ctx, wanted, *present), s.ensureFlow(ctx, wanted))
}

// checkTunnels finds out whether the chassis is cut off. ovn-controller then gives up the gateways that another
// chassis can take over, so their routes must go. The agent cannot wait for the southbound database to show that:
// its server may be unreachable too, or be a stale member of a cluster.
func (s *Service) checkTunnels(ctx context.Context) error {
	tunnels, err := s.ovs.ReadTunnels(ctx)
	if err != nil {
		return err
	}

	wasCutOff := s.host.isCutOff
	s.host.isCutOff = isCutOff(tunnels)
	if s.host.isCutOff && !wasCutOff {
		s.opts.Log.WarnContext(ctx, "all tunnels are down, withdrawing the routes of gateways that can fail over")
	}
	return nil
}

func isCutOff(tunnels []vswitchdb.Tunnel) bool {
	return len(tunnels) > 0 && !slices.ContainsFunc(tunnels, func(t vswitchdb.Tunnel) bool { return t.IsUp })
}

// updateRoutes brings the kernel's routes in line with the last known state of the southbound database.
func (s *Service) updateRoutes(ctx context.Context) error {
	networks := s.networks.Load()
	if networks == nil {
		return nil // The routes of an earlier run may still be needed.
	}

	routes, err := planRoutes(*networks, s.host)
	if err != nil {
		return err
	}
	if s.host.port != noPort {
		routes, err = s.syncKernel(ctx, routes)
	}

	described := describeRoutes(routes)
	s.logFailures(ctx, described)
	s.metrics.setRoutes(described)
	s.latest.Store(&report{host: s.host, routes: described})
	return err
}

// logFailures logs the routes that have a new error.
func (s *Service) logFailures(ctx context.Context, routes []api.AgentRoute) {
	logged := map[api.AgentRoute]bool{}
	if previous := s.latest.Load(); previous != nil {
		for _, r := range previous.routes {
			logged[r] = true
		}
	}

	for _, r := range routes {
		isLoggedByCheck := r.Error == errPortPending.Error() || r.Error == errCutOff.Error()
		if r.Error != "" && !isLoggedByCheck && !logged[r] {
			s.opts.Log.WarnContext(ctx, "cannot route a prefix", "prefix", r.Prefix, "gateway", r.Gateway, "reason", r.Error)
		}
	}
}

// ReadRoutes returns the routes that the host should have. It does not wait.
func (s *Service) ReadRoutes() (api.AgentRoutes, error) {
	if latest := s.latest.Load(); latest != nil {
		return api.AgentRoutes{Items: latest.routes}, nil
	}
	return api.AgentRoutes{}, errors.New("the agent has not read the southbound database yet")
}

// ListRefused returns the first route of each port that the kernel does not have. It does not wait.
func (s *Service) ListRefused() (refused []api.AgentRoute) {
	routes, _ := s.ReadRoutes() // without them, nothing was refused
	isListed := map[string]bool{}
	for _, r := range routes.Items {
		if r.Error != "" && !isListed[r.Port] {
			isListed[r.Port] = true
			refused = append(refused, r)
		}
	}
	return refused
}

// ListPublicPrefixes returns the cidrs of the routed networks that concern the host, as far as they are known.
func (s *Service) ListPublicPrefixes() (prefixes []netip.Prefix) {
	if networks := s.networks.Load(); networks != nil {
		for _, n := range *networks {
			prefixes = append(prefixes, n.CIDRs...)
		}
	}
	return prefixes
}

// CheckUplink reports whether the host can pass the packets of a routed network now. It is safe for concurrent use.
func (s *Service) CheckUplink(network sbdb.ExternalNetwork) (sbdb.UplinkResult, error) {
	latest := s.latest.Load()
	if latest == nil {
		return sbdb.UplinkUnchecked, nil
	}

	switch problem := latest.host.findProblem(network.Name); {
	case errors.Is(problem, errPortPending):
		return sbdb.UplinkUnchecked, nil
	case errors.Is(problem, errNoFilter):
		return sbdb.UplinkNoFilter, nil
	case problem != nil:
		return sbdb.UplinkNoCarrier, nil
	}

	for _, family := range ListFamilies(network) {
		isForwarding, err := IsForwarding(family)
		if err != nil {
			return sbdb.UplinkUnchecked, err
		}
		if !isForwarding {
			return sbdb.UplinkNoForwarding, nil
		}
		interfaces, err := FindDefaultRoute(family)
		if err != nil {
			return sbdb.UplinkUnchecked, err
		}
		if len(interfaces) == 0 {
			return sbdb.UplinkNoRoute, nil
		}
	}
	return sbdb.UplinkUp, nil
}

// findProblem returns nil if the host's port serves a network.
func (h hostState) findProblem(network string) error {
	if problem := h.problems[network]; problem != nil || h.port.network == network {
		return problem
	}
	return errPortPending // the network is newer than the last check
}
