// Package uplink checks whether a chassis is connected to the external networks whose traffic it can
// carry, through gateways or distributed floating IPs.
//
// OVN moves a gateway only if its whole chassis fails. To detect the failure of an uplink, a
// Checker looks at the carrier of the mapped bridge and probes the upstream routers:
//
//	localnet ports in the southbound database --+
//	                                            +--> check --> ovn-cms-options --> Chassis row
//	ovn-bridge-mappings and link_state ---------+      |
//	                                                   +--> probe port --> bridge --> router
//
// A routed network has no upstream router to probe, and package routes checks the host instead.
//
// The Checker moves no gateway. The server reads the Chassis rows and does that.
//
// A round makes one check of each uplink; start with Checker.runRound. A probe asks the routers for their MAC
// addresses (probe.go), from a port that the agent adds to the bridge (port.go). A damper turns the results of the
// checks into a stable result (damper.go), which goes into the report (report.go).
//
// On a gateway chassis, the answers also show when a router has a new MAC address. The Checker then makes the
// gateways forget the old one, unless that MAC still answers (router_macs.go).
package uplink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// checkInterval is the time between two checks of an uplink.
	checkInterval = time.Second
	// stopTimeout limits the cleanup, so that it ends before a service manager kills the agent.
	stopTimeout = 5 * time.Second
)

// pace limits the requests that a chassis sends to the upstream routers.
type pace struct {
	// minPause and maxPause bound the number of checks without a probe that follow a probe with a clear
	// result. The number is random, so that the chassis do not probe and report at the same moment.
	minPause, maxPause int
	// broadcastInterval is the average time between the broadcasts of a probe that gets no answer.
	broadcastInterval time.Duration
	// unicastIntervals holds the time between two unicast requests, by the number of probes that have failed
	// in a row. The last probe before a failure is reported tries hardest.
	unicastIntervals [checksWithoutAnswer]time.Duration
}

var (
	// gatewayPace is for the network's few gateway chassis, whose reports move gateways.
	gatewayPace = pace{
		broadcastInterval: 10 * time.Millisecond,
		unicastIntervals:  [...]time.Duration{20 * time.Millisecond, 4 * time.Millisecond, time.Millisecond},
	}
	// hypervisorPace is for all other chassis, of which there may be hundreds.
	hypervisorPace = pace{
		minPause:          2,
		maxPause:          4,
		broadcastInterval: 100 * time.Millisecond,
		unicastIntervals:  [...]time.Duration{100 * time.Millisecond, 50 * time.Millisecond, 20 * time.Millisecond},
	}
)

func (p pace) choosePause() int { return p.minPause + rand.N(p.maxPause-p.minPause+1) }

// Options configures a Checker. CheckRouted, Registerer, Panics, Log and Now are required.
type Options struct {
	// Disabled turns the checks off. The Checker then only removes the results and the probe ports
	// of an earlier run.
	Disabled bool
	// Southbound configures the connection to the southbound database. Remotes defaults to
	// external_ids:ovn-remote.
	Southbound nbdb.Options
	// OVS is the remote of the hypervisor's Open vSwitch database.
	OVS string
	// Host overrides the settings of ovn-controller.
	Host vswitchdb.Host
	// Owner is the installation whose external networks are checked.
	Owner string
	// CheckRouted returns the result of a single check of a routed network.
	CheckRouted func(sbdb.ExternalNetwork) (sbdb.UplinkResult, error)
	// RecoveryTime is how long a failed uplink must work before it is reported as up.
	RecoveryTime time.Duration
	// Timeout limits the database requests of each round of checks.
	Timeout    time.Duration
	Registerer prometheus.Registerer
	Panics     *panics.Recoverer
	Log        *slog.Logger
	Now        func() time.Time
}

// Checker checks the uplinks of one installation on one hypervisor. Use New to create it.
type Checker struct {
	opts    Options
	metrics *metrics
	ovs     vswitchdb.OpenVSwitch
	watch   *networkWatch

	uplinks map[string]*uplink // by the name of the network
	// keptPorts holds the names of the probe ports that the last cleanup kept. It is nil before the
	// first cleanup, and after one has failed.
	keptPorts map[string]bool
	// trackers counts the running calls of trackRouterMACs.
	trackers sync.WaitGroup
}

// uplink is the connection of this chassis to one external network.
type uplink struct {
	network network
	bridge  string // the mapped bridge, or noBridge
	port    string // the name of the probe port, if the network has routers
	pace    pace
	pause   int // the number of checks that still reuse the result of the last probe
	prober  prober
	damper  damper

	isGatewayChassis bool
	link             *net.Interface // the probe port at the last check, or nil if it was not ready
	routerMACs       routerMACs
}

// New returns a Checker and registers its metrics. It does not connect to any database.
func New(opts Options) (*Checker, error) {
	client, err := nbdb.New(nbdb.Options{Remotes: opts.OVS, Database: nbdb.OpenVSwitch, Logger: opts.Log})
	if err != nil {
		return nil, err
	}
	m, err := newMetrics(opts.Registerer)
	if err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}
	return &Checker{
		opts:    opts,
		metrics: m,
		ovs:     vswitchdb.OpenVSwitch{Client: client},
		watch:   newNetworkWatch(opts.Southbound, opts.Panics, opts.Log),
		uplinks: map[string]*uplink{},
	}, nil
}

