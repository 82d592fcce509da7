package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/dhcpv6/nclient6"
	"github.com/insomniacslk/dhcp/iana"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/nsthread"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

const (
	// dhcpTimeout limits the total time to obtain a lease for all address families.
	dhcpTimeout = 12 * time.Second
	// dhcpRetransmitTimeout is the time to wait for the first response. It doubles with each of the
	// dhcpAttempts.
	dhcpRetransmitTimeout = 200 * time.Millisecond
	dhcpAttempts          = 5
)

var errNoDHCPResponse = errors.New("no response from DHCP server")

// requestLease obtains a lease for each address family of the attachment. Renewals also start with
// discovery: OVN's servers are stateless, its DHCPv6 server does not support Renew, and a full
// exchange picks up changed options.
func (k kernel) requestLease(ctx context.Context, cfg plugConfig) (*Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, dhcpTimeout)
	defer cancel()
	ns, err := openNetns(cfg.netnsPath(k.netnsDir), k.aliasFor(cfg))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	lease := &Lease{Seconds: infiniteLease}
	for _, family := range []struct {
		name     string
		contains func(netip.Addr) bool
		acquire  func(context.Context, netns.NsHandle, plugConfig) error
	}{{"IPv4", netip.Addr.Is4, lease.acquireIPv4}, {"IPv6", netip.Addr.Is6, lease.acquireIPv6}} {
		if !slices.ContainsFunc(cfg.Net.Addresses, func(p netip.Prefix) bool { return family.contains(p.Addr()) }) {
			continue
		}
		if err := family.acquire(ctx, ns, cfg); err != nil {
			return nil, fmt.Errorf("requesting %s address for %s: %w", family.name, guestIfname, err)
		}
	}
	return lease, nil
}

// normalizeTimeout maps the timeout errors of the DHCP clients to errNoDHCPResponse.
func normalizeTimeout(err error) error {
	if errors.Is(err, nclient4.ErrNoResponse) || errors.Is(err, nclient6.ErrNoResponse) || errors.Is(err, context.DeadlineExceeded) {
		return errNoDHCPResponse
	}
	return err
}

// addAddress adds an offered address to the lease. It rejects addresses that are not assigned to
// the attachment, because another guest in the tier could run a rogue server.
func (l *Lease) addAddress(cfg plugConfig, address netip.Prefix, server string, seconds int64) error {
	if !slices.ContainsFunc(cfg.Net.Addresses, func(p netip.Prefix) bool { return p.Addr() == address.Addr() }) {
		return fmt.Errorf("DHCP server %s offered %s, which is not assigned to the attachment", server, address.Addr())
	}
	if seconds <= 0 {
		return fmt.Errorf("DHCP server %s offered %s with a lease time of zero", server, address.Addr())
	}
	l.Addresses, l.Servers, l.Seconds = append(l.Addresses, address), append(l.Servers, server), min(l.Seconds, seconds)
	return nil
}

// acquireIPv4 runs a DHCPv4 exchange in ns and adds the result to the lease.
func (l *Lease) acquireIPv4(ctx context.Context, ns netns.NsHandle, cfg plugConfig) error {
	var client *nclient4.Client
	err := nsthread.RunIn(ns, func() (err error) {
		client, err = nclient4.New(guestIfname, nclient4.WithTimeout(dhcpRetransmitTimeout), nclient4.WithRetry(dhcpAttempts))
		return err
	})
	if err != nil {
		return err
	}
	defer client.Close()
	got, err := client.Request(ctx, dhcpv4.WithRequestedOptions(dhcpv4.OptionInterfaceMTU, dhcpv4.OptionClasslessStaticRoute))
	if err != nil {
		return normalizeTimeout(err)
	}
	return l.addDHCPv4Ack(cfg, got.ACK)
}

// addDHCPv4Ack adds the address and options of a DHCPACK to the lease (RFC 2131).
func (l *Lease) addDHCPv4Ack(cfg plugConfig, ack *dhcpv4.DHCPv4) error {
	bits, _ := ack.SubnetMask().Size()
	server := toAddr(ack.ServerIdentifier())
	seconds := int64(ack.IPAddressLeaseTime(0).Seconds())
	if err := l.addAddress(cfg, netip.PrefixFrom(toAddr(ack.YourIPAddr), bits), server.String(), seconds); err != nil {
		return err
	}
	if mtu, err := dhcpv4.GetUint16(dhcpv4.OptionInterfaceMTU, ack.Options); err == nil {
		l.MTU = int(mtu)
	}
	for _, ip := range ack.DNS() {
		l.DNS = append(l.DNS, toAddr(ip))
	}
	routes := ack.ClasslessStaticRoute()
	for _, classless := range routes {
		ones, _ := classless.Dest.Mask.Size()
		entry := route{To: netip.PrefixFrom(toAddr(classless.Dest.IP), ones).Masked()}
		if !classless.Router.IsUnspecified() {
			entry.Via = toAddr(classless.Router)
		}
		l.Routes = append(l.Routes, entry)
	}
	// The Router option must be ignored if classless routes are present (RFC 3442).
	if routers := ack.Router(); len(routes) == 0 && len(routers) > 0 {
		l.Routes = append(l.Routes, route{netip.PrefixFrom(netip.IPv4Unspecified(), 0), toAddr(routers[0])})
	}
	return nil
}

