package live

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The names of some ACL rows in buildMemberGraph.
const (
	routedDefaultRow = "v/members-default/to-lport/routed"
	groupDefaultRow  = "v/members-default/to-lport"
)

// buildMemberGraph returns a VPC in which db-1 has the ACL db and the security group sql. The tier log is stateless.
func buildMemberGraph(t *testing.T, aclRules, groupRules string) *model.Graph {
	document := func(kind, name, spec string) string {
		return "---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + "}, spec: {" + spec + "}}\n"
	}
	text := document("VPC", "v", "cidrs: [10.0.0.0/16]") +
		document("ACL", "db, vpc: v", "rules: ["+aclRules+"]") +
		document("ACL", "log, vpc: v", "stateless: true") +
		document("SecurityGroup", "sql, vpc: v", "defaults: {egress: deny}, rules: ["+groupRules+"]") +
		document("Tier", "db, vpc: v", "cidrs: [10.0.2.0/24], acl: db") +
		document("Tier", "log, vpc: v", "cidrs: [10.0.3.0/24], acl: log") +
		document("Attachment", "db-1, vpc: v",
			`tier: db, addresses: [10.0.2.11], mac: "0a:58:0a:00:02:0b", interfaceID: db-1, securityGroups: [sql]`)
	set, found := manifest.Load(manifest.Input{Name: "test", Data: []byte(text)})
	require.Empty(t, found.Errors(), found.String())
	for _, r := range set.Resources {
		r.Source = nil
	}
	return model.NewGraph(set.Resources...)
}

// newDrop returns a UDP packet that a row has denied on its way to db-1.
func newDrop(row, source, destination string) api.Drop {
	from := netip.MustParseAddrPort(source)
	to := netip.MustParseAddrPort(destination)
	return api.Drop{
		Tier: "db", Attachment: "db-1", Direction: model.Ingress, Action: model.Deny, Row: row,
		PacketHeader: api.PacketHeader{
			Source: from.Addr(), Destination: to.Addr(), Protocol: model.ProtoUDP, SourcePort: new(from.Port()), DestinationPort: new(to.Port()),
		},
	}
}

func TestDropBlamesOnlyADefaultThatDeniesIt(t *testing.T) {
	const allow = "{protocol: udp, ports: [53]}"
	for name, c := range map[string]struct{ row, acl, group, want string }{
		"the ACL denies":     {routedDefaultRow, "", allow, "db/ingress default"},
		"the group denies":   {routedDefaultRow, allow, "", "group sql/ingress default"},
		"the ACL was fixed":  {routedDefaultRow, allow, allow, "ingress default (before a change)"},
		"a new rule denies":  {routedDefaultRow, "{action: deny, protocol: udp}", allow, "ingress default (before a change)"},
		"inside the tier":    {groupDefaultRow, "", "", "group sql/ingress default"},
		"the groups changed": {groupDefaultRow, "", allow, "all groups/ingress default (before a change)"},
		"a later rule logs it": {
			"v/db/ingress/20", "{number: 10, protocol: udp}, {number: 20, action: deny}", "", "group sql/ingress default, db/rule 20",
		},
	} {
		causes, err := newCauseFinder("default", "v", buildMemberGraph(t, c.acl, c.group))
		require.NoError(t, err)
		drop := newDrop(c.row, "192.0.2.7:40000", "10.0.2.11:53")
		causes.explain(&drop)
		require.Equal(t, c.want, drop.Reason, name)
		require.Equal(t, strings.HasSuffix(c.want, beforeChange), drop.By == nil, name)
	}
}

func TestDropIsTraceableOnlyIfATraceSendsTheSamePacket(t *testing.T) {
	causes, err := newCauseFinder("default", "v", buildMemberGraph(t, "", ""))
	require.NoError(t, err)
	request := newDrop(groupDefaultRow, "10.0.1.5:40000", "10.0.2.11:53")
	require.True(t, causes.isTraceable(request))

	request.Fragment = true
	require.False(t, causes.isTraceable(request), "a first fragment")
	for _, to := range []string{"10.0.2.255:53", "255.255.255.255:53", "224.0.0.251:53", "[ff02::1]:53", "[fe80::1]:53"} {
		require.False(t, causes.isTraceable(newDrop(groupDefaultRow, "10.0.2.5:40000", to)), to)
	}

	isTraceableIfStateless := func(source, destination string) bool {
		drop := newDrop("v/log/ingress/default", source, destination)
		drop.Tier = "log"
		return causes.isTraceable(drop)
	}
	require.True(t, isTraceableIfStateless("10.0.2.11:40000", "10.0.3.11:514"))
	require.False(t, isTraceableIfStateless("10.0.2.11:53", "10.0.3.11:40000"))
	require.False(t, isTraceableIfStateless("10.0.2.11:123", "10.0.3.11:123"))
}

