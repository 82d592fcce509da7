// Package agent runs the services of a hypervisor, for the command "ovn-vpc agent". Each service is a subpackage,
// and can fail without stopping the others:
//
//	plug      creates the interfaces of attachments
//	uplink    checks the uplinks to external networks
//	routes    keeps the kernel routes of a routed network
//	dns       answers the DNS queries of guests
//	observe   records denied packets, hits and connections
//	wake      keeps the connections of waiting guests when a gateway moves
//	httpapi   serves the results, which package client pulls
//
// A chassis is OVN's name for a hypervisor. Several installations of ovn-vpc can share one OVN; the owner is the
// name of an installation. Each owner has its own agent on a chassis.
//
// Start with Agent.Run in agent.go. It takes the lock for the owner and the chassis (lock.go), announces the agent
// to OVN (announce.go), and starts the services and the API (api.go, conditions.go).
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

	"github.com/cenkalti/backoff/v4"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/httpapi"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/observe"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/routes"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/uplink"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/wake"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The names of the services, for Options.Services.
const (
	ServicePlugs   = "plugs"             // creates the interfaces of attachments
	ServiceUplinks = "uplinks"           // checks the uplinks to external networks
	ServiceRoutes  = sbdb.ServiceRoutes  // keeps the kernel routes of a routed network
	ServiceDNS     = sbdb.ServiceDNS     // answers the DNS queries of guests
	ServiceObserve = sbdb.ServiceObserve // records denied packets, hits and connections, if the API is enabled
	ServiceWake    = "wake"              // keeps the connections of waiting guests when a gateway moves
)

// ListServices returns the names of all services.
func ListServices() []string {
	return []string{ServicePlugs, ServiceUplinks, ServiceRoutes, ServiceDNS, ServiceObserve, ServiceWake}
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
	Host vswitchdb.Host
	// Owner is the installation whose attachments are plugged.
	Owner string

	// NetnsDir is the directory of named network namespaces (ip-netns(8)).
	NetnsDir string
	// StateDir is the directory for the files of recorded connections and of ResolveChassisOverride.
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
	// initialBackoff and maxBackoff bound the delay before a failed service is retried.
	initialBackoff = 500 * time.Millisecond
	maxBackoff     = 5 * time.Second
	// stableRunTime is how long a service must have run before its next failure gets initialBackoff again.
	stableRunTime = 30 * time.Second
	// readyTimeout is the longest time until Options.Ready is called. It is shorter than
	// TimeoutStartSec in the systemd unit, and than the default timeout of hooks, which may wait for libvirt.
	readyTimeout = 20 * time.Second
	// southboundInactivityTimeout is long, because a busy server must not make all agents reconnect.
	southboundInactivityTimeout = 30 * time.Second
	// southboundKeepaliveInterval is long, because the server has to answer every agent.
	southboundKeepaliveInterval = 15 * time.Second
)

// Agent runs the services of one installation on one hypervisor. Use New to create it.
type Agent struct {
	opts   Options
	panics *panics.Recoverer

	plugs    *plug.Service // nil if it does not run
	uplinks  *uplink.Checker
	routes   *routes.Service
	dns      *dns.Service
	observer *observe.Service // nil if it does not run
	waker    *wake.Service    // nil if it does not run
	api      *httpapi.Server

	apiURLMu sync.Mutex
	apiURL   string // sbdb.NoAgentAPI until chooseAPIURL has found a URL

	// datapathConditions is nil while they cannot be read.
	datapathConditions atomic.Pointer[[]api.Condition]

	ovs      *nbdb.Client // reconnects automatically
	lockFile *os.File     // nil until acquireLock succeeds
}

