package doctor

import (
	"context"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// checkDatapaths reports the chassis that forward nothing, have a failed tunnel, cannot track many more connections,
// or have no meters.
func (d *doctor) checkDatapaths(_ context.Context, c *check.Result) {
	if d.engine.SB == nil {
		c.Skip(noSouthbound)
		return
	}
	if len(d.registered) == 0 {
		c.Summary = nothingToCheck
		return
	}
	if len(d.agents.Statuses) == 0 {
		c.Skip("no agent has answered, so the state of Open vSwitch and its tunnels is unknown")
		return
	}

	snapshot := &health.Snapshot{Liveness: d.liveness, Agents: d.agents}
	counts := map[api.ConditionType]map[model.PathState]int{}
	for _, conditionType := range api.ConditionTypes() {
		counts[conditionType] = map[model.PathState]int{}
	}

	isReported := map[string]bool{} // by reason, because both ends of a tunnel can have its fault
	for _, chassis := range d.chassis {
		for _, fault := range snapshot.ListFaults(chassis.Name) {
			report := c.AddFinding
			if fault.Type == api.ConditionConntrack { // guests can fill the table
				report = c.AddWarning
			}
			if !isReported[fault.Reason] {
				report(fault.Type.Fix(), "%s (%s)", fault.Reason, fault.Detail)
			}
			isReported[fault.Reason] = true
		}

		if meters := d.agents.Find(chassis.Name, api.ConditionMeters, ""); meters.State == model.PathDown {
			c.AddFinding(meters.Type.Fix(), "chassis %q has lost its meters (%s)", chassis.Name, meters.Message)
		}

		for _, condition := range d.agents.ListConditions(chassis.Name) {
			counts[condition.Type][condition.State]++
		}
	}

	// Each tunnel was counted at both of its ends.
	const endsOfTunnel = 2
	c.Summary = fmt.Sprintf("of %d chassis, %d report that they forward packets, %d that they can track more connections "+
		"and %d that they have meters; %d tunnels with BFD are up",
		len(d.chassis), counts[api.ConditionForwarding][model.PathUp], counts[api.ConditionConntrack][model.PathUp],
		counts[api.ConditionMeters][model.PathUp], counts[api.ConditionTunnel][model.PathUp]/endsOfTunnel)
}
