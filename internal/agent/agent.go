// Package agent runs the services of a hypervisor. It monitors the southbound database for ports
// that request its chassis, and plugs those that have spec.plug into Open vSwitch. Independently of
// that, it runs the checks of package uplink, the routes of package routes, the resolvers of package dns,
// the observer of package observe and the API of package httpapi.
//
// The agent's only state file has the recorded connections. It labels everything it creates, using
// external_ids in Open vSwitch and link aliases in the kernel, and finds its interfaces by those labels
// after a restart. After a reboot, it restores them from the Open vSwitch database.
// Stopping the agent leaves the interfaces of attachments in place.
package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/httpapi"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/observe"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/routes"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/uplink"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The names of the services, for Options.Services.
const (
	ServicePlugs   = "plugs"            // creates the interfaces of attachments
	ServiceUplinks = "uplinks"          // checks the uplinks to external networks
	ServiceRoutes  = ovs.ServiceRoutes  // keeps the kernel routes of a routed network
	ServiceDNS     = ovs.ServiceDNS     // answers the DNS queries of guests
	ServiceObserve = ovs.ServiceObserve // records denied packets, hits and connections, if the API is enabled
)

// ListServices returns the names of all services.
func ListServices() []string {
	return []string{ServicePlugs, ServiceUplinks, ServiceRoutes, ServiceDNS, ServiceObserve}
}

// Options configures an Agent. Ready, Registerer, Log and Now are required.
type Options struct {
	// Services lists the services to run.
	Services []string
	// Southbound configures the connection to the southbound database. Remotes defaults to
	// external_ids:ovn-remote in the Open_vSwitch table, which ovn-controller also uses.
	Southbound nbdb.Options
	// Northbound optionally lists the remotes of the northbound database. The
	// agent does not connect to them; it keeps internal plugs off their addresses.
	Northbound string
	// AllowInternalPlugs permits plugs of type internal, which connect the
	// hypervisor's own network stack to a VPC.
	AllowInternalPlugs bool
	// OVS is the remote of the hypervisor's Open vSwitch database.
	OVS string
	// Host overrides the settings of ovn-controller.
	Host ovs.Host
	// Owner is the installation whose attachments are plugged.
	Owner string
	// NetnsDir is the directory of named network namespaces (ip-netns(8)).
	NetnsDir string
	// StateDir is the directory for the file of recorded connections.
	StateDir string
	// AllowedPrograms lists the absolute paths of the programs that hooks may run.
	AllowedPrograms []string
	// HookTimeout is how long a hook may run before it is killed.
	HookTimeout time.Duration
	// UplinkRecoveryTime is how long a failed uplink must work before it is reported as up.
	UplinkRecoveryTime time.Duration
	// DNSLimits says what guests may use of the resolvers.
	DNSLimits resolver.Limits
	// API configures the HTTP API.
	API APIOptions
	// Timeout limits each database request.
	Timeout time.Duration
	// Ready is called once, when the first plugs exist or the agent has stopped waiting for them.
	Ready func()
	// Registerer is the registry for the agent's metrics.
	Registerer prometheus.Registerer
	Log        *slog.Logger
	Now        func() time.Time
}

const (
	// startupGracePeriod is how long a new session waits before it removes interfaces whose ports
	// are missing. OVN itself may still be starting during that time.
	startupGracePeriod = 3 * time.Second
	// maxServerLag is how long a follower or a relay that has been cut off may serve old rows before it reports that.
	// A follower needs two election timers, and a relay two inactivity probes and 30 seconds.
	maxServerLag = 3 * time.Minute
	// debounceDelay batches southbound updates that arrive in quick succession.
	debounceDelay = 20 * time.Millisecond
	// resyncInterval is the time between full syncs.
	resyncInterval = 10 * time.Second
	// portReleaseTimeout is how long to wait for ovn-controller to release an interface.
	portReleaseTimeout = 2 * time.Second
	// maxWorkers is the number of ports that are reconciled concurrently.
	maxWorkers = 8
	// initialBackoff and maxBackoff bound the delay before a failed port is retried.
	initialBackoff = 500 * time.Millisecond
	maxBackoff     = 30 * time.Second
	// maxReconnectBackoff is the longest delay between sessions.
	maxReconnectBackoff = 5 * time.Second
	// southboundInactivityTimeout is long, because a busy server must not make all agents reconnect.
	southboundInactivityTimeout = 30 * time.Second
)

