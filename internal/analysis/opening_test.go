package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
)

func sshFrom(cidrs string) string {
	return acl("shop", "db", "{number: 10, protocol: tcp, ports: [5432], tiers: [app]}, {number: 20, protocol: tcp, ports: [22], cidrs: ["+cidrs+"]}")
}

func TestOpeningApprovesOnlyItsAddresses(t *testing.T) {
	const office = "outside -> db tcp 22 from 192.0.2.0/24"
	for cidrs, isApproved := range map[string]bool{
		"192.0.2.0/24": true, "192.0.2.7/32": true,
		"192.0.2.0/23": false, "0.0.0.0/0": false, "192.0.2.0/24, 198.51.100.7/32": false,
	} {
		c, _ := newChange(t, shopSpec(), sshFrom(cidrs))
		require.Equal(t, isApproved, len(checkOpenings(t, c, office)) == 0, cidrs)
		require.Empty(t, checkOpenings(t, c, "outside, app -> db tcp 22"), "an opening without addresses covers all")
	}

	c, _ := newChange(t, shopSpec(), sshFrom("192.0.2.0/24"))
	require.Contains(t, checkOpenings(t, c).String(), "--allow-open 'shop: "+office+"'")

	// The line of a whole tier lists no addresses, but the tier's prefix has all of them.
	c, _ = newChange(t, shopSpec(), sshFrom("10.0.1.0/24"))
	require.Empty(t, checkOpenings(t, c, "app -> db tcp 22 from 10.0.1.0/24 to 10.0.2.0/24"))
	require.NotEmpty(t, checkOpenings(t, c, "app -> db tcp 22 from 10.0.1.0/25"))
	require.NotEmpty(t, checkOpenings(t, c, "app -> db tcp 22 to 10.0.2.7"))
}

func TestOpeningApprovesOnlyItsWay(t *testing.T) {
	stored := shopWithGateway() + sshFrom("0.0.0.0/0") + unfilteredGuest("bastion", "db", "10.0.2.11") + unfilteredGuest("db-1", "db", "10.0.2.12")
	stored = strings.Replace(stored, acl("shop", "db", "{number: 10, protocol: tcp, ports: [5432], tiers: [app]}"), "", 1)
	stored = strings.Replace(stored, "network: public}", "network: public, addresses: [203.0.113.10]}", 1)
	publish := func(guest string) analysis.Change {
		c, _ := newChange(t, stored, document("FloatingIP", "shop", "f", "gateway: public, network: public, address: 203.0.113.21, attachment: "+guest))
		return c
	}

	const line = "outside -> db tcp 22 via FloatingIP f (203.0.113.21 tcp 22 to bastion)"
	const inside = "app, db -> db tcp 22"
	require.Contains(t, checkOpenings(t, publish("bastion")).String(), "--allow-open 'shop: "+line+"'")
	require.Empty(t, checkOpenings(t, publish("bastion"), line, inside))
	require.NotEmpty(t, checkOpenings(t, publish("db-1"), line, inside))
	require.Empty(t, checkOpenings(t, publish("db-1"), "outside -> db tcp 22", inside), "an opening without a way covers all")
}

func TestShortenedWayApprovesNothing(t *testing.T) {
	stored := shopWithGateway() + acl("shop", "open", "{protocol: tcp}") + tierWith("shop", "web", "cidrs: [10.0.3.0/24], acl: open")
	stored = strings.Replace(stored, "network: public}", "network: public, addresses: [203.0.113.10]}", 1)
	var backends []string
	for i := range 22 {
		backends = append(backends, fmt.Sprintf("web-%02d", i))
		stored += unfilteredGuest(backends[i], "web", fmt.Sprint("10.0.3.", 10+i))
	}
	publish := func(last string) analysis.Change {
		c, _ := newChange(t, stored, document("LoadBalancer", "shop", "www", "scheme: public, gateway: public, network: public, "+
			"address: 203.0.113.50, listeners: [{port: 80}], backends: ["+strings.Join(backends[:20], ", ")+", "+last+"]"))
		return c
	}

	found := checkOpenings(t, publish("web-20"))
	require.Len(t, found, 1)
	require.Contains(t, found[0].Problem, "web-19 and 1 more)")

	suggested := strings.Split(found[0].Fix, "'")[1]
	require.Empty(t, checkOpenings(t, publish("web-20"), suggested))
	require.NotEmpty(t, checkOpenings(t, publish("web-21"), suggested))
}

