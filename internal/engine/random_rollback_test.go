package engine_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// rollbackBase adds to randomBase a peer, a dual-stack tier, resources that need a guest, and a failing expectation.
var rollbackBase = opsVPC + link("shop", "ops") + vpc("shop", `10.0.0.0/16, "fd00::/48"`) +
	tier("t4", `10.0.4.16/28, "fd00:0:0:5::/64"`) + attachment("a4", "t4") + virtualIP("v4", "t4", "a4") +
	portForward("x0", "22", "a0") + internalBalancer("x4", "t4", "backends: [a4]") + expectation("e0", "tier/t1", "tier/t0", "tcp", "allow")

// drawProvisional returns the documents of a random apply. Unlike drawSet alone, it also publishes guests,
// resizes subnets and changes a link.
func (g generator) drawProvisional(f *fixture) (text string, prune bool) {
	switch g.IntN(5) {
	case 0, 1:
		return g.drawSet(f)
	case 2, 3:
		return g.drawPublication(f), false
	}

	cidrs := g.pick("10.0.4.16/28", "10.0.4.16/29", "10.0.4.0/27", "10.0.4.0/24") + ", " +
		g.pick(`"fd00:0:0:5::/64"`, `"fd00:0:0:4::/63"`, `"fd00:0:0:5::/80"`)
	resized := tier("t4", cidrs, g.pick("", "", "gatewayAddresses: [10.0.4.17]"))
	balancer := internalBalancer("x4", "t4", g.pick("backends: [a4]", "backends: [a0, a4]"), g.pick("", "healthCheck: {}"))
	offer := peering("shop", "ops", g.pick("", "cidrs: [10.0.0.0/24]", "cidrs: [10.0.1.0/24]"))
	inPeer := g.pick(blackhole("ops/r", g.pick("10.0.0.0/16", "10.0.1.0/24")), expectation("ops/e", "t", "10.0.1.9", "tcp", g.pick("allow", "deny")))
	return g.pick(resized, resized+balancer, balancer, acl("l0", "protocol: tcp"), offer, offer+inPeer), false
}

// drawPublication makes the guests a0 and a1 private, under loose rules. It returns a change that
// tightens some of the rules, and may assign a floating IP.
func (g generator) drawPublication(f *fixture) string {
	const everyone = "cidrs: [0.0.0.0/0]"
	private := acl("l0", everyone) + securityGroup("s0", everyone) + tier("t1", "10.0.1.0/28", "acl: default-allow") +
		floatingIP("x0") + floatingIP("x1")
	f.t.Log("making the guests private:", f.with(engine.Options{OverrideExpectations: true}).tryApply(private))

	rule := g.pick("protocol: tcp", "protocol: udp", "cidrs: [192.0.2.0/24]")
	rules := g.pick(acl("l0", rule), securityGroup("s0", rule), acl("l0", rule)+tier("t1", "10.0.1.0/28", "acl: l0"))
	return rules + g.pick("", floatingIP("new", g.pick("attachment: a0", "attachment: a1")))
}

func (g generator) drawAssignment() string {
	return floatingIP(g.pick("x0", "x1"), g.pick("attachment: a0", "attachment: a1"))
}

// publicPacket is a packet from outside, with the way on which it reaches a guest.
type publicPacket struct {
	address, attachment string
	source              netip.Addr
	traffic             traffic.Packet
}

// probeExposure returns the packets of a sample that reach a guest of shop through NAT. It leaves out
// the routed tiers, whose new guests get the old rules.
func (f *fixture) probeExposure() (admitted []publicPacket) {
	report, err := f.Analyzer().Exposure(f.ctx, nil, "shop")
	require.NoError(f.t, err)

	// The sample has the protocols and ports of the random rules and services.
	sample, err := traffic.Parse("tcp 22, 23, 80, 40000; udp 22, 23, 80, 40000")
	require.NoError(f.t, err)
	packets, _ := sample.Only(traffic.IPv4).Headers(100)

	for _, e := range report.Items {
		if e.Attachment == "" {
			continue
		}
		for _, source := range []netip.Addr{netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("198.51.100.7")} {
			for _, packet := range packets {
				if e.Packets.Traffic.Contains(packet) && e.Packets.From.Contains(source) {
					admitted = append(admitted, publicPacket{e.Address, e.Attachment, source, packet})
				}
			}
		}
	}
	return admitted
}

