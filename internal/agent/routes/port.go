package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// This file maintains the port through which OVN's gateways reach the host, their next hop. Service.checkHost
// calls ensurePort, ensureMTU and ensureFlow every second, or removePort if the host serves no routed network.

// PortName is the internal port that connects the host to the mapped bridge of its routed network.
const PortName = "vpcr-0"

// minPortMTU keeps IPv6 enabled on the port, because the routes of both families have IPv6 next hops.
const minPortMTU = 1280

// flowCookie marks the flow of ensureFlow. It spells "ovn-vpcr".
const flowCookie = 0x6f766e2d76706372

// The external_ids of the port's interface. They let the agent maintain the port without the southbound database.
const (
	keyOwner   = nbdb.KeyPrefix + "routes-owner"
	keyNetwork = nbdb.KeyPrefix + "routes-network"
	keyBridge  = nbdb.KeyPrefix + "routes-bridge"
	keyVLAN    = nbdb.KeyPrefix + "routes-vlan"
)

var (
	// portMAC is the same on all hosts, so that OVN's MAC bindings survive a failover. No tenant can choose it,
	// because it is outside the range of gatewayMACs.
	portMAC = net.HardwareAddr{0x0e, 0x5c, 0, 0, 0, 1}
	// gatewayMACs is the range of gateways and floating IPs: 0e:5a and 0e:5b.
	gatewayMACs = openflow.MACRange{First: net.HardwareAddr{0x0e, 0x5a, 0, 0, 0, 0}, Mask: net.HardwareAddr{0xff, 0xfe, 0, 0, 0, 0}}
)

// errPortPending means that the port for a new network does not exist yet.
var errPortPending = errors.New("port " + PortName + " is being created")

func ignorePending(err error) error {
	if errors.Is(err, errPortPending) {
		return nil
	}
	return err
}

// portConfig describes the port of a routed network.
type portConfig struct {
	network string
	bridge  string
	vlan    int // 0 if the network is untagged
	mtu     int // in bytes
}

// noPort stands for a host without a routed network.
var noPort portConfig

// parsePortConfig returns noPort if the interface is nil or belongs to another installation.
func parsePortConfig(i *vswitchdb.Interface, owner string) portConfig {
	if i == nil || i.ExternalIDs[keyOwner] != owner {
		return noPort
	}
	vlan, _ := strconv.Atoi(i.ExternalIDs[keyVLAN]) // a port with a wrong VLAN is replaced
	return portConfig{network: i.ExternalIDs[keyNetwork], bridge: i.ExternalIDs[keyBridge], vlan: vlan, mtu: i.RequestedMTU}
}

// IsPortOf reports whether an interface is the port of a routed network.
func IsPortOf(i vswitchdb.Interface, network string) bool {
	return i.ExternalIDs[keyNetwork] == network
}

// ensurePort takes the next step toward a working port. present is nil if Open vSwitch has no port with the name.
// It returns errPortPending while more steps follow.
func (s *Service) ensurePort(ctx context.Context, wanted portConfig, present *vswitchdb.Interface) error {
	if err := s.ensureFilter(); err != nil {
		return err
	}

	if present == nil {
		return cmp.Or(s.addPort(ctx, wanted), errPortPending)
	}
	if present.OFPort == 0 { // ovs-vswitchd has not opened the port yet
		return errPortPending
	}

	link, err := findPort()
	if err != nil {
		return err
	}

	// Remove a port that is broken or is for another network, bridge or VLAN. The next check adds a new one.
	config := parsePortConfig(present, s.opts.Owner)
	isReusable := config.network == wanted.network && config.bridge == wanted.bridge && config.vlan == wanted.vlan
	if link == nil || !isReusable {
		if err := s.removePort(ctx, present); err != nil {
			return err
		}
		if present.Error != "" {
			return fmt.Errorf("port %s: Open vSwitch: %s", PortName, present.Error)
		}
		return errPortPending
	}

	if err := configureLink(link, wanted.bridge); err != nil {
		return fmt.Errorf("port %s: %w", PortName, err)
	}
	return nil
}

// ensureMTU is separate from ensurePort, because a port with the old MTU still passes packets and keeps its routes.
func (s *Service) ensureMTU(ctx context.Context, wanted portConfig, present vswitchdb.Interface) error {
	if present.RequestedMTU == wanted.mtu {
		return nil
	}
	return s.ovs.SetInterfaceMTU(ctx, present, wanted.mtu)
}

func (s *Service) addPort(ctx context.Context, config portConfig) error {
	err := s.ovs.AddInterface(ctx, config.bridge, vswitchdb.NewInterface{
		Name: PortName,
		Type: "internal",
		MAC:  portMAC.String(),
		MTU:  config.mtu,
		VLAN: &config.vlan,
		ExternalIDs: map[string]string{
			keyOwner: s.opts.Owner, keyNetwork: config.network, keyBridge: config.bridge, keyVLAN: strconv.Itoa(config.vlan),
		},
	})
	if err != nil {
		return fmt.Errorf("adding port %s to bridge %s: %w", PortName, config.bridge, err)
	}
	s.opts.Log.InfoContext(ctx, "added port", "port", PortName, "network", config.network, "bridge", config.bridge)
	return nil
}

