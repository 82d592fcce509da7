package summary_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// parseClasses parses texts such as "app[web]". A trailing "1" marks a class with a single guest.
func parseClasses(t *testing.T, texts ...string) (classes []api.Class) {
	for _, text := range texts {
		text, isSingle := strings.CutSuffix(text, "]1")
		if isSingle {
			text += "]"
		}
		e, err := api.ParseEndpoint("tier/" + text)
		require.NoError(t, err)
		class := api.Class{Endpoint: e}
		if isSingle {
			class.Members = 1
		}
		classes = append(classes, class)
	}
	return classes
}

// connect returns a change for each pair of classes that two names of an opening select, as the analysis would.
func connect(t *testing.T, classes []api.Class, text string, by ...api.Decision) (changes []api.ReachChange) {
	o, err := api.ParseOpening(text)
	require.NoError(t, err)
	for _, from := range selectClasses(classes, o.From) {
		for _, to := range selectClasses(classes, o.To) {
			if from != to || from.Members != 1 {
				changes = append(changes, api.ReachChange{FromEndpoint: from.Endpoint, ToEndpoint: to.Endpoint, Traffic: o.Traffic.String(), By: by})
			}
		}
	}
	return changes
}

func selectClasses(classes []api.Class, names []api.Endpoint) []api.Class {
	return slices.DeleteFunc(slices.Clone(classes), func(class api.Class) bool {
		return !slices.ContainsFunc(names, func(name api.Endpoint) bool { return name.Contains(class.Endpoint) })
	})
}

func format(lines []api.ChangeLine) (texts []string) {
	for _, line := range lines {
		texts = append(texts, line.String())
	}
	return texts
}

func TestLineIsNamedAsItsRuleWouldBe(t *testing.T) {
	classes := parseClasses(t, "a", "a[base+db]1", "a[base+web]1", "b", "b[base+db]1", "b[base+web]", "c", "d", "d[base+ops]1")
	for _, text := range []string{
		"group/web -> group/db tcp 5432",
		"group/base -> group/base icmp",
		"group/db -> group/db tcp 5432",
		"group/base -> group/ops tcp 22",
		"group/ops -> group/base tcp 22",
		"a -> b, c tcp 22",
		"a[no groups], group/ops -> b[base+web] tcp 22",
	} {
		require.Equal(t, []string{"+ " + text}, format(summary.MergeChanges(api.EffectOpens, connect(t, classes, text), classes)))
	}
}

func TestSingleGuestAsBothSourceAndDestinationGivesTwoLines(t *testing.T) {
	classes := parseClasses(t, "a[base]1", "b[base]1", "c[base]1", "d[base]1")
	changes := slices.Concat(connect(t, classes, "a -> group/base icmp"), connect(t, classes, "group/base -> a icmp"))
	require.Equal(t, []string{"+ a -> group/base icmp", "+ group/base -> a icmp"}, format(summary.MergeChanges(api.EffectOpens, changes, classes)))
}

func TestLineWithAddressesNamesNoGroup(t *testing.T) {
	classes := parseClasses(t, "a", "a[web]", "b[db]", "c[db]")
	changes := connect(t, classes, "group/web -> group/db tcp 22")
	for i := range changes {
		changes[i].From = &api.Addresses{}
	}
	require.Equal(t, []string{"a[web]"}, summary.MergeChanges(api.EffectOpens, changes, classes)[0].From)
}

func TestLongListOfEndsIsCounted(t *testing.T) {
	const listed = "a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t"
	classes := parseClasses(t, strings.Split(listed+", u, v, z", ", ")...)
	for sources, want := range map[string]string{listed: listed, listed + ", u, v": listed + " and 2 more"} {
		lines := summary.MergeChanges(api.EffectCloses, connect(t, classes, sources+" -> z tcp 22"), classes)
		require.Equal(t, []string{"- " + want + " -> z tcp 22"}, format(lines))
	}
}

func TestDefaultsOfGroupsDoNotSplitALine(t *testing.T) {
	classes := parseClasses(t, "a[base+web]", "a[base+db]", "b[ops]")
	byDefault := func(d model.Direction, action model.Action, groups ...string) (by []api.Decision) {
		for _, group := range groups {
			by = append(by, api.Decision{SecurityGroup: group, Direction: d, Action: action})
		}
		return by
	}
	rule := api.Decision{SecurityGroup: "ops", Direction: model.Ingress, Rule: 1, Action: model.Allow}

	opened := slices.Concat(
		connect(t, classes, "group/web -> b tcp 22", append(byDefault(model.Egress, model.Allow, "web"), rule)...),
		connect(t, classes, "group/db -> b tcp 22", append(byDefault(model.Egress, model.Allow, "db"), rule)...),
		connect(t, classes, "group/web -> b udp", byDefault(model.Egress, model.Allow, "web")...),
		connect(t, classes, "group/db -> b udp", byDefault(model.Egress, model.Allow, "db")...))
	require.Equal(t, []string{
		"+ group/base -> group/ops tcp 22   by group ops/rule 1",
		"+ group/base -> group/ops udp   by group */egress default",
	}, format(summary.MergeChanges(api.EffectOpens, opened, classes)))

	closed := slices.Concat(
		connect(t, classes, "b -> group/web tcp 22", byDefault(model.Ingress, model.Deny, "base", "web")...),
		connect(t, classes, "b -> group/db tcp 22", byDefault(model.Ingress, model.Deny, "base", "db")...))
	require.Equal(t, []string{"- group/ops -> group/base tcp 22   by group base/ingress default"},
		format(summary.MergeChanges(api.EffectCloses, closed, classes)))
}

