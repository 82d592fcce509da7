package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// LocalOptions describes the hypervisor on which this process runs.
type LocalOptions struct {
	// Name is the chassis name.
	Name string
	// Encap is the tunnel type: "vxlan" or "geneve".
	Encap string
	// Port is the name of the underlay interface.
	Port string
	// Dir is OVS_RUNDIR, which contains db.sock and ovs-vswitchd.pid.
	Dir string
}

// OpenLocal returns a lab that consists only of the hypervisor on which this process runs, such as
// a container. The lab can adopt guests and count packets. It does not manage Open vSwitch or
// ovn-controller, and Down deletes nothing. It has no control plane, so Sandbox, NB, SB and WaitHV
// must not be called.
func OpenLocal(o LocalOptions) (*Lab, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("open local hypervisor: network namespaces require root")
	}
	if _, err := encapPort(o.Encap); err != nil {
		return nil, fmt.Errorf("open local hypervisor: %w", err)
	}
	bin, err := sandbox.FindBinaries("", "ethtool", "ping", "ovs-vsctl", "ovs-ofctl", "ovs-appctl")
	if err != nil {
		return nil, fmt.Errorf("open local hypervisor: %w", err)
	}
	ns, err := openNamespace("/proc/thread-self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("open local hypervisor: %w", err)
	}
	l := &Lab{options: Options{Encap: o.Encap, Hypervisors: 1}, dir: o.Dir, bin: bin, guests: map[string]*Guest{}}
	l.Hypervisors = []*Hypervisor{{
		Name: o.Name, lab: l, dir: o.Dir, db: "unix:" + filepath.Join(o.Dir, "db.sock"), vswitchd: "ovs-vswitchd", port: o.Port, ns: ns,
	}}
	return l, nil
}

// Adopt waits until the ovn-vpc agent has plugged spec.InterfaceID as eth0 of the network namespace
// spec.Name, and returns that namespace as a guest. The agent remains responsible for its addresses
// and routes.
func (h *Hypervisor) Adopt(ctx context.Context, spec GuestSpec) (*Guest, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	g := &Guest{Spec: spec, hypervisor: h, adopted: true}
	err := pollUntil(ctx, func() (bool, error) {
		out, err := h.Vsctl(ctx, "--bare", "--columns=name", "find", "Interface",
			"external_ids:iface-id="+strconv.Quote(spec.InterfaceID), `external_ids:"ovn-vpc:state"=plugged`)
		g.port = strings.TrimSpace(out)
		return g.port != "", err
	})
	if err == nil {
		g.ns, err = openNamespace(filepath.Join(netnsDir, spec.Name))
	}
	if err != nil {
		return nil, fmt.Errorf("adopt guest %s on %s: %w", spec.Name, h.Name, err)
	}
	return g, nil
}

// DiscoverGuests adopts the named network namespaces that match a filter. Their specs have only a
// name. It skips namespaces that cannot be opened, because the agent may still be creating them.
func (h *Hypervisor) DiscoverGuests(filter func(name string) bool) (guests []*Guest) {
	paths, _ := filepath.Glob(filepath.Join(netnsDir, "*")) // the pattern is valid
	for _, path := range paths {
		if !filter(filepath.Base(path)) {
			continue
		}
		if ns, err := openNamespace(path); err == nil {
			guests = append(guests, &Guest{Spec: GuestSpec{Name: ns.name}, hypervisor: h, ns: ns, adopted: true})
		}
	}
	return guests
}

// Exists reports whether the guest's network namespace still exists and has not been replaced.
func (g *Guest) Exists() (bool, error) { return g.ns.isCurrent() }

// WaitRemoved waits until the agent has removed an adopted guest. For other guests, it returns
// immediately.
func (g *Guest) WaitRemoved(ctx context.Context) error {
	if !g.adopted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	err := pollUntil(ctx, func() (bool, error) {
		exists, err := g.Exists()
		return !exists, err
	})
	if err != nil {
		return fmt.Errorf("wait until %s is unplugged from %s: %w", g.Spec.Name, g.hypervisor.Name, err)
	}
	return nil
}

// pollUntil calls done repeatedly until it returns true or an error, or ctx is done.
func pollUntil(ctx context.Context, done func() (bool, error)) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
