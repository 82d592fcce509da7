package uplink

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// network is an external network, as described by its localnet port. A port that an earlier version
// of ovn-vpc wrote has neither routers nor chassis.
type network struct {
	name            string
	owner           string
	physicalNetwork string
	vlan            int // 0 if the network is untagged
	routers         []netip.Addr
	chassis         []string // the gateway chassis
	isDistributed   bool     // whether every hypervisor can carry floating IPs
}

// isCheckedOn reports whether a chassis that maps the network to a bridge, or to noBridge, checks it.
// With distributed floating IPs, all hypervisors do, because a guest with such an address can move to any of them.
func (n network) isCheckedOn(chassis, bridge string) bool {
	if slices.Contains(n.chassis, chassis) {
		return true
	}
	return bridge != noBridge && (n.isDistributed || len(n.chassis) == 0)
}

func (n network) paceOn(chassis string) pace {
	if slices.Contains(n.chassis, chassis) {
		return gatewayPace
	}
	return hypervisorPace
}

// parseNetworks returns the external networks of all installations by name.
func parseNetworks(ports []ovs.Localnet) map[string]network {
	networks := map[string]network{}
	for _, port := range ports {
		id, ok := model.ParseID(port.ExternalIDs[translate.KeyResource])
		if !ok || id.Kind != model.KindExternalNetwork {
			continue
		}
		n := network{
			name:            id.Name,
			owner:           port.ExternalIDs[translate.KeyOwner],
			physicalNetwork: port.PhysicalNetwork,
			isDistributed:   port.ExternalIDs[translate.KeyDistributed] == "true",
			vlan:            port.VLAN,
			chassis:         strings.FieldsFunc(port.ExternalIDs[translate.KeyChassis], func(r rune) bool { return r == ',' }),
		}
		for text := range strings.SplitSeq(port.ExternalIDs[translate.KeyRouters], ",") {
			if router, err := netip.ParseAddr(text); err == nil {
				n.routers = append(n.routers, router)
			}
		}
		networks[n.name] = n
	}
	return networks
}

// networkWatch follows the external networks in the southbound database. It keeps the last list
// while the database is unreachable.
type networkWatch struct {
	*ovs.Watcher

	mu        sync.Mutex
	networks  map[string]network
	isCurrent bool
}

func newNetworkWatch(options nbdb.Options, guard *panics.Guard, log *slog.Logger) *networkWatch {
	w := &networkWatch{}
	monitor := func(ctx context.Context, sb ovs.Southbound) error {
		return guard.Run(log, panics.Uplinks, func() error { return w.monitor(ctx, sb) })
	}
	w.Watcher = ovs.NewWatcher(options, monitor, func(ctx context.Context, err error) {
		log.WarnContext(ctx, "cannot watch external networks, retrying", "error", err)
	})
	return w
}

// monitor updates the list until the connection breaks or ctx is canceled.
func (w *networkWatch) monitor(ctx context.Context, sb ovs.Southbound) error {
	err := sb.WatchLocalnets(ctx, func(ports []ovs.Localnet) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.networks = parseNetworks(ports)
		w.isCurrent = true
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
