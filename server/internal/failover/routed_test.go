package failover

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const routedSpecs = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public},
  spec: {mode: routed, physicalNetwork: physnet, cidrs: [203.0.113.0/24], blockedPrefixes: [192.0.2.0/24], chassis: [hv1, hv2, hv3]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.1.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: out, vpc: v},
  spec: {network: public, addresses: [203.0.113.10], chassis: [hv1, hv2, hv3]}}
`

const gatewayPort = "cr-v/gateway.out/gw"

// fakeAgent is the API and the reports of an agent with the service "routes".
type fakeAgent struct {
	*httptest.Server
	f       *fixture
	chassis string
	isDown  atomic.Bool

	mu sync.Mutex
	// answers are the next lists of routes. The last one repeats.
	answers [][]api.AgentRoute
}

// newRoutedFixture returns a fixture whose gateway is active on hv1, and whose agents report working uplinks.
func newRoutedFixture(t *testing.T) (*fixture, map[string]*fakeAgent) {
	f := newFixtureWith(t, routedSpecs)
	agents := map[string]*fakeAgent{}
	for _, chassis := range []string{"hv1", "hv2", "hv3"} {
		a := &fakeAgent{f: f, chassis: chassis}
		a.setRoutes(nil)
		a.Server = httptest.NewServer(a)
		t.Cleanup(a.Close)
		a.report(sbdb.UplinkUp)
		agents[chassis] = a
	}
	f.sbctl("lsp-bind %s hv1", gatewayPort)
	return f, agents
}

func (a *fakeAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isDown.Load() {
		panic(http.ErrAbortHandler)
	}
	if r.URL.Path != api.AgentRoutesPath {
		_ = json.NewEncoder(w).Encode(api.AgentStatus{})
		return
	}
	_ = json.NewEncoder(w).Encode(api.AgentRoutes{Items: a.answers[0]})
	if len(a.answers) > 1 {
		a.answers = a.answers[1:]
	}
}

func (a *fakeAgent) setRoutes(answers ...[]api.AgentRoute) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.answers = answers
}

func (a *fakeAgent) report(result sbdb.UplinkResult) {
	announcement := sbdb.AgentAnnouncement{Owner: "default", Services: []string{sbdb.ServiceRoutes}, URL: a.URL}
	options := sbdb.UplinkReport{"public": result}.MergeInto(announcement.MergeInto(""))
	a.f.sbctl("set Chassis %s other_config:%s=%q", a.chassis, sbdb.CMSOptions, options)
}

func TestGatewayLeavesAChassisWithoutDefaultRoute(t *testing.T) {
	f, agents := newRoutedFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	l.askAgents(t.Context())
	agents["hv1"].report(sbdb.UplinkUnchecked)
	agents["hv2"].report(sbdb.UplinkUnchecked)
	l.settle(t.Context())
	require.Empty(t, f.readDrains())

	agents["hv1"].report(sbdb.UplinkNoRoute)
	l.settle(t.Context())
	require.Equal(t, "hv3 hv1 hv2", f.readGatewayOrder())
	require.Contains(t, l.log.String(), "no default route")

	// The gateway returns only when the agent of hv3 can delete its routes.
	f.sbctl("lsp-unbind %[1]s -- lsp-bind %[1]s hv3", gatewayPort)
	agents["hv1"].report(sbdb.UplinkUp)
	agents["hv3"].report(sbdb.UplinkUnchecked)
	l.settle(t.Context())
	require.Equal(t, "hv3 hv1 hv2", f.readGatewayOrder())
	agents["hv3"].report(sbdb.UplinkUp)
	l.settle(t.Context())
	require.Equal(t, "hv1 hv3 hv2", f.readGatewayOrder())
}

func TestGatewayDoesNotReturnToAChassisWithoutAgent(t *testing.T) {
	f, agents := newRoutedFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	react := func() string {
		l.askAgents(t.Context())
		l.settle(t.Context())
		return f.readGatewayOrder()
	}
	agents["hv1"].isDown.Store(true)
	require.Equal(t, "hv1 hv2 hv3", react())
	f.sbctl("lsp-unbind %[1]s -- lsp-bind %[1]s hv2", gatewayPort)
	require.Equal(t, "hv2 hv3 hv1", react())
	require.Equal(t, "hv2 hv3 hv1", react())
	agents["hv1"].isDown.Store(false)
	require.Equal(t, "hv1 hv2 hv3", react())
}

func TestDrainNoticesAKilledAgent(t *testing.T) {
	f, agents := newRoutedFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	l.askAgents(t.Context())
	server := l.opts.Engine

	// No gateway leaves hv3 or moves to it.
	agents["hv3"].Close()
	agents["hv1"].Close()
	result, err := server.Drain(t.Context(), "hv1", api.WaitNone)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(result.Diagnostics), "stale routes")

	_, err = server.Undrain(t.Context(), "hv1", api.WaitNone)
	require.ErrorContains(t, err, `their routes would not follow: the agent on chassis "hv1" does not answer`)
	_, err = server.Drain(t.Context(), "hv2", api.WaitNone)
	require.ErrorContains(t, err, `their routes would not follow: the agent on chassis "hv3" does not answer`)
	require.Equal(t, "hv2 hv3 hv1", f.readGatewayOrder())
}

func TestDoctorComparesRoutes(t *testing.T) {
	testflag.FullOnly(t)
	f, agents := newRoutedFixture(t)
	runDoctor := func() string {
		var text strings.Builder
		for _, check := range doctor.Run(t.Context(), f.engine, doctor.Options{}).Checks {
			if slices.Contains([]string{"routes", "gateways"}, check.Name) {
				fmt.Fprintf(&text, "%s %s: %s\n", check.Status, check.Name, check.Summary)
				for _, finding := range check.Findings {
					fmt.Fprintln(&text, finding.Problem)
				}
			}
		}
		return text.String()
	}
	prefix := netip.MustParsePrefix("203.0.113.10/32")
	routed := []api.AgentRoute{{Prefix: prefix}}

	// The route is just moving from hv2 to hv1.
	agents["hv1"].setRoutes(nil, routed)
	agents["hv2"].setRoutes(routed, nil)
	require.Equal(t, `ok routes: compared on 3 of 3 chassis with the routes service
ok gateways: 1 up, 0 down, 0 unknown
`, runDoctor())

	agents["hv1"].setRoutes([]api.AgentRoute{{Prefix: prefix, Error: "overlaps\neth0"}})
	agents["hv2"].setRoutes(routed)
	agents["hv3"].Close()
	require.Equal(t, `failed routes: compared on 2 of 3 chassis with the routes service
ExternalNetwork public: the agent on chassis "hv3" does not answer, so its routes may be missing or stale
the agent on chassis "hv1" cannot route 203.0.113.10/32 of Gateway v/out (overlaps eth0)
chassis "hv2" has stale routes for 203.0.113.10/32
warning gateways: 0 up, 1 down, 0 unknown
no route leads to some or all addresses of Gateway v/out
`, runDoctor())

	set, _ := manifest.Load(manifest.Input{Name: "test", Data: []byte(strings.ReplaceAll(routedSpecs, ", hv3]", "]"))})
	_, err := f.engine.Apply(t.Context(), set, false, api.WaitSB)
	require.NoError(t, err)
	require.Contains(t, runDoctor(), `the agent on chassis "hv3" does not answer, so the host may still have stale routes`)
}
