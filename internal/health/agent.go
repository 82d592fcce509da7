package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Agents holds the answers of the agents, by chassis. The state of an agent that is in neither map is unknown.
type Agents struct {
	Statuses map[string]api.AgentStatus
	// Silent has the reason for each agent that announces an API but gave no valid answer.
	Silent map[string]string

	// tunnels has the state of each tunnel under both of its ends: tunnels["hv1"]["hv2"] and tunnels["hv2"]["hv1"].
	tunnels map[string]map[string]api.Condition
}

// NewAgents returns the answers of the agents, which must not be modified afterwards.
func NewAgents(statuses map[string]api.AgentStatus, silent map[string]string) Agents {
	a := Agents{Statuses: statuses, Silent: silent, tunnels: map[string]map[string]api.Condition{}}
	for _, chassis := range slices.Sorted(maps.Keys(statuses)) {
		for _, report := range statuses[chassis].Conditions {
			if report.Type != api.ConditionTunnel {
				continue
			}
			if report.Message != "" {
				report.Message = fmt.Sprintf("on %s, %s", chassis, report.Message)
			}

			// A report from one end also counts for the other end, whose agent may be unreachable.
			a.addTunnel(chassis, report)
			peer := report.Subject
			report.Subject = chassis
			a.addTunnel(peer, report)
		}
	}
	return a
}

// FindAgentURLs returns the URL of each chassis on which the owner's agent announces an API.
func FindAgentURLs(configs map[string]sbdb.ChassisConfig, owner string) map[string]string {
	urls := map[string]string{}
	for chassis, config := range configs {
		if agent, ok := sbdb.FindAgent(config[sbdb.CMSOptions], owner); ok && agent.URL != sbdb.NoAgentAPI {
			urls[chassis] = agent.URL
		}
	}
	return urls
}

// HasService reports whether the agent of a chassis has announced a service. The agent may have stopped since.
func (s *Snapshot) HasService(chassis, service string) bool {
	agent, _ := sbdb.FindAgent(s.Configs[chassis][sbdb.CMSOptions], s.Owner)
	return slices.Contains(agent.Services, service)
}

// FindPlugChassis returns the chassis whose agent must plug a resource, or false if there is none.
func FindPlugChassis(r *model.Resource, state model.OVNState) (string, bool) {
	spec, isAttachment := r.Spec.(*model.AttachmentSpec)
	chassis := cmp.Or(state.RequestedChassis, state.Chassis)
	return chassis, isAttachment && spec.Plug != nil && chassis != ""
}

// ExplainPlug returns the error with which an agent has failed to plug an attachment, or says
// that the agent is silent. It returns "" if it knows of no problem.
func (a Agents) ExplainPlug(chassis string, attachment model.ID) string {
	if reason, isSilent := a.Silent[chassis]; isSilent {
		return fmt.Sprintf("the agent on chassis %q does not answer: %s", chassis, reason)
	}
	for _, plug := range a.Statuses[chassis].Plugs {
		if plug.Attachment == attachment.VPC+"/"+attachment.Name && plug.Error != "" {
			return plug.Error
		}
	}
	return ""
}