// Agent manages the interfaces of one installation on one hypervisor. Use New to create it.
type Agent struct {
	opts     Options
	metrics  *metrics
	panics   *panics.Guard
	hooks    hookRunner
	queue    *workQueue
	uplinks  *uplink.Checker
	routes   *routes.Service
	dns      *dns.Service
	observer *observe.Service // nil if it does not run
	api      *httpapi.Server

	apiURLMu sync.Mutex
	apiURL   string // ovs.NoAgentAPI until chooseAPIURL has found a URL

	hostRoutingMu sync.Mutex // held while an internal plug is checked and configured

	// datapathConditions is nil while they cannot be read.
	datapathConditions atomic.Pointer[[]api.Condition]

	// firstTasksStarted is set after the first sync, or after the first attempt has failed.
	firstTasksStarted atomic.Bool

	// The clients reconnect automatically and are shared by consecutive sessions.
	ovs, sb   *nbdb.Client
	sbRemotes string   // the remotes that sb was dialed with
	lockFile  *os.File // nil until acquireLock succeeds
}

// New returns an Agent and registers its metrics. It does not connect to any database.
func New(opts Options) (*Agent, error) {
	a := &Agent{
		opts:    opts,
		metrics: newMetrics(),
		panics:  &panics.Guard{},
		hooks:   hookRunner{allowed: opts.AllowedPrograms, timeout: opts.HookTimeout, now: opts.Now},
		queue:   newWorkQueue(opts.Now),
	}
	a.opts.Southbound.Database = nbdb.Southbound
	a.opts.Southbound.AnyMember = true // The agent only reads, and all agents together would overload the leader.
	a.opts.Southbound.Logger = opts.Log
	a.opts.Southbound.InactivityTimeout = southboundInactivityTimeout
	if err := registerPanicCounters(opts.Registerer, a.panics); err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}
	if slices.Contains(opts.Services, ServicePlugs) {
		if err := a.metrics.register(opts.Registerer); err != nil {
			return nil, fmt.Errorf("registering metrics: %w", err)
		}
	}
	var err error
	a.routes, err = routes.New(routes.Options{
		Disabled:   !slices.Contains(opts.Services, ServiceRoutes),
		Southbound: a.opts.Southbound,
		OVS:        opts.OVS,
		Host:       opts.Host,
		Owner:      opts.Owner,
		Registerer: opts.Registerer,
		Panics:     a.panics,
		Log:        opts.Log.With("service", ServiceRoutes),
	})
	if err != nil {
		return nil, err
	}
	a.uplinks, err = uplink.New(uplink.Options{
		Disabled:     !slices.Contains(opts.Services, ServiceUplinks),
		Southbound:   a.opts.Southbound,
		OVS:          opts.OVS,
		Host:         opts.Host,
		Owner:        opts.Owner,
		CheckRouted:  a.routes.CheckUplink,
		RecoveryTime: opts.UplinkRecoveryTime,
		Timeout:      opts.Timeout,
		Registerer:   opts.Registerer,
		Panics:       a.panics,
		Log:          opts.Log.With("service", ServiceUplinks),
		Now:          opts.Now,
	})
	if err != nil {
		return nil, err
	}
	a.dns, err = dns.New(dns.Options{
		Disabled:   !slices.Contains(opts.Services, ServiceDNS),
		Southbound: a.opts.Southbound,
		OVS:        opts.OVS,
		Host:       opts.Host,
		Owner:      opts.Owner,
		Limits:     opts.DNSLimits,
		Timeout:    opts.Timeout,
		Registerer: opts.Registerer,
		Panics:     a.panics,
		Log:        opts.Log.With("service", ServiceDNS),
		Now:        opts.Now,
	})
	if err != nil {
		return nil, err
	}
	if opts.API.Transport != APIOff && slices.Contains(opts.Services, ServiceObserve) {
		a.observer, err = observe.New(observe.Options{
			Southbound: a.opts.Southbound,
			OVS:        opts.OVS,
			Host:       opts.Host,
			Owner:      opts.Owner,
			StateDir:   opts.StateDir,
			Timeout:    opts.Timeout,
			Registerer: opts.Registerer,
			Panics:     a.panics,
			Log:        opts.Log.With("service", ServiceObserve),
			Now:        opts.Now,
		})
		if err != nil {
			return nil, err
		}
	}
	a.api = a.newAPIServer()
	return a, nil
}

