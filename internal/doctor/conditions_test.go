package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestChassisWithoutMetersFailsWithTheRemedy(t *testing.T) {
	d := &doctor{engine: &engine.Engine{}}
	d.engine.SB = struct{ engine.Southbound }{} // the check only needs to know that there is one
	statuses := map[string]api.AgentStatus{}
	for name, state := range map[string]model.PathState{"hv1": model.PathUp, "hv2": model.PathDown, "hv3": model.PathUnknown} {
		d.chassis = append(d.chassis, api.Chassis{Name: name})
		d.registered = append(d.registered, sbdb.Chassis{Name: name})
		statuses[name] = api.AgentStatus{Conditions: []api.Condition{{Type: api.ConditionMeters, State: state}}}
	}
	d.agents = health.NewAgents(statuses, nil)

	c := check.New("datapaths")
	d.checkDatapaths(t.Context(), c)

	require.Equal(t, api.CheckFailed, c.Status)
	require.Len(t, c.Findings, 1)
	require.Contains(t, c.Findings[0].Problem, `chassis "hv2" has lost its meters`)
	require.Contains(t, c.Findings[0].Fix, "reboot")
	require.Contains(t, c.Summary, "1 that they have meters")
}
