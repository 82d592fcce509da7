// Package lab runs a complete OVN deployment on one host for tests and demos. It adds hypervisors
// and guests in network namespaces to a sandbox, and can send, capture and count their packets.
//
// A lab requires root. It is independent of the VPC model and does not affect the host's own OVN
// or Open vSwitch.
package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// Options configures a lab.
type Options struct {
	// Dir is a new or empty directory for databases, sockets and logs, which Down preserves. The
	// default is a temporary directory, which Down deletes.
	Dir string
	// Hypervisors is the number of hypervisors.
	Hypervisors int
	// Encap is the tunnel type: "vxlan" (the default) or "geneve".
	Encap string
	// Root selects an alternative OVN installation. See sandbox.Binaries.
	Root string
	// KernelDatapath selects the kernel's openvswitch module, which must be
	// loaded, instead of the userspace datapath.
	KernelDatapath bool
	// PhysicalNetwork, if set, names a provider network that all hypervisors map. See Lab.PlugExternal.
	PhysicalNetwork string
	// RoutedNetwork, if set, names a physical network that all hypervisors map to a bridge without a
	// NIC. They forward packets, and each has a link to an upstream router. See Lab.PlugUpstream.
	RoutedNetwork string
	// Preload, if set, is a library that ovn-northd and ovn-controller load first, such as Jemalloc.
	Preload string
}

// Jemalloc is the allocator with which the playbook runs ovn-northd and ovn-controller. It needs the package libjemalloc2.
const Jemalloc = "libjemalloc.so.2"

// Lab is an OVN deployment in network namespaces. A central namespace holds the databases,
// ovn-northd and the underlay bridge. Each hypervisor and each guest has its own namespace. The
// host's network namespace is not modified.
type Lab struct {
	// Hypervisors holds the chassis, named hv1, hv2 and so on.
	Hypervisors []*Hypervisor

	id      string
	dir     string
	options Options
	bin     *sandbox.Binaries
	sandbox *sandbox.Sandbox
	central *namespace
	bridge  netlink.Link

	provider *Hypervisor // the provider network's switch, which is not a chassis
	upstream *upstream   // nil without Options.RoutedNetwork

	mu             sync.Mutex
	guests         map[string]*Guest
	lastPortNumber int // numbers the guest interfaces, whose names must be short
}

const (
	// namePrefix starts the names of namespaces and temporary directories. It is followed by the
	// PID of the creating process, which Sweep uses to find orphans.
	namePrefix = "ovnlab"
	// underlayBridge is the Linux bridge that connects the hypervisors.
	underlayBridge = "underlay"
	// underlayMTU is the standard Ethernet MTU.
	underlayMTU = 1500
	// maxHypervisors keeps all underlay addresses within one /24.
	maxHypervisors = 200
	// sbPort is the conventional TCP port of the southbound database.
	sbPort = 6642
	// operationTimeout limits each blocking operation on a lab.
	operationTimeout = 2 * time.Minute

	// pollInterval is the delay between checks in pollUntil.
	pollInterval = 50 * time.Millisecond
)

// underlayAddr returns the underlay address of a hypervisor, counted from 1, or of the central
// namespace for 0. The range is reserved for network testing (RFC 2544, RFC 5735).
func underlayAddr(hypervisor int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, 0, byte(1 + hypervisor)}), 24)
}

// Up starts a lab and waits until all chassis are registered. It cleans up on failure. Several labs
// can run at the same time.
func Up(ctx context.Context, o Options) (*Lab, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	if o.Encap == "" {
		o.Encap = "vxlan"
	}
	if _, err := encapPort(o.Encap); err != nil {
		return nil, fmt.Errorf("start lab: %w", err)
	}
	if o.Hypervisors < 1 || o.Hypervisors > maxHypervisors {
		return nil, fmt.Errorf("start lab: invalid hypervisor count %d: must be between 1 and %d", o.Hypervisors, maxHypervisors)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("start lab: network namespaces require root")
	}
	l := &Lab{options: o, guests: map[string]*Guest{}}
	if err := l.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start lab: %w", err), l.Down(context.WithoutCancel(ctx)))
	}
	return l, nil
}