// findPort returns nil if the kernel has no such interface.
func findPort() (netlink.Link, error) {
	link, err := netlink.LinkByName(PortName)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil, nil
	}
	return link, err
}

// setPortDown stops all traffic of the port, if it exists. The kernel then deletes its routes and neighbors.
func setPortDown() error {
	link, err := findPort()
	if err != nil || link == nil {
		return err
	}
	return netlink.LinkSetDown(link)
}

// configureLink sets the port up with the addresses of the next hop. It changes nothing while the port has them.
func configureLink(link netlink.Link, bridge string) error {
	wanted := []netlink.Addr{
		{IPNet: netdev.ToIPNet(netip.PrefixFrom(model.RoutedNextHop(netip.IPv4Unspecified()), 32)), Scope: unix.RT_SCOPE_LINK},
		{IPNet: netdev.ToIPNet(netip.PrefixFrom(model.RoutedNextHop(netip.IPv6Unspecified()), 64)), Flags: unix.IFA_F_NODAD},
	}
	present, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // The steps below can be repeated.
		return err
	}
	hasAddresses := slices.ContainsFunc(present, wanted[0].Equal) && slices.ContainsFunc(present, wanted[1].Equal)
	hasMAC := slices.Equal(link.Attrs().HardwareAddr, portMAC) // udev may have replaced it
	if hasAddresses && hasMAC && link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}

	err = netdev.WriteSysctls(
		// The host must answer the ARP requests of gateways that are not on its link, and may be active elsewhere.
		// The higher of the interface's and the host's value applies, so these also override a stricter host.
		netdev.Sysctl{Path: "net/ipv4/conf/" + PortName + "/arp_ignore", Value: "3"},
		netdev.Sysctl{Path: "net/ipv4/conf/" + PortName + "/rp_filter", Value: "2"},
		// The filter does not cover the bridge's own interface, so that interface must not answer for the next hop.
		netdev.Sysctl{Path: "net/ipv4/conf/" + bridge + "/arp_ignore", Value: "1"},
		netdev.Sysctl{Path: "net/ipv6/conf/" + PortName + "/accept_ra", Value: netdev.IgnoreRA},
		netdev.Sysctl{Path: "net/ipv6/conf/" + PortName + "/addr_gen_mode", Value: "1"}, // no automatic link-local address
		netdev.Sysctl{Path: "net/ipv6/conf/" + PortName + "/disable_ipv6", Value: "0"},
	)
	if err != nil {
		return err
	}

	if isUserspace := link.Type() == "tuntap"; isUserspace {
		if err := netdev.DisableChecksumOffload(PortName); err != nil {
			return err
		}
	}
	if !hasMAC {
		if err := netlink.LinkSetHardwareAddr(link, portMAC); err != nil {
			return fmt.Errorf("setting the MAC address: %w", err)
		}
	}

	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("setting the link up: %w", err)
	}
	for _, addr := range wanted {
		if err := netlink.AddrReplace(link, &addr); err != nil {
			return fmt.Errorf("adding address %s: %w", addr.IP, err)
		}
	}
	return nil
}

// ensureFlow sends all frames of gateways and floating IPs to the host. Without the flow, a distributed floating IP
// could not answer its own VPC: OVN sends that reply to the gateway's MAC, which may be on another host.
// ovs-vswitchd loses the flow when it restarts.
func (s *Service) ensureFlow(ctx context.Context, config portConfig) error {
	socket, isLocal := vswitchdb.FindManagementSocket(s.opts.OVS, config.bridge)
	if !isLocal {
		return fmt.Errorf("cannot add a flow to bridge %s, because %s is not a Unix socket", config.bridge, s.opts.OVS)
	}

	// Adding the flow again would make ovs-vswitchd revalidate its whole cache.
	exists := false
	err := openflow.DumpFlows(ctx, socket, openflow.AnyMetadata, func(f openflow.Flow) { exists = exists || f.Cookie == flowCookie })
	if err != nil || exists {
		return err
	}
	return openflow.AddRedirect(ctx, socket, openflow.Redirect{Cookie: flowCookie, VLAN: config.vlan, From: gatewayMACs, To: portMAC})
}

// removePort removes this installation's port with its routes, its filter and its flow. The port goes last, so
// that the next check repeats an interrupted removal.
func (s *Service) removePort(ctx context.Context, present *vswitchdb.Interface) error {
	if present == nil && s.isFilterLoaded { // the port could not be added, or someone has deleted it
		return s.deleteFilter()
	}
	config := parsePortConfig(present, s.opts.Owner)
	if config == noPort {
		return nil
	}

	if err := s.deleteFilter(); err != nil {
		return err
	}
	if socket, isLocal := vswitchdb.FindManagementSocket(s.opts.OVS, config.bridge); isLocal {
		// Without the socket, ovs-vswitchd does not run the bridge, and so has no flow.
		err := openflow.DeleteFlows(ctx, socket, flowCookie)
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ECONNREFUSED) {
			return err
		}
	}

	if err := s.ovs.RemoveInterface(ctx, *present, map[string]string{keyOwner: s.opts.Owner}, config.bridge, nil); err != nil {
		return fmt.Errorf("removing port %s: %w", PortName, err)
	}
	s.opts.Log.InfoContext(ctx, "removed port", "port", PortName, "network", config.network)
	return nil
}
