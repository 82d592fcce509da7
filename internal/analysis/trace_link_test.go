package analysis_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The console links each cell of its matrix and each denied packet to a trace. That trace must give the same answer.
func TestTraceLinksAgreeWithTheirSources(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	readmes, err := filepath.Glob("../../examples/*/README.md")
	require.NoError(t, err)

	seen := map[string]int{}
	for _, readme := range readmes {
		example := filepath.Dir(readme)
		if filepath.Base(example) == "opentofu" { // it has no YAML files
			continue
		}

		t.Run(filepath.Base(example), func(t *testing.T) {
			inputs, diags := manifest.ReadPaths([]string{example}, nil)
			require.Empty(t, diags)
			set, diags := manifest.Load(inputs...)
			require.Empty(t, diags)
			f := newFixture(t)
			_, err := f.Apply(f.ctx, set, false, api.WaitNone)
			require.NoError(t, err)

			for _, vpc := range set.VPCs() {
				f.checkCellLinks(vpc, seen)
				f.checkDropLinks(vpc, seen)
			}
		})
	}

	t.Run("rules that the examples lack", func(t *testing.T) {
		f := newFixture(t)
		f.apply(rareLinksSpec)
		f.checkCellLinks("shop", seen)
		f.checkDropLinks("shop", seen)
	})

	t.Log(seen)
	for _, kind := range []string{"allowed cell", "empty cell", "cell with groups", "cell with a peer", "cell with a prefix",
		"drop", "drop after 1 translations", "drop after 2 translations"} {
		require.NotZero(t, seen[kind], kind)
	}
}

// rareLinksSpec has egress rules that deny a call after load balancing, and rules for the addresses behind a virtual IP.
var rareLinksSpec = vpc("shop", "10.0.0.0/16") +
	document("ACL", "shop", "db", "defaults: {egress: deny}, rules: [{protocol: tcp, ports: [22], cidrs: [172.25.0.0/16]}, "+
		"{direction: egress, protocol: tcp, ports: [80], tiers: [edge]}]") +
	tierWith("shop", "db", "cidrs: [10.0.3.0/24], acl: db") + attachment("shop", "db-1", "db") + attachment("shop", "db-2", "db") +
	tierWith("shop", "edge", "cidrs: [10.0.9.0/24], acl: default-allow") +
	document("Attachment", "shop", "router", "tier: edge, allowedAddresses: [172.25.0.0/16]") +
	document("VirtualIP", "shop", "hop", "tier: edge, attachments: [router]") +
	document("Route", "shop", "office", "destination: 172.25.0.0/16, nextHops: [{virtualIP: hop}]") +
	document("LoadBalancer", "shop", "sql", "scheme: internal, tier: db, listeners: [{port: 8080, targetPort: 80}], backends: [db-2, router]")

// hasGuests reports whether a tier has an enabled guest with exactly the groups of an endpoint. It is true for other endpoints.
func (f *fixture) hasGuests(vpc string, e api.Endpoint) bool {
	if e.Kind != api.EndpointTier {
		return true
	}
	return slices.ContainsFunc(must(f.Get(f.ctx, api.Filter{VPC: vpc, Tier: e.Name})), func(o api.Object) bool {
		spec := o.Resource.Spec.(*model.AttachmentSpec)
		return spec.IsEnabled() && slices.Equal(slices.Sorted(slices.Values(spec.SecurityGroups)), e.ListGroups())
	})
}

func (f *fixture) checkCellLinks(vpc string, seen map[string]int) {
	report, err := f.Analyzer().Reach(f.ctx, nil, api.ReachOptions{VPC: vpc})
	require.NoError(f.t, err)
	result := report.VPCs[0]

	var endpoints []api.Endpoint
	for _, path := range result.Paths {
		for _, e := range []api.Endpoint{path.From, path.To} {
			if !slices.Contains(endpoints, e) {
				endpoints = append(endpoints, e)
			}
		}
	}

	for _, from := range endpoints {
		for _, to := range endpoints {
			if from.Kind == api.EndpointTier || to.Kind == api.EndpointTier {
				f.checkCellLink(vpc, result.Find(from, to), seen)
			}
		}
	}
}

