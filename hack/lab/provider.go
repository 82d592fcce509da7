package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/vishvananda/netlink"
)

const (
	providerBridge = "br-ex"
	providerPort   = "ext0"
)

// startProvider creates the provider network and maps it on all hypervisors. Its physical switch is
// an Open vSwitch without ovn-controller, so that VLANs need no kernel support.
func (l *Lab) startProvider(ctx context.Context) error {
	l.provider = l.newHypervisor(len(l.Hypervisors) + 1)
	l.provider.Name = "provider"
	if err := l.provider.connectToUnderlay(ctx); err != nil {
		return err
	}
	if err := l.provider.Start(ctx, "ovsdb", "vswitchd"); err != nil {
		return err
	}
	if _, err := l.provider.Vsctl(ctx, "add-br", "br-int", "--", "set", "Bridge", "br-int", "datapath_type="+l.datapathType()); err != nil {
		return err
	}
	return l.forEachHypervisor(func(h *Hypervisor) error {
		if err := h.ns.addVeth(ctx, providerPort, l.provider.ns, h.Name, nil, underlayMTU); err != nil {
			return err
		}
		if _, err := l.provider.Vsctl(ctx, "add-port", "br-int", h.Name); err != nil {
			return err
		}
		_, err := h.Vsctl(ctx, "add-br", providerBridge, "--", "set", "Bridge", providerBridge, "datapath_type="+l.datapathType(),
			"--", "add-port", providerBridge, providerPort,
			"--", "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings="+l.options.PhysicalNetwork+":"+providerBridge)
		return err
	})
}

func (l *Lab) datapathType() string {
	if l.options.KernelDatapath {
		return "system"
	}
	return "netdev"
}

// PlugExternal creates a host on a VLAN of the provider network; 0 means untagged. The default MTU
// is 1500. The host has no logical port, so do not call WaitInstalled.
func (l *Lab) PlugExternal(ctx context.Context, vlan int, spec GuestSpec) (*Guest, error) {
	if l.provider == nil {
		return nil, fmt.Errorf("plug external host %s: Options.PhysicalNetwork is not set", spec.Name)
	}
	spec.MTU = cmp.Or(spec.MTU, underlayMTU)
	g, err := l.provider.Plug(ctx, spec)
	if err != nil {
		return nil, err
	}
	if _, err := l.provider.Vsctl(ctx, "set", "Port", g.port, "tag="+strconv.Itoa(vlan)); err != nil {
		return nil, errors.Join(err, g.Unplug(context.WithoutCancel(ctx)))
	}
	return g, nil
}

// Disconnect simulates a chassis failure by cutting its underlay and provider links, and its session
// with the upstream router. Lab.WaitHV cannot succeed until Reconnect is called.
func (h *Hypervisor) Disconnect() error {
	return errors.Join(h.setLinks((*netlink.Handle).LinkSetDown), h.DropSession())
}

// Reconnect reverses Disconnect.
func (h *Hypervisor) Reconnect() error {
	return errors.Join(h.setLinks((*netlink.Handle).LinkSetUp), h.RestoreSession())
}

func (h *Hypervisor) setLinks(set func(*netlink.Handle, netlink.Link) error) error {
	peers, name := []*namespace{h.lab.central}, h.Name
	if h.lab.central == nil { // from OpenLocal: one interface carries both networks
		peers, name = []*namespace{h.ns}, h.port
	}
	if h.lab.provider != nil {
		peers = append(peers, h.lab.provider.ns)
	}
	for _, ns := range peers {
		link, err := ns.netlink.LinkByName(name)
		if err == nil {
			err = set(ns.netlink, link)
		}
		if err != nil {
			return fmt.Errorf("set link state of %s: %w", h.Name, err)
		}
	}
	return nil
}
