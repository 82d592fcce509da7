package engine_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// randomBase is the state from which random changes start.
var randomBase = offering("o0", "vpcs: 1, attachments: 4") + offering("o1", "") + shopWith("") + acl("l0") +
	tier("t0", "10.0.0.0/28", "acl: l0") + tier("t1", "10.0.1.0/28") + vpc("lab", "10.0.0.0/16") + tier("lab/t0", "10.0.0.0/28") +
	publicNetwork(10, 15) + corpNetwork + gateway("g0") + gateway("lab/g0") + attachment("a0", "t0") + attachment("a1", "t1", "securityGroups: [s0]") +
	securityGroup("s0") + document("AddressGroup p0")

// generator draws changes from so few names and values that they often collide.
type generator struct{ *rand.Rand }

func (g generator) pick(values ...string) string { return values[g.IntN(len(values))] }

func (g generator) drawDocument(kind model.Kind) string {
	scope, net := g.pick("shop/", "shop/", "shop/", "lab/"), g.pick("0", "0", "0", "1", "2")
	switch kind {
	case model.KindVPCOffering:
		return offering(g.pick("o0", "o1"), g.pick("", "vpcs: 1", "vpcs: 1, tiers: 2", "attachments: 1", "attachments: 3", "aclRules: 1",
			"floatingIPs: 1, gateways: 1", "loadBalancers: 1, portForwards: 1"))
	case model.KindVPC:
		return vpc(g.pick("shop", "lab", "new"), g.pick("10.0.0.0/16", "10.0.0.0/23"), g.pick("", "offering: o0", "offering: o1"), g.pick("", "mtu: 1400"))
	case model.KindAddressGroup, model.KindSecurityGroup, model.KindVirtualIP:
		return g.drawGroupDocument(kind, scope, net)
	case model.KindACL:
		if g.IntN(4) == 0 {
			return document("ACL "+scope+"l0", g.pick("stateless: true", "rules: [{action: deny, addressGroups: [p0]}]"))
		}
		return acl(scope+g.pick("l0", "l1"), g.pick("protocol: tcp", "tiers: [t"+net+"]", "tiers: [t0, t1], log: true", "cidrs: [192.0.2.0/24]",
			"direction: egress, tiers: [t1]"))
	case model.KindTier:
		return tier(scope+"t"+g.pick(net, net, "2", "3"), "10.0."+net+g.pick(".0/28", ".0/29"),
			g.pick("", "acl: l0", "acl: l1", "acl: default-allow"), g.pick("", "", "dhcp: {enabled: false}", "dhcp: {guard: false}",
				"gatewayAddresses: [10.0."+net+".6]"))
	case model.KindAttachment:
		return attachment(fmt.Sprint(scope, "a", g.IntN(5)), "t"+net,
			g.pick("", fmt.Sprintf("addresses: [10.0.%s.%d, 10.0.%[1]s.6]", net, 8+g.IntN(6))), g.pick("", `mac: "02:00:00:00:00:01"`),
			g.pick("", "", "securityGroups: [s0]", "securityGroups: [s0, s1]"),
			g.pick("", "interfaceID: i", "hostname: h", "enabled: false", "allowedAddresses: [192.0.2.0/24]"))
	case model.KindRoute:
		return document("Route "+scope+g.pick("r0", "r1"), "destination: "+g.pick("192.0.2.0/24", "192.0.2.0/25", "10.0.2.0/29"),
			g.pick("blackhole: true", "nextHops: [{virtualIP: v0}]",
				"nextHops: [{attachment: a0}]", "nextHops: [{attachment: a1}]", "nextHops: [{attachment: a0}, {attachment: a1}]"))
	case model.KindPeering:
		return document("Peering "+scope+"p", "peer: new")
	case model.KindExpectation:
		return expectation(scope+g.pick("e0", "e1"), g.pick("outside", "tier/t1", "attachment/a0", "attachment/a1"), "tier/t0", "tcp", g.pick("deny", "deny", "allow"))
	}
	return g.drawExternalDocument(kind, scope)
}

func (g generator) drawGroupDocument(kind model.Kind, scope, net string) string {
	switch kind {
	case model.KindAddressGroup:
		return document("AddressGroup "+scope+"p0", g.pick("", "cidrs: [192.0.2.0/24]", "cidrs: [10.0.1.0/28, fd00::/64]"))
	case model.KindSecurityGroup:
		return securityGroup(scope+g.pick("s0", "s1"), g.pick("", "direction: egress, ")+
			g.pick("protocol: tcp", "tiers: [t"+net+"]", "securityGroups: [s0]", "securityGroups: [s0, s1]", "addressGroups: [p0]"))
	}
	return virtualIP(scope+g.pick("v0", "v0", "v1"), "t"+net, g.pick("", "a"+net, "a"+net, "a0, a2"), g.pick("", "addresses: [10.0."+net+".6]"))
}

