package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Lease is the configuration that a guest obtained by DHCP. It is stored as JSON in the interface's
// external_ids. The guest keeps an expired lease until a renewal succeeds, which is safe because
// OVN never offers the address to another port.
type Lease struct {
	Addresses  []netip.Prefix `json:"addresses"`
	Routes     []route        `json:"routes,omitempty"` // IPv4 only; IPv6 routes come from router advertisements
	MTU        int            `json:"mtu,omitempty"`    // in bytes
	DNS        []netip.Addr   `json:"dns,omitempty"`
	Servers    []string       `json:"servers"` // DHCPv4 server address, DHCPv6 server DUID, or "slaac"
	ObtainedAt time.Time      `json:"obtainedAt"`
	Seconds    int64          `json:"seconds"` // shortest lifetime of the addresses; see IsInfinite
	RenewAt    time.Time      `json:"renewAt"`
}

// infiniteLease is the lease time that means no expiry (RFC 2131, section 3.3).
const infiniteLease = math.MaxUint32

// IsInfinite reports whether the lease never expires.
func (l *Lease) IsInfinite() bool { return l.Seconds == infiniteLease }

// parseLease decodes a stored lease. It returns nil if text is empty or invalid.
func parseLease(text string) *Lease {
	return decodeAnnotation[*Lease](text)
}

// linkSettings returns the settings in the lease. They are empty if l is nil.
func (l *Lease) linkSettings() linkSettings {
	if l == nil {
		return linkSettings{}
	}
	return linkSettings{l.MTU, l.Addresses, l.Routes}
}

// applyLease configures the guest's interface from lease, and removes addresses and routes that
// appear only in old.
func (k kernel) applyLease(cfg plugConfig, lease, old *Lease) error {
	ns, err := openNetns(cfg.netnsPath(k.netnsDir), k.aliasFor(cfg))
	if err != nil {
		return err
	}
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("inspecting network namespace of %s: %w", cfg.Attachment, err)
	}
	defer h.Close()
	return configureLink(h, guestIfname, cfg.MAC, lease.linkSettings(), old.linkSettings())
}

// timeUntilRenewal returns the time until the port's lease must be renewed. The result is zero or
// negative if renewal is due, and the maximum duration if there is nothing to renew.
func (t *task) timeUntilRenewal() time.Duration {
	if t.want == nil || t.want.Plug.Configure != model.PlugDHCP || len(t.have) == 0 || t.have[0].state() != statePlugged {
		return math.MaxInt64
	}
	lease := parseLease(t.have[0].ExternalIDs[keyLease])
	if lease == nil {
		return 0
	}
	return lease.RenewAt.Sub(t.opts.Now())
}

// configureByDHCP obtains and applies a lease if the plug uses DHCP, and adds the lease to ids for
// the caller to store. It releases the worker slot, so that an unresponsive server does not delay
// other ports.
func (t *task) configureByDHCP(ctx context.Context, iface managedInterface, ids map[string]string, releaseSlot func()) error {
	if t.want.Plug.Configure != model.PlugDHCP {
		return nil
	}
	releaseSlot()
	lease, err := t.kernel.requestLease(ctx, t.want.plugConfig)
	if err != nil {
		return err
	}
	old := parseLease(iface.ExternalIDs[keyLease])
	lease.ObtainedAt = t.opts.Now().UTC().Truncate(time.Second)
	renewAfter := time.Duration(lease.Seconds) * time.Second / 2
	if old != nil && !iface.matchesSpec(t.want) {
		// The spec has just changed, so ovn-controller may still have replied with the old options.
		// Renew early.
		renewAfter = min(renewAfter, resyncInterval)
	}
	lease.RenewAt = lease.ObtainedAt.Add(renewAfter)
	if err := t.kernel.applyLease(t.want.plugConfig, lease, old); err != nil {
		return err
	}
	text, err := json.Marshal(lease)
	if err != nil {
		return fmt.Errorf("encoding the lease of %s: %w", t.want.Attachment, err)
	}
	ids[keyLease] = string(text)
	return nil
}

// renewLease obtains and stores a new lease. On failure the guest keeps its configuration.
func (t *task) renewLease(ctx context.Context, iface managedInterface, releaseSlot func()) error {
	ids := map[string]string{keyError: ""}
	if err := t.configureByDHCP(ctx, iface, ids, releaseSlot); err != nil {
		return err
	}
	return t.setExternalIDs(ctx, iface, ids)
}