func (f *fixture) checkCellLink(vpc string, cell api.ReachPath, seen map[string]int) {
	sample, err := f.Analyzer().SampleTrace(f.ctx, vpc, cell.From, cell.To)
	require.NoError(f.t, err)
	if sample.Query == nil {
		mayLackPair := cell.From == cell.To || !f.hasGuests(vpc, cell.From) || !f.hasGuests(vpc, cell.To)
		require.True(f.t, mayLackPair, "%s -> %s: %s has no link", cell.From, cell.To, cell.Traffic)
		seen["cell without a link"]++
		return
	}

	description := fmt.Sprintf("%s -> %s: %s is traced as %+v", cell.From, cell.To, cell.Traffic, *sample.Query)
	report, err := f.Analyzer().Trace(f.ctx, *sample.Query)
	require.NoError(f.t, err, description)

	isAllowed := len(cell.Parts) > 0
	hasReplies := slices.ContainsFunc(cell.Parts, func(part api.ReachPart) bool { return part.Replies == "" })
	for _, path := range report.Paths {
		require.Equal(f.t, isAllowed, path.Passes, description)
	}
	if hasReplies {
		require.True(f.t, report.Reachable, description)
	}

	for kind, applies := range map[string]bool{
		"allowed cell":       isAllowed,
		"empty cell":         !isAllowed,
		"cell with groups":   cell.From.Groups != "" && cell.To.Groups != "",
		"cell with a peer":   cell.From.Kind == api.EndpointPeer || cell.To.Kind == api.EndpointPeer,
		"cell with a prefix": strings.HasPrefix(sample.Query.From, api.OutsideAddressPrefix),
	} {
		if applies {
			seen[kind]++
		}
	}
}

// checkDropLinks lets some guests and a client on the internet call each address of a VPC. It traces each denied packet
// again, with the addresses and the port that the denying rule has seen.
func (f *fixture) checkDropLinks(vpc string, seen map[string]int) {
	g, _, err := f.Analyzer().Source.Preview(f.ctx, nil, vpc)
	require.NoError(f.t, err)

	sources := []string{"198.51.100.77"}
	calls := []api.TraceQuery{{To: "198.51.100.77", Traffic: "tcp/7"}}
	for _, tier := range model.List(g, vpc, model.KindTier) {
		if guests := g.Referrers(tier.ID(), model.IndexOf(model.KindAttachment)); len(guests) > 0 {
			address := guests[0].Spec.(*model.AttachmentSpec).Addresses[0].String()
			sources = append(sources, "attachment/"+guests[0].Metadata.Name)
			calls = append(calls, api.TraceQuery{To: address, Traffic: "tcp/7"})
		}
	}
	for _, r := range model.List(g, vpc, model.KindFloatingIP) {
		calls = append(calls, api.TraceQuery{To: r.Spec.(*model.FloatingIPSpec).Address.String(), Traffic: "tcp/7"})
	}
	for _, s := range model.Services(g, vpc) {
		calls = append(calls, api.TraceQuery{To: s.Address.String(), Traffic: fmt.Sprintf("%s/%d", s.Listeners[0].Protocol, s.Listeners[0].Port)})
	}

	for _, from := range sources {
		for _, call := range calls {
			call.VPC = vpc
			call.From = from
			report, err := f.Analyzer().Trace(f.ctx, call)
			if err != nil {
				require.ErrorAs(f.t, err, new(*api.InvalidError)) // for example, a guest calls itself
				continue
			}
			for _, path := range report.Paths {
				f.checkDropLink(call, path, seen)
			}
		}
	}
}

