package uplink

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A probe port is an internal port that the Checker adds to the mapped bridge of an external network, in the
// network's VLAN. It has no IP address. The prober sends its requests to the upstream routers from there.

// The external_ids of a probe port's interface.
const (
	keyProbeOwner   = nbdb.KeyPrefix + "probe-owner"   // the installation
	keyProbeNetwork = nbdb.KeyPrefix + "probe-network" // the external network, for people to read
)

// errPortPending means that ovs-vswitchd has not created a new probe port yet.
var errPortPending = errors.New("the probe port is being created")

// nameProbePort returns the name of the internal port from which a network is probed. A network gets
// a new port if its bridge or VLAN changes. The name also depends on the chassis, because udev may
// derive the MAC address from it.
func nameProbePort(chassis, bridge string, n network) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %d", chassis, bridge, n.Owner, n.Name, n.VLAN))
	return fmt.Sprintf("probe-%x", hash[:4])
}

// ensureProbePort returns an uplink's probe port, ready for use. The first call creates the port
// and returns errPortPending.
//
// A packet socket on the NIC cannot replace the port, because the kernel datapath takes the answers
// before the socket sees them.
func (c *Checker) ensureProbePort(ctx context.Context, u *uplink, bridge *vswitchdb.Bridge) (*net.Interface, error) {
	index := slices.IndexFunc(bridge.Interfaces, func(i vswitchdb.Interface) bool { return i.Name == u.port && c.isProbePort(i) })
	if index < 0 {
		err := c.ovs.AddInterface(ctx, u.bridge, vswitchdb.NewInterface{
			Name:        u.port,
			Type:        "internal",
			VLAN:        new(u.network.VLAN),
			ExternalIDs: map[string]string{keyProbeOwner: c.opts.Owner, keyProbeNetwork: u.network.Name},
		})
		if err != nil {
			return nil, fmt.Errorf("adding probe port %s to bridge %s: %w", u.port, u.bridge, err)
		}
		return nil, errPortPending
	}

	switch port := bridge.Interfaces[index]; {
	case port.OFPort == 0:
		return nil, errPortPending
	case port.OFPort < 0:
		return nil, fmt.Errorf("probe port %s: Open vSwitch: %s", u.port, port.Error)
	}

	// Any external host can send to the port, and reverse path filtering admits broadcasts from 0.0.0.0.
	if err := netdev.DropIngress(u.port); err != nil {
		return nil, fmt.Errorf("probe port %s: %w", u.port, err)
	}
	link, err := netdev.SetUpIsolated(u.port)
	if err != nil {
		return nil, fmt.Errorf("probe port %s: %w", u.port, err)
	}
	return link, nil
}

func (c *Checker) isProbePort(i vswitchdb.Interface) bool {
	return i.ExternalIDs[keyProbeOwner] == c.opts.Owner
}

// removeUnusedPorts removes the probe ports that no uplink needs. It reads all of Open vSwitch, so it
// does that only if the needed ports have changed.
func (c *Checker) removeUnusedPorts(ctx context.Context) error {
	needed := map[string]bool{}
	for _, u := range c.uplinks {
		if len(u.network.Routers) > 0 {
			needed[u.port] = true
		}
	}
	if c.keptPorts != nil && maps.Equal(needed, c.keptPorts) {
		return nil
	}

	c.keptPorts = nil
	vswitch, err := c.ovs.ReadVSwitch(ctx)
	if err != nil {
		return err
	}
	for name, bridge := range vswitch.Bridges {
		for _, i := range bridge.Interfaces {
			if !c.isProbePort(i) || needed[i.Name] {
				continue
			}
			if err := c.ovs.RemoveInterface(ctx, i, map[string]string{keyProbeOwner: c.opts.Owner}, name, nil); err != nil {
				return fmt.Errorf("removing probe port %s: %w", i.Name, err)
			}
		}
	}

	c.keptPorts = needed
	return nil
}
