package engine_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

var (
	// twoTiers has the open tiers front and back, and a public gateway.
	twoTiers = publicNetwork(10, 20) + shopWith("") + gateway("g") + openTier("front", "10.0.1.0/24") + openTier("back", "10.0.2.0/24")

	// usersOfGuest refer to the guest vm in every way that allows a move.
	usersOfGuest = floatingIP("ip", "attachment: vm") + portForward("ssh", "22", "vm") +
		publicBalancer("www", "backends: [vm]", "healthCheck: {}") + publicBalancer("api", "backendGroup: http", "healthCheck: {}") +
		document("Route office", "destination: 192.0.2.0/24", "nextHops: [{attachment: vm}]") +
		expectation("open", "outside", "attachment/vm", "tcp/80", "allow") + securityGroup("http", "protocol: tcp, ports: [80]")
)

func openTier(name, cidrs string) string { return tier(name, cidrs, "acl: default-allow") }

func usedGuest(tier string) string {
	return attachment("vm", tier, "securityGroups: [http], allowedAddresses: [192.0.2.0/24]")
}

// patch sets one field of a resource, as "ovn-vpc patch" does.
func (f *fixture) patch(resource, field, value string) (*api.Result, error) {
	assignments := manifest.Assignments{{Path: []manifest.PathElement{{Name: "spec"}, {Name: field}}, Text: value}}
	edited, err := f.Edit(f.ctx, engine.Edit{ID: id(resource), Change: func(stored *model.Resource) (*model.Resource, error) {
		patched, found := assignments.Load(stored)
		return patched, api.Invalid(found)
	}})
	return &edited.Result, err
}

func (f *fixture) tryMove(guest, tier string) error {
	return errorOf(f.patch("Attachment "+guest, "tier", tier))
}

func (f *fixture) tryUndo() error {
	return errorOf(f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone))
}

// encodeSpecs returns all resources, without what only tells who has written them and when.
func (f *fixture) encodeSpecs() (text string) {
	for _, r := range f.export() {
		stored, err := model.MarshalStored(r)
		require.NoError(f.t, err)
		text += string(stored) + "\n"
	}
	return text
}

func (f *fixture) listSources(balancer string) []model.ProbeSource {
	return f.get(id("LoadBalancer " + balancer)).Resource.Spec.(*model.LoadBalancerSpec).HealthCheck.Sources
}

func (f *fixture) countRevisions() int {
	h, err := f.History(f.ctx, "shop")
	require.NoError(f.t, err)
	return len(h.Entries)
}

func TestMovedGuestKeepsItsFieldsAndUsers(t *testing.T) {
	t.Parallel()
	ways := map[string]func(f *fixture, tier string) error{
		"patch":           func(f *fixture, tier string) error { return f.tryMove("vm", tier) },
		"apply the guest": func(f *fixture, tier string) error { return f.tryApply(usedGuest(tier)) },
		"apply all":       func(f *fixture, tier string) error { return f.tryPrune(twoTiers + usersOfGuest + usedGuest(tier)) },
	}

	f := newFixture(t, "")
	for name, move := range ways {
		f.run(name, twoTiers+usersOfGuest+usedGuest("front"), func(t *testing.T, f *fixture) {
			f.as("operator").apply(attachment("vm", "front", "securityGroups: [http], allowedAddresses: [192.0.2.0/24]",
				"chassis: a, interfaceID: nic, bandwidth: {egress: 1Mbps}"))
			first := f.encodeSpecs()
			want := *f.attachment("vm")

			require.NoError(t, move(f, "back"))
			moved := f.attachment("vm")
			require.True(t, netip.MustParsePrefix("10.0.2.0/24").Contains(moved.Addresses[0]))
			want.Tier = "back"
			want.Addresses = moved.Addresses[:1]
			require.Equal(t, want, *moved)

			require.Len(t, f.listSources("www"), 1)
			require.Equal(t, "back", f.listSources("www")[0].Tier)
			require.Equal(t, f.listSources("www"), f.listSources("api"))
			require.Contains(t, f.nbctl("get", "Address_Set", "ovnvpc.shop._macs.front", "addresses"), want.MAC)
			f.requireConsistent()

			require.NoError(t, move(f, "front"))
			require.Equal(t, first, f.encodeSpecs())
			f.requireConsistent()
		})
	}
}