// hitFixture sums the hits of the tier db, whose guest runs on hv1. hv2 has no guest that can send to it.
type hitFixture struct {
	placement *placement
	rows      *nbdb.State
}

func newHitFixture(t *testing.T) hitFixture {
	graph := buildMemberGraph(t, "{number: 10, action: deny, protocol: udp}", "")
	var all nbdb.Fragment
	for _, r := range graph.InScope("v") {
		fragment, err := translate.New("default", graph).Fragment(r)
		require.NoError(t, err)
		all.Add(fragment)
	}
	rows, err := nbdb.StateOf(all)
	require.NoError(t, err)

	return hitFixture{rows: rows, placement: &placement{
		vpc:         "v",
		graph:       graph,
		tiers:       map[string]string{"datapath": "db"},
		guestTiers:  map[string]map[string]bool{"hv1": {"db": true}},
		otherAgents: map[string]string{"hv2": "https://hv2"},
	}}
}

// answer returns the counters of all rows. Those that the function selects have one packet.
func (f hitFixture) answer(hasPacket func(*nbdb.ACL) bool) api.AgentHits {
	sw := api.AgentSwitchHits{Datapath: "datapath"}
	for _, row := range nbdb.All[*nbdb.ACL](f.rows) {
		hits := api.AgentRowHits{ACLRowID: api.NewACLRowID(row.Direction, row.Priority, row.Match), Since: minute(1)}
		if hasPacket(row) {
			hits.Packets = 1
			hits.LastHit = minute(2)
		}
		sw.Rows = append(sw.Rows, hits)
	}
	return api.AgentHits{Switches: []api.AgentSwitchHits{sw}}
}

func (f hitFixture) sum(t *testing.T, answers agentclient.Answers[api.AgentHits]) map[string]api.RuleHits {
	r := &Reader{Now: func() time.Time { return minute(3) }}
	report := r.sumHits(f.placement, indexRules(f.placement, f.rows), answers)
	require.Empty(t, report.Unanswered)

	byName := map[string]api.RuleHits{}
	for _, rule := range report.Rules {
		byName[rule.Name()] = rule
	}
	return byName
}

func TestBothDefaultsCountTheRoutedPacketsOfMembers(t *testing.T) {
	f := newHitFixture(t)
	answer := f.answer(func(row *nbdb.ACL) bool { return nbdb.NameOf(row) == routedDefaultRow })
	rules := f.sum(t, agentclient.Answers[api.AgentHits]{Values: map[string]api.AgentHits{"hv1": answer}})
	require.EqualValues(t, 1, rules["db/ingress default"].Packets)
	require.EqualValues(t, 1, rules["all groups/ingress default"].Packets)
}

func TestHitsOfAFormerSenderCount(t *testing.T) {
	f := newHitFixture(t)
	idle := f.answer(func(*nbdb.ACL) bool { return false })
	former := f.answer(func(row *nbdb.ACL) bool {
		return translate.IsActiveOpeningRow(row) && nbdb.NameOf(row) == "v/db/ingress/10"
	})
	readRule := func(values map[string]api.AgentHits, failures map[string]string) api.RuleHits {
		return f.sum(t, agentclient.Answers[api.AgentHits]{Values: values, Failures: failures})["db/rule 10"]
	}

	require.NotZero(t, readRule(map[string]api.AgentHits{"hv1": idle, "hv2": former}, nil).Packets)
	require.False(t, readRule(map[string]api.AgentHits{"hv1": idle}, map[string]string{"hv2": "no answer"}).IsCounted())
	require.False(t, readRule(map[string]api.AgentHits{"hv2": idle}, nil).IsCounted(), "no chassis applies the rule")

	onlyFormer := agentclient.Answers[api.AgentHits]{Values: map[string]api.AgentHits{"hv2": former}}
	require.Zero(t, (&Reader{Now: time.Now}).sumHits(f.placement, indexRules(f.placement, f.rows), onlyFormer).Answered)

	// The chassis has the rows from before a change, so the packet may belong to any rule.
	for i := range former.Switches[0].Rows {
		former.Switches[0].Rows[i].Priority = -1
	}
	require.Equal(t, minute(2), readRule(map[string]api.AgentHits{"hv1": idle, "hv2": former}, nil).Since)
}
