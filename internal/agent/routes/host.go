package routes

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// This file reads the host's own network configuration, for the Service and for package hostcheck.

// ListFamilies returns the IP families of a routed network.
func ListFamilies(network sbdb.ExternalNetwork) (families []model.IPFamily) {
	if slices.ContainsFunc(network.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is4() }) {
		families = append(families, model.IPv4)
	}
	if slices.ContainsFunc(network.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		families = append(families, model.IPv6)
	}
	return families
}

// ForwardingSysctl returns the kernel parameter that turns the forwarding of a family on.
func ForwardingSysctl(family model.IPFamily) string {
	if family == model.IPv4 {
		return "net.ipv4.ip_forward"
	}
	return "net.ipv6.conf.all.forwarding"
}

// IsForwarding reports whether the host forwards the packets of a family.
func IsForwarding(family model.IPFamily) (bool, error) {
	value, err := os.ReadFile("/proc/sys/" + strings.ReplaceAll(ForwardingSysctl(family), ".", "/"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // a kernel without IPv6
	}
	if err != nil {
		return false, err
	}
	return strings.TrimSpace(string(value)) != "0", nil
}

// FindDefaultRoute returns the interfaces of the host's default route that have carrier. It returns none if there is no such route.
func FindDefaultRoute(family model.IPFamily) (interfaces []string, err error) {
	// Only a default route covers these reserved addresses. A lookup costs the same with any number of routes.
	reserved := net.ParseIP("240.0.0.1")
	if family == model.IPv6 {
		reserved = net.ParseIP("4000::1")
	}

	routes, err := netlink.RouteGetWithOptions(reserved, &netlink.RouteGetOptions{FIBMatch: true})
	// These are the answers without a route, and for the types unreachable, prohibit and blackhole.
	noRoute := []unix.Errno{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL}
	if errno, ok := errors.AsType[unix.Errno](err); ok && slices.Contains(noRoute, errno) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("looking up the %s default route: %w", family, err)
	}

	for _, r := range routes {
		nextHops := r.MultiPath
		if len(nextHops) == 0 {
			nextHops = []*netlink.NexthopInfo{{LinkIndex: r.LinkIndex, Flags: r.Flags}}
		}
		for _, hop := range nextHops {
			link, err := netlink.LinkByIndex(hop.LinkIndex)
			if err == nil && hop.Flags&(unix.RTNH_F_LINKDOWN|unix.RTNH_F_DEAD) == 0 { // The link may have vanished.
				interfaces = append(interfaces, link.Attrs().Name)
			}
		}
	}
	return interfaces, nil
}

// HostNetwork is a network in which the host has an address.
type HostNetwork struct {
	Prefix    netip.Prefix
	Interface string
}

// ListHostNetworks returns the networks of the host's addresses, except for loopback and link-local ones.
func ListHostNetworks() (networks []HostNetwork, err error) {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("listing the host's addresses: %w", err)
	}

	for _, addr := range addresses {
		prefix, ok := netipx.FromStdIPNet(addr.IPNet)
		if !ok || !prefix.Addr().IsGlobalUnicast() {
			continue
		}
		if link, err := netlink.LinkByIndex(addr.LinkIndex); err == nil { // The link may have vanished.
			networks = append(networks, HostNetwork{Prefix: prefix.Masked(), Interface: link.Attrs().Name})
		}
	}
	return networks, nil
}