func TestMoveIsCheckedAgainstUsersOfGuest(t *testing.T) {
	t.Parallel()
	cases := map[string]struct{ stored, want string }{
		"virtual IP":     {virtualIP("v", "front", "vm"), "VirtualIP shop/v needs it in tier front"},
		"private tier":   {tierRoute("r", "back", "blackhole: true") + publicBalancer("www", "backends: [vm]"), "would be a blackhole"},
		"floating IP":    {tierRoute("r", "back", "blackhole: true") + floatingIP("ip", "attachment: vm"), "would be a blackhole"},
		"routed tier":    {gateway("g", "routedTiers: [back]") + floatingIP("ip", "attachment: vm"), "is routed by"},
		"target address": {floatingIP("ip", "attachment: vm, targetAddress: 10.0.1.5"), "is not an address of"},
		"expectation":    {tier("back", "10.0.2.0/24") + expectation("e", "outside", "attachment/vm", "tcp/80", "allow"), "Expectation shop/e"},
	}

	f := newFixture(t, "")
	for name, c := range cases {
		f.run(name, twoTiers+attachment("vm", "front", "addresses: [10.0.1.5]"), func(t *testing.T, f *fixture) {
			f.apply(c.stored)
			requireError[*api.InvalidError](t, f.tryMove("vm", "back"), c.want)
			f.requireRejected(attachment("vm", "back"), c.want)
		})
	}
}

func TestGuestsSwapTiersWithTheirVirtualIP(t *testing.T) {
	t.Parallel()
	guests := func(first, second string) string {
		return attachment("a", first) + virtualIP("v", first, "a") + internalBalancer("lb", first, "backends: [a, b]") + attachment("b", second)
	}
	f := newFixture(t, twoTiers+guests("front", "back"))
	first := f.encodeSpecs()

	f.apply(guests("back", "front"))
	f.requireConsistent()
	f.apply(guests("front", "back"))
	require.Equal(t, first, f.encodeSpecs())
}

func TestNewGuestLeavesMACToMovedGuest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTiers+attachment("vm", "front", "addresses: [10.0.1.5]"))
	require.NoError(t, f.tryMove("vm", "back"))
	f.apply(attachment("new", "front", "addresses: [10.0.1.5]"))
	require.NoError(t, f.tryMove("vm", "front"))
	f.requireConsistent()
}

func TestMoveConflictsWithNewUser(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTiers+attachment("vm", "front"))
	balancer := publicBalancer("www", "backends: [vm]", "healthCheck: {}")

	// Each change is planned without the other, and would leave the backend without probes.
	late := f.hold(balancer)
	require.NoError(t, f.tryMove("vm", "back"))
	require.Error(t, late.Commit(f.ctx))

	late = f.hold(attachment("vm", "front"))
	f.apply(balancer)
	require.Error(t, late.Commit(f.ctx))
	f.requireConsistent()
}

func TestMoveWarnsLikeDeletion(t *testing.T) {
	t.Parallel()
	guests := func(tier string) string {
		return attachment("vm", tier) + attachment("box", tier, "chassis: a, plug: {type: netns}")
	}
	f := newFixture(t, twoTiers+guests("front"))
	f.setPortsUp(true)
	listWarnings := func(text string) string {
		p, err := f.Plan(f.ctx, load(text), true)
		require.NoError(t, err)
		return p.Diagnostics.FilterByCode(diag.CodeDisruption).String()
	}
	f.pruneOnce(twoTiers + guests("front"))
	withoutFront := shopWith("") + gateway("g") + openTier("back", "10.0.2.0/24")

	warnings := listWarnings(withoutFront + guests("back"))
	require.Contains(t, warnings, "Attachment shop/vm: spec.tier: the move to tier back breaks the connections")
	require.Contains(t, warnings, "Attachment shop/box: spec.tier: the move to tier back breaks the connections")
	require.Contains(t, warnings, "cuts off 1 running guest")
	require.NotContains(t, warnings, "Tier shop/front")

	require.Empty(t, listWarnings(withoutFront+openTier("renamed", "10.0.1.0/24")+guests("renamed")))
}