func (l *Lab) start(ctx context.Context) error {
	if _, err := sandbox.FindBinaries("", "ethtool", "ping"); err != nil {
		return err
	}
	var err error
	if l.central, l.id, err = newUniqueNamespace(ctx, "central"); err != nil {
		return err
	}
	if err := l.createDir(); err != nil {
		return err
	}
	bin, err := sandbox.FindBinaries(l.options.Root,
		"ovsdb-server", "ovs-vswitchd", "ovs-vsctl", "ovs-ofctl", "ovs-appctl", "ovn-controller", "ovn-trace")
	if err != nil {
		return err
	}
	l.bin = bin
	if err := l.startCentral(ctx); err != nil {
		return err
	}
	for i := range l.options.Hypervisors {
		l.Hypervisors = append(l.Hypervisors, l.newHypervisor(i+1))
	}
	if err := l.forEachHypervisor(func(h *Hypervisor) error { return h.setUp(ctx) }); err != nil {
		return err
	}
	if l.options.PhysicalNetwork != "" {
		if err := l.startProvider(ctx); err != nil {
			return err
		}
	}
	if l.options.RoutedNetwork != "" {
		return l.startUpstream(ctx)
	}
	return nil
}

// forEachHypervisor calls f for all hypervisors concurrently and joins the errors.
func (l *Lab) forEachHypervisor(f func(*Hypervisor) error) error {
	errs := make([]error, len(l.Hypervisors))
	var wg sync.WaitGroup
	for i, h := range l.Hypervisors {
		wg.Go(func() { errs[i] = f(h) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// newUniqueNamespace reserves the first unused lab ID of this process by creating the namespace
// "ID-suffix".
func newUniqueNamespace(ctx context.Context, suffix string) (ns *namespace, id string, err error) {
	for n := 0; ; n++ {
		id = fmt.Sprintf("%s%d-%d", namePrefix, os.Getpid(), n)
		if ns, err = newNamespace(ctx, id+"-"+suffix); !errors.Is(err, fs.ErrExist) {
			return ns, id, err
		}
	}
}

func (l *Lab) createDir() error {
	if l.options.Dir == "" {
		l.dir = filepath.Join(os.TempDir(), l.id)
		if err := os.Mkdir(l.dir, 0o700); err != nil {
			l.dir = "" // Down must not delete a directory that the lab did not create
			return fmt.Errorf("create lab directory: %w", err)
		}
		return nil
	}
	dir, err := filepath.Abs(l.options.Dir)
	if err != nil {
		return fmt.Errorf("resolve directory %s: %w", l.options.Dir, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create lab directory: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read lab directory: %w", err)
	}
	if len(entries) > 0 {
		return fmt.Errorf("directory %s is not empty (contains %q); use a new or empty directory", dir, entries[0].Name())
	}
	l.dir = dir
	return nil
}

// startCentral creates the underlay bridge and starts a sandbox in the central namespace. The
// southbound database also listens on the underlay, where the hypervisors reach it.
func (l *Lab) startCentral(ctx context.Context) error {
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: underlayBridge, MTU: underlayMTU}}
	if err := l.central.netlink.LinkAdd(bridge); err != nil {
		return fmt.Errorf("create underlay bridge: %w", err)
	}
	l.bridge = bridge
	err := errors.Join(
		l.central.addAddress(underlayBridge, underlayAddr(0)),
		l.central.disableChecksumOffload(ctx, underlayBridge),
		l.central.setLinkUp(underlayBridge),
	)
	if err != nil {
		return fmt.Errorf("create underlay bridge: %w", err)
	}
	central := l.central
	options := sandbox.Options{Dir: filepath.Join(l.dir, "central"), Root: l.options.Root, NorthdPreload: l.options.Preload}
	l.sandbox, err = sandbox.UpInNetwork(ctx, options, sandbox.Network{
		RunInNamespace: func(_ string, start func() error) error { return central.runInside(start) },
		SBListener:     "db:OVN_Southbound,SB_Global,connections",
	})
	if err != nil {
		return err
	}
	// This is the probe of the production guide. The default of 5 seconds disconnects a busy ovn-controller again and again.
	_, err = l.sandbox.SBCtl(ctx, "--inactivity-probe=60000", "set-connection", fmt.Sprintf("ptcp:%d:%s", sbPort, underlayAddr(0).Addr()))
	return err
}

// Down stops all processes and deletes the namespaces and the temporary directory. It continues
// after an error and returns all errors. It is idempotent.
func (l *Lab) Down(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	var errs []error
	for _, g := range l.Guests() {
		errs = append(errs, g.deleteNamespace(ctx))
	}
	if l.upstream != nil {
		errs = append(errs, l.upstream.stop(), l.upstream.router.tearDown(ctx))
		l.upstream = nil
	}
	errs = append(errs, l.forEachHypervisor(func(h *Hypervisor) error { return h.tearDown(ctx) }))
	l.Hypervisors = nil
	if l.provider != nil {
		errs = append(errs, l.provider.tearDown(ctx))
		l.provider = nil
	}
	if l.sandbox != nil {
		errs = append(errs, l.sandbox.Down(ctx))
		l.sandbox = nil
	}
	if l.central != nil {
		errs = append(errs, l.central.delete(ctx))
		l.central = nil
	}
	if l.id != "" && l.options.Dir == "" && l.dir != "" {
		errs = append(errs, os.RemoveAll(l.dir))
		l.dir = ""
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("stop lab %s: %w", l.id, err)
	}
	return nil
}

// Sweep cleans up labs whose process exited without calling Down. It kills the processes in their
// namespaces and deletes the namespaces and temporary directories.
func Sweep(ctx context.Context) error {
	labName := regexp.MustCompile(`^` + namePrefix + `([0-9]+)-[0-9]+(-.*)?$`)
	var errs []error
	for _, dir := range []string{netnsDir, os.TempDir()} {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
		for _, entry := range entries {
			match := labName.FindStringSubmatch(entry.Name())
			if match == nil {
				continue
			}
			if _, err := os.Lstat(filepath.Join("/proc", match[1])); err == nil {
				continue // the owner is still running
			}
			if dir == netnsDir {
				errs = append(errs, deleteNamedNamespace(ctx, filepath.Join(dir, entry.Name())))
			} else {
				errs = append(errs, os.RemoveAll(filepath.Join(dir, entry.Name())))
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove orphaned labs: %w", err)
	}
	return nil
}

// NB returns the remote of the northbound database, which is reachable from the host.
func (l *Lab) NB() string { return l.sandbox.NB() }

// SB returns the remote of the southbound database, which is reachable from the host.
func (l *Lab) SB() string { return l.sandbox.SB() }

// Sandbox returns the lab's control plane.
func (l *Lab) Sandbox() *sandbox.Sandbox { return l.sandbox }

// Do calls f in the network namespace of the databases, from which the hypervisors' tunnel addresses are reachable.
func (l *Lab) Do(f func() error) error { return l.central.runInside(f) }

// Dir returns the absolute path of the lab directory.
func (l *Lab) Dir() string { return l.dir }

// WaitHV waits until every hypervisor has applied the northbound configuration (ovn-nbctl
// --wait=hv) and revalidated its cached datapath flows. It does not wait for newly plugged guests;
// use Guest.WaitInstalled for that.
func (l *Lab) WaitHV(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	_, err := l.sandbox.NBCtl(ctx, "--wait=hv", "sync")
	if err == nil {
		err = l.forEachHypervisor(func(h *Hypervisor) error {
			_, err := h.Appctl(ctx, "revalidator/wait")
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("wait for hypervisors: %w", err)
	}
	return nil
}

// Trace runs ovn-trace(8). Callers should check stderr: ovn-trace reports an invalid match there
// but still exits with status 0.
func (l *Lab) Trace(ctx context.Context, datapath, microflow string, args ...string) (stdout, stderr string, err error) {
	args = append(append([]string{"--db=" + l.SB()}, args...), datapath, microflow)
	cmd := l.bin.Command(ctx, "ovn-trace", args...)
	var errOutput strings.Builder
	cmd.Stderr = &errOutput
	out, err := sandbox.RunCommand(cmd, "ovn-trace", args)
	return out, errOutput.String(), err
}