// Run checks the uplinks until ctx is canceled. It logs errors and continues. At the end, it
// withdraws the results "up", for which there is no more evidence, and keeps the failures.
func (c *Checker) Run(ctx context.Context) {
	defer c.ovs.Close()
	defer c.watch.Stop()
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()

	var lastError string
	for ctx.Err() == nil {
		err := c.runRoundWithRecovery(ctx)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			lastError = ""
		default:
			c.metrics.errors.Inc()
			if err.Error() != lastError {
				c.opts.Log.WarnContext(ctx, "cannot check uplinks, retrying", "error", err)
			}
			lastError = err.Error()
		}
		c.startTrackers(ctx)

		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}

	c.trackers.Wait()
	if err := c.runWithRecovery(func() error { return c.withdraw(context.WithoutCancel(ctx)) }); err != nil {
		c.opts.Log.WarnContext(ctx, "failed to end the uplink checks", "error", err)
	}
}

func (c *Checker) runWithRecovery(work func() error) error {
	return c.opts.Panics.Run(c.opts.Log, panics.Uplinks, work)
}

// runRoundWithRecovery is runRound. After a panic, all uplinks count as unchecked, so that no result stays "up" without evidence.
func (c *Checker) runRoundWithRecovery(ctx context.Context) (err error) {
	panicErr := c.opts.Panics.Do(c.opts.Log, panics.Uplinks, func() { err = c.runRound(ctx) })
	if panicErr == nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, c.opts.Timeout)
	defer cancel()
	reportErr := c.runWithRecovery(func() error {
		c.recordUnchecked(ctx)
		return c.updateReport(ctx, c.addResults)
	})
	return errors.Join(panicErr, reportErr)
}

// runRound checks each uplink once and reports the results.
func (c *Checker) runRound(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval+c.opts.Timeout)
	defer cancel()
	host, err := c.readHost(ctx)
	if err != nil {
		c.recordUnchecked(ctx)
		return err
	}

	// Most hosts have no uplink, and need not load the southbound database with another monitor.
	hasUplinks := !c.opts.Disabled && len(host.bridges) > 0
	needsNetworks := hasUplinks || len(host.report()) > 0
	if needsNetworks {
		c.watch.Start(host.Southbound)
	}
	networks, isCurrent := c.watch.list()
	if needsNetworks && networks == nil {
		return nil // The results and the probe ports of an earlier run may still be needed.
	}

	c.updateUplinks(host, networks)
	checkErr := c.checkUplinks(ctx)
	reportErr := c.updateReport(ctx, func(report sbdb.UplinkReport) {
		// Drop the results for networks that are no longer checked, unless the list of networks may be outdated.
		if isCurrent {
			c.removeOwnResults(report, networks)
		}
		c.addResults(report)
	})
	return errors.Join(checkErr, reportErr, c.removeUnusedPorts(ctx))
}

func (c *Checker) recordUnchecked(ctx context.Context) {
	for _, u := range c.uplinks {
		c.recordResult(ctx, u, sbdb.UplinkUnchecked)
	}
}

func (c *Checker) addResults(report sbdb.UplinkReport) {
	for name, u := range c.uplinks {
		report[name] = u.damper.result
	}
}

// updateUplinks adds, changes and removes uplinks to match the networks.
func (c *Checker) updateUplinks(host hostSettings, networks map[string]network) {
	current := map[string]*uplink{}
	for name, n := range networks {
		bridge := host.bridges[n.PhysicalNetwork]
		if c.opts.Disabled || n.Owner != c.opts.Owner || !n.isCheckedOn(host.Chassis, bridge) {
			continue
		}

		u := c.uplinks[name]
		if u == nil {
			// A restart of the agent must not shorten the recovery time.
			u = &uplink{damper: damper{recoveryTime: c.opts.RecoveryTime, result: host.report()[name]}}
		}
		u.network = n
		u.bridge = bridge
		u.isGatewayChassis = slices.Contains(n.Chassis, host.Chassis)
		u.link = nil
		u.pace = n.paceOn(host.Chassis)
		u.port = nameProbePort(host.Chassis, bridge, n)
		current[name] = u
	}

	for name := range c.uplinks {
		if current[name] == nil {
			c.metrics.removeNetwork(name)
		}
	}
	c.uplinks = current
}