func TestProtectedVPCNeedsApprovalForMove(t *testing.T) {
	t.Parallel()
	files := func(name string) string {
		return shopWith("deletionProtection: true") + openTier(name, "10.0.1.0/24") + attachment("vm", name)
	}
	f := newFixture(t, "")
	f.pruneOnce(files("front"))
	f.pruneOnce(files("renamed")) // keeps the addresses

	moved := openTier("back", "10.0.2.0/24") + attachment("vm", "back")
	requireCode(t, f.tryApply(moved), diag.CodeProtected, "Attachment shop/vm")
	approving := f.with(engine.Options{ChangeOptions: api.ChangeOptions{ApprovePrune: true}})
	approving.apply(moved)

	requireCode(t, f.tryUndo(), diag.CodeProtected, "Attachment shop/vm")
	require.NoError(t, approving.tryUndo())

	f.apply(openTier("back", "10.0.2.0/24"))
	require.NoError(t, f.tryMove("vm", "back"), "like a deletion by name")
}

func TestMoveByItselfHasNoRevision(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTiers+usersOfGuest+usedGuest("front"))
	f.applyProvisional(publicBalancer("www", "backends: [vm]", "healthCheck: {interval: 9}"))
	revisions := f.countRevisions()

	require.NoError(t, f.tryMove("vm", "back"))
	require.Equal(t, revisions, f.countRevisions())

	require.NoError(t, f.tryUndo())
	require.Equal(t, "back", f.attachment("vm").Tier)
	require.Contains(t, f.listSources("www"), f.listSources("api")[0])
	f.requireConsistent()
}

func TestRollbackUndoesMoves(t *testing.T) {
	t.Parallel()
	network := publicNetwork(10, 20) + shopWith("") + gateway("g") + openTier("back", "10.0.2.0/24") + usersOfGuest
	changes := map[string]string{
		"old tier":     network + openTier("front", "10.0.1.0/24") + usedGuest("back"),
		"new tier":     network + openTier("front", "10.0.1.0/24") + openTier("new", "10.0.3.0/24") + usedGuest("new"),
		"renamed tier": network + openTier("new", "10.0.1.0/24") + usedGuest("new"),
	}

	f := newFixture(t, "")
	for name, change := range changes {
		f.run(name, twoTiers+usersOfGuest+usedGuest("front"), func(t *testing.T, f *fixture) {
			first := f.encodeSpecs()
			for _, rollBack := range waysToRollBack {
				result, err := f.provisional().Apply(f.ctx, load(change), true, api.WaitNone)
				require.NoError(t, err)
				rollBack(f, result.Unconfirmed[0])
				require.Equal(t, first, f.encodeSpecs())
				f.requireConsistent()
			}

			// A second rollback undoes the first.
			require.NoError(t, f.tryUndo())
			require.NotEqual(t, "front", f.attachment("vm").Tier)
			require.NoError(t, f.tryUndo())
			require.Equal(t, first, f.encodeSpecs())
			f.requireConsistent()
		})
	}
}

func TestUnconfirmedMoveKeepsItsWayBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTiers+attachment("vm", "front", "addresses: [10.0.1.5]"))
	newTier := openTier("new", "10.0.3.0/24")
	f.provisional().requireRejected(newTier+attachment("vm", "new", "hostname: h"), "cannot be rolled back")

	u := f.applyProvisional(newTier + attachment("vm", "new"))
	f.requireRejected(attachment("other", "front", "addresses: [10.0.1.5]"), "would prevent a rollback")
	f.requireRejected(attachment("vm", "new", "addresses: [10.0.3.5]"), "would not move it back")
	f.requireRejected(attachment("vm", "back"), "would not move it back")
	f.apply(attachment("vm", "new", "chassis: a"))

	rollBackAsServer(f, *u)
	require.Equal(t, "10.0.1.5", f.attachment("vm").Addresses[0].String())
	require.Equal(t, "a", f.attachment("vm").Chassis)
	f.requireConsistent()
}

func TestRollbackLeavesGuestThatHasMovedAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTiers+attachment("vm", "front"))
	f.apply(openTier("new", "10.0.3.0/24") + attachment("vm", "new"))
	require.NoError(t, f.tryMove("vm", "back"))
	require.NoError(t, f.tryUndo())
	require.Equal(t, "back", f.attachment("vm").Tier)
}

