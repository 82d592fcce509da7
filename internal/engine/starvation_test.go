package engine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// withMetadata adds a label and an annotation to each document.
func withMetadata(text string) string {
	return strings.ReplaceAll(text, "metadata: {", "metadata: {labels: {a: b}, annotations: {c: d}, ")
}

// interleaving is a change by shop, and what other tenants write between its plan and its commit.
type interleaving struct {
	stored string
	change action
	others []action
}

// runInterleavings requires that each change succeeds with a number of transactions.
func runInterleavings(t *testing.T, cases map[string]interleaving, transactions int) {
	f := newFixture(t, "")
	for name, c := range cases {
		f.run(name, shop+c.stored, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			f.intercept(f.preempt(c.others...))
			require.NoError(t, c.change(f))
			require.EqualValues(t, transactions, f.db.sent.Load())
			f.requireConsistent()
		})
	}
}

func TestPeerCannotInvalidatePlansThatDoNotUseItsChanges(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	consenting := opsVPC + zooVPC + publicNetwork(10, 13) + peering("ops", "shop") + peering("zoo", "ops")
	linked := consenting + peering("shop", "ops")
	// Each list includes the previous one.
	metadata := []action{applying(withMetadata(opsVPC + peering("ops", "shop")))}
	policy := slices.Concat(metadata, []action{applying(acl("ops/l", "protocol: tcp")), attaching("ops/a", "t", "allowedAddresses: [10.1.1.64/26]")})
	allButOffer := slices.Concat(policy, []action{applying(
		vpc("ops", "10.1.0.0/16", "dns: {domain: ops.example}") + tier("ops/t", "10.1.1.0/24", "acl: l") + tier("ops/u", "10.1.2.0/24") +
			blackhole("ops/r", "172.16.0.0/16") + expectation("ops/e", "outside", "u", "all", "deny") + peering("ops", "zoo"))})
	offer := []action{applying(peering("ops", "shop", "cidrs: [10.1.1.0/24]")), cascading("VPC ops")}

	growingOffer := []action{applying(vpc("ops", "10.1.0.0/16, 10.3.0.0/16")), applying(vpc("ops", "10.1.0.0/16, 10.4.0.0/16"))}

	ownACL := applying(acl("app", "protocol: tcp"))
	usesPeersPolicy := expectation("e", "10.1.1.9", "db", "tcp/22", "deny")
	usesGateway := gateway("g") + expectation("e", "198.51.100.1", "db", "tcp/22", "deny")
	confirmingOpenings := func(f *fixture) error {
		return f.with(engine.Options{ChangeOptions: api.ChangeOptions{Openings: &[]api.Opening{}}}).tryApply(acl("db"))
	}
	runInterleavings(t, map[string]interleaving{
		"ACL":                     {linked + gateway("g"), ownACL, slices.Concat(allButOffer, offer)},
		"tier":                    {linked + webTier, applying(tier("web", "10.0.3.0/24", "acl: default-allow")), offer},
		"new tier":                {linked, applying(webTier), allButOffer},
		"metadata":                {linked, applying(withMetadata(shop + peering("shop", "ops"))), offer},
		"attachment":              {linked, attaching("a", "app"), offer},
		"route":                   {linked + gateway("g"), applying(blackhole("r", "192.0.2.0/24")), allButOffer},
		"VPC with the same offer": {linked, applying(shopWith("mtu: 1300") + peering("shop", "ops")), policy},
		"expectation":             {linked + usesPeersPolicy, ownACL, slices.Concat(allButOffer, growingOffer, offer)},
		"unrelated expectation":   {linked + usesGateway, ownACL, slices.Concat(growingOffer, offer)},
		"expectation with names":  {linked, applying(expectClosed), slices.Concat(growingOffer, offer)},
		"confirmed openings":      {linked, confirmingOpenings, slices.Concat(allButOffer, growingOffer, offer)},
		"withdrawal":              {linked, deleting("Peering shop/ops"), policy},
		"VPC deletion":            {linked, cascading("VPC shop"), policy},
		"pending peering":         {opsVPC + zooVPC, applying(peering("shop", "ops")), []action{applying(withMetadata(opsVPC) + link("ops", "zoo"))}},
		"activation":              {consenting, applying(peering("shop", "ops")), policy},
		"withdrawal from a peer with a gateway": {linked + gateway("ops/g"), deleting("Peering shop/ops"),
			slices.Concat(policy, []action{applying(withMetadata(gateway("ops/g")))})},
		"activation with the peer's expectations": {consenting + expectation("ops/e", "t", "192.0.2.9", "tcp/22", "deny"),
			applying(peering("shop", "ops")), metadata},
		"stranger's peering": {zooVPC, applying(vpc("shop", "10.0.0.0/15") + peering("shop", "ops")),
			[]action{applying(peering("zoo", "shop")), deleting("Peering zoo/shop")}},
	}, 1)
}

