package analysis_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/live"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Each line is "KIND [VPC/]NAME: SPEC". A test enables the lines that start with "#".
const gapSpecs = `
ExternalNetwork net: physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1]
VPC v: cidrs: [10.0.0.0/16], mtu: 1400
Gateway v/internet: network: net, addresses: [203.0.113.2]
ACL v/log: stateless: false, rules: [{protocol: udp, ports: [514, 9]}, {direction: egress, protocol: udp, ports: [1024-65535]}], defaults: {egress: deny}
ACL v/app: defaults: {ingress: allow}
Tier v/log: cidrs: [10.0.1.0/24], acl: log
Tier v/app: cidrs: [10.0.2.0/24], acl: app
Tier v/vpn: cidrs: [10.0.3.0/24], acl: default-allow
#Tier v/new: cidrs: [10.0.4.0/24]
Attachment v/log-1: tier: log, addresses: [10.0.1.11]
Attachment v/log-2: tier: log, addresses: [10.0.1.12]
#Attachment v/log-3: tier: log, addresses: [10.0.1.13]
Attachment v/app-1: tier: app, addresses: [10.0.2.11]
Attachment v/vpn-1: tier: vpn, addresses: [10.0.3.11], allowedAddresses: [0.0.0.0/0]
Attachment v/vpn-2: tier: vpn, addresses: [10.0.3.12], allowedAddresses: [0.0.0.0/0], enabled: false
Route v/site: destination: 10.8.0.0/24, nextHops: [{attachment: vpn-1}]
#Route v/firewall: destination: 0.0.0.0/0, tiers: [log], nextHops: [{attachment: vpn-1}]
#SecurityGroup v/first: rules: [{protocol: tcp}]
#SecurityGroup v/second: rules: [{protocol: tcp}]
#LoadBalancer v/lb: scheme: public, address: 203.0.113.12, listeners: [{protocol: udp, port: 514}], backends: [app-1]`

func loadGapSpecs(t *testing.T, specs string) *model.Graph {
	var documents strings.Builder
	for line := range strings.Lines(strings.TrimSpace(specs)) {
		id, spec, _ := strings.Cut(line, ": ")
		kind, name, _ := strings.Cut(id, " ")
		if vpc, inVPC, hasVPC := strings.Cut(name, "/"); hasVPC {
			name = inVPC + ", vpc: " + vpc
		}
		if kind[0] != '#' {
			documents.WriteString("---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + "}, spec: {" + spec + "}}\n")
		}
	}
	graph, _, err := engine.New(engine.EmptyDatabase{}, "default", "cli").Preview(t.Context(), loadSpec(t, documents.String()), "")
	require.NoError(t, err)
	return graph
}

// checkGaps returns the errors of the gate for the VPC "v".
func checkGaps(t *testing.T, before, after model.View, changed []model.ID, recorded ...api.Connection) string {
	stateless, onlyRouted := live.ListUntrackedTiers(before, "v")
	gaps := []api.Gap{{Reason: api.GapStateless, Names: stateless}, {Reason: api.GapInTier, Names: onlyRouted}}
	change := analysis.Change{VPC: "v", Before: before, After: after, Changed: changed}

	var problems string
	for _, d := range analysis.CheckGaps(t.Context(), change, &api.ConnectionList{Items: recorded, Coverage: api.Coverage{Gaps: gaps}}) {
		problems += d.Resource + ": " + d.Problem + "\n"
	}
	return problems
}

func listIDs(graphs ...*model.Graph) (ids []model.ID) {
	var resources []*model.Resource
	for _, g := range graphs {
		resources = append(resources, g.All()...)
	}
	for _, r := range model.SortUnique(resources) {
		ids = append(ids, r.ID())
	}
	return ids
}

func enable(line string) []string { return []string{"#" + line, line} }

// gapSetups give the tier "log" one kind of gap each.
var gapSetups = map[string][]string{
	"in-tier":   nil,
	"stateless": append(enable("SecurityGroup v/first"), "stateless: false", "stateless: true"),
	"next hop":  append(enable("SecurityGroup v/first"), enable("Route v/firewall")...),
	"none":      enable("SecurityGroup v/first"),
}