func TestExposureNamesEachEntranceOnce(t *testing.T) {
	to := func(backend string) api.Exposure {
		return api.Exposure{Kind: "LoadBalancer", Name: "www", Address: "203.0.113.50", Traffic: "tcp 80", Tier: "web",
			Attachment: backend, TargetTraffic: "tcp 8080", Rule: &api.Decision{ACL: "web", Rule: 1}}
	}
	describe := func(exposures ...api.Exposure) string {
		d := api.Difference{Exposure: api.ExposureDifference{Opens: exposures}}
		summary.AddLines(&d, func(api.Decision) bool { return true })
		return d.Exposure.String()
	}
	line := func(tiers, via string) string {
		return "+ outside -> " + tiers + " tcp 8080 via " + via + "   by web/rule 1\n"
	}
	www := func(backends string) string { return "LoadBalancer www (203.0.113.50 tcp 80 to " + backends + ")" }

	require.Equal(t, line("web", www("a, b, c")), describe(to("a"), to("b"), to("b"), to("c")))
	require.Equal(t, line("web", www("a, b, c, d, e, f, g")), describe(to("a"), to("b"), to("c"), to("d"), to("e"), to("f"), to("g")))

	other := to("b")
	other.Tier = "app"
	other.Groups = "admin"
	require.Equal(t, line("app[admin], web", www("a, b")), describe(to("a"), other))

	other = to("b")
	other.Traffic = "tcp 81"
	require.Equal(t, line("web", www("a")+", LoadBalancer www (203.0.113.50 tcp 81 to b)"), describe(to("a"), other))

	for name, change := range map[string]func(*api.Exposure){
		"rule":        func(e *api.Exposure) { e.Rule.Rule = 2 },
		"group rule":  func(e *api.Exposure) { e.GroupRule = &api.Decision{SecurityGroup: "web", Rule: 1} },
		"target port": func(e *api.Exposure) { e.TargetTraffic = "tcp 8081" },
		"sources":     func(e *api.Exposure) { e.Sources = &api.Addresses{} },
		"network":     func(e *api.Exposure) { e.Network = "office" },
		"family":      func(e *api.Exposure) { e.Address = "2001:db8::1" },
		"replies":     func(e *api.Exposure) { e.Replies = "dropped" },
		"route":       func(e *api.Exposure) { e.Through = "inspect" },
	} {
		other := to("b")
		change(&other)
		text := describe(to("a"), other, to("c"))
		require.True(t, strings.HasPrefix(text, line("web", www("a, c"))), "%s: %s", name, text)
		require.Equal(t, 2, strings.Count(text, "\n"), name)
	}
}

// The lines are expanded as --allow-open would read them. test/oracle does the same for the plans of random VPCs.
func TestLinesNeitherLoseNorInventAPair(t *testing.T) {
	r := rand.New(rand.NewPCG(testflag.Seed(), 0))
	namedGroups := 0
	for range 2000 {
		classes := drawClasses(t, r)
		changes := drawChanges(t, r, classes)
		exact := map[string]api.ReachChange{}
		for _, c := range changes {
			exact[c.Summary()] = c
		}

		shown := map[string]bool{}
		covered := map[string]bool{}
		for _, line := range summary.MergeChanges(api.EffectOpens, changes, classes) {
			text := fmt.Sprintf("%s -> %s %s", strings.Join(line.From, ", "), strings.Join(line.To, ", "), line.Traffic)
			namedGroups += strings.Count(text, "group/")
			for _, c := range connect(t, classes, text) {
				require.Contains(t, exact, c.Summary(), "%s invents a pair", text)
				covered[c.Summary()] = true
				shown[c.Summary()] = shown[c.Summary()] || !line.Changes[0].NewGuestsOnly
			}
		}

		for pair, c := range exact {
			require.True(t, covered[pair], "no line has %s", pair)
			require.True(t, shown[pair] || c.NewGuestsOnly, "only a line about new guests has %s", pair)
		}
	}
	require.Greater(t, namedGroups, 1000)
}

func drawClasses(t *testing.T, r *rand.Rand) []api.Class {
	var texts []string
	for _, tier := range []string{"a", "b", "c"} {
		texts = append(texts, tier)
		for _, groups := range []string{"x", "y", "x+y", "x+z"} {
			if r.IntN(2) == 0 {
				texts = append(texts, tier+"["+groups+"]"+strings.Repeat("1", r.IntN(2)))
			}
		}
	}
	return parseClasses(t, texts...)
}

// drawChanges returns the changes of a few rules, with some gaps. The tier "a" has no guests without groups.
func drawChanges(t *testing.T, r *rand.Rand, classes []api.Class) (changes []api.ReachChange) {
	names := []string{"a", "b", "c", "a[no groups]", "b[x]", "group/x", "group/y", "group/z"}
	for range 1 + r.IntN(4) {
		rule := fmt.Sprintf("%s -> %s tcp %d", names[r.IntN(len(names))], names[r.IntN(len(names))], 1+r.IntN(2))
		changes = append(changes, connect(t, classes, rule)...)
	}

	changes = slices.DeleteFunc(changes, func(api.ReachChange) bool { return r.IntN(15) == 0 })
	free := api.Endpoint{Kind: api.EndpointTier, Name: "a"}
	for i, c := range changes {
		changes[i].NewGuestsOnly = c.FromEndpoint == free || c.ToEndpoint == free
	}
	return changes
}