func TestRollbackRestoresTheFilterOfAMovedGuest(t *testing.T) {
	t.Parallel()
	network := shopWith("") + securityGroup("http", "protocol: tcp, ports: [80]") + securityGroup("any", "protocol: tcp")
	front := openTier("front", "10.0.1.0/24")
	closed := front + tier("closed", "10.0.3.0/24")
	cases := map[string]struct{ before, tiers, after string }{
		"no group":        {"securityGroups: [http]", closed, ""},
		"other group":     {"securityGroups: [http]", closed, "securityGroups: [any]"},
		"new group":       {"securityGroups: [http]", closed + securityGroup("new", "protocol: tcp"), "securityGroups: [new]"},
		"port security":   {"", closed, "portSecurity: false"},
		"allowed address": {"", closed, "allowedAddresses: [192.0.2.0/24]"},
		"enabled":         {"enabled: false", closed, ""},
		"renamed tier":    {"securityGroups: [http]", tier("closed", "10.0.1.0/24"), ""},
	}

	f := newFixture(t, "")
	for name, c := range cases {
		f.run(name, network+front+attachment("vm", "front", c.before), func(t *testing.T, f *fixture) {
			first := f.encodeSpecs()
			change := network + c.tiers + attachment("vm", "closed", c.after)

			require.NoError(t, f.tryPrune(change))
			require.NoError(t, f.tryUndo())
			require.Equal(t, first, f.encodeSpecs())

			result, err := f.provisional().Apply(f.ctx, load(change), true, api.WaitNone)
			require.NoError(t, err)
			rollBackAsServer(f, result.Unconfirmed[0])
			require.Equal(t, first, f.encodeSpecs())
			f.requireConsistent()
		})
	}
}

func TestRollbackLeavesGuestWhoseFilterHasChangedSince(t *testing.T) {
	t.Parallel()
	const inGroup = "securityGroups: [http]"
	network := shopWith("") + securityGroup("http", "protocol: tcp, ports: [80]")
	stored := network + openTier("front", "10.0.1.0/24") + tier("closed", "10.0.3.0/24") + attachment("vm", "front", inGroup)
	move := acl("unused") + attachment("vm", "closed", inGroup)

	f := newFixture(t, "")
	f.run("manual", stored, func(t *testing.T, f *fixture) {
		f.apply(move)
		f.apply(attachment("vm", "closed"))
		result, err := f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)
		require.NoError(t, err)
		require.Contains(t, result.Diagnostics.String(), "the guest does not return to tier front")
		require.Equal(t, "closed", f.attachment("vm").Tier)
	})
	f.run("nothing else to undo", stored, func(t *testing.T, f *fixture) {
		f.applyProvisional(attachment("vm", "closed", inGroup))
		require.NoError(t, errorOf(f.Confirm(f.ctx, "shop")))
		f.apply(attachment("vm", "closed"))
		result, err := f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)
		require.NoError(t, err)
		require.Contains(t, result.Diagnostics.String(), "the guest does not return to tier front")
	})
	f.run("deleted with its tier", stored, func(t *testing.T, f *fixture) {
		f.apply(tier("new", "10.0.4.0/24") + attachment("vm", "new", inGroup))
		f.apply(attachment("vm", "new"))
		result, err := f.Rollback(f.ctx, "shop", api.RollbackOptions{Cascade: true}, api.WaitNone)
		require.NoError(t, err)
		require.NotContains(t, result.Diagnostics.String(), "does not return")
	})
	f.run("unconfirmed", stored, func(_ *testing.T, f *fixture) {
		f.applyProvisional(move)
		f.requireRejected(attachment("vm", "closed"), "would not move it back")
	})

	// The guest of a renamed tier has not left its subnet, so it keeps a later change like any other guest.
	f.run("renamed tier", stored, func(t *testing.T, f *fixture) {
		require.NoError(t, f.tryPrune(network+openTier("new", "10.0.1.0/24")+attachment("vm", "new", inGroup)))
		f.apply(attachment("vm", "new"))
		require.NoError(t, f.tryUndo())
		require.Equal(t, "front", f.attachment("vm").Tier)
		require.Empty(t, f.attachment("vm").SecurityGroups)
	})
}