// acquireIPv6 adds the SLAAC or DHCPv6 address to the lease. It then waits for a router
// advertisement, from which the kernel learns routes and on-link prefixes.
func (l *Lease) acquireIPv6(ctx context.Context, ns netns.NsHandle, cfg plugConfig) error {
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("inspecting network namespace: %w", err)
	}
	defer h.Close()
	link, err := h.LinkByName(guestIfname)
	if err != nil {
		return err
	}
	if err := pollUntil(ctx, func() (bool, error) { return hasLinkLocalAddress(h, link) }); err != nil {
		return fmt.Errorf("waiting for the link-local address: %w", err)
	}
	if cfg.Net.SLAAC {
		i := slices.IndexFunc(cfg.Net.Addresses, func(p netip.Prefix) bool { return p.Addr().Is6() })
		err = l.addAddress(cfg, cfg.Net.Addresses[i], string(model.IPv6SLAAC), infiniteLease)
	} else {
		err = l.requestDHCPv6(ctx, ns, cfg, link.Attrs().HardwareAddr)
	}
	if err != nil {
		return err
	}
	if err := pollUntil(ctx, func() (bool, error) { return hasRADefaultRoute(h, link) }); err != nil {
		return fmt.Errorf("waiting for a router advertisement: %w", err)
	}
	return nil
}

// requestDHCPv6 obtains an address from the DHCPv6 server.
func (l *Lease) requestDHCPv6(ctx context.Context, ns netns.NsHandle, cfg plugConfig, mac net.HardwareAddr) error {
	var conn net.PacketConn
	err := nsthread.RunIn(ns, func() (err error) {
		conn, err = listenDHCPv6(ctx)
		return err
	})
	if err != nil {
		return err
	}
	client, err := nclient6.NewWithConn(conn, mac, nclient6.WithTimeout(dhcpRetransmitTimeout), nclient6.WithRetry(dhcpAttempts))
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	defer client.Close()
	offer, err := client.Solicit(ctx, dhcpv6.WithClientID(&dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: mac}))
	if err != nil {
		return normalizeTimeout(err)
	}
	reply, err := client.Request(ctx, offer)
	if err != nil {
		return normalizeTimeout(err)
	}
	return l.addDHCPv6Reply(cfg, reply)
}

// addDHCPv6Reply adds the address and DNS servers of a Reply message to the lease (RFC 8415).
func (l *Lease) addDHCPv6Reply(cfg plugConfig, reply *dhcpv6.Message) error {
	var offered *dhcpv6.OptIAAddress
	if ia := reply.Options.OneIANA(); ia != nil {
		offered = ia.Options.OneAddress()
	}
	if offered == nil || reply.MessageType != dhcpv6.MessageTypeReply {
		return fmt.Errorf("DHCPv6 reply has no address: %s", reply)
	}
	a := toAddr(offered.IPv6Addr)
	server := "unknown"
	if id := reply.Options.ServerID(); id != nil {
		server = id.String()
	}
	for _, ip := range reply.Options.DNS() {
		l.DNS = append(l.DNS, toAddr(ip))
	}
	return l.addAddress(cfg, iputil.HostPrefix(a), server, int64(offered.ValidLifetime.Seconds()))
}

// listenDHCPv6 opens the client socket. It binds to the guest's interface instead of the link-local
// address, because Go caches zone indexes per process and they differ between network namespaces.
func listenDHCPv6(ctx context.Context) (net.PacketConn, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var bindErr error
		err := c.Control(func(fd uintptr) { bindErr = unix.BindToDevice(int(fd), guestIfname) })
		return errors.Join(err, bindErr)
	}}
	return config.ListenPacket(ctx, "udp6", fmt.Sprintf("[::]:%d", dhcpv6.DefaultClientPort))
}

func hasLinkLocalAddress(h *netlink.Handle, link netlink.Link) (bool, error) {
	addresses, err := h.AddrList(link, netlink.FAMILY_V6)
	return slices.ContainsFunc(addresses, func(a netlink.Addr) bool {
		return a.IP.IsLinkLocalUnicast() && a.Flags&unix.IFA_F_TENTATIVE == 0
	}), err
}

// hasRADefaultRoute reports whether link has a default route learned from a router advertisement.
func hasRADefaultRoute(h *netlink.Handle, link netlink.Link) (bool, error) {
	routes, err := h.RouteListFiltered(netlink.FAMILY_V6, &netlink.Route{LinkIndex: link.Attrs().Index, Protocol: unix.RTPROT_RA},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL)
	return slices.ContainsFunc(routes, func(r netlink.Route) bool {
		if r.Dst == nil {
			return true
		}
		ones, _ := r.Dst.Mask.Size()
		return ones == 0
	}), err
}

// toAddr converts ip to an unmapped netip.Addr. It returns the zero value if ip is invalid.
func toAddr(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