func (f *fixture) checkDropLink(call api.TraceQuery, path api.TracePath, seen map[string]int) {
	denial := findDenial(path)
	if denial == nil {
		return
	}

	drop := api.TraceQuery{VPC: call.VPC, From: path.From.Address, To: path.To.Address, Traffic: call.Traffic, AfterNAT: true}
	translations := 0
	for _, hop := range path.Hops {
		if hop.Translation == nil {
			continue
		}

		translations++
		address := hop.Translation.To
		socket, err := netip.ParseAddrPort(address)
		switch {
		case hop.Translation.Field == "source":
			drop.From = address
		case err == nil:
			protocol, _, _ := strings.Cut(call.Traffic, "/")
			drop.To = socket.Addr().String()
			drop.Traffic = fmt.Sprintf("%s/%d", protocol, socket.Port())
		default:
			drop.To = address
		}
	}

	description := fmt.Sprintf("%+v is denied as %+v", call, drop)
	report, err := f.Analyzer().Trace(f.ctx, drop)
	require.NoError(f.t, err, description)
	var rules []string
	for _, traced := range report.Paths {
		require.False(f.t, traced.Passes, description)
		rules = append(rules, cmp.Or(findDenial(traced), &api.Decision{}).Name())
	}
	require.Contains(f.t, rules, denial.Name(), description)

	if translations == 0 {
		seen["drop"]++
	} else {
		seen[fmt.Sprintf("drop after %d translations", translations)]++
	}
}

// findDenial returns the rule of the traced VPC that denies a packet, or nil.
func findDenial(path api.TracePath) *api.Decision {
	for _, hop := range path.Hops {
		if hop.VPC == "" && hop.Decision != nil && hop.Decision.Action != model.Allow {
			return hop.Decision
		}
	}
	return nil
}

func TestTraceSampleHidesTheGuestsOfAPeer(t *testing.T) {
	f := newFixture(t)
	f.apply(vpc("shop", "10.0.0.0/16") + tierWith("shop", "web", "cidrs: [10.0.1.0/24], acl: default-allow") + attachment("shop", "a", "web") +
		vpc("ops", "10.9.0.0/16") + tierWith("ops", "tools", "cidrs: [10.9.1.0/24], acl: default-allow") +
		document("Attachment", "ops", "b", "tier: tools, addresses: [10.9.1.5]") +
		document("Peering", "shop", "ops", "peer: ops") + document("Peering", "ops", "shop", "peer: shop"))
	web := api.Endpoint{Kind: api.EndpointTier, Name: "web"}
	peer := api.Endpoint{Kind: api.EndpointPeer, Name: "ops"}

	a := f.Analyzer()
	require.Equal(t, "10.9.1.5", must(a.SampleTrace(f.ctx, "shop", web, peer)).Query.To)
	a.CanView = func(vpc string) bool { return vpc == "shop" }
	require.Nil(t, must(a.SampleTrace(f.ctx, "shop", web, peer)).Query)
}

func TestTraceOfADropFailsIfACallCannotBeTraced(t *testing.T) {
	f := newFixture(t)
	f.apply(vpc("shop", "10.0.0.0/16") + tierWith("shop", "db", "cidrs: [10.0.3.0/24], acl: default-deny") + publicGateway("") +
		plainGuest("db-1", "db", "10.0.3.11", "") + plainGuest("db-2", "db", "10.0.3.12", "") +
		document("PortForward", "shop", "sql", "ports: [5432], attachment: db-2"))
	drop := api.TraceQuery{VPC: "shop", From: "10.0.3.11", To: "10.0.3.12", Traffic: "tcp/5432", AfterNAT: true}
	require.False(t, must(f.Analyzer().Trace(f.ctx, drop)).Reachable)

	// The direct packet stays in the tier and passes, but it is not the one that was denied.
	f.nbctl("lsp-del", translate.GatewaySwitchPortName("shop", "public"))
	_, err := f.Analyzer().Trace(f.ctx, drop)
	require.ErrorContains(t, err, "is missing")
}
