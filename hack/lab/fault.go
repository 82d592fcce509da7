package lab

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// CutTunnels makes the hypervisor's packets to the other hypervisors disappear. It still reaches the
// databases, as a host with a separate management network does.
func (h *Hypervisor) CutTunnels(ctx context.Context) error { return h.changeDeadRoutes(ctx, "add") }

// RestoreTunnels reverses CutTunnels.
func (h *Hypervisor) RestoreTunnels(ctx context.Context) error { return h.changeDeadRoutes(ctx, "del") }

// changeDeadRoutes uses a next hop that does not exist, because the userspace datapath ignores blackhole routes.
func (h *Hypervisor) changeDeadRoutes(ctx context.Context, verb string) error {
	nowhere := underlayAddr(len(h.lab.Hypervisors) + 1).Addr()
	var errs []error
	for _, other := range h.lab.Hypervisors {
		if other != h {
			_, err := h.Run(ctx, "ip", "route", verb, other.underlay.Addr().String(), "via", nowhere.String())
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// CutDatabase makes the packets of the databases to the hypervisor disappear. Its tunnels keep working.
func (h *Hypervisor) CutDatabase() error { return h.lab.central.netlink.RouteAdd(h.buildBlackhole()) }

// RestoreDatabase reverses CutDatabase.
func (h *Hypervisor) RestoreDatabase() error {
	return h.lab.central.netlink.RouteDel(h.buildBlackhole())
}

func (h *Hypervisor) buildBlackhole() *netlink.Route {
	return &netlink.Route{Dst: netlink.NewIPNet(h.underlay.Addr().AsSlice()), Type: unix.RTN_BLACKHOLE}
}

// SeparateManagement gives the hypervisor a link of its own to the databases. Without one, it loses them with its
// ovs-vswitchd, because the userspace datapath has the host's address on a bridge.
func (h *Hypervisor) SeparateManagement(ctx context.Context) error {
	link := "mgmt-" + h.Name
	if err := h.ns.addVeth(ctx, link, h.lab.central, link, nil, underlayMTU); err != nil {
		return err
	}
	addRoute := func(from *namespace, to netip.Prefix) error {
		device, err := from.netlink.LinkByName(link)
		if err != nil {
			return err
		}
		destination := netlink.NewIPNet(to.Addr().AsSlice())
		return from.netlink.RouteAdd(&netlink.Route{LinkIndex: device.Attrs().Index, Dst: destination, Scope: netlink.SCOPE_LINK})
	}
	return errors.Join(addRoute(h.ns, underlayAddr(0)), addRoute(h.lab.central, h.underlay))
}

// LimitConnections sets the size of the hypervisor's connection tracking table. On the kernel datapath,
// the size applies to each network namespace of the machine.
func (h *Hypervisor) LimitConnections(ctx context.Context, entries int) error {
	if h.lab.options.KernelDatapath {
		return os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_max", []byte(strconv.Itoa(entries)), 0)
	}
	_, err := h.Appctl(ctx, "dpctl/ct-set-maxconns", strconv.Itoa(entries))
	return err
}
