package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// chassis has one chassis for each state that the tests need. Its name tells which.
var chassis = map[string]struct {
	mappings, options string
	nbCfg             int // 0 if no ovn-controller reports
}{
	"up":          {"other:br-1,physnet:br-2", "enable-chassis-as-gw,ovn-vpc-uplink-up=public", answeredCfg},
	"lagging":     {"physnet:br", "ovn-vpc-uplink-up=public", answeredCfg - 1},
	"agentless":   {"physnet:br", "ovn-vpc-uplink-down=office", answeredCfg},
	"unmapped":    {"physnet2:br,physnet:", "ovn-vpc-uplink-up=public", answeredCfg},
	"unplugged":   {"physnet:br", "ovn-vpc-uplink-down=public,ovn-vpc-uplink-no-carrier=public", answeredCfg},
	"silent":      {"physnet:br", "ovn-vpc-uplink-down=public", answeredCfg},
	"dead":        {"physnet:br", "ovn-vpc-uplink-up=public", 1},
	"dead-silent": {"physnet:br", "ovn-vpc-uplink-down=public", 1},
	"unverified":  {"physnet:br", "ovn-vpc-uplink-up=public", 0},
}

const answeredCfg = 9

// newSnapshot returns a snapshot in which ovn-northd has just answered answeredCfg.
func newSnapshot() *health.Snapshot {
	now := time.Now()
	global := &nbdb.NBGlobal{NbCfg: answeredCfg, SbCfg: answeredCfg, SbCfgTimestamp: int(now.UnixMilli()),
		ExternalIDs: map[string]string{"ovn-vpc:missed-nb-cfg": "2"}}
	s := &health.Snapshot{
		Liveness: health.NewLiveness(global, health.Limits{Response: time.Second, Busy: time.Minute}, now),
		Configs:  map[string]sbdb.ChassisConfig{},
		Bindings: map[string]sbdb.Binding{},
		Probes:   map[model.Probe]bool{},
	}
	s.Liveness.Progress = map[string]sbdb.Progress{}
	for name, c := range chassis {
		s.Configs[name] = sbdb.ChassisConfig{"ovn-bridge-mappings": c.mappings, sbdb.CMSOptions: c.options}
		if c.nbCfg > 0 {
			s.Liveness.Progress[name] = sbdb.Progress{NBCfg: c.nbCfg}
		}
	}
	return s
}

func document(kind, metadata, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n", kind, metadata, spec)
}

// load returns a graph with the network public on some chassis, the VPC v, and further documents.
func load(t *testing.T, chassis string, documents ...string) *model.Graph {
	text := document("ExternalNetwork", "name: public", "physicalNetwork: physnet, cidrs: [192.0.2.0/24], chassis: ["+chassis+"]") +
		document("VPC", "name: v", "cidrs: [10.0.0.0/16]") + strings.Join(documents, "")
	set, diags := manifest.Load(manifest.Input{Name: "specs", Data: []byte(text)})
	require.Empty(t, diags.Errors())
	return model.NewGraph(set.Resources...)
}

func TestUplinkState(t *testing.T) {
	network := load(t, "up").Get(model.NetworkID("public"))
	for name, want := range map[string]string{
		"up":          "up ",
		"lagging":     "up ",
		"agentless":   "unknown unchecked",
		"unmapped":    "down no-mapping",
		"unplugged":   "down no-carrier",
		"silent":      "down no-answer",
		"dead":        "unknown unresponsive",
		"dead-silent": "down no-answer",
		"unverified":  "unknown unverified",
		"absent":      "unknown unregistered",
	} {
		uplink := newSnapshot().Uplink(network, name)
		require.Equal(t, want, fmt.Sprint(uplink.State, " ", uplink.Cause), name)
		if uplink.State != model.PathUp {
			require.Contains(t, uplink.Reason, `"`+name+`"`)
		}
	}
	require.Equal(t, model.PathUnknown, new(health.Snapshot).Uplink(network, "unmapped").State)
}

