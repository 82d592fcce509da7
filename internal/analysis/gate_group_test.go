package analysis_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func openTiers() string {
	return vpc("shop", "10.0.0.0/16") +
		tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow") +
		tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: default-allow")
}

func securityGroup(name, rules string) string {
	if rules == "" {
		return document("SecurityGroup", "shop", name, "")
	}
	return document("SecurityGroup", "shop", name, "rules: ["+rules+"]")
}

func memberWith(name, tier, address, groups, fields string) string {
	return document("Attachment", "shop", name, "tier: "+tier+", addresses: ["+address+"], securityGroups: ["+groups+"], "+fields)
}

// In each case, a careless shortcut would overlook the violation.
func TestGateNoticesViolationByMember(t *testing.T) {
	web := securityGroup("web", "")
	twins := member("w1", "app", "10.0.1.11", "web") + member("w2", "app", "10.0.1.12", "web")
	db := member("db-1", "db", "10.0.2.11", "sql")
	newWeb := member("new", "app", "10.0.1.200", "web")
	deny := expectation("shop", "e", "from: group/web, to: group/sql, expect: deny")
	for name, test := range map[string]struct{ stored, put string }{
		"first member": {securityGroup("sql", "{securityGroups: [web]}") + db + deny, newWeb},
		"first member of a class": {
			securityGroup("sql", "{securityGroups: [admin]}") + securityGroup("admin", "") + twins + db + deny,
			member("new", "app", "10.0.1.13", "web, admin"),
		},
		"a rule tells the addresses apart": {securityGroup("sql", "{cidrs: [10.0.1.128/25]}") + twins + db + deny, newWeb},
		"an address group tells the addresses apart": {
			securityGroup("sql", "{addressGroups: [p]}") + document("AddressGroup", "shop", "p", "cidrs: [10.0.1.200/32]") + twins + db + deny,
			newWeb,
		},
		"the twins are disabled": {
			securityGroup("sql", "{protocol: all}") + strings.ReplaceAll(twins, "tier:", "enabled: false, tier:") + db + deny,
			newWeb,
		},
		"the twins are new too": {securityGroup("sql", "{protocol: all}") + db + deny, newWeb + twins},
		"a single twin has no traffic with itself": {
			securityGroup("sql", "") + db + expectation("shop", "e", "from: group/sql, to: group/sql, expect: allow"),
			member("new", "db", "10.0.2.12", "sql"),
		},
		"a rule tells the counterparts apart": {
			securityGroup("sql", "{protocol: all}") + securityGroup("out", "{direction: egress, cidrs: [10.0.2.200/32]}") +
				db + member("db-2", "db", "10.0.2.200", "sql") + expectation("shop", "e", "from: group/out, to: group/sql, expect: deny"),
			member("new", "app", "10.0.1.13", "out"),
		},
		"a member of the other tier denies": {
			securityGroup("sql", "") + db + expectation("shop", "e", "from: group/web, to: db, expect: allow"),
			newWeb,
		},
		"an enabled member's address was never free": {
			securityGroup("sql", "{cidrs: [10.0.3.0/30, 10.0.3.4/31]}") + db + tierWith("shop", "tiny", "cidrs: [10.0.3.0/29], acl: default-allow") +
				memberWith("new", "tiny", "10.0.3.6", "web", "enabled: false") + expectation("shop", "e", "from: tiny, to: db, expect: allow"),
			member("new", "tiny", "10.0.3.6", "web"),
		},
		"the other end borrows the address of a third member": {
			securityGroup("sql", "{securityGroups: [web]}") + twins +
				document("Attachment", "shop", "vpn", "tier: app, addresses: [10.0.1.99], allowedAddresses: [10.0.1.0/28]") +
				expectation("shop", "e", "from: vpn, to: group/sql, expect: deny"),
			db,
		},
		"the last member of a family is disabled": {
			securityGroup("sql", "{protocol: all}") + tierWith("shop", "six", `cidrs: ["fd00::/64"], acl: default-allow`) +
				member("w6", "six", `"fd00::9"`, "web") + newWeb + db + expectation("shop", "e", "from: group/web, to: group/sql, expect: allow"),
			memberWith("new", "app", "10.0.1.200", "web", "enabled: false"),
		},
	} {
		c, _ := newChange(t, openTiers()+web+test.stored, test.put)
		require.Contains(t, analysis.CheckExpectations(t.Context(), c).Errors().String(), "will not hold", name)
	}
}

// randomMembers generates small VPCs in which members, and thus twins, decide most verdicts.
type randomMembers struct{ *rand.Rand }

func (r randomMembers) pick(choices ...string) string { return choices[r.IntN(len(choices))] }

func (r randomMembers) group(name string) string {
	var rules []string
	for range r.IntN(4) {
		rules = append(rules, "{direction: "+r.pick("ingress", "ingress", "egress")+r.pick("",
			", securityGroups: [a]", ", securityGroups: [b]", ", securityGroups: [c]", ", tiers: [app]", ", tiers: [db]",
			", cidrs: [10.0.1.16/30]", ", cidrs: [10.0.2.0/28]", ", cidrs: [203.0.113.0/24]", ", cidrs: [203.0.113.21/32]")+"}")
	}
	return securityGroup(name, strings.Join(rules, ", "))
}