func TestOpeningOfAForgerDoesNotApproveItsTier(t *testing.T) {
	stored := forum() + webGuest("web-1", "10.0.1.11", "") + webGuest("web-2", "10.0.1.12", "")
	const line = "web-1 -> group/db, outside all"

	c, _ := newChange(t, stored, webGuest("web-1", "10.0.1.11", "portSecurity: false"))
	require.Contains(t, checkOpenings(t, c).String(), "opens web-1 -> group/db all with forged addresses (allow it with --allow-open 'shop: web-1 -> group/db all'")
	require.Empty(t, checkOpenings(t, c, line))

	for _, put := range []string{webGuest("web-2", "10.0.1.12", "portSecurity: false"), document("SecurityGroup", "shop", "db", "rules: [{tiers: [servers]}]")} {
		c, _ = newChange(t, stored, put)
		require.NotEmpty(t, checkOpenings(t, c, line), put)
	}
}

func TestErrorSuggestsAllEndsOfALongLine(t *testing.T) {
	stored := vpc("shop", "10.0.0.0/16") + acl("shop", "private", "")
	for i := range 22 {
		stored += tierWith("shop", fmt.Sprintf("t%02d", i), fmt.Sprintf("cidrs: [10.0.%d.0/24], acl: private", i))
	}
	c, _ := newChange(t, stored, acl("shop", "private", "{protocol: tcp, ports: [22], cidrs: [192.0.2.0/24]}"))

	found := checkOpenings(t, c)
	require.Len(t, found, 1)
	require.Contains(t, found[0].Problem, "t18, t19 and 2 more tcp 22")
	require.Empty(t, checkOpenings(t, c, strings.Split(found[0].Fix, "'")[1]))
}

// The traffic of guests without groups needs no approval while there are none. So the first one must get it.
func TestFirstGuestWithoutGroupsNeedsTheApproval(t *testing.T) {
	c, _ := newChange(t, vpc("shop", "10.0.0.0/16"), groupsOnly())
	require.NotContains(t, checkOpenings(t, c).String(), "no groups")

	c, _ = newChange(t, groupsOnly(), unfilteredGuest("plain", "data", "10.0.2.12"))
	require.Contains(t, checkOpenings(t, c).String(), "opens outside -> data[no groups] all")

	// A member leaves its groups, and moves to an address that no group has filtered.
	moved, _ := newChange(t, groupsOnly(), unfilteredGuest("db-1", "data", "10.0.2.12"))
	require.Contains(t, checkOpenings(t, moved).String(), "opens outside -> data all")

	// Without groups, no new guest is checked. So the deletion of the last group is the last chance.
	all := loadSpec(t, groupsOnly()).Resources
	after := model.NewGraph(all...)
	deletion := analysis.Change{VPC: "shop", Before: model.NewGraph(all...), After: after}
	for _, r := range all {
		if r.Kind == model.KindSecurityGroup || r.Kind == model.KindAttachment {
			after.Delete(r.ID())
			deletion.Changed = append(deletion.Changed, r.ID())
		}
	}
	require.Contains(t, checkOpenings(t, deletion).String(), "opens outside -> app, data all")
}

