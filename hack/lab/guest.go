package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
)

// GuestSpec describes a guest and its only interface, eth0.
type GuestSpec struct {
	// Name must be unique on the hypervisor. It becomes part of a namespace name and must not
	// contain a slash.
	Name string
	// InterfaceID is the logical switch port name, stored in external_ids:iface-id. Guests on
	// different hypervisors may share it, as during live migration.
	InterfaceID string
	// MAC is the Ethernet address.
	MAC string
	// Addresses are the IP addresses, each with its on-link prefix length.
	Addresses []netip.Prefix
	// Gateways are the next hops of default routes.
	Gateways []netip.Addr
	// Routes are additional static routes.
	Routes []GuestRoute
	// MTU is in bytes. The default is 1400, which leaves room for any tunnel header.
	MTU int
}

// GuestRoute is a static route in a guest. If Via is unset, Destination is on-link.
type GuestRoute struct {
	Destination netip.Prefix
	Via         netip.Addr
}

// Guest simulates a virtual machine. It is a network namespace whose interface eth0 is plugged into
// a hypervisor's integration bridge.
type Guest struct {
	Spec GuestSpec

	hypervisor *Hypervisor
	port       string // hypervisor side of the veth pair
	ns         *namespace
	adopted    bool // created by the agent; see Hypervisor.Adopt
}

const (
	guestPort       = "eth0"
	defaultGuestMTU = 1400
)

// Plug creates a guest on the hypervisor. The logical switch port need not exist yet; use
// Guest.WaitInstalled to wait for it.
func (h *Hypervisor) Plug(ctx context.Context, spec GuestSpec) (*Guest, error) {
	if spec.MTU == 0 {
		spec.MTU = defaultGuestMTU
	}
	g := &Guest{Spec: spec, hypervisor: h}
	if err := h.lab.registerGuest(g); err != nil {
		return nil, fmt.Errorf("plug guest %s into %s: %w", spec.Name, h.Name, err)
	}
	if err := g.createAndPlug(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("plug guest %s into %s: %w", spec.Name, h.Name, err), g.Unplug(context.WithoutCancel(ctx)))
	}
	return g, nil
}

// registerGuest reserves the guest's name and assigns its hypervisor-side interface name.
func (l *Lab) registerGuest(g *Guest) error {
	if g.Spec.Name == "" || strings.Contains(g.Spec.Name, "/") {
		return fmt.Errorf("invalid guest name %q: must be non-empty and contain no slash", g.Spec.Name)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.guests[g.namespaceName()] != nil {
		return errors.New("guest already exists")
	}
	l.lastPortNumber++
	g.port = "g" + strconv.Itoa(l.lastPortNumber)
	l.guests[g.namespaceName()] = g
	return nil
}

// namespaceName includes the lab ID, because all labs on the host share one set of names.
func (g *Guest) namespaceName() string {
	return g.hypervisor.lab.id + "-" + g.hypervisor.Name + "-" + g.Spec.Name
}

// Guests returns all guests in unspecified order.
func (l *Lab) Guests() []*Guest {
	l.mu.Lock()
	defer l.mu.Unlock()
	guests := make([]*Guest, 0, len(l.guests))
	for _, g := range l.guests {
		guests = append(guests, g)
	}
	return guests
}

func (g *Guest) createAndPlug(ctx context.Context) error {
	if err := g.create(ctx); err != nil {
		return err
	}
	_, err := g.hypervisor.Vsctl(ctx, "add-port", "br-int", g.port, "--", "set", "Interface", g.port,
		"external_ids:iface-id="+strconv.Quote(g.Spec.InterfaceID))
	return err
}

// create creates the guest's namespace and its link to the hypervisor.
func (g *Guest) create(ctx context.Context) error {
	mac, err := net.ParseMAC(g.Spec.MAC)
	if err != nil {
		return fmt.Errorf("parse MAC: %w", err)
	}
	if g.ns, err = newNamespace(ctx, g.namespaceName()); err != nil {
		return err
	}
	// Enable IPv6, without autoconfiguration or duplicate address detection.
	for _, name := range []string{"disable_ipv6", "accept_ra", "accept_dad", "dad_transmits"} {
		if err := g.ns.setSysctl("net/ipv6/conf/default/"+name, "0"); err != nil {
			return err
		}
	}
	if err := g.hypervisor.ns.addVeth(ctx, g.port, g.ns, guestPort, mac, g.Spec.MTU); err != nil {
		return err
	}
	return g.configureIP()
}

// SetInterfaceID changes the logical switch port of a running guest.
func (g *Guest) SetInterfaceID(ctx context.Context, id string) error {
	_, err := g.hypervisor.Vsctl(ctx, "set", "Interface", g.port, "external_ids:iface-id="+strconv.Quote(id))
	if err != nil {
		return fmt.Errorf("set the interface ID of %s: %w", g.Spec.Name, err)
	}
	g.Spec.InterfaceID = id
	return nil
}

// configureIP adds the addresses and routes from the spec.
func (g *Guest) configureIP() error {
	for _, address := range g.Spec.Addresses {
		if err := g.ns.addAddress(guestPort, address); err != nil {
			return err
		}
	}
	routes := append([]GuestRoute(nil), g.Spec.Routes...)
	for _, gateway := range g.Spec.Gateways {
		unspecified := netip.IPv4Unspecified()
		if gateway.Is6() {
			unspecified = netip.IPv6Unspecified()
		}
		routes = append(routes, GuestRoute{Destination: netip.PrefixFrom(unspecified, 0), Via: gateway})
	}
	for _, route := range routes {
		if err := g.AddRoute(route); err != nil {
			return err
		}
	}
	return nil
}

// AddRoute adds a static route through eth0.
func (g *Guest) AddRoute(route GuestRoute) error {
	link, err := g.ns.netlink.LinkByName(guestPort)
	if err == nil {
		destination := netdev.ToIPNet(route.Destination)
		err = g.ns.netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: destination, Gw: route.Via.AsSlice()})
	}
	if err != nil {
		return fmt.Errorf("guest %s: add route to %s: %w", g.Spec.Name, route.Destination, err)
	}
	return nil
}