func TestCheckGapsAcceptsOnlyListedEdits(t *testing.T) {
	const routed = "stateless, next hop"
	const all = "in-tier, " + routed
	setLog1 := func(fields string) []string { return []string{"[10.0.1.11]", "[10.0.1.11], " + fields} }
	setApp1 := func(fields string) []string { return []string{"[10.0.2.11]", "[10.0.2.11], " + fields} }
	balance := enable("LoadBalancer")
	balanceBoth := append(enable("LoadBalancer"), "[app-1]", "[app-1, log-1]")

	for name, c := range map[string]struct {
		// prepare changes both states, and change only the second one. Both are pairs of old and new text.
		prepare, change []string
		refusedWith     string // the gaps
	}{
		"logging":                    {change: []string{"mtu: 1400", "mtu: 1400, logDenied: true"}},
		"MTU":                        {change: []string{"mtu: 1400", "mtu: 1300"}, refusedWith: all},
		"port opens":                 {change: []string{"[514, 9]", "[514, 9, 10]"}},
		"port closes":                {change: []string{"[514, 9]", "[514]"}, refusedWith: "stateless"},
		"more replies":               {change: []string{"1024-", "1000-"}},
		"fewer replies":              {change: []string{"1024-", "32768-"}, refusedWith: "stateless"},
		"stateful tier closes":       {change: []string{"{ingress: allow}", "{ingress: deny}"}},
		"tracking changes":           {change: []string{"stateless: true", "stateless: false", "stateless: false", "stateless: true"}, refusedWith: routed},
		"another ACL":                {change: []string{"acl: log", "acl: default-allow"}, refusedWith: "stateless"},
		"dead next hop":              {change: []string{"0/24, nextHops: [", "0/24, nextHops: [{attachment: vpn-2}, "}, refusedWith: routed},
		"next hop is disabled":       {change: []string{"v/vpn-1: ", "v/vpn-1: enabled: false, "}, refusedWith: routed},
		"gateway moves":              {change: []string{"203.0.113.2", "203.0.113.3"}, refusedWith: routed},
		"new group":                  {change: enable("SecurityGroup v/second"), refusedWith: "in-tier"},
		"tier shrinks":               {change: []string{"10.0.1.0/24", "10.0.1.0/25"}, refusedWith: all},
		"new tier behind a next hop": {change: enable("Tier v/new"), refusedWith: routed},

		"host name":                {change: setLog1("hostname: log")},
		"new guest":                {change: enable("Attachment v/log-3")},
		"guest is enabled":         {prepare: []string{"#Attachment v/log-3: ", "Attachment v/log-3: enabled: false, "}, change: []string{"enabled: false, tier", "tier"}},
		"guest is disabled":        {change: setLog1("enabled: false"), refusedWith: all},
		"guest is deleted":         {change: []string{"Attachment v/log-2", "#Attachment v/log-2"}, refusedWith: all},
		"guest is renumbered":      {change: []string{"10.0.1.11", "10.0.1.21"}, refusedWith: all},
		"guest is suspended":       {change: setLog1("suspended: true"), refusedWith: all},
		"other guest is suspended": {change: setApp1("suspended: true")},
		"suspension ends":          {prepare: []string{"#Attachment v/log-3: ", "Attachment v/log-3: suspended: true, "}, change: []string{"suspended: true, ", ""}},
		"guest moves out":          {change: []string{"log, addresses: [10.0.1.12]", "app, addresses: [10.0.2.12]"}, refusedWith: all},
		"guest moves in":           {change: []string{"app, addresses: [10.0.2.11]", "log, addresses: [10.0.1.21]"}, refusedWith: all},
		"other guest goes":         {change: []string{"Attachment v/app-1", "#Attachment v/app-1"}},
		"new guest takes an allowed address": {
			prepare: setLog1("allowedAddresses: [10.0.1.13/32]"), change: enable("Attachment v/log-3"), refusedWith: all,
		},

		"new load balancer":         {change: balance, refusedWith: all},
		"backends of other tiers":   {prepare: balance, change: []string{"[app-1]", "[app-1, vpn-1]"}},
		"empty backend group":       {prepare: balance, change: []string{"[app-1]", "[app-1], backendGroup: first", "#SecurityGroup v/first", "SecurityGroup v/first"}},
		"new backend in the tier":   {prepare: balance, change: []string{"[app-1]", "[app-1, log-1]"}, refusedWith: routed},
		"fellow backend is enabled": {prepare: append(balanceBoth, setApp1("enabled: false")...), change: []string{"11], enabled: false", "11]"}, refusedWith: routed},
	} {
		for gap, setup := range gapSetups {
			t.Run(name+"/"+gap, func(t *testing.T) {
				specs := strings.NewReplacer(slices.Concat(setup, c.prepare)...).Replace(gapSpecs)
				changed := strings.NewReplacer(c.change...).Replace(specs)
				require.NotEqual(t, specs, changed)

				before := loadGapSpecs(t, specs)
				after := loadGapSpecs(t, changed)
				problems := checkGaps(t, before, after, listIDs(before, after))
				require.Equal(t, strings.Contains(c.refusedWith, gap), problems != "", problems)
			})
		}
	}
}