func TestRuleConflictsWithTheFirstGuestWithoutGroups(t *testing.T) {
	f := newFixture(t)
	f.apply(strings.Replace(groupsOnly(), "[10.0.2.0/24], acl: default-allow", "[10.0.2.0/24], acl: data", 1) + acl("shop", "data", ""))
	other := connectFixture(t, f.sandbox)
	f.NB = &commitHook{f.NB, func() { other.apply(unfilteredGuest("plain", "data", "10.0.2.12")) }}

	err := f.applyWithOpenings(acl("shop", "data", "{protocol: tcp, ports: [22]}"))
	require.ErrorContains(t, err, "the plan opens outside -> data[no groups] tcp 22")
}

func TestUnusedAddressesOfTheVPCAreNotOutside(t *testing.T) {
	for name, stored := range map[string]string{"alone": shopSpec(), "with a gateway": shopWithGateway()} {
		require.Equal(t, []string{"app -> db tcp 22"}, listOpened(diffAsClient(t, stored, sshFrom("10.0.0.0/16"))), name)
		require.Contains(t, listOpened(diffAsClient(t, stored, sshFrom("10.1.0.0/16"))), "outside -> db tcp 22 from 10.1.0.0/16", name)

		wider := vpc("shop", "10.0.0.0/15") + sshFrom("10.0.0.0/15")
		require.Equal(t, []string{"app -> db tcp 22"}, listOpened(diffAsClient(t, stored, wider)), name)
	}

	// Hosts behind a next hop can have addresses of the VPC.
	vpn := shopSpec() + document("Attachment", "shop", "vpn", "tier: app, addresses: [10.0.1.11], allowedAddresses: [10.0.200.0/24]") +
		route("clients", "destination: 10.0.200.0/24, nextHops: [{attachment: vpn}]")
	require.Contains(t, listOpened(diffAsClient(t, vpn, sshFrom("10.0.0.0/16"))), "outside -> db tcp 22 from 10.0.200.0/24")
}

func TestSmallerVPCCanViolateAnExpectation(t *testing.T) {
	stored := vpc("shop", "10.0.0.0/15") + sshFrom("10.0.0.0/15") + expectation("shop", "private", "from: outside, to: db, expect: deny") +
		tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-deny") + tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: db")
	require.True(t, must(offlineAnalyzer().Verify(t.Context(), loadSpec(t, stored), "")).Holds())

	c, _ := newChange(t, stored, vpc("shop", "10.0.0.0/16"))
	require.Contains(t, analysis.CheckExpectations(t.Context(), c).Errors().String(), "10.1.0.0/16")
}

func TestExceptionsAreTheSmallerPartOfAPrefix(t *testing.T) {
	const holes = "{number: 1, action: deny, cidrs: [10.10.0.0/18, 10.20.0.0/18, 10.30.0.0/18, 10.40.0.0/18, 10.50.0.0/18, 10.60.0.0/18]}"
	describe := func(cidrs string) string {
		return listOpened(diffAsClient(t, shopSpec(), acl("shop", "db", holes+", {number: 2, protocol: udp, cidrs: ["+cidrs+"]}")))[0]
	}

	const exceptions = "(except 10.10.0.0/18, 10.20.0.0/18, 10.30.0.0/18, 10.40.0.0/18, 10.50.0.0/18, 10.60.0.0/18)"
	require.Equal(t, "outside -> db udp from 10.0.0.0/8 "+exceptions, describe("10.0.0.0/8"))
	require.Equal(t, "outside -> db udp from 0.0.0.0/0 "+exceptions, describe("0.0.0.0/0"))
	require.NotContains(t, describe("10.0.0.0/8, 192.168.0.0/16"), "0.0.0.0/0")
}