func TestRenamedTierKeepsItsAddresses(t *testing.T) {
	t.Parallel()
	files := func(name, other, cidr string) string {
		return shopWith("") + openTier(name, cidr) + openTier(other, "10.0.2.0/24") + attachment("vm", name) + virtualIP("v", name, "vm") +
			internalBalancer("lb", name, "backends: [vm]", "healthCheck: {}")
	}
	f := newFixture(t, files("front", "back", "10.0.1.8/29"))
	f.pruneOnce(files("front", "back", "10.0.1.0/28")) // the gateway is no longer the first address
	listAddresses := func(tierName string) (addresses []netip.Addr) {
		for _, resource := range []string{"Attachment vm", "VirtualIP v", "LoadBalancer lb"} {
			for _, use := range f.get(id(resource)).Resource.AddressUses() {
				addresses = append(addresses, use.Address)
			}
		}
		return slices.Concat(addresses, f.get(id("Tier "+tierName)).Resource.Spec.(*model.TierSpec).GatewayAddresses)
	}
	first := listAddresses("front")

	// The tiers swap their names.
	f.pruneOnce(files("back", "front", "10.0.1.0/28"))
	require.Equal(t, first, listAddresses("back"))
	f.requireConsistent()

	// New guests take all other addresses.
	f.pruneOnce(files("new", "front", "10.0.1.0/28") + attachments("n", "new", 9))
	require.Equal(t, first, listAddresses("new"))
	f.requireConsistent()
}

func TestRenameDoesNotMoveGuestsOfOthers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shopWith("")+openTier("front", "10.0.1.0/24"))
	f.as("portal").apply(attachment("vm", "front"))
	addresses := f.attachment("vm").Addresses
	renamed := shopWith("") + openTier("new", "10.0.1.0/24")
	requireCode(t, f.tryPrune(renamed), diag.CodeInUse, "Attachment shop/vm")

	// An apply without a prune can name the guest, and does not take it over.
	f.apply(renamed + openTier("front", "10.0.255.0/24") + attachment("vm", "new"))
	f.pruneOnce(renamed)
	require.Equal(t, addresses, f.attachment("vm").Addresses)
	f.requireConsistent()
}

func TestAddingIPv6CanBeUndone(t *testing.T) {
	t.Parallel()
	guests := attachment("vm", "app") + attachment("fixed", "app", "addresses: [10.0.1.5]")
	withoutIPv6 := shopWith("") + tier("app", "10.0.1.0/24") + guests
	ways := map[string]func(f *fixture, withIPv6 string) func() error{
		"revert": func(f *fixture, withIPv6 string) func() error {
			f.apply(withIPv6)
			return func() error { return f.tryPrune(withoutIPv6) }
		},
		"rollback": func(f *fixture, withIPv6 string) func() error {
			f.apply(withIPv6)
			return f.tryUndo
		},
		"no confirmation": func(f *fixture, withIPv6 string) func() error {
			f.applyProvisional(withIPv6)
			return f.tryUndo
		},
	}

	f := newFixture(t, "")
	for name, add := range ways {
		for _, mode := range []string{"dhcpv6", "slaac"} {
			f.run(name+"/"+mode, withoutIPv6, func(t *testing.T, f *fixture) {
				first := f.encodeSpecs()
				undo := add(f, leasingVPC()+leasingTier("ipv6Mode: "+mode)+guests)
				f.as("portal").apply(attachment("theirs", "app"))
				addresses := f.attachment("theirs").Addresses
				require.Len(t, addresses, 2)

				require.NoError(t, undo())
				require.Equal(t, addresses[:1], f.attachment("theirs").Addresses)
				f.requireConsistent()
				f.delete("Attachment theirs")
				require.Equal(t, first, f.encodeSpecs())
			})
		}
	}
}

