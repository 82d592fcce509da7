// Package plug creates the interfaces of attachments. It monitors the southbound database for ports that
// request this chassis, and plugs those that have spec.plug into Open vSwitch.
//
// The service has no state file. It labels everything it creates, using external_ids in Open vSwitch
// and link aliases in the kernel, and finds its interfaces by those labels after a restart. After a
// reboot, it restores them from the Open vSwitch database. Stopping the service leaves them in place.
//
// A plug is such an interface: a veth pair into a network namespace, a tap for a virtual machine, or an internal
// port of the host itself. Read the files in this order:
//
//	service.go      runs a session, which lasts as long as one monitor of the southbound database
//	session.go      makes a sync, which compares the desired plugs ("want") with the existing ones ("have")
//	attachment.go   has the types of these two sides
//	task.go         creates, updates or removes the plug of one port; queue.go runs the tasks
//	kernel.go       makes the changes in the kernel
package plug

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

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
	// maxWorkers is the number of ports that are reconciled concurrently. A port that has begun to wait for a hook or
	// for ovs-vswitchd no longer counts.
	maxWorkers = 8
	// initialBackoff and maxBackoff bound the delay before a failed port is retried.
	initialBackoff = 500 * time.Millisecond
	maxBackoff     = 30 * time.Second
)

// Options configures a Service. The functions, Registerer, Panics and Log are required.
// The fields without a comment are as in agent.Options.
type Options struct {
	Southbound nbdb.Options
	Northbound string
	OVS        string
	Host       vswitchdb.Host
	Owner      string
	// LockChassis returns an error unless this is the only agent of a chassis. Each session calls it, because the name can change.
	LockChassis func(name string) error
	// ListPublicPrefixes returns the prefixes of the routed networks that this host serves.
	ListPublicPrefixes func() []netip.Prefix

	AllowInternalPlugs bool
	NetnsDir           string
	AllowedPrograms    []string
	HookTimeout        time.Duration
	Timeout            time.Duration
	Registerer         prometheus.Registerer
	Panics             *panics.Recoverer
	Log                *slog.Logger
	Now                func() time.Time
}

// Service manages the interfaces of one installation on one hypervisor. Use New to create it.
type Service struct {
	opts    Options
	metrics *metrics
	hooks   hookRunner
	queue   *workQueue

	hostRoutingMu sync.Mutex // held while an internal plug is checked and configured

	// firstTasksStarted is set after the first sync, or after the first session has failed.
	firstTasksStarted atomic.Bool

	// The clients reconnect automatically and are shared by consecutive sessions.
	ovs, sb   *nbdb.Client
	sbRemotes string // the remotes that sb was dialed with
}

// New returns a Service and registers its metrics. It does not connect to any database.
func New(opts Options) (*Service, error) {
	client, err := nbdb.New(nbdb.Options{Remotes: opts.OVS, Database: nbdb.OpenVSwitch, Logger: opts.Log})
	if err != nil {
		return nil, err
	}

	svc := &Service{
		opts:    opts,
		metrics: newMetrics(),
		hooks:   hookRunner{allowed: opts.AllowedPrograms, timeout: opts.HookTimeout, now: opts.Now},
		queue:   newWorkQueue(opts.Now),
		ovs:     client,
	}
	if err := svc.metrics.register(opts.Registerer); err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}
	return svc, nil
}

// RunSession opens a session and syncs ports on every change, until the monitor closes, a sync
// fails or ctx is canceled. The caller then starts the next session.
func (svc *Service) RunSession(ctx context.Context) error {
	defer svc.firstTasksStarted.Store(true)
	s, err := svc.openSession(ctx)
	if err != nil {
		return err
	}
	defer s.requests.Close()

	svc.opts.Log.InfoContext(ctx, "watching", "chassis", s.chassis, "bridge", s.bridge)
	svc.metrics.connected.Set(1)
	defer svc.metrics.connected.Set(0)

	tick := time.NewTicker(resyncInterval)
	defer tick.Stop()
	for full := true; ; {
		next, err := s.syncPorts(ctx, full)
		if err != nil {
			return err
		}
		svc.firstTasksStarted.Store(true)

		// Wait for a reason to sync again. Only the first and the periodic syncs are full.
		full = false
		retry := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-s.requests.Done():
			err = fmt.Errorf("southbound connection lost or chassis deleted: %w", s.requests.Err())
		case <-s.syncRequested:
			time.Sleep(debounceDelay)
		case <-svc.queue.finished:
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

// connectSouthbound dials the configured remotes, or controllerRemotes if there are none. It keeps
// the existing client if the remotes have not changed.
func (svc *Service) connectSouthbound(ctx context.Context, controllerRemotes string) error {
	opts := svc.opts.Southbound
	if opts.Remotes == "" {
		opts.Remotes = controllerRemotes
	}
	if svc.sb != nil && svc.sbRemotes == opts.Remotes {
		return nil
	}

	if svc.sb != nil {
		svc.sb.Close()
		svc.sb = nil
	}

	sb, err := nbdb.Dial(ctx, opts)
	if err != nil {
		return err
	}
	svc.sb = sb
	svc.sbRemotes = opts.Remotes
	return nil
}

// WaitForFirstTasks returns when the first tasks have ended, whether or not they have succeeded.
func (svc *Service) WaitForFirstTasks(ctx context.Context) error {
	return pollUntil(ctx, func() (bool, error) {
		return svc.firstTasksStarted.Load() && len(svc.queue.busyPorts()) == 0, nil
	})
}

// Close waits for the running tasks, and closes the connections. No session may be running.
func (svc *Service) Close() {
	svc.queue.wait()
	svc.ovs.Close()
	if svc.sb != nil {
		svc.sb.Close()
	}
}