func TestPeerInvalidatesPlansThatUseItsChanges(t *testing.T) {
	t.Parallel()
	linked := opsVPC + publicNetwork(10, 13) + link("shop", "ops")
	narrow := []action{applying(peering("ops", "shop", "cidrs: [10.1.1.0/24]"))}
	withdraw := deleting("Peering shop/ops")
	runInterleavings(t, map[string]interleaving{
		"offer, for a gateway":       {linked, applying(gateway("g")), narrow},
		"offer, for an expectation":  {linked, applying(expectation("e", "10.1.2.9", "db", "tcp/22", "deny")), narrow},
		"offer, for a new tier":      {linked, applying(webTier), []action{deleting("Peering ops/shop")}},
		"activation, for a new tier": {opsVPC + peering("shop", "ops"), applying(webTier), []action{applying(peering("ops", "shop"))}},
		"new tier of the peer":       {linked, withdraw, []action{applying(tier("ops/u", "10.1.2.0/24"))}},
		"MTU of the peer":            {linked, applying(shopWith("mtu: 1400")), []action{applying(opsWithMTU("1300"))}},
		"default offer":              {linked, withdraw, []action{applying(vpc("ops", "10.1.0.0/16, 10.3.0.0/16"))}},
		"new gateway of the peer":    {linked, withdraw, []action{applying(gateway("ops/g"))}},
		"route beside its gateway":   {linked + gateway("ops/g"), withdraw, []action{applying(blackhole("ops/r", "10.0.0.0/8"))}},
		"offer that is made again":   {linked, withdraw, []action{deleting("Peering ops/shop"), applying(peering("ops", "shop"))}},
		"another peer of its router": {linked + gateway("ops/g") + zooVPC + peering("ops", "zoo"), withdraw, []action{applying(peering("zoo", "ops"))}},
	}, 2)
}

func TestRacesKeepChangedOffersValid(t *testing.T) {
	t.Parallel()
	linked := opsVPC + link("shop", "ops")
	narrowed := opsVPC + peering("shop", "ops", "cidrs: [10.0.0.0/16]") + peering("ops", "shop", "cidrs: [10.1.1.0/24]")
	runRaces(t, map[string]race{
		"offer shrinks": {linked, applying(peering("ops", "shop", "cidrs: [10.1.1.0/24]")), applying(blackhole("r", "10.1.1.0/24"))},
		"offer grows":   {linked, applying(vpc("ops", "10.1.0.0/16, 10.3.0.0/16")), applying(blackhole("r", "10.3.0.0/16"))},
		"VPC grows":     {narrowed, applying(peering("ops", "shop", "cidrs: [10.1.0.0/16]")), applying(vpc("shop", "10.0.0.0/16, 10.1.9.0/24"))},
	}, rejectedWith("overlaps"))
}

// The offer of shop would capture an address that ops expects to reach through its gateway.
func TestRacesKeepPeersExpectations(t *testing.T) {
	t.Parallel()
	stored := opsVPC + publicNetwork(10, 13) + gateway("ops/g") + peering("ops", "shop")
	expect := applying(expectation("ops/e", "t", "10.0.2.9", "tcp/80", "allow"))
	runRaces(t, map[string]race{"activation": {stored, expect, applying(peering("shop", "ops"))}}, func(f *fixture, err error) {
		requireCode(f.t, err, diag.CodeExpectation)
	})
}

// Either the new offer or the new rule alone keeps the expectation.
func TestRacesKeepExpectationsAboutOfferedAddresses(t *testing.T) {
	t.Parallel()
	stored := opsVPC + tier("ops/u", "10.1.2.0/24", "acl: default-allow") + peering("shop", "ops") +
		peering("ops", "shop", "cidrs: [10.1.1.0/24]") + expectation("e", "10.1.2.9", "db", "tcp/22", "deny")
	allow := applying(acl("db", "protocol: tcp, ports: [22], cidrs: [10.1.2.0/24]"))
	runRaces(t, map[string]race{"offer grows": {stored, allow, applying(peering("ops", "shop"))}}, func(f *fixture, err error) {
		requireCode(f.t, err, diag.CodeExpectation)
	})
}

func TestWithdrawalOfOfferWithoutEntryIsNoticed(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+publicNetwork(10, 13)+link("shop", "ops"))
	f.storeEachKind()
	f.destroyEntry("offer/ops/shop")
	f.intercept(f.preempt(deleting("Peering ops/shop")))
	f.apply(gateway("g"))
	require.EqualValues(t, 2, f.db.sent.Load())
	f.requireConsistent()
}

func TestNeighborsCannotInvalidatePlansWithoutTakingMore(t *testing.T) {
	t.Parallel()
	const sharing = "offering: o"
	sharedOffering := offering("o", "vpcs: 5") + vpc("lab", "10.0.0.0/16", sharing) + vpc("old", "10.0.0.0/16", sharing)
	labTiers := tier("lab/t", "10.0.9.0/24") + tier("lab/u", "10.0.8.0/24")
	sharedNetwork := corpNetwork + labVPC + labTiers + privateGateway("lab/c") + privateGateway("c")
	const routes = "routes: [{destination: 172.16.0.0/16}]"
	runInterleavings(t, map[string]interleaving{
		"offering": {sharedOffering, applying(shopWith(sharing)),
			[]action{applying(vpc("lab", "10.0.0.0/16", sharing, "mtu: 1300")), deleting("VPC old")}},
		"routed tier": {sharedNetwork, applying(webTier),
			[]action{applying(privateGateway("lab/c", routes)), deleting("Tier lab/u"), deleting("Gateway lab/c")}},
		"gateway with the same tiers": {sharedNetwork, applying(privateGateway("c", routes)), []action{applying(tier("lab/v", "10.0.7.0/24"))}},
	}, 1)
}
