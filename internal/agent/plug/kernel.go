package plug

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/nsthread"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// kernel creates and removes interfaces in the Linux kernel. Its operations are idempotent and can
// be repeated after an interruption at any point.
//
// A task calls ensurePlug and removePlug. The agent recognizes its own interfaces by their link alias (see
// ownershipAlias), and calls all others unmanaged. An empty netlink.Handle works in the host's namespace.
type kernel struct {
	owner     string
	netnsDir  string
	userspace bool // whether the bridge uses the userspace (netdev) datapath
}

func (k kernel) aliasFor(cfg plugConfig) string {
	return ownershipAlias(k.owner, cfg.Chassis, cfg.InterfaceID)
}

// vswitchdTimeout is how long to wait for ovs-vswitchd to open an interface or create an internal
// port.
const vswitchdTimeout = 5 * time.Second

// isNameTaken reports whether name is used by an interface that does not belong to cfg.
func (k kernel) isNameTaken(name string, cfg plugConfig) (bool, error) {
	link, err := findLink(&netlink.Handle{}, name)
	return link != nil && link.Attrs().Alias != k.aliasFor(cfg), err
}

// plugExists reports whether the host-side interface exists with the agent's alias and, for a netns
// plug, whether the guest-side interface exists too.
func (k kernel) plugExists(cfg plugConfig, ifname string) (bool, error) {
	link, err := findLink(&netlink.Handle{}, ifname)
	if err != nil || link == nil || link.Attrs().Alias != k.aliasFor(cfg) {
		return false, err
	}
	if cfg.Plug.Type != model.PlugNetns {
		return true, nil
	}
	return k.guestLinkExists(cfg)
}

// guestLinkExists reports whether the guest's network namespace and its interface exist.
func (k kernel) guestLinkExists(cfg plugConfig) (bool, error) {
	ns, err := openNetns(cfg.netnsPath(k.netnsDir), k.aliasFor(cfg))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer ns.Close()

	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return false, fmt.Errorf("inspecting network namespace: %w", err)
	}
	defer h.Close()

	link, err := findLink(h, guestIfname)
	return link != nil, err
}

// ensurePlug creates the missing parts of a plug and applies cfg. old is the previous
// configuration, or nil if there is none.
func (k kernel) ensurePlug(ctx context.Context, cfg plugConfig, ifname string, old *plugConfig) error {
	switch cfg.Plug.Type {
	case model.PlugNetns:
		return k.ensureNetnsPlug(cfg, ifname, old)
	case model.PlugTap:
		return k.ensureTapPlug(cfg, ifname)
	case model.PlugInternal:
		return k.ensureInternalPlug(ctx, cfg, ifname, old)
	}
	return fmt.Errorf("unsupported plug type %q", cfg.Plug.Type)
}

// ensureNetnsPlug creates a network namespace and connects it to the host with a veth pair.
func (k kernel) ensureNetnsPlug(cfg plugConfig, ifname string, old *plugConfig) error {
	path := cfg.netnsPath(k.netnsDir)
	alias := k.aliasFor(cfg)
	ns, err := openNetns(path, alias)
	if errors.Is(err, fs.ErrNotExist) {
		if err = createNetns(path, alias); err == nil {
			ns, err = openNetns(path, alias)
		}
	}
	if err != nil {
		return err
	}
	defer ns.Close()

	// The guest needs its network even without the file. The next reconciliation reports the error.
	_ = k.syncResolvConf(cfg)

	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("inspecting network namespace %s: %w", path, err)
	}
	defer h.Close()
	if err := k.ensureVeth(h, int(ns), cfg, ifname, alias); err != nil {
		return err
	}

	err = nsthread.RunIn(ns, func() error {
		return errors.Join(netdev.ConfigureIPv6(guestIfname), promoteSecondaries(guestIfname), k.configureOffload(guestIfname))
	})
	if err != nil {
		return fmt.Errorf("configuring %s in %s: %w", guestIfname, path, err)
	}
	if err := configureLink(h, guestIfname, cfg.MAC, cfg.linkSettings(guestRoutes), old.linkSettings(guestRoutes)); err != nil {
		return err
	}
	return k.configureHostLink(ifname, cfg.Net.MTU)
}