// AddAddress adds an IP address to eth0.
func (g *Guest) AddAddress(address netip.Prefix) error { return g.ns.addAddress(guestPort, address) }

// Unplug removes the guest from the integration bridge, kills its processes and deletes it. For an
// adopted guest, which the agent owns, Unplug only closes this process's handles.
func (g *Guest) Unplug(ctx context.Context) error {
	if g.adopted {
		return g.ns.release()
	}
	_, err := g.hypervisor.Vsctl(ctx, "--if-exists", "del-port", "br-int", g.port)
	if err = errors.Join(err, g.deleteNamespace(ctx)); err != nil {
		return fmt.Errorf("unplug guest %s: %w", g.Spec.Name, err)
	}
	return nil
}

// deleteNamespace deletes and unregisters the guest, but leaves its Open vSwitch port.
func (g *Guest) deleteNamespace(ctx context.Context) error {
	var errs []error
	if g.ns != nil {
		errs = append(errs, g.ns.closeSockets())
		// The kernel destroys namespaces asynchronously, so delete the interface explicitly.
		link, err := g.ns.netlink.LinkByName(guestPort)
		if err == nil {
			err = g.ns.netlink.LinkDel(link)
		}
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			err = nil
		}
		errs = append(errs, err, g.ns.delete(ctx))
		g.ns = nil
	}
	l := g.hypervisor.lab
	l.mu.Lock()
	delete(l.guests, g.namespaceName())
	l.mu.Unlock()
	return errors.Join(errs...)
}

// Hypervisor returns the hypervisor that hosts the guest.
func (g *Guest) Hypervisor() *Hypervisor { return g.hypervisor }

// WaitInstalled waits until ovn-controller has installed the flows for the guest's port
// (external_ids:ovn-installed in ovn-controller(8)).
func (g *Guest) WaitInstalled(ctx context.Context) error {
	_, err := g.hypervisor.Vsctl(ctx, "wait-until", "Interface", g.port, "external_ids:ovn-installed=true")
	if err != nil {
		return fmt.Errorf("wait for the port of %s: %w", g.Spec.Name, err)
	}
	return nil
}

// Do calls f in the guest's network namespace. Sockets and processes that f creates belong to the
// guest. Goroutines that f starts run outside the namespace.
func (g *Guest) Do(f func() error) error { return g.ns.runInside(f) }

// Exec runs a host program in the guest and returns its combined standard output and error.
func (g *Guest) Exec(ctx context.Context, program string, args ...string) (string, error) {
	var out []byte
	err := g.ns.runInside(func() (err error) {
		out, err = exec.CommandContext(ctx, program, args...).CombinedOutput()
		return err
	})
	if err != nil {
		return string(out), fmt.Errorf("in %s: %s %s: %w", g.Spec.Name, filepath.Base(program), strings.Join(args, " "), err)
	}
	return string(out), nil
}

// Ping sends count echo requests 100 ms apart and returns the number of replies. It waits up to one
// second after the last request.
func (g *Guest) Ping(ctx context.Context, to netip.Addr, count int) (received int, err error) {
	// Use the summary instead of the exit status, which is 1 if no reply arrives.
	out, err := g.Exec(ctx, "ping", "-n", "-q", "-i", "0.1", "-W", "1", "-c", strconv.Itoa(count), to.String())
	match := regexp.MustCompile(`(\d+) received`).FindStringSubmatch(out)
	if match == nil {
		return 0, fmt.Errorf("%w: %s", err, strings.TrimSpace(out))
	}
	return strconv.Atoi(match[1])
}

// WaitPing pings until a reply arrives or ctx is done. The first packets on a path may be lost
// during neighbor resolution.
func (g *Guest) WaitPing(ctx context.Context, to netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	for {
		received, err := g.Ping(ctx, to, 1)
		if ctx.Err() != nil {
			return fmt.Errorf("guest %s: wait for ping reply from %s: %w", g.Spec.Name, to, ctx.Err())
		}
		if err != nil || received > 0 {
			return err
		}
	}
}