// guest returns an attachment whose tier depends only on n, so that it never moves.
func (r randomMembers) guest(n int) string {
	host := 10 + n
	if r.IntN(10) == 0 {
		host += 100
	}
	spec := fmt.Sprintf("tier: %s, addresses: [10.0.%d.%d]", []string{"app", "db"}[n%2], 1+n%2, host)
	if r.IntN(12) > 0 {
		usual := []string{"a", "b"}[n%2]
		spec += ", securityGroups: [" + r.pick(usual, usual, usual, usual, "a, b", "c", usual+", c") + "]"
	}
	switch r.IntN(20) {
	case 0, 1:
		spec += ", enabled: false"
	case 2:
		spec += ", allowedAddresses: [" + r.pick("10.0.1.0/28", "10.0.2.16/28", "0.0.0.0/0") + "]"
	}
	return document("Attachment", "shop", fmt.Sprint("vm", n), spec)
}

func floatingIPOf(n, guest int) string {
	return document("FloatingIP", "shop", fmt.Sprint("f", n), fmt.Sprintf("address: 203.0.113.%d, attachment: vm%d", 20+n, guest))
}

// change creates, updates or deletes a few guests and floating IPs. Only the first four guests can have a floating IP.
func (r randomMembers) change(t *testing.T, before *model.Graph, guests int) (after *model.Graph, changed []model.ID) {
	after = before.Clone()
	put := func(text string) {
		resource := loadSpec(t, text).Resources[0].ResolveRefs(after)
		after.Put(resource)
		changed = append(changed, resource.ID())
	}
	for range 1 + r.IntN(4)/3 {
		switch r.IntN(6) {
		case 0, 1:
			put(r.guest(guests + r.IntN(4)))
		case 2, 3:
			put(r.guest(r.IntN(guests)))
		case 4:
			id := model.ID{Kind: model.KindAttachment, VPC: "shop", Name: fmt.Sprint("vm", 4+r.IntN(guests-4))}
			after.Delete(id)
			changed = append(changed, id)
		case 5:
			n := r.IntN(2)
			put(floatingIPOf(n, 2*n+r.IntN(2)))
		}
	}
	slices.SortFunc(changed, model.CompareIDs)
	return after, slices.Compact(changed)
}

func TestGateAgreesWithVerificationOfAllMembers(t *testing.T) {
	r := randomMembers{testflag.Rand(t.Name())}
	ends := []string{"group/a", "group/b", "group/c", "app", "db", "vm0", "vm1", "outside", "10.0.2.15", "192.0.2.7", "203.0.113.20"}
	var text string
	for _, from := range ends {
		for _, to := range ends {
			if from == to && !strings.HasPrefix(from, "group/") {
				continue
			}
			for _, expect := range []string{"allow", "deny"} {
				text += expectation("shop", fmt.Sprint("e", len(text)), "from: "+from+", to: "+to+", traffic: tcp 22, expect: "+expect)
			}
		}
	}
	expectations := loadSpec(t, text).Resources
	gateway, _ := previewPolicy(t, openTiers()+externalNetwork("public", "203.0.113.0/24")+
		document("Gateway", "shop", "public", "network: public"))

	findViolations := func(g *model.Graph) (found []*reach.Violation) {
		policy := must(reach.New("shop", g.All()))
		for _, r := range expectations {
			found = append(found, must(policy.FindViolation(t.Context(), r)))
		}
		return found
	}

	violations := 0
	for range testflag.Cases(10, 500) {
		guests := 5 + r.IntN(8)
		stored := r.group("a") + r.group("b") + r.group("c") + r.pick("", floatingIPOf(0, 0), floatingIPOf(1, 3))
		for n := range guests {
			stored += r.guest(n)
		}
		before := gateway.Clone()
		for _, resource := range loadSpec(t, stored).Resources {
			before.Put(resource.ResolveRefs(before))
		}
		earlier := findViolations(before)

		for range 5 {
			after, changed := r.change(t, before, guests)
			for i, violation := range findViolations(after) {
				isSampled := earlier[i].Holds || r.IntN(4) == 0 // most violations that grow are alike
				if !isSampled || !must(violation.Exceeds(t.Context(), earlier[i])) {
					continue
				}
				violations++
				oldState := before.Clone()
				newState := after.Clone()
				oldState.Put(expectations[i])
				newState.Put(expectations[i])
				c := analysis.Change{VPC: "shop", Before: oldState, After: newState, Changed: changed}
				if len(analysis.CheckExpectations(t.Context(), c)) == 0 {
					for _, id := range changed {
						if resource := after.Get(id); resource != nil {
							t.Logf("%s: %+v", id, resource.Spec)
						}
					}
					t.Fatalf("the gate overlooks %+v\nchanged: %v\nbefore:\n%s", expectations[i].Spec, changed, stored)
				}
			}
		}
	}
	require.Positive(t, violations)
	t.Logf("%d violations", violations)
}