// ensureVeth creates the veth pair between the host and namespace ns, and sets the alias on the
// host side. h must be a handle in ns. A host-side interface is recreated if ns has no guest
// interface.
func (k kernel) ensureVeth(h *netlink.Handle, ns int, cfg plugConfig, ifname, alias string) error {
	guest, err := findLink(h, guestIfname)
	if err != nil {
		return err
	}
	host, err := findLink(&netlink.Handle{}, ifname)
	if err != nil {
		return err
	}

	if host != nil && guest == nil {
		if err := removeLink(&netlink.Handle{}, ifname, alias); err != nil {
			return err
		}
		host = nil
	}

	switch {
	case host == nil && guest != nil:
		return fmt.Errorf("interface %s in the namespace: %w", guestIfname, errUnmanaged)
	case host != nil && !areVethPeers(host, guest):
		return fmt.Errorf("interface %s: %w", ifname, errUnmanaged)
	case host != nil && host.Attrs().Alias == alias:
		return nil
	case host == nil:
		if err := createVeth(ns, cfg, ifname); err != nil {
			return fmt.Errorf("creating interface %s: %w", ifname, err)
		}
		if host, err = netlink.LinkByName(ifname); err != nil {
			return fmt.Errorf("looking up interface %s: %w", ifname, err)
		}
	}

	// The pair is new, or an earlier attempt was interrupted before this step.
	if err := netlink.LinkSetAlias(host, alias); err != nil {
		return fmt.Errorf("setting alias of interface %s: %w", ifname, err)
	}
	return nil
}

func createVeth(ns int, cfg plugConfig, ifname string) error {
	mac, err := net.ParseMAC(string(cfg.MAC))
	if err != nil {
		return err
	}
	return netlink.LinkAdd(&netlink.Veth{
		LinkAttrs:        netlink.LinkAttrs{Name: ifname, MTU: cfg.Net.MTU},
		PeerName:         guestIfname,
		PeerNamespace:    netlink.NsFd(ns),
		PeerHardwareAddr: mac,
		PeerMTU:          uint32(cfg.Net.MTU),
	})
}

// areVethPeers reports whether a and b form a veth pair.
func areVethPeers(a, b netlink.Link) bool {
	return a.Type() == "veth" && b.Type() == "veth" &&
		a.Attrs().ParentIndex == b.Attrs().Index && b.Attrs().ParentIndex == a.Attrs().Index
}

// configureHostLink configures the interface that is attached to the bridge, and brings it up.
func (k kernel) configureHostLink(ifname string, mtu int) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("looking up interface %s: %w", ifname, err)
	}

	if link.Attrs().MTU != mtu {
		if err := netlink.LinkSetMTU(link, mtu); err != nil {
			return fmt.Errorf("interface %s: setting MTU %d: %w", ifname, mtu, err)
		}
	}
	if err := errors.Join(disableHostStack(ifname), k.configureOffload(ifname), netlink.LinkSetUp(link)); err != nil {
		return fmt.Errorf("configuring interface %s: %w", ifname, err)
	}
	return nil
}

// ensureLinkUp sets the host-side interface up if it is down.
func (k kernel) ensureLinkUp(cfg plugConfig, ifname string) error {
	if cfg.Plug.Type == model.PlugInternal {
		return nil // configureLink brings it up along with its addresses
	}
	link, err := netlink.LinkByName(ifname)
	if err == nil && link.Attrs().Flags&net.FlagUp == 0 {
		err = netlink.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("bringing up the interface %s: %w", ifname, err)
	}
	return nil
}

// configureOffload disables checksum offload if the datapath requires it.
func (k kernel) configureOffload(name string) error {
	if !k.userspace {
		return nil
	}
	return netdev.DisableChecksumOffload(name)
}

// ensureTapPlug creates a persistent tap device.
func (k kernel) ensureTapPlug(cfg plugConfig, ifname string) error {
	alias := k.aliasFor(cfg)
	link, err := findLink(&netlink.Handle{}, ifname)
	if err != nil {
		return err
	}

	if link == nil {
		tap := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: ifname}, Mode: netlink.TUNTAP_MODE_TAP,
			Flags: netlink.TUNTAP_NO_PI | netlink.TUNTAP_VNET_HDR | netlink.TUNTAP_ONE_QUEUE, Queues: 1}
		err := netlink.LinkAdd(tap)
		for _, f := range tap.Fds {
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			return fmt.Errorf("creating tap %s: %w", ifname, err)
		}
	}

	if err := k.adoptTap(ifname, alias); err != nil {
		return err
	}
	if link, err = netlink.LinkByName(ifname); err != nil {
		return fmt.Errorf("looking up tap %s: %w", ifname, err)
	}
	if link.Attrs().Alias != alias {
		return fmt.Errorf("interface %s: %w", ifname, errUnmanaged)
	}

	return k.configureHostLink(ifname, cfg.Net.MTU)
}

// adoptTap sets the alias on a tap that has none. Such a tap must be the agent's own, because the
// name was free when the agent reserved it in the Open vSwitch database.
func (k kernel) adoptTap(ifname, alias string) error {
	link, err := findLink(&netlink.Handle{}, ifname)
	if err != nil || link == nil || link.Attrs().Alias != "" || link.Type() != "tuntap" {
		return err
	}
	if err := netlink.LinkSetAlias(link, alias); err != nil {
		return fmt.Errorf("setting alias of tap %s: %w", ifname, err)
	}
	return nil
}