// No load balancer is among the changed resources when a guest joins or leaves a backend group.
func TestCheckGapsFollowsBackendGroups(t *testing.T) {
	for _, c := range []struct {
		gap, backends, guest string
		isRefused            bool
	}{
		{"next hop", "[app-1]", "log-1", true},
		{"next hop", "[]", "app-1", false},
		{"stateless", "[log-1]", "app-1", true},
		{"stateless", "[vpn-1]", "app-1", false},
	} {
		pool := slices.Concat(gapSetups[c.gap], enable("LoadBalancer"), []string{"[app-1]", c.backends + ", backendGroup: first"})
		specs := strings.NewReplacer(pool...).Replace(gapSpecs)
		without := loadGapSpecs(t, specs)
		with := loadGapSpecs(t, strings.Replace(specs, c.guest+": ", c.guest+": securityGroups: [first], ", 1))

		guest := []model.ID{{Kind: model.KindAttachment, VPC: "v", Name: c.guest}}
		require.Equal(t, c.isRefused, checkGaps(t, without, with, guest) != "", "joins: %+v", c)
		require.Equal(t, c.isRefused, checkGaps(t, with, without, guest) != "", "leaves: %+v", c)
	}
}

func TestCheckGapsBlamesTheLoadBalancerForItsBackends(t *testing.T) {
	pool := slices.Concat(gapSetups["stateless"], enable("LoadBalancer"), []string{"[app-1]", "[log-1], backendGroup: first"})
	specs := strings.NewReplacer(pool...).Replace(gapSpecs)
	joinAndAttach := append(enable("Attachment v/log-3"), "v/app-1: ", "v/app-1: securityGroups: [first], ")
	before := loadGapSpecs(t, specs)
	after := loadGapSpecs(t, strings.NewReplacer(joinAndAttach...).Replace(specs))

	problems := checkGaps(t, before, after, listIDs(before, after))
	require.Regexp(t, `^LoadBalancer v/lb: .*changing backends can affect [^\n]*\n$`, problems)
}

