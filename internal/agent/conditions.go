package agent

import (
	"context"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/condition"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A condition says whether one part of the hypervisor works, such as a tunnel; see package condition. The agent
// reads the conditions in the background, and readAPIStatus serves the latest result.

// conditionInterval is the time between two reads of the datapath's conditions.
const conditionInterval = 2 * time.Second

// watchConditions keeps the conditions of the datapath current. It returns when ctx is canceled or the database fails.
func (a *Agent) watchConditions(ctx context.Context, bridge string) error {
	defer a.datapathConditions.Store(nil) // old results are no evidence

	datapath := condition.Datapath{DB: vswitchdb.OpenVSwitch{Client: a.ovs}, Remote: a.opts.OVS, Bridge: bridge}
	var damper condition.Damper
	for {
		read, err := datapath.Read(ctx)
		if err != nil {
			return err
		}
		a.datapathConditions.Store(new(damper.Observe(read)))

		if !sleep.For(ctx, conditionInterval) {
			return ctx.Err()
		}
	}
}

// listConditions returns the conditions of all services. It does not wait.
func (a *Agent) listConditions() []api.Condition {
	var conditions []api.Condition
	if latest := a.datapathConditions.Load(); latest != nil {
		conditions = *latest
	}
	return slices.Concat(conditions, a.dns.Conditions())
}
