package dns

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/nsthread"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// innerName is the name of the interface inside a resolver's namespace.
	innerName = "eth0"
	// linkMTU is the smallest that IPv6 allows, so that the packets of a resolver fit into any tunnel.
	linkMTU = 1280
	// deliveryTimeout is how long the kernel keeps TCP data that a guest does not accept.
	deliveryTimeout = 2 * time.Second
)

// endpoint is the network namespace of one resolver. Only the sockets keep the namespace and its
// veth pair alive, so the kernel removes them even if the agent is killed.
type endpoint struct {
	// name is that of the veth's end on the host. It is random, because the kernel removes the
	// interfaces of an earlier run only after their TCP connections have timed out.
	name    string
	packets []net.PacketConn
	streams []net.Listener

	cancel  context.CancelFunc
	stopped chan struct{} // closed when the server has stopped
	err     error         // the result of the server; valid once stopped is closed
}

// startEndpoint creates a namespace, and lets server answer in it until close is called.
func startEndpoint(ctx context.Context, server *resolver.Server) (*endpoint, error) {
	e := &endpoint{name: "dns-" + strings.ToLower(rand.Text()[:8]), stopped: make(chan struct{})}
	if err := nsthread.Run(func() error { return e.createNamespace(ctx) }); err != nil {
		return nil, errors.Join(fmt.Errorf("creating the network namespace: %w", err), e.closeSockets())
	}

	ctx, e.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(e.stopped)
		e.err = server.Serve(ctx, e.packets, e.streams)
	}()
	return e, nil
}

// createNamespace moves the calling thread into a new namespace, and opens the sockets there.
func (e *endpoint) createNamespace(ctx context.Context) error {
	host, err := netns.Get()
	if err != nil {
		return err
	}
	defer host.Close()

	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	link, err := createVeth(e.name, host)
	if err != nil {
		return fmt.Errorf("creating interface %s: %w", e.name, err)
	}

	for i, address := range model.ResolverAddresses() {
		if address.Is6() && !kernelHasIPv6() {
			continue
		}
		if err := addAddress(link, address, translate.ResolverGateways()[i]); err != nil {
			return fmt.Errorf("adding address %s: %w", address, err)
		}
		if err := e.listen(ctx, netip.AddrPortFrom(address, model.DNSPort)); err != nil {
			return err
		}
	}
	return nil
}

// createVeth connects the current namespace to the host. It returns the inner end, which is up.
func createVeth(hostName string, host netns.NsHandle) (netlink.Link, error) {
	mac, err := net.ParseMAC(string(translate.ResolverMAC))
	if err != nil {
		return nil, err
	}
	link := &netlink.Veth{
		LinkAttrs:     netlink.LinkAttrs{Name: innerName, MTU: linkMTU, HardwareAddr: mac},
		PeerName:      hostName,
		PeerNamespace: netlink.NsFd(host),
	}
	if err := netlink.LinkAdd(link); err != nil {
		return nil, err
	}

	// Only the userspace datapath needs complete checksums, but they cost a resolver next to nothing.
	if err := errors.Join(netdev.ConfigureIPv6(innerName), netdev.DisableChecksumOffload(innerName)); err != nil {
		return nil, err
	}

	// Package net tests once per process whether IPv6 works, on the loopback interface of any namespace.
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return nil, err
	}
	return link, errors.Join(netlink.LinkSetUp(loopback), netlink.LinkSetUp(link))
}

// kernelHasIPv6 returns false on a host that was booted with ipv6.disable=1.
func kernelHasIPv6() bool {
	_, err := os.Stat("/proc/sys/net/ipv6")
	return err == nil
}

// addAddress adds an address in the subnet of a gateway, and a default route through that gateway.
func addAddress(link netlink.Link, address netip.Addr, gateway netip.Prefix) error {
	subnet := netdev.ToIPNet(netip.PrefixFrom(address, gateway.Bits()))
	if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: subnet, Flags: unix.IFA_F_NODAD}); err != nil {
		return err
	}
	return netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway.Addr().AsSlice()})
}

func (e *endpoint) listen(ctx context.Context, address netip.AddrPort) error {
	var config net.ListenConfig
	packets, err := config.ListenPacket(ctx, "udp", address.String())
	if err != nil {
		return err
	}
	e.packets = append(e.packets, packets)

	// Package net would accept Multipath TCP, which has no TCP_USER_TIMEOUT and exposes more of the kernel to guests.
	config.SetMultipathTCP(false)
	config.Control = setDeliveryTimeout
	streams, err := config.Listen(ctx, "tcp", address.String())
	if err != nil {
		return err
	}
	e.streams = append(e.streams, streams)
	return nil
}

// setDeliveryTimeout applies deliveryTimeout to the connections of a listener (tcp(7)). A closed connection
// no longer counts against the guest's limit, but the kernel keeps it until the guest acknowledges the end.
func setDeliveryTimeout(_, _ string, socket syscall.RawConn) error {
	var optionErr error
	err := socket.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deliveryTimeout.Milliseconds()))
	})
	return errors.Join(err, optionErr)
}

func (e *endpoint) closeSockets() error {
	var errs []error
	for _, socket := range e.packets {
		errs = append(errs, socket.Close())
	}
	for _, socket := range e.streams {
		errs = append(errs, socket.Close())
	}
	return errors.Join(errs...)
}

// maintain sets the host's end of the veth pair up, isolated from the host's network stack. It
// returns an error if the endpoint no longer works.
func (e *endpoint) maintain() error {
	select {
	case <-e.stopped:
		return fmt.Errorf("the server has stopped: %w", e.err)
	default:
	}

	if _, err := netdev.SetUpIsolated(e.name); err != nil {
		return fmt.Errorf("interface %s: %w", e.name, err)
	}
	return nil
}

// close stops the server, which closes the sockets.
func (e *endpoint) close() {
	e.cancel()
	<-e.stopped
}
