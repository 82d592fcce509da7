package uplink

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// network is an external network whose uplink a chassis may check.
type network struct{ sbdb.ExternalNetwork }

// isCheckedOn reports whether a chassis that maps the network to a bridge, or to noBridge, checks it.
// With distributed floating IPs, all hypervisors do, because a guest with such an address can move to any of them.
func (n network) isCheckedOn(chassis, bridge string) bool {
	if slices.Contains(n.Chassis, chassis) {
		return true
	}
	concernsAllChassis := n.IsDistributed || len(n.Chassis) == 0
	return bridge != noBridge && concernsAllChassis
}

func (n network) paceOn(chassis string) pace {
	if slices.Contains(n.Chassis, chassis) {
		return gatewayPace
	}
	return hypervisorPace
}

// parseNetworks returns the external networks of all installations by name.
func parseNetworks(ports []sbdb.Localnet, gateways []sbdb.GatewayPort) map[string]network {
	networks := map[string]network{}
	for _, port := range ports {
		if n, ok := port.ParseNetwork(); ok {
			n.Routers = append(n.Routers, listLinkLocals(n.Routers, gateways)...)
			networks[n.Name] = network{n}
		}
	}
	return networks
}

// listLinkLocals returns the IPv6 link-local addresses of the upstream routers that are OVN routers.
//
// An OVN router answers ARP only for senders in its own subnet, so it ignores probes from 0.0.0.0 (ovn-northd(8), "IP Input").
// But each of its ports has a link-local address, even without an IPv6 subnet, and answers neighbor solicitations for it.
// A router with the same address on another VLAN does no harm, because the probes do not reach it.
func listLinkLocals(routers []netip.Addr, gateways []sbdb.GatewayPort) (linkLocals []netip.Addr) {
	isUpstream := func(addr netip.Addr) bool { return slices.Contains(routers, addr) }
	for _, port := range gateways {
		if slices.ContainsFunc(port.Addresses, isUpstream) {
			linkLocals = append(linkLocals, translate.LinkLocal(port.MAC))
		}
	}
	return linkLocals
}

// networkWatch follows the external networks in the southbound database. It keeps the last list
// while the database is unreachable.
type networkWatch struct {
	*sbdb.Watcher

	mu        sync.Mutex
	networks  map[string]network
	isCurrent bool
	sb        sbdb.Southbound // the connection of the monitor; valid while isCurrent
}

func newNetworkWatch(options nbdb.Options, recoverer *panics.Recoverer, log *slog.Logger) *networkWatch {
	w := &networkWatch{}
	monitor := func(ctx context.Context, sb sbdb.Southbound) error {
		return recoverer.Run(log, panics.Uplinks, func() error { return w.monitor(ctx, sb) })
	}
	w.Watcher = sbdb.NewWatcher(options, monitor, func(ctx context.Context, err error) {
		log.WarnContext(ctx, "cannot watch external networks, retrying", "error", err)
	})
	return w
}

// monitor updates the list until the connection breaks or ctx is canceled.
func (w *networkWatch) monitor(ctx context.Context, sb sbdb.Southbound) error {
	err := sb.WatchExternalPorts(ctx, func(ports []sbdb.Localnet, gateways []sbdb.GatewayPort) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.networks = parseNetworks(ports, gateways)
		w.isCurrent = true
		w.sb = sb
	})

	w.mu.Lock()
	defer w.mu.Unlock()
	w.isCurrent = false
	return err
}

// list returns the last known networks by name, which must not be modified, and whether the
// database is being monitored. The map is nil until the database has been read once.
func (w *networkWatch) list() (networks map[string]network, isCurrent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.networks, w.isCurrent
}

// southbound returns the connection of the monitor, or an error while there is none.
func (w *networkWatch) southbound() (sbdb.Southbound, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isCurrent {
		return sbdb.Southbound{}, errors.New("not connected to the southbound database")
	}
	return w.sb, nil
}
