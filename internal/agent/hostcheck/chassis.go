package hostcheck

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/ovnversion"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// This file has the checks "chassis" and "monitor-all" of Run, and reads the southbound database for all checks.

const readControllerLog = "read /var/log/ovn/ovn-controller.log"

// southbound holds the part of the southbound database that concerns this host.
type southbound struct {
	chassis  *sbdb.Chassis                 // nil if it is not registered
	requests []sbdb.Request                // the ports that ask to be on this chassis
	macs     map[string][]net.HardwareAddr // of the guests' logical ports that exist
	dnsVPCs  []string                      // the VPCs whose resolver must run on this host
	networks []sbdb.ExternalNetwork

	allChassis []sbdb.Chassis
}

func (h *host) readSouthbound(ctx context.Context) (*southbound, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	client, err := nbdb.Dial(ctx, nbdb.Options{
		Remotes: h.remotes, Database: nbdb.Southbound, AnyMember: true,
		PrivateKey: h.tls.PrivateKey, Certificate: h.tls.Certificate, CACert: h.tls.CACert,
	})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	db := sbdb.Southbound{Client: client}

	var ports []string
	for _, guest := range h.listGuests() {
		ports = append(ports, logicalPort(guest))
	}

	state := &southbound{}
	if state.macs, err = db.ReadMACs(ctx, ports); err != nil {
		return nil, err
	}
	if state.dnsVPCs, err = db.ReadResolverVPCs(ctx, h.chassis, h.opts.Owner); err != nil {
		return nil, err
	}
	if state.networks, err = db.ReadExternalNetworks(ctx); err != nil {
		return nil, err
	}

	all, err := db.ReadChassis(ctx)
	if err != nil {
		return nil, err
	}
	state.allChassis = all
	if i := slices.IndexFunc(all, func(c sbdb.Chassis) bool { return c.Name == h.chassis }); i >= 0 {
		state.chassis = &all[i]
	}

	// Only the first result of the watch is needed. checkChassis reports a missing chassis.
	requests, err := db.WatchRequests(ctx, h.chassis, func() {})
	if errors.Is(err, sbdb.ErrNoChassis) {
		return state, nil
	}
	if err != nil {
		return nil, err
	}
	defer requests.Close()
	state.requests, err = requests.List()
	return state, err
}

// checkChassis checks that ovn-controller is configured, is connected, and has registered this host.
func (h *host) checkChassis(c *check.Result) {
	if h.chassis == "" {
		c.AddFinding("run "+setCommand("system-id", "NAME"), "external_ids:system-id is not set")
	}
	for _, required := range []struct{ key, value string }{
		{"ovn-remote", "ssl:ADDRESS:6642"}, {"ovn-encap-type", "vxlan"}, {"ovn-encap-ip", "ADDRESS"},
	} {
		if h.setting(required.key) == "" {
			c.AddFinding("run "+setCommand(required.key, required.value), "external_ids:%s is not set", required.key)
		}
	}
	if len(c.Findings) > 0 {
		return
	}

	switch {
	case h.controllerErr != nil:
		c.AddFinding("start or restart ovn-controller; set $OVN_RUNDIR if its socket is elsewhere",
			"ovn-controller does not answer: %s", h.controllerErr)
	case !h.controller.isConnected:
		c.AddFinding("check ovn-remote, the TLS files and the firewall, and "+readControllerLog,
			"ovn-controller is not connected to %s", h.setting("ovn-remote"))
	}

	switch {
	case h.southboundErr != nil:
		c.AddFinding("start the database, or correct ovn-remote, the TLS files or the firewall",
			"cannot read the southbound database: %s", h.southboundErr)
	case h.southbound.chassis == nil:
		// Without ovn-controller's command line, the other chassis could be this very host under the name of the option -n.
		fix := readControllerLog
		if h.isChassisCertain {
			fix += "; if another chassis has the same ovn-encap-ip, remove that chassis with ovn-sbctl --no-leader-only chassis-del"
		}
		c.AddFinding(fix, "chassis %q is not registered in the southbound database", h.chassis)
	default:
		c.Summary = h.chassis + " is registered"
		h.compareEncaps(c)
	}

	if h.controller != nil {
		h.warnAboutFlowCache(c)
	}
}

// warnAboutFlowCache reports a logical flow cache that is on, which is the default, although this ovn-controller needs it off.
func (h *host) warnAboutFlowCache(c *check.Result) {
	const key = "ovn-enable-lflow-cache"
	if h.controller.version.Has(ovnversion.RecomputesForever) && !strings.EqualFold(h.setting(key), "false") {
		c.AddWarning("run "+setCommand(key, "false"),
			"ovn-controller %s runs with the logical flow cache, so it can start to recompute its flows for ever", h.controller.version)
	}
}

// compareEncaps reports a Chassis row that ovn-controller cannot update, or that another host writes.
func (h *host) compareEncaps(c *check.Result) {
	var configured, registered []string
	for _, kind := range h.listSetting("ovn-encap-type") {
		for _, ip := range h.listSetting("ovn-encap-ip") {
			configured = append(configured, kind+" "+ip)
		}
	}
	for _, encap := range h.southbound.chassis.Encaps {
		registered = append(registered, encap.Type+" "+encap.IP)
	}

	slices.Sort(configured)
	slices.Sort(registered)
	if !slices.Equal(configured, registered) {
		c.AddFinding("give each host its own system-id, and "+readControllerLog,
			"chassis %q is registered with %s, but this host has %s", h.chassis, strings.Join(registered, ", "), strings.Join(configured, ", "))
	}
}

func (h *host) checkMonitorAll(c *check.Result) {
	if !strings.EqualFold(h.setting("ovn-monitor-all"), "true") {
		c.AddFinding("run "+setCommand("ovn-monitor-all", "true"),
			"ovn-monitor-all is not true, so denied packets can reach a new guest for a moment")
		return
	}
	c.Summary = "ovn-monitor-all is true"
}
