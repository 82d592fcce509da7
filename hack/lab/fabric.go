package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// frrDaemonDir is where Debian installs the daemons of FRR.
const frrDaemonDir = "/usr/lib/frr"

// frrWrapper runs its arguments with private versions of FRR's directories, which are below $0.
// Each router thus uses the default paths, and none touches an FRR of the host.
const frrWrapper = `mount --bind "$0/etc" /etc/frr && mount --bind "$0/run" /run &&
	mount --bind "$0/lib" /var/lib && mount --bind "$0/tmp" /var/tmp && exec "$@"`

// Router is a part of a layer 3 fabric that forwards both IP families and can run FRR.
// It is a switch, or the network stack of a hypervisor. Its methods must not be called concurrently.
type Router struct {
	Name string

	lab     *Lab
	ns      *namespace
	dir     string
	daemons map[string]*Service // those of FRR that are running
}

// Cable is a link between two routers.
type Cable struct{ ends [2]Port }

// Port is an interface of a router.
type Port struct {
	Router *Router
	Name   string
}

// AddSwitch creates a router without links.
func (l *Lab) AddSwitch(ctx context.Context, name string) (*Router, error) {
	g, err := l.addFabricNamespace(ctx, GuestSpec{Name: name})
	if err != nil {
		return nil, err
	}
	return l.newRouter(name, g.ns)
}

// JoinFabric makes the hypervisor a router, and maps a physical network to a bridge without a NIC.
func (h *Hypervisor) JoinFabric(ctx context.Context, physicalNetwork string) (*Router, error) {
	_, err := h.Vsctl(ctx, "add-br", RoutedBridge, "--", "set", "Bridge", RoutedBridge, "datapath_type="+h.lab.datapathType(),
		"--", "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings="+physicalNetwork+":"+RoutedBridge)
	if err != nil {
		return nil, err
	}
	return h.lab.newRouter(h.Name, h.ns)
}

// addFabricNamespace registers a namespace as a guest that is not plugged, so that Down deletes it.
func (l *Lab) addFabricNamespace(ctx context.Context, spec GuestSpec) (*Guest, error) {
	g := &Guest{Spec: spec, hypervisor: &Hypervisor{Name: "fabric", lab: l}}
	err := l.registerGuest(g)
	if err == nil {
		g.ns, err = newNamespace(ctx, g.namespaceName())
	}
	if err != nil {
		return nil, fmt.Errorf("add %s to the fabric: %w", spec.Name, err)
	}
	return g, nil
}

func (l *Lab) newRouter(name string, ns *namespace) (*Router, error) {
	r := &Router{Name: name, lab: l, ns: ns, dir: filepath.Join(l.dir, "frr-"+name), daemons: map[string]*Service{}}
	for _, dir := range []string{"etc", "run/frr", "lib/frr", "tmp"} {
		if err := os.MkdirAll(filepath.Join(r.dir, dir), 0o700); err != nil {
			return nil, fmt.Errorf("create the directories of FRR: %w", err)
		}
	}
	return r, ns.enableForwarding()
}

// Connect creates a link that has only IPv6 link-local addresses.
func Connect(ctx context.Context, a, b Port) (*Cable, error) {
	return &Cable{ends: [2]Port{a, b}}, connectWithIPv6(ctx, a.Router.ns, a.Name, b.Router.ns, b.Name)
}

func connectWithIPv6(ctx context.Context, a *namespace, aLink string, b *namespace, bLink string) error {
	if err := a.addVeth(ctx, aLink, b, bLink, nil, underlayMTU); err != nil {
		return err
	}
	return errors.Join(a.configureLink(aLink, nil), b.configureLink(bLink, nil))
}