func TestGatewayState(t *testing.T) {
	for _, c := range []struct {
		active, standby string
		state           model.PathState
		reason          string
		hasStandby      bool
	}{
		{"up", "agentless", model.PathUp, "^$", true},
		{"agentless", "dead", model.PathUp, "^$", false},
		{"lagging", "absent", model.PathUp, "^$", false},
		{"unmapped", "up", model.PathDown, `"unmapped" has no bridge mapping for "physnet"`, true},
		{"unplugged", "silent", model.PathDown, "no carrier", false},
		{"silent", "unmapped", model.PathDown, "does not answer", false},
		{"dead", "unverified", model.PathDown, "unresponsive", true},
		{"unverified", "up", model.PathUnknown, "liveness .* is unknown", true},
		{"", "up", model.PathDown, "no chassis has claimed", true},
	} {
		g := load(t, strings.Trim(c.active+","+c.standby, ","), document("Gateway", "name: g, vpc: v", "network: public"))
		gateway := model.List(g, "v", model.KindGateway)[0]
		s := newSnapshot()
		s.Bindings[translate.BindingName(gateway)] = sbdb.Binding{Chassis: c.active}
		status := gateway.Status(g, s.StateOf(g, gateway)).(*model.GatewayStatus)
		require.Equal(t, c.state, status.State, c)
		require.Regexp(t, c.reason, status.Reason, c)
		require.Equal(t, &c.hasStandby, status.HasStandby, c)
	}
}

func TestBackendState(t *testing.T) {
	const noCheck = "no health check"
	for _, c := range []struct {
		attachment string
		binding    sbdb.Binding
		probes     string // the results for the ports 80 and 81: + online, - offline, ? none
		want       string // the health, the cause, and whether it loses connections
		reason     string
	}{
		{"", sbdb.Binding{Chassis: "up"}, "++", "healthy  false", "^$"},
		{"", sbdb.Binding{Chassis: "unplugged"}, "++", "healthy  false", "^$"},
		{"", sbdb.Binding{Chassis: "up"}, "+?", "unknown unprobed false", "no probe"},
		{"", sbdb.Binding{Chassis: "up"}, "?-", "unhealthy probes-fail false", "fail on tcp/81$"},
		{"", sbdb.Binding{Chassis: "unverified"}, "++", "unknown unverified false", "liveness"},
		{"", sbdb.Binding{Chassis: "dead"}, "-+", "unhealthy unresponsive true", `"dead" is unresponsive`},
		{"", sbdb.Binding{Chassis: "dead"}, "--", "unhealthy unresponsive false", `"dead" is unresponsive`},
		{"", sbdb.Binding{}, "??", "unhealthy unbound true", "not started"},
		{"", sbdb.Binding{}, "--", "unhealthy unbound false", "not started"},
		{"", sbdb.Binding{Up: true}, "++", "unhealthy unbound true", "no chassis has bound"},
		{"chassis: gone", sbdb.Binding{Up: true}, "++", "unhealthy unbound true", `"gone" is not registered`},
		{"chassis: dead", sbdb.Binding{RequestedChassis: "dead"}, "??", "unhealthy unbound true", `"dead" is unresponsive`},
		{"enabled: false", sbdb.Binding{}, "??", "unhealthy disabled false", "disabled"},
		{"", sbdb.Binding{Chassis: "up"}, noCheck, "unchecked  false", "^$"},
		{"", sbdb.Binding{Chassis: "dead"}, noCheck, "unchecked unresponsive true", "unresponsive"},
	} {
		balancer := "scheme: internal, tier: t, address: 10.0.1.9, backends: [a], listeners: [{port: 80}, {port: 81}]"
		if c.probes != noCheck {
			balancer += ", healthCheck: {}"
		}
		g := load(t, "up", document("Attachment", "name: a, vpc: v", "tier: t, addresses: [10.0.1.5], "+c.attachment),
			document("LoadBalancer", "name: b, vpc: v", balancer))
		service := model.Services(g, "v")[0]
		backend := service.Backends[0]
		s := newSnapshot()
		s.Bindings[backend.Attachment.InterfaceID] = c.binding
		for i, listener := range service.Listeners {
			if c.probes != noCheck && c.probes[i] != '?' {
				s.Probes[model.ProbeOf(backend, listener)] = c.probes[i] == '+'
			}
		}
		state := s.Backend(service, backend)
		require.Equal(t, c.want, fmt.Sprint(state.Health, " ", state.Cause, " ", state.LosesConnections), c)
		require.Regexp(t, c.reason, state.Reason, c)
	}
}
