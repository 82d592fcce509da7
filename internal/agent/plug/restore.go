package plug

import (
	"context"
	"fmt"
)

// restorePlugs starts a task for each interface that is in the Open vSwitch database but not in the
// kernel, as after a reboot. The stored configuration stands in for the spec, so the southbound
// database is not needed. The next sync updates or removes the interfaces that are out of date.
func (s *session) restorePlugs(ctx context.Context) error {
	readCtx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	busy := s.queue.busyPorts() // before the read, as in syncPorts
	vs, err := s.ovs.ReadVSwitch(readCtx)
	if err != nil {
		return fmt.Errorf("restoring plugs: %w", err)
	}

	offline := *s // the tasks keep running while s connects to the southbound database
	offline.kernel.userspace = vs.Bridges[s.bridge].Datapath == "netdev"
	for port, have := range s.interfacesByPort(vs) {
		if busy[port] || !s.needsRestore(have[0]) {
			continue
		}

		want := &desiredPlug{plugConfig: have[0].config, digest: have[0].ExternalIDs[keyDigest]}
		t := &task{session: &offline, kernel: offline.kernel, port: port, want: want, have: have[:1], vs: vs}
		s.queue.trackPort(port)
		s.queue.startJob(ctx, port, t.inputVersion(), t.run)
	}
	return nil
}

// isOffline reports whether this is the session of restorePlugs, whose tasks cannot read the southbound database.
func (s *session) isOffline() bool { return s.sb.Client == nil }

// needsRestore reports whether iface is missing in the kernel, and is not due for removal.
func (s *session) needsRestore(iface managedInterface) bool {
	if iface.state() == stateUnplugging || iface.bridge != s.bridge || iface.config.Chassis != s.chassis {
		return false
	}
	exists, err := s.kernel.plugExists(iface.config, iface.Name)
	return !exists || err != nil // the task records the error
}