// ensureInternalPlug waits for ovs-vswitchd to create an internal port, and configures it. The
// alias is set last, so a missing alias means that the port needs configuring, for example after a
// restart of the userspace datapath has recreated it.
func (k kernel) ensureInternalPlug(ctx context.Context, cfg plugConfig, ifname string, old *plugConfig) error {
	ctx, cancel := context.WithTimeout(ctx, vswitchdTimeout)
	defer cancel()
	err := pollUntil(ctx, func() (bool, error) {
		link, err := findLink(&netlink.Handle{}, ifname)
		if link != nil && !isInternalPort(link, k.aliasFor(cfg)) {
			err = errUnmanaged
		}
		return link != nil, err
	})
	if err != nil {
		return fmt.Errorf("waiting for ovs-vswitchd to create port %s: %w", ifname, err)
	}

	err = errors.Join(netdev.ConfigureIPv6(ifname), promoteSecondaries(ifname), restrictInternal(ifname), k.configureOffload(ifname))
	if err != nil {
		return fmt.Errorf("configuring interface %s: %w", ifname, err)
	}
	noRoutes := func(plugConfig) []route { return nil }
	if err := configureLink(&netlink.Handle{}, ifname, cfg.MAC, cfg.linkSettings(noRoutes), old.linkSettings(noRoutes)); err != nil {
		return err
	}

	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("looking up interface %s: %w", ifname, err)
	}
	if err := setHostRoutes(link, hostRoutes(cfg)); err != nil {
		return err
	}

	if err := netlink.LinkSetAlias(link, k.aliasFor(cfg)); err != nil {
		return fmt.Errorf("setting alias of interface %s: %w", ifname, err)
	}
	return nil
}

// isInternalPort reports whether link could be the agent's internal port. The userspace datapath
// implements internal ports as taps.
func isInternalPort(link netlink.Link, alias string) bool {
	actual := link.Attrs().Alias
	hasForeignAlias := actual != "" && actual != alias
	hasInternalType := link.Type() == "openvswitch" || link.Type() == "tuntap"
	return !hasForeignAlias && hasInternalType
}

// pollUntil calls condition repeatedly until it returns true or an error, or ctx is done.
func pollUntil(ctx context.Context, condition func() (bool, error)) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := condition(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// removePlug removes the remaining parts of a plug. It skips unmanaged objects with the same names.
func (k kernel) removePlug(cfg plugConfig, ifname string) error {
	alias := k.aliasFor(cfg)
	switch cfg.Plug.Type {
	case model.PlugNetns:
		path := cfg.netnsPath(k.netnsDir)
		return errors.Join(
			ignoreUnmanaged(removeGuestLink(path, alias)),
			ignoreUnmanaged(removeLink(&netlink.Handle{}, ifname, alias)),
			removeResolvConf(k.resolvConfPath(cfg.Plug.Name), alias),
			ignoreUnmanaged(removeNetns(path, alias)),
		)
	case model.PlugTap:
		return k.removeTap(ifname, alias)
	case model.PlugInternal:
		// The userspace datapath uses a persistent tap, which would stay for good if ovs-vswitchd were down now.
		if k.userspace {
			return k.removeTap(ifname, alias)
		}
		return shutDownInternal(ifname, alias) // ovs-vswitchd deletes the device when its row is deleted
	}
	return nil
}

// removeTap deletes the tap of a plug, also if the agent was stopped before it could set the alias.
func (k kernel) removeTap(ifname, alias string) error {
	if err := k.adoptTap(ifname, alias); err != nil {
		return err
	}
	return ignoreUnmanaged(removeLink(&netlink.Handle{}, ifname, alias))
}

// removeGuestLink deletes the interface in a network namespace. This also deletes its veth peer,
// which may not have an alias yet.
func removeGuestLink(path, alias string) error {
	ns, err := openNetns(path, alias)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer ns.Close()

	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("inspecting network namespace %s: %w", path, err)
	}
	defer h.Close()

	link, err := findLink(h, guestIfname)
	if err != nil || link == nil {
		return err
	}
	if err := h.LinkDel(link); err != nil {
		return fmt.Errorf("removing %s in %s: %w", guestIfname, path, err)
	}
	return nil
}

// ignoreUnmanaged returns nil if err is errUnmanaged, and err otherwise.
func ignoreUnmanaged(err error) error {
	if errors.Is(err, errUnmanaged) {
		return nil
	}
	return err
}
