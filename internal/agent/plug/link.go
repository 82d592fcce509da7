package plug

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// guestIfname is the name of the interface inside a guest's network namespace.
const guestIfname = "eth0"

// errUnmanaged means that a name is used by an interface or namespace that the agent did not
// create.
var errUnmanaged = errors.New("already exists and is not managed by this agent")

// findLink returns the named interface, or nil if it does not exist.
func findLink(h *netlink.Handle, name string) (netlink.Link, error) {
	link, err := h.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("looking up interface %s: %w", name, err)
	}
	return link, nil
}

// removeLink deletes the named interface if it exists. It returns errUnmanaged if the interface has
// a different alias.
func removeLink(h *netlink.Handle, name, alias string) error {
	link, err := findLink(h, name)
	if err != nil || link == nil {
		return err
	}
	if link.Attrs().Alias != alias {
		return fmt.Errorf("interface %s: %w", name, errUnmanaged)
	}
	if err := h.LinkDel(link); err != nil {
		return fmt.Errorf("removing interface %s: %w", name, err)
	}
	return nil
}

// disableHostStack keeps the host's network stack from using an interface. With the userspace
// datapath, the host also receives every frame and would respond to it.
func disableHostStack(name string) error {
	return netdev.WriteSysctls(
		netdev.Sysctl{Path: "net/ipv6/conf/" + name + "/disable_ipv6", Value: "1"},
		netdev.Sysctl{Path: "net/ipv4/conf/" + name + "/arp_ignore", Value: "8"},
	)
}

// linkSettings is the IP configuration of an interface.
type linkSettings struct {
	mtu       int
	addresses []netip.Prefix
	routes    []route
}

// linkSettings returns the settings derived from the spec. They are empty if cfg is nil.
func (cfg *plugConfig) linkSettings(routes func(plugConfig) []route) linkSettings {
	if cfg == nil {
		return linkSettings{}
	}
	return linkSettings{cfg.Net.MTU, cfg.Net.Addresses, routes(*cfg)}
}

// configureLink sets an interface up with the given MAC address and settings. It removes addresses
// and routes that appear only in old.
func configureLink(h *netlink.Handle, name string, address model.MAC, desired, old linkSettings) error {
	link, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("looking up interface %s: %w", name, err)
	}
	mac, err := net.ParseMAC(string(address))
	if err != nil {
		return fmt.Errorf("parsing MAC address: %w", err)
	}

	if link.Attrs().HardwareAddr.String() != mac.String() {
		if err := h.LinkSetHardwareAddr(link, mac); err != nil {
			return fmt.Errorf("interface %s: setting MAC address %s: %w", name, mac, err)
		}
	}
	if link.Attrs().MTU != desired.mtu {
		if err := h.LinkSetMTU(link, desired.mtu); err != nil {
			return fmt.Errorf("interface %s: setting MTU %d: %w", name, desired.mtu, err)
		}
	}

	if err := h.LinkSetUp(link); err != nil {
		return fmt.Errorf("setting %s up: %w", name, err)
	}
	if err := setAddresses(h, link, desired.addresses, old.addresses); err != nil {
		return err
	}
	return setRoutes(h, link, desired.routes, old.routes)
}

// promoteSecondaries makes an IPv4 address outlive the first address of its subnet. By default,
// deleting 10.0.1.10/24 also deletes 10.0.1.11/24 if that was added later (Linux, networking/ip-sysctl).
func promoteSecondaries(name string) error {
	return netdev.WriteSysctls(netdev.Sysctl{Path: "net/ipv4/conf/" + name + "/promote_secondaries", Value: "1"})
}

// setAddresses adds addresses to link, and deletes those that appear only in old. The link needs promoteSecondaries.
func setAddresses(h *netlink.Handle, link netlink.Link, addresses, old []netip.Prefix) error {
	var obsolete4, obsolete6 []netip.Prefix
	for _, a := range old {
		switch {
		case slices.Contains(addresses, a):
		case a.Addr().Is4():
			obsolete4 = append(obsolete4, a)
		default:
			obsolete6 = append(obsolete6, a)
		}
	}

	// IPv6 addresses are deleted first, because Linux cannot change their prefix length. While the link has
	// fd00::10/64, adding fd00::10/63 has no effect.
	if err := deleteAddresses(h, link, obsolete6); err != nil {
		return err
	}

	for _, a := range addresses {
		if err := h.AddrReplace(link, &netlink.Addr{IPNet: netdev.ToIPNet(a), Flags: unix.IFA_F_NODAD}); err != nil {
			return fmt.Errorf("interface %s: adding address %s: %w", link.Attrs().Name, a, err)
		}
	}

	// IPv4 addresses are deleted last, because a link without any loses its IPv4 routes, also those that the guest added.
	return deleteAddresses(h, link, obsolete4)
}

func deleteAddresses(h *netlink.Handle, link netlink.Link, addresses []netip.Prefix) error {
	for _, a := range addresses {
		if err := h.AddrDel(link, &netlink.Addr{IPNet: netdev.ToIPNet(a)}); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return fmt.Errorf("deleting address %s from %s: %w", a, link.Attrs().Name, err)
		}
	}
	return nil
}