// AddHost connects a host to a new interface of the router, which gets the addresses in spec.Gateways.
// They must be in the order of spec.Addresses. The host has no logical port, and cannot be unplugged.
func (r *Router) AddHost(ctx context.Context, link string, spec GuestSpec) (*Guest, error) {
	g, err := r.lab.addFabricNamespace(ctx, spec)
	if err != nil {
		return nil, err
	}
	if err := connectWithIPv6(ctx, r.ns, link, g.ns, guestPort); err != nil {
		return nil, err
	}
	for i, gateway := range spec.Gateways {
		if err := r.ns.addAddress(link, netip.PrefixFrom(gateway, spec.Addresses[i].Bits())); err != nil {
			return nil, err
		}
	}
	return g, g.configureIP()
}

// Cut makes the link drop all packets. It keeps its carrier, so only BFD or BGP notices.
func (c *Cable) Cut(ctx context.Context) error { return c.setQueue(ctx, "pfifo", "limit", "0") }

// Restore reverses Cut.
func (c *Cable) Restore(ctx context.Context) error { return c.setQueue(ctx, "noqueue") }

func (c *Cable) setQueue(ctx context.Context, qdisc ...string) error {
	for _, end := range c.ends {
		if _, err := end.Router.Run(ctx, "tc", append([]string{"qdisc", "replace", "dev", end.Name, "root"}, qdisc...)...); err != nil {
			return err
		}
	}
	return nil
}

// Run runs a program, such as ip or vtysh, on the router and returns its standard output.
func (r *Router) Run(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	var out string
	err := r.ns.runInside(func() (err error) {
		out, err = sandbox.RunCommand(r.newCommand(ctx, program, args...), program, args)
		return err
	})
	if err != nil {
		return out, fmt.Errorf("on %s: %w", r.Name, err)
	}
	return out, nil
}

func (r *Router) newCommand(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", frrWrapper, r.dir, program}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	return cmd
}

// StartFRR starts the daemons of FRR that are not running, and loads config as their frr.conf.
func (r *Router) StartFRR(ctx context.Context, config string) error {
	for name, text := range map[string]string{"frr.conf": config, "vtysh.conf": "service integrated-vtysh-config\n"} {
		if err := os.WriteFile(filepath.Join(r.dir, "etc", name), []byte(text), 0o600); err != nil {
			return fmt.Errorf("configure FRR on %s: %w", r.Name, err)
		}
	}
	names := []string{"zebra", "bfdd", "bgpd"}
	if _, err := os.Stat(filepath.Join(frrDaemonDir, "mgmtd")); err == nil { // FRR 9 and later
		names = append([]string{"mgmtd"}, names...)
	}
	for _, name := range names {
		if err := r.startDaemon(ctx, name); err != nil {
			return fmt.Errorf("start %s on %s: %w", name, r.Name, err)
		}
	}
	out, err := r.Run(ctx, "vtysh", "--inputfile", "/etc/frr/frr.conf")
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (r *Router) startDaemon(ctx context.Context, name string) error {
	if r.daemons[name] != nil {
		return nil
	}
	// Only root can use the lab's directory, and FRR insists on the group frrvty. The daemon outlives ctx.
	cmd := r.newCommand(context.WithoutCancel(ctx), filepath.Join(frrDaemonDir, name),
		"--user", "root", "--group", "frrvty", "--vty_port", "0", "--log", "stdout")
	daemon, err := r.ns.startService(cmd, filepath.Join(r.dir, name+".log"))
	if err != nil {
		return err
	}
	r.daemons[name] = daemon
	return pollUntil(ctx, func() (bool, error) {
		select {
		case <-daemon.exited:
			log, _ := os.ReadFile(daemon.LogPath) // only for the message
			return false, fmt.Errorf("the daemon has exited: %s", log)
		default:
		}
		_, err := r.Run(ctx, "vtysh", "--daemon", name, "--command", "show version")
		return err == nil, nil
	})
}

// KillBGP simulates a crash of bgpd. StartFRR starts it again.
func (r *Router) KillBGP() error {
	daemon := r.daemons["bgpd"]
	delete(r.daemons, "bgpd")
	return daemon.Kill()
}