func TestAddingALongIPv6PrefixCanBeUndone(t *testing.T) {
	t.Parallel()
	withoutIPv6 := leasingVPC() + tier("app", "10.0.1.0/24") + attachment("vm", "app")
	withIPv6 := leasingVPC() + tier("app", `10.0.1.0/24, "fd00:0:0:1::/112"`) + attachment("vm", "app")

	f := newFixture(t, "")
	f.run("revert", withoutIPv6, func(t *testing.T, f *fixture) {
		f.apply(withIPv6)
		f.as("portal").apply(attachment("theirs", "app"))
		require.NoError(t, errorOf(f.patch("Attachment theirs", "hostname", "h"))) // repeats the addresses
		added := f.encodeSpecs()

		for _, addAgain := range []func() error{f.tryUndo, func() error { return f.tryPrune(withIPv6) }} {
			require.NoError(t, f.tryPrune(withoutIPv6))
			require.Len(t, f.attachment("vm").Addresses, 1)
			require.Len(t, f.attachment("theirs").Addresses, 1)
			f.requireConsistent()

			require.NoError(t, addAgain())
			require.Equal(t, added, f.encodeSpecs())
		}
		require.NoError(t, f.tryPrune(withoutIPv6))
	})
	f.run("no confirmation", withoutIPv6, func(t *testing.T, f *fixture) {
		u := f.applyProvisional(withIPv6)
		f.as("portal").apply(attachment("theirs", "app"))
		rollBackAsServer(f, *u)
		require.Len(t, f.attachment("vm").Addresses, 1)
		require.Len(t, f.attachment("theirs").Addresses, 1)
		f.requireConsistent()
	})
	f.run("named address", withIPv6, func(_ *testing.T, f *fixture) {
		f.as("portal").apply(attachment("theirs", "app"))
		f.as("portal").apply(attachment("theirs", "app", `addresses: [10.0.1.5, "fd00:0:0:1::105"]`))
		f.requireRejected(withoutIPv6, "no longer fit: theirs")

		f.as("portal").apply(attachment("theirs", "app")) // keeps the addresses
		f.requireRejected(withoutIPv6, "no longer fit: theirs")
	})
}

func TestRemovingSLAACCanBeUndoneAfterANewGuest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, leasingVPC()+leasingTier("ipv6Mode: slaac"))
	f.applyProvisional(tier("app", "10.0.1.0/24"))
	f.as("portal").apply(attachment("theirs", "app"))

	require.NoError(t, f.tryUndo())
	require.Len(t, f.attachment("theirs").Addresses, 2)
	f.requireConsistent()
}

func TestRollbackKeepsAGuestThatFitsTheRevision(t *testing.T) {
	t.Parallel()
	first := leasingVPC() + tier("app", "10.0.1.0/24")
	detours := map[string]string{
		"tier": first + tier("temporary", "10.0.9.0/24") + attachment("vm", "temporary"),
		"IPv6": leasingVPC() + leasingTier("") + attachment("vm", "app"),
	}

	f := newFixture(t, "")
	for name, detour := range detours {
		f.run(name, first, func(t *testing.T, f *fixture) {
			require.NoError(t, f.tryPrune(detour))
			require.NoError(t, f.tryPrune(first+attachment("vm", "app")+acl("unused")))
			guest := f.attachment("vm")

			require.NoError(t, errorOf(f.Rollback(f.ctx, "shop", api.RollbackOptions{To: 1}, api.WaitNone)))
			require.Equal(t, guest, f.attachment("vm"))
			f.requireConsistent()
		})
	}
}

func TestOnlyAllocatedIPv6IsReleased(t *testing.T) {
	t.Parallel()
	onlyIPv4 := tier("app", "10.0.1.0/24")
	cases := map[string]struct{ stored, change, want string }{
		"mistyped IPv4 prefix": {"", tier("app", `10.0.11.0/24, "fd00:0:0:1::/64"`), "no longer fit: vm"},
		"mistyped IPv6 prefix": {"", tier("app", `10.0.1.0/24, "fd00:0:0:11::/64"`), "no longer fit: vm"},
		"fixed address":        {attachment("b", "app", leasedAddresses), onlyIPv4, "no longer fit: b"},
		"requested family":     {attachment("b", "app", "ipFamilies: [IPv4, IPv6]"), onlyIPv4, "no longer fit: b"},
		"no IPv4":              {attachment("b", "app", "ipFamilies: [IPv6]"), onlyIPv4, "no longer fit: b"},
		"written address":      {"", onlyIPv4 + attachment("vm", "app", `addresses: [10.0.1.5, "fd00:0:0:1::a00:105"]`), "no longer fit: vm"},
		"next hop": {
			attachment("vm", "app", "portSecurity: false") + document("Route r", `destination: "2001:db8::/32"`, "nextHops: [{attachment: vm}]"),
			onlyIPv4, "Route shop/r needs an IPv6 address",
		},
	}

	f := newFixture(t, "")
	for name, c := range cases {
		stored := leasingVPC() + leasingTier("") + attachment("vm", "app", `addresses: [10.0.1.5, "fd00:0:0:1::a00:105"]`)
		f.run(name, stored, func(_ *testing.T, f *fixture) {
			f.apply(c.stored)
			f.requireRejected(c.change, c.want)
		})
	}
}
