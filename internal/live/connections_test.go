package live

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const recordedSpecs = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16], logConnections: true, dns: {enabled: true}}}
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: fast, vpc: v}, spec: {stateless: true}}
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: v}, spec: {cidrs: [10.0.1.0/24], gatewayAddresses: [10.0.1.1], acl: default-allow}}
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: app, vpc: v}, spec: {cidrs: [10.0.2.0/24], acl: default-allow}}
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: log, vpc: v}, spec: {cidrs: [10.0.3.0/24], acl: fast}}
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web-1, vpc: v}, spec: {tier: web, addresses: [10.0.1.11]}}
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: app-1, vpc: v}, spec: {tier: app, addresses: [10.0.2.11]}}
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: log-1, vpc: v}, spec: {tier: log, addresses: [10.0.3.11]}}
{apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: office, vpc: v}, spec: {destination: 172.24.0.0/16, nextHops: [{attachment: app-1}]}}`

// newTestPlacement names each datapath for its tier, and puts web-1 on hv1 and app-1 on hv2.
func newTestPlacement(t *testing.T) *placement {
	set, found := manifest.Load(manifest.Input{Name: "test", Data: []byte(strings.ReplaceAll(recordedSpecs, "\n", "\n---\n"))})
	require.Empty(t, found.Errors(), found.String())
	graph := model.NewGraph(set.Resources...)
	graph.Put(graph.Get(model.VPCID("v")).WithState(model.State{RecordingSince: minute(10).Add(-time.Second)}))
	return &placement{
		vpc:       "v",
		graph:     graph,
		tiers:     map[string]string{"web": "web", "app": "app", "log": "log"},
		holders:   indexAddresses(graph, "v"),
		chassisOf: map[string]string{"web-1": "hv1", "app-1": "hv2"},
		stopped:   []string{"log-1"},
	}
}

// parseSighting parses "DATAPATH/ATTACHMENT CLIENT SERVER STATE [VIA]".
func parseSighting(text string, seenAt time.Time) api.AgentPortConnections {
	fields := strings.Fields(text)
	datapath, attachment, _ := strings.Cut(fields[0], "/")
	c := api.AgentConnection{
		Client:       netip.MustParseAddr(strings.TrimSuffix(fields[1], "+")),
		MergedClient: strings.HasSuffix(fields[1], "+"),
		Server:       netip.MustParseAddr(fields[2]),
		Service:      api.Service{Protocol: model.ProtoUDP, Port: 514},
		State:        api.ConnectionState(fields[3]),
		FirstSeen:    seenAt,
		LastSeen:     seenAt,
	}
	if len(fields) > 4 {
		c.Via = netip.MustParseAddrPort(fields[4])
	}
	return api.AgentPortConnections{Datapath: datapath, Attachment: attachment, Items: []api.AgentConnection{c}}
}

func TestMergeConnections(t *testing.T) {
	const toApp = " 10.0.1.11 10.0.2.11 "
	for name, c := range map[string]struct{ sightings, want []string }{
		"both ends":        {[]string{"web/web-1" + toApp + "unconfirmed", "app/app-1" + toApp + "unconfirmed"}, []string{"web-1 app-1 unconfirmed"}},
		"never arrives":    {[]string{"web/web-1" + toApp + "unconfirmed"}, []string{"web-1 app-1 failed"}},
		"answered":         {[]string{"web/web-1" + toApp + "established"}, []string{"web-1 app-1 established"}},
		"absent server":    {[]string{"web/web-1 10.0.1.11 10.0.2.99 unconfirmed"}, []string{"web-1 10.0.2.99 failed"}},
		"stateless server": {[]string{"web/web-1 10.0.1.11 10.0.3.11 unconfirmed"}, []string{"web-1 log-1 unconfirmed"}},
		"outside server":   {[]string{"web/web-1 10.0.1.11 192.0.2.1 unconfirmed"}, []string{"web-1 192.0.2.1 unconfirmed"}},
		"another VPC":      {[]string{"other/web-1" + toApp + "established"}, nil},
		"infrastructure":   {[]string{"web/web-1 10.0.1.11 10.0.1.1 established", "web/web-1 10.0.1.11 169.254.169.254 established"}, nil},
		"balanced": {
			[]string{"web/web-1" + toApp + "established 10.0.2.100:80", "app/app-1" + toApp + "established"},
			[]string{"web-1 app-1 established via 10.0.2.100:80"},
		},
		"balanced and direct": {
			[]string{"web/web-1" + toApp + "established 10.0.2.100:80", "web/web-1" + toApp + "failed", "app/app-1" + toApp + "established"},
			[]string{"web-1 app-1 failed", "web-1 app-1 established via 10.0.2.100:80"},
		},
		"balanced to itself": {
			[]string{
				"app/app-1 10.0.2.11 10.0.2.11 established 10.0.2.100:80",
				"app/app-1 10.0.2.100 10.0.2.11 established",
				"app/app-1 192.0.0.8 10.0.2.11 established",
			},
			[]string{"app-1 app-1 established via 10.0.2.100:80"},
		},
		"behind a route": {[]string{"app/app-1 10.0.1.11 172.24.0.5 established"}, []string{"web-1 app-1 established"}},
		"forwarded":      {[]string{"app/app-1 10.0.1.11 192.0.2.1 established"}, []string{"web-1 192.0.2.1 established through app-1"}},
		"address reused": {[]string{"web/old" + toApp + "established"}, []string{"old app-1 established"}},
		"merged": {
			[]string{"web/web-1 192.0.2.1+ 10.0.1.11 established", "web/web-1 192.0.2.2+ 10.0.1.11 failed", "web/web-1 192.168.0.1+ 10.0.1.11 failed"},
			[]string{"outside web-1 established", "outside web-1 failed"},
		},
	} {
		var answer api.AgentConnections
		for i, text := range c.sightings {
			port := parseSighting(text, minute(i+1))
			if n := len(answer.Ports); n > 0 && answer.Ports[n-1].Attachment == port.Attachment {
				answer.Ports[n-1].Items = append(answer.Ports[n-1].Items, port.Items...)
			} else {
				answer.Ports = append(answer.Ports, port)
			}
		}
		starts := map[string]time.Time{"web-1": minute(0), "app-1": minute(0)}
		merged, _ := mergeConnections(newTestPlacement(t), map[string]api.AgentConnections{"hv1": answer}, starts)
		var got []string
		for _, c := range selectConnections(api.TrafficFilter{}, minute(9), merged) {
			text := fmt.Sprint(c.Client.Name(), " ", c.Server.Name(), " ", c.State)
			if c.Via.IsValid() {
				text += " via " + c.Via.String()
			}
			if c.NextHop.Attachment != "" {
				text += " through " + c.NextHop.Attachment
			}
			got = append(got, text)
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestConnectionFromBeforeItsServerWasRecordedHasNotFailed(t *testing.T) {
	answer := api.AgentConnections{Ports: []api.AgentPortConnections{parseSighting("web/web-1 10.0.1.11 10.0.2.11 unconfirmed", minute(1))}}
	for _, starts := range []map[string]time.Time{{"app-1": minute(2)}, {}} {
		merged, _ := mergeConnections(newTestPlacement(t), map[string]api.AgentConnections{"hv1": answer}, starts)
		require.Equal(t, api.ConnectionUnconfirmed, merged[0].State)
	}
}

func TestConnectionsWithFormerAddressesLeaveAGap(t *testing.T) {
	// The specs give web-1 the address 10.0.1.11, and app-1 the address 10.0.2.11.
	const client, server = api.GuestIsClient, api.GuestIsServer
	type seen struct {
		text string
		end  api.GuestEnd
	}
	for name, c := range map[string]struct {
		sightings []seen
		outdated  int
		gap       []string
	}{
		"same addresses":     {[]seen{{"app/app-1 10.0.1.11 10.0.2.11 established", server}}, 0, nil},
		"other address":      {[]seen{{"app/app-1 10.0.1.11 10.0.2.12 established", server}}, 1, []string{"app-1"}},
		"agent did not know": {[]seen{{"app/app-1 10.0.1.11 10.0.2.12 established", api.GuestIsNeither}}, 1, []string{"app-1"}},
		"tier has moved":     {[]seen{{"app/app-1 10.0.1.11 10.9.0.11 unconfirmed", server}}, 1, []string{"app-1"}},
		"swapped addresses": {
			[]seen{{"web/web-1 10.0.2.11 10.0.1.11 established", client}, {"app/app-1 10.0.2.11 10.0.1.11 established", server}},
			1, []string{"app-1", "web-1"},
		},
		"made again": {
			[]seen{{"app/app-1 10.0.1.11 10.0.2.12 established", server}, {"app/app-1 10.0.1.11 10.0.2.11 established", server}}, 1, nil,
		},
		"failed again": {
			[]seen{{"app/app-1 10.0.1.11 10.0.2.12 established", server}, {"app/app-1 10.0.1.11 10.0.2.11 failed", server}}, 1, []string{"app-1"},
		},
		"former service": {[]seen{{"web/web-1 10.0.1.11 10.0.2.11 established 10.0.2.100:80", client}}, 1, []string{"10.0.2.100"}},
		"deleted guest":  {[]seen{{"app/gone 10.0.1.11 10.0.2.12 established", server}}, 0, nil},
		"behind a route": {[]seen{{"app/app-1 10.0.1.11 172.24.0.5 established", api.GuestIsNeither}}, 0, nil},
	} {
		var answer api.AgentConnections
		for _, s := range c.sightings {
			port := parseSighting(s.text, minute(1))
			port.Items[0].GuestEnd = s.end
			answer.Ports = append(answer.Ports, port)
		}

		merged, gaps := mergeConnections(newTestPlacement(t), map[string]api.AgentConnections{"hv1": answer}, nil)
		require.Len(t, slices.DeleteFunc(merged, func(c api.Connection) bool { return !c.Outdated }), c.outdated, name)
		if c.gap == nil {
			require.Empty(t, gaps, name)
		} else {
			require.Equal(t, []api.Gap{api.NewGap(api.GapOutdated, c.gap, time.Time{})}, gaps, name)
		}
	}
}

func TestSelectConnections(t *testing.T) {
	web := api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.1.11"), Attachment: "web-1", Tier: "web"}
	app := api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.2.11"), Attachment: "app-1", Tier: "app"}
	remote := api.ConnectionEndpoint{Address: netip.MustParseAddr("192.0.2.1")}
	vip := netip.MustParseAddrPort("10.0.2.100:80")
	all := []api.Connection{
		{Client: web, Server: app, Service: api.Service{Protocol: model.ProtoTCP, Port: 8080}, Via: vip, LastSeen: minute(1)},
		{Client: remote, Server: web, Service: api.Service{Protocol: model.ProtoTCP, Port: 443}, LastSeen: minute(2)},
		{Client: app, Server: remote, Service: api.Service{Protocol: model.ProtoUDP, Port: 53}, LastSeen: minute(3)},
	}
	for _, c := range []struct {
		query api.TrafficFilter
		ports []uint16
	}{
		{api.TrafficFilter{}, []uint16{443, 53, 8080}},
		{api.TrafficFilter{Limit: 2}, []uint16{443, 53}},
		{api.TrafficFilter{Since: time.Minute}, []uint16{53}},
		{api.TrafficFilter{Attachment: "web-1"}, []uint16{443, 8080}},
		{api.TrafficFilter{Attachment: "web-1", Direction: model.Egress}, []uint16{8080}},
		{api.TrafficFilter{Attachment: "web-1", Tier: "app"}, []uint16{8080}},
		{api.TrafficFilter{Tier: "app", Direction: model.Ingress}, []uint16{8080}},
		{api.TrafficFilter{Direction: model.Egress}, []uint16{53, 8080}},
		{api.TrafficFilter{Address: netip.MustParsePrefix("10.0.2.100/32")}, []uint16{8080}},
		{api.TrafficFilter{Protocol: model.ProtoUDP}, []uint16{53}},
		{api.TrafficFilter{Port: 80}, []uint16{8080}},
	} {
		var ports []uint16
		for _, selected := range selectConnections(c.query, minute(4), all) {
			ports = append(ports, selected.Port)
		}
		require.Equal(t, c.ports, ports, "%+v", c.query)
	}
}

func TestCoverageNamesEveryGap(t *testing.T) {
	p := newTestPlacement(t)
	answers := map[string]api.AgentConnections{
		"hv1": {
			Ports: []api.AgentPortConnections{{Datapath: "web", Attachment: "web-1", Since: minute(10)}, {Datapath: "other", Since: minute(1)}},
			Gaps:  map[api.GapReason]time.Time{api.GapInterrupted: minute(30), api.GapFull: minute(5)},
		},
		"hv2": {Ports: []api.AgentPortConnections{{Datapath: "app", Attachment: "app-1", Since: minute(20)}}},
	}
	require.Equal(t, api.Coverage{
		LogConnections: true,
		Since:          minute(10),
		CompleteSince:  minute(30),
		Answered:       2,
		Gaps: []api.Gap{
			api.NewGap(api.GapStateless, []string{"log"}, time.Time{}),
			api.NewGap(api.GapInTier, []string{"app", "web"}, time.Time{}),
			api.NewGap(api.GapStopped, []string{"log-1"}, time.Time{}),
			api.NewGap(api.GapMoved, []string{"app-1"}, minute(20)),
			api.NewGap(api.GapInterrupted, []string{"hv1"}, minute(30)),
		},
	}, describeCoverage(p, answers, p.findRecordingStarts(answers), nil, minute(40)))

	silent := describeCoverage(p, answers, p.findRecordingStarts(answers), []api.Unanswered{{Chassis: "hv3"}}, minute(40))
	require.Zero(t, silent.CompleteSince)

	old := describeCoverage(p, answers, p.findRecordingStarts(answers), nil, minute(40).Add(api.ConnectionRetention))
	require.Equal(t, minute(40), old.CompleteSince)
	require.Len(t, old.Gaps, 3, "nothing is kept from the time of the other gaps")
}

func TestCoverageNoticesThatAllGuestsHaveMoved(t *testing.T) {
	p := newTestPlacement(t)
	answers := map[string]api.AgentConnections{"hv1": {Ports: []api.AgentPortConnections{{Datapath: "web", Attachment: "web-1", Since: minute(20)}}}}
	coverage := describeCoverage(p, answers, p.findRecordingStarts(answers), nil, minute(21))
	require.Contains(t, coverage.Gaps, api.NewGap(api.GapMoved, []string{"web-1"}, minute(20)))
	require.Equal(t, minute(20), coverage.CompleteSince)
}

func TestCoverageRemembersTiersThatTrackedLess(t *testing.T) {
	answers := map[string]api.AgentConnections{"hv1": {Ports: []api.AgentPortConnections{{Datapath: "web", Attachment: "web-1", Since: minute(10)}}}}
	describe := func(p *placement) api.Coverage {
		return describeCoverage(p, answers, p.findRecordingStarts(answers), nil, minute(40))
	}
	group := model.Placeholder(model.ID{Kind: model.KindSecurityGroup, Name: "first"}).WithSpec(&model.SecurityGroupSpec{})

	p := newTestPlacement(t)
	group.Metadata.VPC = p.vpc
	group.CreationTime = minute(20)
	p.graph.Put(group)
	require.Contains(t, describe(p).Gaps, api.NewGap(api.GapUntracked, []string{"app", "web"}, minute(20)))
	require.Equal(t, minute(20), describe(p).CompleteSince)

	// The tier "log" becomes stateful, either with its ACL or by getting another.
	for _, kind := range []model.Kind{model.KindACL, model.KindTier} {
		p := newTestPlacement(t)
		before := p.graph.Clone()
		tier := before.Get(model.ID{Kind: model.KindTier, VPC: p.vpc, Name: "log"})
		spec := *tier.Spec.(*model.TierSpec)
		written := before.Get(model.ID{Kind: model.KindACL, VPC: p.vpc, Name: spec.ACL}).WithSpec(&model.ACLSpec{})
		if kind == model.KindTier {
			spec.ACL = "default-allow"
			written = tier.WithSpec(&spec)
		}

		p.graph.Put(written)
		p.graph.Put(written.UpdateState(before, p.graph, false, minute(30)))
		require.Contains(t, describe(p).Gaps, api.NewGap(api.GapUntracked, []string{"log"}, minute(30)), kind)
	}
}
