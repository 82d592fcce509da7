package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const fixSilentChassis = "run ovn-vpc doctor --host on that host, or remove a retired host with ovn-sbctl --no-leader-only chassis-del "

// checkChassis reports the chassis that are unresponsive, misconfigured or not registered.
func (d *doctor) checkChassis(_ context.Context, c *check.Result) {
	if d.chassis == nil {
		c.Skip(noSouthbound)
		// The northbound database still shows that some chassis is behind, but not which.
		if d.liveness.HypervisorsBehind {
			c.AddFinding("to find out which chassis, run ovn-vpc doctor with --sb",
				"a chassis is unresponsive: it has not applied the latest change (hv_cfg is %d, but nb_cfg is %d)",
				d.liveness.Global.HvCfg, d.liveness.Global.NbCfg)
		}
		return
	}

	alive := 0
	for _, chassis := range d.chassis {
		switch chassis.Liveness {
		case api.LivenessAlive, api.LivenessLagging:
			alive++
		case api.LivenessUnresponsive:
			c.AddFinding(fixSilentChassis+chassis.Name,
				"chassis %q is unresponsive: %s", chassis.Name, chassis.Reason)
		case api.LivenessUnknown:
			if d.liveness.Northd.State == health.NorthdResponsive {
				c.AddFinding(fixSilentChassis+chassis.Name,
					"chassis %q is registered, but no ovn-controller reports for it", chassis.Name)
			}
		}

		if !strings.EqualFold(chassis.Config["ovn-monitor-all"], "true") {
			c.AddFinding("on that host, run ovs-vsctl set Open_vSwitch . external_ids:ovn-monitor-all=true",
				"chassis %q does not have ovn-monitor-all=true, so denied packets can reach a new guest for a moment", chassis.Name)
		}
	}
	c.Summary = fmt.Sprintf("%d registered, %d alive", len(d.chassis), alive)

	d.checkEncapsulation(c)
	if d.specs != nil {
		d.checkRequestedChassis(c)
	}

	if d.liveness.Northd.State != health.NorthdResponsive && len(d.chassis) > 0 {
		c.Skip(fmt.Sprintf("%d registered; they cannot be tested until ovn-northd answers", len(d.chassis)))
	}
}

// checkEncapsulation requires a tunnel type that all chassis have.
func (d *doctor) checkEncapsulation(c *check.Result) {
	users := map[string][]string{} // by type
	for _, chassis := range d.chassis {
		for _, encap := range chassis.Encaps {
			users[encap.Type] = slices.Compact(append(users[encap.Type], chassis.Name))
		}
	}

	var groups []string
	for _, encap := range slices.Sorted(maps.Keys(users)) {
		if len(users[encap]) == len(d.chassis) {
			return
		}
		groups = append(groups, encap+" on "+diag.Abbreviate(users[encap]))
	}
	if len(groups) > 0 {
		c.AddFinding("set the same external_ids:ovn-encap-type on all hosts",
			"the chassis have no encapsulation in common: %s", strings.Join(groups, "; "))
	}
}

// checkRequestedChassis reports the chassis that specs name, but that are not registered.
func (d *doctor) checkRequestedChassis(c *check.Result) {
	names := map[string]bool{}
	hostnames := map[string]bool{}
	for _, chassis := range d.chassis {
		names[chassis.Name] = true
		hostnames[chassis.Hostname] = true
	}

	users := map[string][]string{}
	for name, ids := range d.specs.chassisUsers {
		for _, id := range ids {
			// An attachment's chassis becomes the option requested-chassis, and only that accepts a hostname.
			matchesHostname := id.Kind == model.KindAttachment && hostnames[name]
			if !names[name] && !matchesHostname {
				users[name] = append(users[name], id.String())
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(users)) {
		c.AddFinding("run ovn-vpc doctor --host on the host with that system-id, or correct the specs",
			"chassis %q is not registered, but is requested by %s", name, diag.Abbreviate(users[name]))
	}
}

// checkGatewayLoad reports the networks with too many gateways.
func (d *doctor) checkGatewayLoad(c *check.Result) {
	for _, problem := range d.specs.overloads {
		c.AddWarning(model.GatewayOverloadFix, "%s", problem)
	}
}

// checkBridgeMappings reports the chassis that may have to carry an external network, but have no bridge for it.
func (d *doctor) checkBridgeMappings(_ context.Context, c *check.Result) {
	if d.specs == nil {
		c.Skip(noResources)
		return
	}

	for _, r := range d.specs.networks {
		network := r.Spec.(*model.ExternalNetworkSpec)
		for _, chassis := range d.chassis {
			purpose := "can host the network's gateways"
			if !slices.Contains(network.Chassis, chassis.Name) {
				if !network.DistributedFloatingIPs {
					continue
				}
				purpose = "can host the network's distributed floating IPs"
			}

			if !health.HasBridgeMapping(chassis.Config, network.PhysicalNetwork) {
				c.AddFinding(model.BridgeMappingFix(network.PhysicalNetwork),
					"%s: chassis %q %s, but has no bridge mapping for %q", r.ID(), chassis.Name, purpose, network.PhysicalNetwork)
			}
		}
	}

	switch {
	case len(d.specs.networks) == 0:
		c.Summary = "no external network needs a bridge mapping"
	case d.chassis == nil:
		c.Skip(noSouthbound)
	case c.Status == api.CheckOK:
		c.Summary = "each registered chassis has the bridge mappings that it needs"
	}
}
