package plug

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// session holds the state that lasts as long as one monitor of the southbound database.
type session struct {
	*Service
	ovs      vswitchdb.OpenVSwitch
	sb       sbdb.Southbound // has no client in the tasks of restorePlugs
	requests *sbdb.Requests

	kernel       kernel
	bridge       string
	chassis      string
	chassisNames []string // chassis name and hostname; requested-chassis may use either

	syncRequested chan struct{}
	startedAt     time.Time
	orphanSearch  searchState
	seenPorts     map[string]bool // the ports that have requested a plug during this session, until they are unplugged
}

// openSession connects to both databases, acquires the agent lock, restores missing plugs and starts
// monitoring the ports that request this chassis.
func (svc *Service) openSession(ctx context.Context) (*session, error) {
	readCtx, cancelRead := context.WithTimeout(ctx, svc.opts.Timeout)
	defer cancelRead()
	settings, err := vswitchdb.OpenVSwitch{Client: svc.ovs}.ReadSettings(readCtx)
	if err != nil {
		return nil, err
	}

	host := svc.opts.Host.WithDefaults(settings)
	if err := svc.opts.LockChassis(host.Chassis); err != nil {
		return nil, err
	}

	s := &session{
		Service: svc, ovs: vswitchdb.OpenVSwitch{Client: svc.ovs}, syncRequested: make(chan struct{}, 1),
		startedAt: svc.opts.Now(), seenPorts: map[string]bool{},
	}
	if err := s.resolveIdentity(host, settings); err != nil {
		return nil, err
	}

	// Restore the plugs first, because that also works while the southbound database is unreachable.
	if err := s.restorePlugs(ctx); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, svc.opts.Timeout)
	defer cancel()
	if err := svc.connectSouthbound(ctx, host.Southbound); err != nil {
		return nil, err
	}
	s.sb = sbdb.Southbound{Client: svc.sb}
	s.requests, err = s.sb.WatchRequests(ctx, s.chassis, s.requestSync)
	return s, err
}

// resolveIdentity sets the names of the chassis and of the integration bridge.
func (s *session) resolveIdentity(host vswitchdb.Host, settings map[string]string) error {
	hostname := settings["hostname"]
	if hostname == "" {
		var err error
		if hostname, err = os.Hostname(); err != nil {
			return fmt.Errorf("reading the hostname: %w", err)
		}
	}

	s.bridge = host.Bridge
	s.chassis = host.Chassis
	s.chassisNames = []string{host.Chassis, hostname}
	s.kernel = kernel{owner: s.opts.Owner, netnsDir: s.opts.NetnsDir}
	return nil
}

// requestSync wakes up RunSession without blocking.
func (s *session) requestSync() {
	select {
	case s.syncRequested <- struct{}{}:
	default:
	}
}

// syncPorts compares the desired plugs with the Open vSwitch database and starts a task for each
// port that differs. A full sync starts a task for every port, which also checks the kernel.
// syncPorts returns the time until the next sync is due.
func (s *session) syncPorts(ctx context.Context, full bool) (time.Duration, error) {
	readCtx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	requests, err := s.requests.List()
	if err != nil {
		return 0, err
	}
	want := map[string]*desiredPlug{}
	for _, request := range requests {
		if plug := parseDesiredPlug(request, s.opts.Owner, s.chassis); plug != nil {
			want[request.LogicalPort] = plug
			s.seenPorts[request.LogicalPort] = true
		}
	}

	// Find the busy ports before reading Open vSwitch. In the other order, this could happen:
	//  1. The sync reads Open vSwitch, where a port has no interface yet.
	//  2. The port's task adds the interface, and ends.
	//  3. The sync finds the port idle, and starts a task that adds the interface again.
	busy := s.queue.busyPorts()
	vs, err := s.ovs.ReadVSwitch(readCtx)
	if err != nil {
		return 0, err
	}
	bridge, ok := vs.Bridges[s.bridge]
	if !ok {
		return 0, fmt.Errorf("integration bridge %q not found", s.bridge)
	}
	s.kernel.userspace = bridge.Datapath == "netdev"
	have := s.interfacesByPort(vs)

	graceExpired := s.opts.Now().Sub(s.startedAt) >= startupGracePeriod
	if graceExpired {
		s.collectGarbage(ctx, bridge.ExternalIDs, want, have, full)
	}

	// Visit the desired ports, and those whose interfaces are due for removal.
	ports := slices.Sorted(maps.Keys(want))
	for port := range have {
		if want[port] == nil && graceExpired && !s.mayBeTooNew(port) {
			ports = append(ports, port)
		}
	}
	maps.DeleteFunc(s.seenPorts, func(port string, _ bool) bool { return want[port] == nil && have[port] == nil && !busy[port] })

	plugged := 0
	for _, port := range ports {
		t := &task{session: s, kernel: s.kernel, port: port, want: want[port], have: have[port], vs: vs}
		if t.isUpToDate() {
			plugged++
		}
		s.scheduleTask(ctx, t, busy, full)
	}
	s.queue.retainPorts(ports)

	s.metrics.plugged.Set(float64(plugged))
	s.metrics.failing.Set(float64(s.queue.countFailing()))

	next := s.queue.nextRetry(resyncInterval)
	if !graceExpired {
		next = min(next, startupGracePeriod)
	}
	return next, nil
}

// mayBeTooNew reports whether a port may be missing only because the server has not received it yet.
// For example, the agent learns of a port from server A and plugs it. Then it reconnects to server B, which is
// behind A and does not have the port. The guest must keep its interface.
func (s *session) mayBeTooNew(port string) bool {
	hasSeveralRemotes := strings.Contains(s.sbRemotes, ",")
	return hasSeveralRemotes && !s.seenPorts[port] && s.opts.Now().Sub(s.startedAt) < maxServerLag
}

// collectGarbage removes stale bridge annotations and, until that has succeeded once, orphans in the kernel.
func (s *session) collectGarbage(
	ctx context.Context, bridgeIDs map[string]string, want map[string]*desiredPlug, have map[string][]managedInterface, full bool,
) {
	isRetryDue := s.orphanSearch == searchFailed && full
	if s.orphanSearch == searchPending || isRetryDue {
		s.orphanSearch = searchDone
		if err := s.removeOrphans(ctx, want, have); err != nil {
			s.opts.Log.WarnContext(ctx, "failed to remove orphans, retrying", "error", err)
			s.orphanSearch = searchFailed
		}
	}

	if err := s.pruneAnnotations(ctx, bridgeIDs, want, have); err != nil {
		s.opts.Log.WarnContext(ctx, "failed to prune bridge annotations", "error", err)
	}
}

// scheduleTask starts t if its port is idle and may need work.
func (s *session) scheduleTask(ctx context.Context, t *task, busy map[string]bool, full bool) {
	s.queue.trackPort(t.port)
	if busy[t.port] {
		return
	}
	if full || !t.isUpToDate() {
		s.queue.startJob(ctx, t.port, t.inputVersion(), t.run)
	}
}

// interfacesByPort returns the agent's interfaces by logical port. A port has more than one only if
// the Open vSwitch database was edited manually.
func (s *session) interfacesByPort(vs *vswitchdb.VSwitch) map[string][]managedInterface {
	out := map[string][]managedInterface{}
	for _, name := range slices.Sorted(maps.Keys(vs.Bridges)) {
		for _, i := range vs.Bridges[name].Interfaces {
			if iface, managed := parseManagedInterface(i, name, s.opts.Owner); managed {
				out[iface.config.InterfaceID] = append(out[iface.config.InterfaceID], iface)
			}
		}
	}
	return out
}
