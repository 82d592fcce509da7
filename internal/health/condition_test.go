package health_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// parseAgents reads reports such as "a>b:down" for a tunnel, "a>conntrack:down", or "a>silent".
// An agent that reports anything also reports that it forwards, unless it says otherwise.
func parseAgents(reports string) health.Agents {
	statuses := map[string]api.AgentStatus{}
	silent := map[string]string{}
	for report := range strings.FieldsSeq(reports) {
		chassis, rest, _ := strings.Cut(report, ">")
		subject, state, _ := strings.Cut(rest, ":")
		c := api.Condition{Type: api.ConditionTunnel, Subject: subject, State: model.PathState(state)}
		switch subject {
		case "silent":
			silent[chassis] = "timeout"
			continue
		case "conntrack", "forwarding", "meters":
			c = api.Condition{Type: api.ConditionType(subject), State: c.State}
		}
		statuses[chassis] = api.AgentStatus{Conditions: append(statuses[chassis].Conditions, c)}
	}
	for chassis, status := range statuses {
		status.Conditions = append(status.Conditions, api.Condition{Type: api.ConditionForwarding, State: model.PathUp})
		statuses[chassis] = status
	}
	return health.NewAgents(statuses, silent)
}

func TestFaultsNameTheChassisThatIsTheCause(t *testing.T) {
	for reports, want := range map[string]string{
		"a>b:up b>a:up a>c:unknown":                  "",
		"a>b:up a>c:down b>c:down c>silent":          "c:tunnel",
		"a>b:up a>c:down b>c:down c>a:down c>b:down": "c:tunnel",
		"a>b:up a>c:down b>c:up":                     "a:tunnel c:tunnel",
		"a>b:down b>a:down":                          "a:tunnel b:tunnel",
		"a>b:down b>silent":                          "b:tunnel",
		"a>b:down b>a:up b>c:up a>c:up":              "a:tunnel b:tunnel",
		"a>dead:down":                                "",
		"a>b:down b>forwarding:down b>a:unknown":     "b:forwarding",
		"a>conntrack:down a>forwarding:down":         "a:forwarding a:conntrack",
		"a>meters:down":                              "", // a fault could move gateways and backends
	} {
		s := newSnapshot()
		s.Agents = parseAgents(reports)
		var found []string
		for _, chassis := range s.Agents.ListChassis() {
			for _, fault := range s.ListFaults(chassis) {
				found = append(found, chassis+":"+string(fault.Type))
				require.True(t, s.SummarizeConditions(chassis)[fault.Type], reports)
			}
		}
		require.Equal(t, want, strings.Join(found, " "), reports)
	}
}

func TestAttachmentStateFollowsItsChassis(t *testing.T) {
	g := load(t, "up", document("Attachment", "name: a, vpc: v", "tier: t, addresses: [10.0.1.5]"))
	attachment := model.List(g, "v", model.KindAttachment)[0]
	for _, c := range []struct{ host, reports, want string }{
		{"up", "up>b:up", "up true "},
		{"up", "up>b:down", `degraded true the tunnel between chassis "b" and "up" is down`},
		{"up", "up>conntrack:down", "degraded true the connection tracking table"},
		{"up", "up>forwarding:down", "down false Open vSwitch"},
		{"dead", "dead>forwarding:down", "unresponsive false"},
		{"unverified", "", "unknown true the liveness"},
	} {
		s := newSnapshot()
		s.Agents = parseAgents(c.reports)
		s.Bindings[translate.BindingName(attachment)] = sbdb.Binding{Chassis: c.host}
		state := s.StateOf(g, attachment)
		state.Up = new(true)
		status := attachment.Status(g, state).(*model.AttachmentStatus)
		require.Contains(t, fmt.Sprint(status.State, " ", *status.Up, " ", status.Reason), c.want)
	}
}

func TestBackendIsDrainedOnlyWhileAnotherCanServe(t *testing.T) {
	const (
		gateway = "agentless"
		cut     = gateway + ">up:down " + gateway + ">lagging:up"
	)
	g := load(t, gateway, document("Gateway", "name: g, vpc: v", "network: public"),
		document("Attachment", "name: a, vpc: v", "tier: t, addresses: [10.0.1.5]"),
		document("Attachment", "name: b, vpc: v", "tier: t, addresses: [10.0.1.6]"),
		document("LoadBalancer", "name: www, vpc: v",
			"scheme: public, gateway: g, address: 192.0.2.9, backends: [a, b], listeners: [{port: 80}], healthCheck: {}"))
	for _, c := range []struct {
		name, reports string
		hostOfB       string
		failsProbes   bool // b
		present, want string
	}{
		{"tunnel down", cut, "lagging", false, "", "a"},
		{"still down", cut, "lagging", false, "a", "a"},
		{"reported by the other end", "up>" + gateway + ":down", gateway, false, "", "a"},
		{"tunnel to a standby", gateway + ">up:up standby>up:down", "lagging", false, "", ""},
		{"both tunnels down", gateway + ">up:down " + gateway + ">lagging:down", "lagging", false, "a", ""},
		{"replacement fails its probes", cut, "lagging", true, "a", ""},
		{"replacement is dead", cut, "dead", false, "a", ""},
		{"replacement is unverified", cut, "unverified", false, "", ""},
		{"replacement became unverified", cut, "unverified", false, "a", "a"},
		{"repaired", gateway + ">up:up", "lagging", false, "a", ""},
		{"no BFD any more", gateway + ">lagging:up", "lagging", false, "a", ""},
		{"agent restarts", gateway + ">up:unknown", "lagging", false, "a", "a"},
		{"agents cannot be asked", "", "lagging", false, "a", "a"},
		{"no evidence", "", "lagging", false, "", ""},
	} {
		balancer := model.List(g, "v", model.KindLoadBalancer)[0].WithState(model.State{DrainedBackends: strings.Fields(c.present)})
		service := model.ServiceOf(g, balancer)
		s := newSnapshot()
		s.Agents = parseAgents(c.reports)
		s.Bindings[translate.GatewayBindingName("v", "g")] = sbdb.Binding{Chassis: gateway}
		s.Bindings["v/a"] = sbdb.Binding{Chassis: "up"}
		s.Bindings["v/b"] = sbdb.Binding{Chassis: c.hostOfB}
		s.Probes[model.ProbeOf(service.Backends[0], service.Listeners[0])] = true
		s.Probes[model.ProbeOf(service.Backends[1], service.Listeners[0])] = !c.failsProbes
		require.Equal(t, c.want, strings.Join(s.ChooseDrainedBackends(service), " "), c.name)
	}
}

func TestDeadGatewayChassisMakesNoDrainCandidates(t *testing.T) {
	backend := model.Backend{Attachment: &model.AttachmentSpec{InterfaceID: "v/a"}}
	services := []*model.Service{{Resource: &model.Resource{}, Gateway: "g", Backends: []model.Backend{backend}}}
	monitors := []sbdb.ServiceMonitor{{Probe: model.Probe{InterfaceID: "v/a"}, Chassis: "host"}}
	require.Empty(t, health.SelectDrainCandidates(services, monitors, parseAgents("host>gw1:down host>gw2:up gw2>gw1:down")))
	require.Len(t, health.SelectDrainCandidates(services, monitors, parseAgents("gw1>host:down gw1>gw2:up")), 1)
}