// changeGuests tries a few random changes of the attachments and floating IPs of shop. It reports whether it has
// deleted or moved any, which their users follow, and which packets have reached a guest meanwhile.
func (g generator) changeGuests(f *fixture) (hasDeleted bool, admitted []publicPacket) {
	for range g.IntN(4) {
		edit := put(g.pick(g.drawDocument(model.KindAttachment), g.drawDocument(model.KindFloatingIP),
			g.drawAssignment(), attachment("a1", "t1", g.pick("", "securityGroups: [s0]")),
			attachment(g.pick("a0", "a4", "a5"), "t4", g.pick("", "addresses: [10.0.4.31]", "addresses: [10.0.4.20]"))))
		if edit.ID.VPC != "shop" {
			continue // another VPC may take what the rollback needs
		}
		deletes := g.IntN(3) == 0
		if deletes {
			edit = returning(edit.ID, nil)
		}
		old := model.NewGraph(f.export()...).Get(edit.ID)
		edited, err := f.Edit(f.ctx, edit)
		moves := model.ChangesTier(old, edited.Object.Resource)
		f.t.Logf("meanwhile %s, deletes: %t: %v", edit.ID, deletes, err)
		hasDeleted = hasDeleted || (deletes || moves) && err == nil
		admitted = append(admitted, f.probeExposure()...)
	}
	return hasDeleted, admitted
}

// encodeStructures returns the specs of all VPCs, without attachments and floating IPs.
func (f *fixture) encodeStructures() string {
	isOutsideHistory := func(r *model.Resource) bool { return r.Kind.Lifecycle() != model.Versioned }
	return encode(f.t, withoutCreationTimes(slices.DeleteFunc(f.export(), isOutsideHistory)))
}

// rollBackAsCLI does what "apply --confirm-within" does at the deadline, or when it is interrupted.
func rollBackAsCLI(f *fixture, u api.Unconfirmed) {
	require.NoError(f.t, errorOf(f.Rollback(f.ctx, u.VPC, api.RollbackOptions{Unconfirmed: u.Number}, api.WaitNone)))
}

// rollBackAsServer lets the deadline pass, and runs one round of a server's loop.
func rollBackAsServer(f *fixture, u api.Unconfirmed) {
	server := f.with(engine.Options{})
	server.passDeadline()
	server.RunExpiryRound(f.ctx)

	h, err := f.History(f.ctx, u.VPC)
	if hasErrorType[*api.NotFoundError](err) {
		return // the change had created the VPC
	}
	require.NoError(f.t, err)
	if h.Unconfirmed != nil {
		require.Fail(f.t, "the change remains", "%v", errorOf(f.PlanRollback(f.ctx, u.VPC, api.RollbackOptions{})))
	}
}

var waysToRollBack = map[string]func(*fixture, api.Unconfirmed){"CLI": rollBackAsCLI, "server": rollBackAsServer}

func TestEveryAcceptedProvisionalChangeRollsBack(t *testing.T) {
	t.Parallel()
	changesPerRun := testflag.Size(6, 15)
	f := newFixture(t, "")
	for name, rollBack := range waysToRollBack {
		for run := range testflag.Cases(1, 10) {
			f.run(fmt.Sprint(name, "/", run), randomBase, func(t *testing.T, f *fixture) {
				g := generator{testflag.Rand(t.Name())}
				overriding := f.with(engine.Options{OverrideExpectations: true})
				overriding.apply(rollbackBase)

				for rolledBack, attempts := 0, 0; rolledBack < changesPerRun; attempts++ {
					require.Less(t, attempts, 50*changesPerRun, "too few changes are accepted")
					text, prune := g.drawProvisional(f)
					if g.IntN(5) == 0 { // a permanent change varies the state from which the others start
						_, _ = overriding.Apply(f.ctx, load(text), prune, api.WaitNone)
						continue
					}

					before := f.encodeStructures()
					admitted := f.probeExposure()
					result, err := f.provisional().Apply(f.ctx, load(text), prune, api.WaitNone)
					if err != nil {
						requireError[*api.InvalidError](t, err)
					}
					if len(result.Unconfirmed) == 0 {
						continue
					}
					for _, vpc := range result.VPCs {
						t.Log("provisional:", vpc.Changes)
					}
					admitted = append(admitted, f.probeExposure()...)

					hasDeletedGuests := false
					if len(result.Unconfirmed) == 1 && result.Unconfirmed[0].VPC == "shop" {
						var meanwhile []publicPacket
						hasDeletedGuests, meanwhile = g.changeGuests(f)
						admitted = append(admitted, meanwhile...)
					}

					for _, u := range result.Unconfirmed {
						rollBack(f, u)
					}
					require.Subset(t, admitted, f.probeExposure(), "the rollback has opened new traffic")
					if !hasDeletedGuests {
						require.Equal(t, before, f.encodeStructures())
					}
					f.requireConsistent()
					rolledBack++
				}
			})
		}
	}
}
