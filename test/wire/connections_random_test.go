package wire_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// specGenerator draws rules from the traffic of shopCalls. It also draws the addresses and ports that
// clients call before a translation, which no rule ever sees.
type specGenerator struct{ *rand.Rand }

func (g specGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g specGenerator) drawTraffic() string {
	ports := g.pick("22", "80", "514", "3306", "8080", "81, 2222", "22, 8080", "23-3306", "81-8079")
	return g.pick("protocol: all", "protocol: tcp", "protocol: udp",
		"protocol: tcp, ports: ["+ports+"]", "protocol: tcp, ports: ["+ports+"]", "protocol: udp, ports: ["+ports+"]",
		"protocol: "+g.pick("icmp", "icmpv6", "icmp, icmp: {type: 8}", "icmp, icmp: {type: 0}", "icmpv6, icmp: {type: 128, code: 0}"))
}

// drawRemote returns the fields that select the other end of some traffic.
func (g specGenerator) drawRemote(traffic string) string {
	v4 := g.pick("0.0.0.0/0", "10.10.0.0/16", "10.10.1.11/32", "10.10.2.11/32", "10.10.2.12/32", "10.10.2.100/32",
		"192.0.2.0/24", "203.0.113.1/32", "203.0.113.10/32", "203.0.113.16/28, 203.0.113.50/32")
	v6 := g.pick(`"::/0"`, `"fd00:10:1::/64"`, `"fd00:10:2::11/128"`, `"fd00:10:2::100/128"`, `"2001:db8::/32"`)
	cidrs := g.pick(v4, v6, v4+", "+v6)
	if strings.Contains(traffic, "icmpv6") {
		cidrs = v6
	} else if strings.Contains(traffic, "icmp") {
		cidrs = v4
	}
	return g.pick("", "tiers: ["+g.pick(tierNames...)+"]", "cidrs: ["+cidrs+"]")
}

func (g specGenerator) drawACLs(s vpcSpec) {
	for _, tier := range tierNames {
		var rules []string
		for range 1 + g.IntN(6) {
			traffic := g.drawTraffic()
			rules = append(rules, fmt.Sprintf("{direction: %s, action: %s, %s, %s}",
				g.pick("ingress", "egress"), g.pick("allow", "allow", "deny", "reject"), traffic, g.drawRemote(traffic)))
		}
		s.set("ACL", tier, fmt.Sprintf("defaults: {ingress: %s, egress: %s}, rules: [%s]",
			g.pick("allow", "allow", "deny"), g.pick("allow", "allow", "allow", "deny"), strings.Join(rules, ", ")))
	}
}

func (g specGenerator) drawGroups(s vpcSpec) {
	groups := []string{"red", "blue"}
	for _, group := range groups {
		var rules []string
		for range 2 + g.IntN(5) {
			traffic := g.drawTraffic()
			remote := g.pick(g.drawRemote(traffic), g.drawRemote(traffic), "securityGroups: ["+g.pick(groups...)+"]")
			rules = append(rules, fmt.Sprintf("{direction: %s, %s, %s}", g.pick("ingress", "ingress", "egress"), traffic, remote))
		}
		s.set("SecurityGroup", group, "rules: ["+strings.Join(rules, ", ")+"]")
	}
	for _, place := range shopGuests {
		s.setAttachment(place, g.pick("", "", "securityGroups: [red]", "securityGroups: [blue]", "securityGroups: [red, blue]"))
	}
}

func (l *recordingLab) testRandomACLs(t *testing.T) {
	l.checkRandomSpecs(t, testflag.Cases(1, 12), specGenerator.drawACLs)
}

func (l *recordingLab) testRandomGroups(t *testing.T) {
	l.checkRandomSpecs(t, testflag.Cases(1, 4), specGenerator.drawGroups)
}

func (l *recordingLab) testRandomACLsAndGroups(t *testing.T) {
	l.checkRandomSpecs(t, testflag.Cases(1, 4), func(g specGenerator, s vpcSpec) {
		g.drawACLs(s)
		g.drawGroups(s)
	})
}

// checkRandomSpecs compares predictions with packets. A spec counts only if several calls are
// predicted to break and several are not, so a plan that lists nothing or everything fails the test.
func (l *recordingLab) checkRandomSpecs(t *testing.T, count int, draw func(specGenerator, vpcSpec)) {
	const several, drawsPerSpec = 4, 20
	generator := specGenerator{testflag.Rand(t.Name())}
	calls := shopCalls()
	for draws, checked := 0, 0; checked < count; draws++ {
		require.Less(t, draws, count*drawsPerSpec, "too few predictions list some calls, but not all")
		s := newShopSpec()
		draw(generator, s)
		denied := l.predict(t, s)
		if broken := len(selectDenied(calls, denied)); broken < several || len(calls)-broken < several {
			continue
		}
		checked++
		t.Run(fmt.Sprint(checked), func(t *testing.T) {
			defer l.restoreShop(t)
			l.checkPrediction(t, s, calls, denied)
		})
	}
}
