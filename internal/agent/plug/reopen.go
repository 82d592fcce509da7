package plug

import (
	"cmp"
	"context"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The userspace datapath does not notice that a device was deleted. It keeps its socket on the old device, so a new
// device with the same name passes no packets. This file makes ovs-vswitchd open the interface again.

// typeClosed is an interface type that Open vSwitch does not know. ovs-vswitchd closes an interface
// that gets this type, and confirms that with a negative ofport.
const typeClosed = "ovn-vpc-closed"

// ensureDevice creates or repairs the device of a plug, and has ovs-vswitchd use that device.
func (t *task) ensureDevice(ctx context.Context, iface managedInterface, old *plugConfig, releaseSlot func()) error {
	isClosed := iface.Type == typeClosed // the interface is new, or an earlier attempt was interrupted
	mayBeStale := t.kernel.userspace && iface.OFPort > 0

	// The agent creates a veth pair or a tap, which ovs-vswitchd then opens.
	if t.want.Plug.Type != model.PlugInternal {
		if err := t.configureInterface(ctx, iface.Name, old); err != nil {
			return err
		}
		if isClosed || mayBeStale {
			return t.reopenInterface(ctx, iface, "", releaseSlot)
		}
		return nil
	}

	// ovs-vswitchd creates the device of an internal port when it opens the port.
	link, err := findLink(&netlink.Handle{}, iface.Name)
	if err != nil {
		return err
	}
	isLost := mayBeStale && link == nil
	if isClosed || isLost {
		if err := t.reopenInterface(ctx, iface, "internal", releaseSlot); err != nil {
			return err
		}
	}
	return t.configureInterface(ctx, iface.Name, old)
}

// reopenInterface makes ovs-vswitchd close an interface, and then gives the interface the type ovsType again.
// The row stays, because it is the only record of the plug if the agent crashes.
func (t *task) reopenInterface(ctx context.Context, iface managedInterface, ovsType string, releaseSlot func()) error {
	if iface.Type != typeClosed {
		if err := t.setType(ctx, iface, iface.Type, typeClosed); err != nil {
			return err
		}
	}

	releaseSlot() // while ovs-vswitchd is stopped, new plugs would take all workers and delay unplugs

	// Without this wait, a busy ovs-vswitchd could see both changes together, and keep the old socket.
	waitCtx, cancel := context.WithTimeout(ctx, vswitchdTimeout)
	defer cancel()
	err := pollUntil(waitCtx, func() (bool, error) {
		ofport, err := t.ovs.ReadOFPort(waitCtx, iface.UUID)
		return ofport < 0, err
	})
	if err != nil {
		// The deadline can interrupt a read, whose error would blame the database.
		return fmt.Errorf("waiting for ovs-vswitchd to close %s: %w", iface.Name, cmp.Or(waitCtx.Err(), err))
	}

	return t.setType(ctx, iface, typeClosed, ovsType)
}

func (t *task) setType(ctx context.Context, iface managedInterface, old, ovsType string) error {
	ctx, cancel := context.WithTimeout(ctx, t.opts.Timeout)
	defer cancel()
	if err := t.ovs.ReplaceInterfaceType(ctx, iface.UUID, old, ovsType); err != nil {
		return fmt.Errorf("changing the type of interface %s: %w", iface.Name, err)
	}
	return nil
}