func TestPlanNamesGroupsWithoutMembers(t *testing.T) {
	group := func(name, spec string) string { return document("SecurityGroup", "shop", name, spec) }
	office := func(cidr string) string { return document("AddressGroup", "shop", "office", "cidrs: ["+cidr+"]") }
	const (
		fromOffice = "{protocol: tcp, ports: [22], addressGroups: [office]}"
		fromBatch  = "{protocol: tcp, ports: [5432], securityGroups: [batch]}"
		fromIdle   = "{protocol: tcp, ports: [5432], securityGroups: [idle]}"
		batchNote  = "security group batch has no enabled members yet, so its traffic is not shown"
	)
	stored := groupsOnly() + office("192.0.2.0/24") + group("batch", "rules: ["+fromOffice+"]") + group("idle", "") +
		group("cache", "rules: ["+fromIdle+"]") + member("cache-1", "data", "10.0.2.12", "cache") +
		document("Attachment", "shop", "job", "tier: app, addresses: [10.0.1.12], securityGroups: [batch], enabled: false")

	for put, want := range map[string]string{
		group("batch", "rules: [{cidrs: [0.0.0.0/0]}]"):                     batchNote,
		group("batch", "defaults: {egress: deny}, rules: ["+fromOffice+"]"): batchNote,
		group("idle", "defaults: {egress: allow}"):                          "",
		office("0.0.0.0/0"): batchNote,
		group("cache", "rules: ["+fromBatch+", "+fromIdle+"]"):                           batchNote,
		group("new", "rules: ["+fromBatch+"]"):                                           "security groups batch, new have no enabled members yet, so their traffic is not shown",
		group("cache", "rules: [{protocol: icmp, tiers: [app]}, "+fromIdle+"]"):          "",
		group("new", "rules: [{tiers: [app]}]") + member("n", "app", "10.0.1.13", "new"): "",
	} {
		var notes []string
		for _, note := range diffAsClient(t, stored, put).Notes {
			if strings.HasPrefix(note, "security group") {
				notes = append(notes, note)
			}
		}
		require.Equal(t, want, strings.Join(notes, "\n"), put)
	}
}

func TestPlanShowsTheTrafficOfAPendingPeering(t *testing.T) {
	peering := document("Peering", "shop", "to-ops", "peer: ops")
	stored := shopSpec() + vpc("ops", "10.1.0.0/16")

	text := diffAsClient(t, stored, peering).String()
	require.Contains(t, text, "+ shop: app -> peer/ops all")
	require.Contains(t, text, "note: the peering with VPC ops is pending")
	require.NotContains(t, diffAsClient(t, stored+opsPeering("10.1.0.0/16"), peering).String(), "pending")
}

func TestUnchangedRulesDoNotSplitALine(t *testing.T) {
	base := func(rules string) string {
		return document("SecurityGroup", "shop", "base", "defaults: {egress: allow}, rules: ["+rules+"]")
	}
	const fromOffice = "{protocol: tcp, cidrs: [192.0.2.0/24]}"
	stored := vpc("shop", "10.0.0.0/16") + base("")
	for i, name := range []string{"a", "b", "c"} {
		stored += acl("shop", name, fromOffice) + tierWith("shop", name, fmt.Sprintf("cidrs: [10.0.%d.0/24], acl: %s", i, name)) +
			member(name+"-1", name, fmt.Sprintf("10.0.%d.11", i), "base")
	}

	ssh := base("{protocol: tcp, ports: [22], cidrs: [192.0.2.0/24]}")
	for name, put := range map[string]string{"alone": ssh, "with another rule in an ACL": ssh + acl("shop", "a", fromOffice+", {protocol: udp}")} {
		diff := diffAsClient(t, stored, put)
		require.Equal(t, []string{"outside -> group/base tcp 22 from 192.0.2.0/24"}, listOpened(diff), name)
		require.Len(t, diff.Lines[0].By, 1, name)
		require.Len(t, diff.Opens[len(diff.Opens)-1].By, 2, "the exact changes keep all rules")
	}

	closed := diffAsClient(t, strings.Replace(stored, base(""), ssh, 1), base(""))
	require.Len(t, closed.Lines, 1, closed.String())
}