// New returns an Agent and registers its metrics. It does not connect to any database.
func New(opts Options) (*Agent, error) {
	a := &Agent{opts: opts, panics: &panics.Recoverer{}}
	a.opts.Southbound.Database = nbdb.Southbound
	a.opts.Southbound.AnyMember = true // All agents together would overload the leader.
	a.opts.Southbound.Logger = opts.Log
	a.opts.Southbound.InactivityTimeout = southboundInactivityTimeout
	a.opts.Southbound.KeepaliveInterval = southboundKeepaliveInterval

	if err := registerPanicCounters(opts.Registerer, a.panics); err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}
	if err := opts.Registerer.Register(newCertificateGauge(opts.Southbound)); err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}

	var err error
	a.ovs, err = nbdb.New(nbdb.Options{Remotes: opts.OVS, Database: nbdb.OpenVSwitch, Logger: opts.Log})
	if err != nil {
		return nil, err
	}

	// The services routes, uplinks and dns exist even if they are disabled, because they must then remove the ports
	// of an earlier run.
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

	if slices.Contains(opts.Services, ServicePlugs) {
		a.plugs, err = plug.New(plug.Options{
			Southbound:         a.opts.Southbound,
			Northbound:         opts.Northbound,
			OVS:                opts.OVS,
			Host:               opts.Host,
			Owner:              opts.Owner,
			LockChassis:        a.acquireLock,
			ListPublicPrefixes: a.routes.ListPublicPrefixes,
			AllowInternalPlugs: opts.AllowInternalPlugs,
			NetnsDir:           opts.NetnsDir,
			AllowedPrograms:    opts.AllowedPrograms,
			HookTimeout:        opts.HookTimeout,
			Timeout:            opts.Timeout,
			Registerer:         opts.Registerer,
			Panics:             a.panics,
			Log:                opts.Log,
			Now:                opts.Now,
		})
		if err != nil {
			return nil, err
		}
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

	// Without the API, nobody could read the observations.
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

	if slices.Contains(opts.Services, ServiceWake) {
		a.waker, err = wake.New(wake.Options{
			Southbound: a.opts.Southbound,
			OVS:        opts.OVS,
			Host:       opts.Host,
			Owner:      opts.Owner,
			Timeout:    opts.Timeout,
			Registerer: opts.Registerer,
			Panics:     a.panics,
			Log:        opts.Log.With("service", ServiceWake),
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
	var services sync.WaitGroup
	defer services.Wait()

	locked := make(chan struct{})
	services.Go(func() { _ = a.panics.Do(a.opts.Log, panics.Startup, func() { a.reportReady(ctx, locked) }) })

	// No service may start before the agent has its lock.
	var host vswitchdb.Host
	a.retry(ctx, panics.Startup, "cannot start, retrying", func(ctx context.Context) (err error) {
		host, err = a.lockChassis(ctx)
		return err
	})
	if ctx.Err() != nil {
		return nil
	}
	close(locked)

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
	if a.waker != nil {
		services.Go(func() { a.waker.Run(ctx) })
	}

	if a.opts.API.Transport != APIOff {
		services.Go(func() { a.runAPI(ctx, host.Chassis) })
		services.Go(func() {
			a.retry(ctx, panics.API, "cannot read the conditions, retrying", func(ctx context.Context) error {
				return a.watchConditions(ctx, host.Bridge)
			})
		})
	}

	if a.plugs != nil {
		services.Go(func() { a.retry(ctx, panics.Plugs, "cannot watch ports, retrying", a.plugs.RunSession) })
	}
	return nil // after the deferred services.Wait
}

// reportReady calls Options.Ready when the agent has its lock and has tried each plug, or after readyTimeout.
func (a *Agent) reportReady(ctx context.Context, locked <-chan struct{}) {
	waitCtx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	var err error
	select {
	case <-waitCtx.Done():
		err = waitCtx.Err()
	case <-locked:
		if a.plugs != nil {
			err = a.plugs.WaitForFirstTasks(waitCtx)
		}
	}

	if ctx.Err() != nil {
		return
	}
	if err != nil {
		a.opts.Log.WarnContext(ctx, "reporting readiness although the start is not complete", "waited", readyTimeout)
	}
	a.opts.Ready()
}

// retry calls attempt with backoff until it succeeds or ctx is canceled. A panic counts as a failure.
func (a *Agent) retry(ctx context.Context, task panics.Task, message string, attempt func(context.Context) error) {
	delays := backoff.NewExponentialBackOff(backoff.WithInitialInterval(initialBackoff), backoff.WithMultiplier(2),
		backoff.WithMaxInterval(maxBackoff), backoff.WithRandomizationFactor(0), backoff.WithMaxElapsedTime(0))

	for ctx.Err() == nil {
		startedAt := a.opts.Now()
		err := a.panics.Run(a.opts.Log, task, func() error { return attempt(ctx) })
		if err == nil || ctx.Err() != nil {
			break
		}

		if a.opts.Now().Sub(startedAt) > stableRunTime {
			delays.Reset()
		}
		delay := delays.NextBackOff()
		a.opts.Log.WarnContext(ctx, message, "error", err, "backoff", delay)
		sleep.For(ctx, delay)
	}
}

func (a *Agent) close() {
	if a.plugs != nil {
		a.plugs.Close()
	}
	a.ovs.Close()
	if a.lockFile != nil {
		_ = a.lockFile.Close() // process exit releases the lock in any case
	}
}

// registerPanicCounters exports the counts of a Recoverer.
func registerPanicCounters(r prometheus.Registerer, recoverer *panics.Recoverer) error {
	var errs []error
	for _, task := range panics.ListAgentTasks() {
		opts := prometheus.CounterOpts{Namespace: "ovn_vpc_agent", Name: "panics_total", ConstLabels: prometheus.Labels{"task": string(task)},
			Help: "Total number of panics that the agent has recovered from, by task."}
		errs = append(errs, r.Register(prometheus.NewCounterFunc(opts, func() float64 { return float64(recoverer.Count(task)) })))
	}
	return errors.Join(errs...)
}