// Run runs the services until ctx is canceled, and then returns nil. Each service retries on its
// own while a database is unreachable, and after a panic.
func (a *Agent) Run(ctx context.Context) error {
	defer a.close()
	defer a.queue.wait()
	var services sync.WaitGroup
	defer services.Wait()
	services.Go(func() { _ = a.panics.Do(a.opts.Log, panics.Startup, func() { a.reportReady(ctx) }) })
	var host ovs.Host
	a.retry(ctx, panics.Startup, "cannot start, retrying", func(ctx context.Context) (err error) {
		host, _, err = a.lockChassis(ctx)
		return err
	})
	if ctx.Err() != nil {
		return nil
	}
	services.Go(func() {
		a.retry(ctx, panics.Startup, "cannot announce the agent, retrying", func(ctx context.Context) error {
			return a.keepAnnounced(ctx, host.Chassis)
		})
	})
	services.Go(func() { a.uplinks.Run(ctx) })
	services.Go(func() { a.routes.Run(ctx) })
	services.Go(func() { a.dns.Run(ctx) })
	if a.observer != nil {
		services.Go(func() { a.observer.Run(ctx) })
	}
	if a.opts.API.Transport != APIOff {
		services.Go(func() { a.runAPI(ctx, host.Chassis) })
		services.Go(func() {
			a.retry(ctx, panics.API, "cannot read the conditions, retrying", func(ctx context.Context) error {
				return a.watchConditions(ctx, host.Bridge)
			})
		})
	}
	if slices.Contains(a.opts.Services, ServicePlugs) {
		services.Go(func() { a.retry(ctx, panics.Plugs, "cannot watch ports, retrying", a.runSession) })
	} else {
		a.firstTasksStarted.Store(true)
	}
	return nil
}

// retry calls attempt with backoff until it succeeds or ctx is canceled. A panic counts as a failure.
func (a *Agent) retry(ctx context.Context, task panics.Task, message string, attempt func(context.Context) error) {
	delay := initialBackoff
	for ctx.Err() == nil {
		startedAt := a.opts.Now()
		err := a.panics.Run(a.opts.Log, task, func() error { return attempt(ctx) })
		if err == nil || ctx.Err() != nil {
			break
		}
		if a.opts.Now().Sub(startedAt) > maxBackoff {
			delay = initialBackoff
		}
		a.opts.Log.WarnContext(ctx, message, "error", err, "backoff", delay)
		if sleepContext(ctx, delay) != nil {
			break
		}
		delay = min(2*delay, maxReconnectBackoff)
	}
}

// runSession opens a session and syncs ports on every change, until the monitor closes, a sync
// fails or ctx is canceled.
func (a *Agent) runSession(ctx context.Context) error {
	defer a.firstTasksStarted.Store(true)
	s, err := a.openSession(ctx)
	if err != nil {
		return err
	}
	defer s.requests.Close()
	a.opts.Log.InfoContext(ctx, "watching", "chassis", s.chassis, "bridge", s.bridge)
	a.metrics.connected.Set(1)
	defer a.metrics.connected.Set(0)
	tick := time.NewTicker(resyncInterval)
	defer tick.Stop()
	for full := true; ; {
		next, err := s.syncPorts(ctx, full)
		if err != nil {
			return err
		}
		a.firstTasksStarted.Store(true)
		full = false
		retry := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-s.requests.Done():
			err = fmt.Errorf("southbound connection lost or chassis deleted: %w", s.requests.Err())
		case <-s.syncRequested:
			err = sleepContext(ctx, debounceDelay)
		case <-a.queue.finished:
		case <-tick.C:
			full = true
		case <-retry.C:
		}
		retry.Stop()
		if ctx.Err() != nil || err != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

// sleepContext sleeps for d. It returns the context's error if ctx is done first.
func sleepContext(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// connectSouthbound dials the configured remotes, or controllerRemotes if there are none. It keeps
// the existing client if the remotes have not changed.
func (a *Agent) connectSouthbound(ctx context.Context, controllerRemotes string) error {
	opts := a.opts.Southbound
	if opts.Remotes == "" {
		opts.Remotes = controllerRemotes
	}
	if a.sb != nil && a.sbRemotes == opts.Remotes {
		return nil
	}
	if a.sb != nil {
		a.sb.Close()
		a.sb = nil
	}
	sb, err := nbdb.Dial(ctx, opts)
	if err != nil {
		return err
	}
	a.sb, a.sbRemotes = sb, opts.Remotes
	return nil
}

func (a *Agent) close() {
	for _, c := range []*nbdb.Client{a.ovs, a.sb} {
		if c != nil {
			c.Close()
		}
	}
	if a.lockFile != nil {
		_ = a.lockFile.Close() // process exit releases the lock in any case
	}
}