// checkUplinks checks all uplinks concurrently, because each may wait for an answer.
func (c *Checker) checkUplinks(ctx context.Context) error {
	// Several networks can share a bridge, which is then read only once.
	readBridge := map[string]func() (*vswitchdb.Bridge, error){
		noBridge: func() (*vswitchdb.Bridge, error) { return nil, nil },
	}
	for _, u := range c.uplinks {
		if readBridge[u.bridge] == nil {
			readBridge[u.bridge] = sync.OnceValues(func() (*vswitchdb.Bridge, error) { return c.ovs.ReadBridge(ctx, u.bridge) })
		}
	}

	names := slices.Sorted(maps.Keys(c.uplinks))
	results := slices.Repeat([]sbdb.UplinkResult{sbdb.UplinkUnchecked}, len(names))
	errs := make([]error, len(names))
	var checks sync.WaitGroup
	for i, name := range names {
		u := c.uplinks[name]
		checks.Go(func() {
			err := c.runWithRecovery(func() (err error) {
				if u.network.IsRouted {
					results[i], err = c.opts.CheckRouted(u.network.ExternalNetwork)
					return err
				}
				bridge, err := readBridge[u.bridge]()
				if err == nil {
					results[i], err = c.checkUplink(ctx, u, bridge)
				}
				return err
			})
			if err != nil {
				errs[i] = fmt.Errorf("network %s: %w", name, err)
			}
		})
	}
	checks.Wait()

	if !errors.Is(ctx.Err(), context.Canceled) { // A probe that was interrupted proves nothing.
		for i, name := range names {
			c.recordResult(ctx, c.uplinks[name], results[i])
		}
	}
	return errors.Join(errs...)
}

// checkUplink returns the result of a single check. bridge is nil if it does not exist. The result
// is also valid with an error, because a loss of carrier needs no probe.
func (c *Checker) checkUplink(ctx context.Context, u *uplink, bridge *vswitchdb.Bridge) (sbdb.UplinkResult, error) {
	carrier := checkCarrier(bridge)
	if bridge == nil || len(u.network.Routers) == 0 {
		return carrier, nil
	}

	result, err := c.probeRouters(ctx, u, bridge, carrier)
	if carrier == sbdb.UplinkNoCarrier && result != sbdb.UplinkUp {
		return sbdb.UplinkNoCarrier, err
	}
	return result, err
}

// probeRouters returns UplinkUp if an upstream router answers, and UplinkUnchecked if it cannot ask.
func (c *Checker) probeRouters(ctx context.Context, u *uplink, bridge *vswitchdb.Bridge,
	carrier sbdb.UplinkResult) (sbdb.UplinkResult, error) {
	link, err := c.ensureProbePort(ctx, u, bridge)
	if errors.Is(err, errPortPending) {
		return sbdb.UplinkUnchecked, nil
	}
	if err != nil {
		return sbdb.UplinkUnchecked, err
	}
	u.link = link
	if u.prober.isNew() {
		u.prober.last = c.findLearnedRouter(ctx, u.network)
	}

	if carrier == sbdb.UplinkNoCarrier {
		// A router can still answer if the path does not use the bridge's NICs, for example because
		// this host is the router. That is rare, and must not delay the failover much.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, unicastTimeout)
		defer cancel()
		u.pause = 0
	}

	if u.pause > 0 {
		u.pause--
		return u.prober.result(), nil
	}
	if err := u.prober.probe(ctx, link, u.network.Routers, u.pace); err != nil {
		return sbdb.UplinkUnchecked, fmt.Errorf("probing from %s: %w", u.port, err)
	}

	result := u.prober.result()
	isClear := result == sbdb.UplinkUp || u.prober.hasGivenUp()
	if isClear && carrier != sbdb.UplinkNoCarrier {
		u.pause = u.pace.choosePause()
	}
	return result, nil
}

// checkCarrier returns UplinkUp if any NIC of a bridge has carrier, including any member of a bond.
// It returns UplinkUnchecked if the bridge has no NIC.
func checkCarrier(bridge *vswitchdb.Bridge) sbdb.UplinkResult {
	if bridge == nil {
		return sbdb.UplinkNoCarrier
	}

	result := sbdb.UplinkUnchecked
	for _, i := range bridge.Interfaces {
		if !i.IsNIC() {
			continue
		}
		if i.LinkUp {
			return sbdb.UplinkUp
		}
		result = sbdb.UplinkNoCarrier
	}
	return result
}

// recordResult passes the result of a single check to the damper, the log and the metrics.
func (c *Checker) recordResult(ctx context.Context, u *uplink, result sbdb.UplinkResult) {
	previous := u.damper.result
	u.damper.observe(result, c.opts.Now())
	c.metrics.recordCheck(u.network.Name, result, u.damper.result)
	if u.damper.result == previous {
		return
	}

	log := c.opts.Log.With("network", u.network.Name, "physicalNetwork", u.network.PhysicalNetwork, "bridge", u.bridge)
	switch u.damper.result {
	case sbdb.UplinkUp:
		log.InfoContext(ctx, "uplink is up")
	case sbdb.UplinkUnchecked:
		log.WarnContext(ctx, "state of uplink is unknown")
	default:
		log.WarnContext(ctx, "uplink is down", "reason", describeFailure(u.damper.result))
	}
}

// withdraw removes the results "up" and the probe ports.
func (c *Checker) withdraw(ctx context.Context) error {
	if len(c.uplinks) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	err := c.updateReport(ctx, func(report sbdb.UplinkReport) {
		for name := range c.uplinks {
			if report[name] == sbdb.UplinkUp {
				delete(report, name)
			}
		}
	})
	clear(c.uplinks)
	return errors.Join(err, c.removeUnusedPorts(ctx))
}