func (g generator) drawExternalDocument(kind model.Kind, scope string) string {
	name, target := scope+g.pick("x0", "x1"), g.pick("a0", "a0", "a1", "a2")
	address := g.pick("", fmt.Sprint("address: 203.0.113.", 10+g.IntN(7)))
	serviceAddress := g.pick(address, address, "floatingIP: "+g.pick("x0", "x1"))
	switch kind {
	case model.KindExternalNetwork:
		return g.pick(publicNetwork(10, 14+g.IntN(3), g.pick("", "gatewayAddresses: [203.0.113.2]", "vlan: 9")),
			strings.Replace(corpNetwork, "/24", g.pick("/24", "/23"), 1))
	case model.KindGateway:
		routed := g.pick("", "", "routedTiers: [t0]", "routedTiers: [t1]")
		return g.pick(gateway(scope+"g0", routed, g.pick("", "snat: false", "addresses: [203.0.113.12]")),
			privateGateway(scope+"g1", routed, g.pick("", "snat: true", "routes: [{destination: 192.0.2.0/24}]")))
	case model.KindFloatingIP:
		return floatingIP(name, address, g.pick("", "attachment: "+target, "attachment: "+target))
	case model.KindPortForward:
		return portForward(name, g.pick("22", "23", "80", "40000"), target, serviceAddress, g.pick("", "protocol: udp"))
	case model.KindLoadBalancer:
		fields := []string{g.pick("", "backends: [a0, a1]", "backends: ["+target+"]"), g.pick("", "healthCheck: {}")}
		return g.pick(publicBalancer(name, append(fields, serviceAddress)...), internalBalancer(name, g.pick("t0", "t1"), fields...))
	}
	panic("no random documents for " + kind)
}

// drawChange returns a document to apply or to delete.
func (g generator) drawChange() (text string, deletes, cascade bool) {
	kinds := append(model.Kinds(), model.KindTier, model.KindAttachment, model.KindAttachment, model.KindAttachment)
	return g.drawDocument(kinds[g.IntN(len(kinds))]), g.IntN(4) == 0, g.IntN(3) == 0
}

// drawHeldChange returns a valid change that writes something.
func (g generator) drawHeldChange(f *fixture) *held.Change {
	for {
		text, deletes, cascade := g.drawChange()
		change, err := held.Write(f.Engine, func(e *engine.Engine) (*api.Result, error) {
			if deletes {
				return e.Delete(f.ctx, []model.ID{put(text).ID}, cascade, api.WaitNone)
			}
			return e.Apply(f.ctx, load(text), false, api.WaitNone)
		})
		if !hasErrorType[*api.InvalidError](err) && !hasErrorType[*api.NotFoundError](err) {
			require.NoError(f.t, err)
			// A deletion that must always be possible only warns about an expectation.
			if change.Result.Changed() && len(change.Result.Diagnostics.FilterByCode(diag.CodeExpectation)) == 0 {
				return change
			}
		}
	}
}

func (g generator) drawEdit() engine.Edit {
	text, deletes, cascade := g.drawChange()
	edit := put(text)
	if deletes {
		edit = returning(edit.ID, nil)
	}
	edit.Cascade, edit.SkipRepair = deletes && cascade, g.IntN(2) == 0
	return edit
}

func TestHeldChangesKeepInvariantsInAnyOrder(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	const outstanding, attempts = 8, 30
	f := newFixture(t, "")
	for run := range testflag.Cases(3, 12) {
		f.runFromEachSource(fmt.Sprint(run), randomBase, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			g, checker := generator{testflag.Rand(t.Name())}, f.uncached()
			var plans []*held.Change
			for range attempts {
				for len(plans) < outstanding {
					plans = append(plans, g.drawHeldChange(f))
				}
				i := g.IntN(outstanding)
				if err := plans[i].Commit(f.ctx); !errors.Is(err, held.ErrStale) {
					t.Log(plans[i].Result.VPCs[0].Changes)
					require.NoError(t, err)
					checker.requireConsistent()
					checker.requireExpectationsHold()
				}
				plans = slices.Delete(plans, i, i+1)
			}
			require.Greater(t, f.db.committed.Load(), int64(attempts/6), "too few plans committed to prove anything")
		})
	}
}

