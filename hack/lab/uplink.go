package lab

import (
	"context"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"
)

// In a container, these patch ports connect the provider bridge to the provider network. See
// docker/hypervisor.sh.
const (
	providerPatch     = "to-phy"
	providerPatchPeer = "to-ex"
)

// UnplugUplink takes the carrier from the hypervisor's link to the provider network. Its tunnels
// keep working. A hypervisor from OpenLocal has no such link.
func (h *Hypervisor) UnplugUplink() error { return h.setUplinkPeer((*netlink.Handle).LinkSetDown) }

// CutUplink simulates a failure behind the physical switch: the link to the provider network keeps
// its carrier, but passes no packets.
func (h *Hypervisor) CutUplink(ctx context.Context) error {
	if h.lab.provider == nil {
		_, err := h.Vsctl(ctx, "set", "Interface", providerPatch, "options:peer=nowhere")
		return err
	}
	_, err := h.lab.provider.Vsctl(ctx, "--if-exists", "del-port", h.Name)
	return err
}

// RestoreUplink reverses UnplugUplink and CutUplink. It is idempotent.
func (h *Hypervisor) RestoreUplink(ctx context.Context) error {
	if h.lab.provider == nil {
		_, err := h.Vsctl(ctx, "set", "Interface", providerPatch, "options:peer="+providerPatchPeer)
		return err
	}
	if _, err := h.lab.provider.Vsctl(ctx, "--may-exist", "add-port", "br-int", h.Name); err != nil {
		return err
	}
	return h.setUplinkPeer((*netlink.Handle).LinkSetUp)
}

// CaptureUplink is like Guest.Capture, for the hypervisor's link to the provider network.
func (h *Hypervisor) CaptureUplink(keep func(Frame) bool) (*Capture, error) {
	return h.ns.startCapture(providerPort, keep)
}

// setUplinkPeer changes the switch's end of the hypervisor's link to the provider network.
func (h *Hypervisor) setUplinkPeer(set func(*netlink.Handle, netlink.Link) error) error {
	if h.lab.provider == nil {
		return fmt.Errorf("%s has no interface of its own on the provider network", h.Name)
	}
	handle := h.lab.provider.ns.netlink
	link, err := handle.LinkByName(h.Name)
	if err == nil {
		err = set(handle, link)
	}
	if err != nil {
		return fmt.Errorf("set state of the uplink of %s: %w", h.Name, err)
	}
	return nil
}

// ThrottleUplink limits both directions of the link to the provider network to 500 kbit/s, each with a
// tail-drop queue of 10 packets. The returned function lifts the limit.
func (h *Hypervisor) ThrottleUplink(ctx context.Context) (restore func(context.Context) error, err error) {
	if h.lab.provider == nil {
		return nil, fmt.Errorf("%s has no interface of its own on the provider network", h.Name)
	}
	changeBothEnds := func(ctx context.Context, operation, qdisc string) error {
		for host, link := range map[*Hypervisor]string{h: providerPort, h.lab.provider: h.Name} {
			args := append([]string{"qdisc", operation, "dev", link}, strings.Fields(qdisc)...)
			if _, err := host.Run(ctx, "tc", args...); err != nil {
				return err
			}
		}
		return nil
	}
	if err := changeBothEnds(ctx, "add", "root handle 1: tbf rate 500kbit burst 4k latency 50ms"); err != nil {
		return nil, err
	}
	if err := changeBothEnds(ctx, "add", "parent 1: pfifo limit 10"); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error { return changeBothEnds(ctx, "replace", "root noqueue") }, nil
}