// The gaps leave these edits to the recorded connections.
func TestPredictDenialsFollowsTheEditOfAGuest(t *testing.T) {
	pool := append(enable("SecurityGroup"), "#LoadBalancer", "LoadBalancer", "[app-1]", "[app-1], backendGroup: first")
	specs := strings.NewReplacer(pool...).Replace(gapSpecs)
	before := loadGapSpecs(t, specs)
	recorded := &api.ConnectionList{Items: []api.Connection{{
		Client:  api.ConnectionEndpoint{Address: netip.MustParseAddr("198.51.100.7")},
		Server:  api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.2.11"), Attachment: "app-1", Tier: "app"},
		Service: api.Service{Protocol: model.ProtoUDP, Port: 514},
	}}}

	for reason, change := range map[string][]string{
		"group first/ingress default on the path through log-1": {"v/log-1: ", "v/log-1: securityGroups: [first], "},
		"attachment app-1 is suspended":                         {"v/app-1: ", "v/app-1: suspended: true, "},
		"default-deny/ingress default":                          append(enable("Tier v/new"), "app, addresses: [10.0.2.11]", "new, addresses: [10.0.4.11]"),
	} {
		after := loadGapSpecs(t, strings.NewReplacer(change...).Replace(specs))
		predicted := analysis.PredictDenials(t.Context(), analysis.Change{VPC: "v", Before: before, After: after}, recorded)
		require.Len(t, predicted.Denied, 1, reason)
		require.Contains(t, predicted.Denied[0].Reason, reason)
	}
}

func TestCheckGapsAcceptsATierWithUnusedAddresses(t *testing.T) {
	specs := strings.NewReplacer(append(gapSetups["stateless"], "[0.0.0.0/0]", "[10.8.0.0/24]")...).Replace(gapSpecs)
	after := loadGapSpecs(t, strings.NewReplacer(enable("Tier v/new")...).Replace(specs))
	require.Empty(t, checkGaps(t, loadGapSpecs(t, specs), after, listIDs(after)))
}

func TestCheckGapsRefusesToGuessWhatANextHopDoes(t *testing.T) {
	specs := strings.NewReplacer(gapSetups["none"]...).Replace(gapSpecs)
	before := loadGapSpecs(t, specs)

	after := loadGapSpecs(t, strings.NewReplacer(enable("Route v/firewall")...).Replace(specs))
	require.Equal(t, "Route v/firewall: cannot verify that the change keeps the connections: "+
		"creating this resource can affect the traffic that tiers (log) exchange through a next hop\n",
		checkGaps(t, before, after, listIDs(after)))

	// Only the recording shows that a guest has chosen a next hop itself.
	forwarded := api.Connection{Client: api.ConnectionEndpoint{Tier: "app"}, NextHop: api.ConnectionEndpoint{Attachment: "vpn-1", Tier: "vpn"}}
	after = loadGapSpecs(t, strings.Replace(specs, "v/vpn-1: ", "v/vpn-1: enabled: false, ", 1))
	require.Empty(t, checkGaps(t, before, after, listIDs(after)))
	require.Contains(t, checkGaps(t, before, after, listIDs(after), forwarded), "changing enabled can affect")
}

// futureSpec is a spec with one more field.
type futureSpec struct {
	model.Spec `json:"-"`
	Future     bool `json:"future"`
}

// futureView replaces one resource of a view, without the indexes that a Graph would build from its spec.
type futureView struct {
	model.View
	resource *model.Resource
}

func (v futureView) Get(id model.ID) *model.Resource {
	if id == v.resource.ID() {
		return v.resource
	}
	return v.View.Get(id)
}

func TestCheckGapsRefusesNewKindsAndFields(t *testing.T) {
	for _, gap := range []string{"in-tier", "stateless", "next hop"} {
		graph := loadGapSpecs(t, strings.NewReplacer(gapSetups[gap]...).Replace(gapSpecs))
		for _, kind := range append(model.Kinds(), "Future") {
			r := model.Placeholder(model.ID{Kind: kind, VPC: "v", Name: "v"})
			if kind == model.KindVPC {
				r = model.Placeholder(model.VPCID("v"))
			}
			before := futureView{graph, r.WithSpec(futureSpec{})}
			after := futureView{graph, r.WithSpec(futureSpec{Future: true})}
			require.Contains(t, checkGaps(t, before, after, []model.ID{r.ID()}), "changing future can affect", "%s, gap %s", kind, gap)
		}

		// A new kind is refused even if it has no fields.
		r := model.Placeholder(model.ID{Kind: "Future", VPC: "v", Name: "future"}).WithSpec(&model.AddressGroupSpec{})
		require.Contains(t, checkGaps(t, graph, futureView{graph, r}, []model.ID{r.ID()}), "creating this resource", gap)
	}
}