func TestCacheAndSelectsGiveSameOutcomes(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	direct, cached := newFixture(t, ""), newFixture(t, "")
	now := time.Now()
	for _, f := range []*fixture{direct, cached} {
		f.Now, f.Rand = func() time.Time { return now }, func() uint64 { return 0 }
		f.apply(randomBase)
	}
	cached.startCache()
	g := generator{testflag.Rand(t.Name())}
	for range testflag.Cases(100, 300) {
		edit := g.drawEdit()
		want, wantErr := direct.Edit(direct.ctx, edit)
		got, err := cached.Edit(cached.ctx, edit)
		require.IsType(t, wantErr, err)
		require.Equal(t, want, got, "%v, %v", wantErr, err)
		id := edit.ID
		for _, filter := range []api.Filter{{}, {Kind: id.Kind}, {VPC: id.Scope()}, {Name: id.Name}, {Tier: "t0"}, {Kind: id.Kind, VPC: id.VPC, Name: id.Name}} {
			require.Equal(t, direct.list(filter), cached.list(filter), filter)
		}
	}
	require.Equal(t, direct.rows(translate.Tables()...), cached.rows(translate.Tables()...))
	cached.requireConsistent()
}

func TestConcurrentEditsChangeOnlyWhatTheyReport(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, randomBase)
	writers := []*fixture{f.newPeer(), f.newPeer()}
	w, g := writers[0].startCache(), generator{testflag.Rand(t.Name())}
	for range testflag.Cases(20, 80) {
		hadFormerMembers := map[model.ID]bool{}
		for _, tier := range f.list(api.Filter{Kind: model.KindTier}) {
			hadFormerMembers[tier.Resource.ID()] = tier.Resource.State.HasFormerMembers
		}
		var waits []func() outcome
		for i := range 10 {
			waits = append(waits, writers[i%2].submit(f.ctx, g.drawEdit()))
		}
		reported := map[string]bool{}
		for _, wait := range waits {
			if err := wait().err; err != nil {
				requireError[*api.InvalidError](t, err)
				continue
			}
			for _, change := range changesOf(wait().Result) {
				_, resource, _ := strings.Cut(change, " ")
				reported[resource] = true
			}
		}
		require.True(t, writers[0].Cache.Ready(f.ctx)) // waits for events that cancel each other out
		for _, event := range w.catchUp() {
			id, _ := model.ParseID(event[1:])
			if id.Kind == model.KindPeering && reported[model.VPCID(id.VPC).String()] {
				continue // the status of a pending peering shows the VPC's prefixes
			}
			if id.Kind == model.KindPeering && !reported[id.String()] {
				if peering := f.get(id).Resource; model.HasDeletedPeer(peering) && reported[model.VPCID(model.PeerOf(peering)).String()] {
					continue // the deletion of a VPC marks the Peerings of other tenants, and must not name them
				}
			}
			if id.Kind == model.KindAttachment && !reported[id.String()] {
				tier := model.ID{Kind: model.KindTier, VPC: id.VPC, Name: f.get(id).Resource.Spec.(*model.AttachmentSpec).Tier}
				if reported[tier.String()] || reported[model.VPCID(id.VPC).String()] {
					continue // its status shows the tier's gateways and the VPC's MTU
				}
			}
			if id.Kind == model.KindTier && !reported[id.String()] && !hadFormerMembers[id] {
				if f.get(id).Resource.State.HasFormerMembers {
					continue // the first member that gives up a MAC changes the tier's state
				}
			}
			require.Contains(t, reported, event[1:])
		}
		f.requireConsistent()
		f.requireExpectationsHold()
	}
}

// Drift compares all rows with a new translation, so it finds those that an incremental plan has missed.
func TestAppliesAcrossVPCsKeepInvariants(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, "")
	for run := range testflag.Cases(1, 5) {
		f.run(fmt.Sprint(run), randomBase, func(t *testing.T, f *fixture) {
			g, peer := generator{testflag.Rand(t.Name())}, f.newPeer()
			f.afterEachCommit(func() { peer.requireValidRecords() })
			for committed := 0; committed < 15; {
				text, prune := g.drawSet(f)
				result, err := f.Apply(f.ctx, load(text), prune, api.WaitNone)
				if err != nil {
					requireError[*api.InvalidError](t, err)
					require.False(t, result.Changed(), err)
					continue
				}
				committed++
				t.Log(result.VPCs)
				f.requireConsistent()
				require.True(t, f.plan(text).Empty())
			}
		})
	}
}

// drawSet returns up to three changes. For pruning, it adds the other stored resources.
func (g generator) drawSet(f *fixture) (text string, prune bool) {
	drawn := map[model.ID]bool{}
	for range 3 {
		document, deletes, _ := g.drawChange()
		if !deletes && !drawn[put(document).ID] {
			text += document
		}
		drawn[put(document).ID], prune = true, prune || deletes
	}
	if prune {
		text = encode(f.t, slices.DeleteFunc(f.export(), func(r *model.Resource) bool { return drawn[r.ID()] })) + text
	}
	return text, prune
}
