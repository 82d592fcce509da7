package engine_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// prune applies the documents with a prune.
func (f *fixture) prune(text string) {
	f.t.Helper()
	require.NoError(f.t, f.tryPrune(text))
}

// spec returns the stored resource as text.
func (f *fixture) spec(resource string) string {
	return encode(f.t, []*model.Resource{f.get(id(resource)).Resource})
}

func (f *fixture) publicAddress(floatingIP string) string {
	return f.get(id("FloatingIP " + floatingIP)).Resource.Spec.(*model.FloatingIPSpec).Address.String()
}

func (f *fixture) gateways(tier string) string {
	return fmt.Sprint(f.get(id("Tier " + tier)).Resource.Spec.(*model.TierSpec).GatewayAddresses)
}

// countReleased returns the length of the list of released addresses in a marker or a record.
func (f *fixture) countReleased(entry string) (count int) {
	for field := range f.entry(entry).IDs() {
		if strings.HasPrefix(field, "released/") {
			count++
		}
	}
	return count
}

// stepClock makes each reading of the engine's clock a second later than the previous one.
func (f *fixture) stepClock() {
	now := f.Now()
	f.Now = func() time.Time {
		now = now.Add(time.Second)
		return now
	}
}

// startAndStopGuests creates and deletes attachments with new names, one at a time.
func (f *fixture) startAndStopGuests(tier string, count int) {
	for i := range count {
		edit := put(attachment(fmt.Sprint("job", i), tier))
		require.NoError(f.t, errorOf(f.Edit(f.ctx, edit)))
		require.NoError(f.t, errorOf(f.Edit(f.ctx, returning(edit.ID, nil))))
	}
}

func TestRevertRestoresAllocatedValues(t *testing.T) {
	t.Parallel()
	structure := publicNetwork(10, 99, "distributedFloatingIPs: true") + dualStackVPC +
		tier("web", "10.0.0.0/24, fd00::/64") + tier("db", "10.0.2.0/24")
	guests := attachment("a", "web") + attachment("b", "web") + attachment("c", "db")
	base := structure + guests + gateway("g")
	const probed = "backends: [a], healthCheck: {}"

	f := newFixture(t, "")
	for name, files := range map[string]struct{ first, a, b string }{
		"attachments":   {a: base, b: structure},
		"tiers":         {a: base, b: dualStackVPC},
		"SLAAC":         {a: dualStackVPC + tier("web", "fd00::/64", "dhcp: {ipv6Mode: slaac}") + attachment("a", "web"), b: dualStackVPC},
		"family":        {a: structure + attachment("a", "web"), b: structure + attachment("a", "web", "ipFamilies: [IPv4]")},
		"floating IP":   {a: base + floatingIP("x", "attachment: a, distributed: true"), b: structure},
		"distribution":  {a: base + floatingIP("x", "attachment: a, distributed: true"), b: base + floatingIP("x", "attachment: a")},
		"virtual IP":    {a: base + virtualIP("v", "web", "a, b"), b: base},
		"moved address": {a: base + virtualIP("v", "web", ""), b: base + virtualIP("v", "db", "")},
		"services":      {a: base + publicBalancer("x", probed) + internalBalancer("y", "web", probed) + portForward("z", "22", "a"), b: structure},
		"health check":  {a: base + internalBalancer("x", "web", probed), b: base + internalBalancer("x", "web", "backends: [a]")},
		"probed tier": {a: base + internalBalancer("x", "web", probed),
			b: base + internalBalancer("x", "web", "backends: [c], healthCheck: {}")},
		"moved balancer": {a: base + internalBalancer("x", "db"), b: base + internalBalancer("x", "web", "backends: [c], healthCheck: {}")},
		"scheme":         {a: base + publicBalancer("x"), b: base + internalBalancer("x", "web")},
		"values that were fixed": {
			first: structure + attachment("a", "db", `addresses: [10.0.2.9], mac: "52:54:00:00:00:01"`) +
				gateway("g", `addresses: [203.0.113.77], mac: "0e:5b:00:00:00:01"`),
			a: structure + attachment("a", "db") + gateway("g"), b: structure},
		"shared address": {
			first: structure + guests + gateway("g", "addresses: [203.0.113.77]"),
			a:     base + publicBalancer("x", "address: 203.0.113.77"), b: structure},
		"enlarged tier": {
			first: dualStackVPC + tier("web", `10.0.1.0/24, "fd00:0:0:1::/64"`),
			a:     dualStackVPC + tier("web", `10.0.0.0/23, "fd00::/63"`) + attachment("a", "web"), b: dualStackVPC},
	} {
		f.runFromEachSource(name, files.first, func(t *testing.T, f *fixture) {
			f.apply(files.a)
			specs := encode(t, f.export())
			f.prune(files.b)
			require.NotEqual(t, specs, encode(t, f.export()))

			f.prune(files.a)
			require.Equal(t, specs, encode(t, f.export()))
			require.True(t, f.plan(files.a).Empty())
			f.requireConsistent()
		})
	}
}

// ovn-controller 25.03.0 keeps probing a backend from the first source that it has seen.
func TestTierKeepsItsProbeSourceWhenLoadBalancersAreReplaced(t *testing.T) {
	t.Parallel()
	base := dualStackVPC + tier("web", "10.0.0.0/24, fd00::/64") + tier("db", "10.0.2.0/24") + attachment("a", "web") + attachment("c", "db")
	probing := func(name, address, backends string) string {
		return internalBalancer(name, "db", "address: "+address, "backends: ["+backends+"]", "healthCheck: {}")
	}
	old := probing("old", "10.0.2.50", "a, c")
	renamed := probing("new", "10.0.2.50", "a, c")
	const unchecked = "address: 10.0.2.50, backends: [a, c]"
	const fixedSource = "backends: [a], healthCheck: {sources: [{tier: web, address: 10.0.0.99}]}"
	const ipv6 = `address: "fd00::50", backends: [a], healthCheck: {}`

	// Each case prunes with its files in turn. "new" must end with the sources that "old" had last.
	for name, steps := range map[string][]string{
		"renamed":            {base + old, base + renamed},
		"deleted first":      {base + old, base, base + renamed},
		"created first":      {base + old, base + old + probing("new", "10.0.2.51", "a, c"), base + renamed},
		"health check moves": {base + old, base + internalBalancer("old", "db", unchecked) + probing("new", "10.0.2.51", "a, c")},
		"health check later": {base + old, base + internalBalancer("new", "db", unchecked), base + renamed},
		"backend later":      {base + old, base + probing("new", "10.0.2.50", "c"), base + renamed},
		"IPv6":               {base + old + internalBalancer("old6", "web", ipv6), base, base + renamed + internalBalancer("new6", "web", ipv6)},
		"earlier name": {base + probing("new", "10.0.2.50", "a"), base + internalBalancer("old", "db", fixedSource), base,
			base + probing("new", "10.0.2.50", "a")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, "")
			f.stepClock()

			var want []string
			for _, files := range steps {
				f.prune(files)
				if sources := f.probeSources("old"); len(sources) > 0 {
					want = sources
				}
			}
			require.NotEmpty(t, want)
			require.ElementsMatch(t, want, f.probeSources("new"))
			f.requireConsistent()
		})
	}

	// The OpenTofu provider replaces a resource with these two requests.
	t.Run("delete and put", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, base+old)
		want := f.probeSources("old")
		f.delete("LoadBalancer old")
		require.NoError(t, errorOf(f.Edit(f.ctx, put(renamed))))
		require.ElementsMatch(t, want, f.probeSources("new"))
	})

	t.Run("source is taken", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, base+internalBalancer("old", "db", fixedSource))
		f.prune(base + attachment("b", "web", "addresses: [10.0.0.99]") + renamed)
		require.NotContains(t, f.probeSources("new"), "10.0.0.99")
		f.requireConsistent()
	})
}

// probeSources returns the sources of the load balancers whose names start with a prefix.
func (f *fixture) probeSources(prefix string) (addresses []string) {
	for _, r := range f.export() {
		spec, isBalancer := r.Spec.(*model.LoadBalancerSpec)
		if !isBalancer || spec.HealthCheck == nil || !strings.HasPrefix(r.Metadata.Name, prefix) {
			continue
		}
		for _, source := range spec.HealthCheck.Sources {
			addresses = append(addresses, source.Address.String())
		}
	}
	return addresses
}

func TestNewResourcesLeaveAddressesToThoseThatReturn(t *testing.T) {
	t.Parallel()
	network := shopWith("") + tier("web", "10.0.0.0/28") // 13 addresses
	returning := attachments("old", "web", 3) + virtualIP("v", "web", "")
	f := newFixture(t, network+returning)
	f.stepClock()
	before := f.spec("Attachment old0") + f.spec("Attachment old2") + f.spec("VirtualIP v")
	f.prune(network)

	// All addresses are now released, and those of the first resources are the oldest.
	f.prune(network + attachments("other", "web", 9))
	f.prune(network)

	f.prune(network + attachments("new", "web", 9) + returning)
	require.Equal(t, before, f.spec("Attachment old0")+f.spec("Attachment old2")+f.spec("VirtualIP v"))
}

func TestResourceGetsAnotherAddressIfItsOwnIsTaken(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shopWith("")+tier("web", "10.0.0.0/24")+attachment("a", "web", `addresses: [10.0.0.9], mac: "52:54:00:00:00:01"`)+
		publicNetwork(10, 99)+gateway("g")+floatingIP("x")+vpc("lab", "10.0.0.0/16")+gateway("lab/g"))
	public := f.publicAddress("x")
	f.delete("Attachment a", "FloatingIP x")
	f.apply(attachment("b", "web", "addresses: [10.0.0.9]") + floatingIP("lab/x", "address: "+public))

	f.apply(attachment("a", "web"))
	require.NotEqual(t, "[10.0.0.9]", f.addresses("a"))
	require.EqualValues(t, "52:54:00:00:00:01", f.attachment("a").MAC)
	require.NoError(t, errorOf(f.Edit(f.ctx, put(floatingIP("x")))))
	require.NotEqual(t, public, f.publicAddress("x"))
	f.requireConsistent()
}

func TestValuesThatFollowFromAnAddressAreLeftToTheirFormerHolder(t *testing.T) {
	t.Parallel()
	// The MAC and the IPv6 address are those that a guest at 10.0.0.5 would get.
	f := newFixture(t, dualStackVPC+tier("web", "10.0.0.0/24, fd00::/64")+
		attachment("a", "web", `addresses: [10.0.0.9, "fd00::a00:5"], mac: "0a:58:0a:00:00:05"`))
	before := f.spec("Attachment a")
	f.delete("Attachment a")

	f.apply(attachment("b", "web", "addresses: [10.0.0.5], ipFamilies: [IPv4, IPv6]"))
	f.apply(attachment("a", "web"))
	require.Equal(t, before, f.spec("Attachment a"))
}

func TestDeletedVPCForgetsItsAddresses(t *testing.T) {
	t.Parallel()
	network := shopWith("") + tier("web", "10.0.0.0/24") + gateway("g", "addresses: [203.0.113.10]")
	f := newFixture(t, publicNetwork(10, 12)+network+floatingIP("x")+attachment("a", "web", `mac: "52:54:00:00:00:01"`))
	public := f.publicAddress("x")
	f.delete("Attachment a")
	f.delete("VPC shop")

	f.apply(network + floatingIP("x") + attachment("a", "web"))
	require.NotEqualValues(t, "52:54:00:00:00:01", f.attachment("a").MAC)
	require.NotEqual(t, public, f.publicAddress("x"), "a released address comes last")
	f.apply(floatingIP("last"))
	require.Equal(t, public, f.publicAddress("last"))
}

func TestAddressesReleasedInFormat3AreReusedLast(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shopWith("")+tier("web", "10.0.0.0/29"))
	for host := 2; host <= 5; host++ {
		f.setEntry("record/Tier/shop/web", fmt.Sprint("released/10.0.0.", host), fmt.Sprint(1000-host))
	}
	f.apply(attachment("a", "web"))
	require.Equal(t, "[10.0.0.6]", f.addresses("a"))

	f.delete("Attachment a")
	f.apply(attachment("b", "web"))
	require.Equal(t, "[10.0.0.5]", f.addresses("b"))
}

func TestReleasesDoNotConflict(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shopWith("")+tier("web", "10.0.0.0/16")+attachments("a", "web", 3))
	before := f.spec("Attachment a0") + f.spec("Attachment a1") + f.spec("Attachment a2")
	f.delete("Attachment a0")

	changes := []*held.Change{f.hold(attachment("a0", "web")), f.hold(attachment("new", "web"))}
	for _, name := range []string{"Attachment a1", "Attachment a2"} {
		change, err := held.Write(f.Engine, func(e *engine.Engine) (*api.Result, error) {
			return e.Delete(f.ctx, []model.ID{id(name)}, false, api.WaitNone)
		})
		require.NoError(t, err)
		changes = append([]*held.Change{change}, changes...)
	}
	for _, change := range changes {
		require.NoError(t, change.Commit(f.ctx))
	}

	f.apply(attachments("a", "web", 3))
	require.Equal(t, before, f.spec("Attachment a0")+f.spec("Attachment a1")+f.spec("Attachment a2"))
}

func TestLargePruneCanBeRevertedAfterOtherGuestsHaveComeAndGone(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	count := testflag.Size(1200, 12_000) // the larger prune takes several transactions
	network := shopWith("") + tier("web", "10.0.0.0/17")
	files := network + attachments("a", "web", count)
	f := newFixture(t, network)
	f.nbctl("set", "NB_Global", ".", "options:max_tunid=16711680") // VXLAN would allow only 2047 ports
	f.apply(files)
	f.stepClock()
	before := encode(t, f.export())

	f.prune(network)
	f.startAndStopGuests("web", 150)
	require.Equal(t, count+128, f.countReleased("marker/VPC/shop"))

	f.prune(files)
	require.True(t, before == encode(t, f.export()), "some guests have other addresses")
	require.Equal(t, 128, f.countReleased("marker/VPC/shop"))
}

// OpenTofu and orchestrators delete guests one by one.
func TestShrinkingVPCRemembersAllGuestsFor30Days(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	const count = 160
	f := newFixture(t, shopWith("")+tier("web", "10.0.0.0/22")+attachments("a", "web", count))
	f.stepClock()
	for i := range count {
		f.delete(fmt.Sprint("Attachment a", i))
	}
	require.Equal(t, count, f.countReleased("marker/VPC/shop"))

	later := f.Now().Add(31 * 24 * time.Hour)
	f.Now = func() time.Time { return later }
	f.startAndStopGuests("web", 1)
	require.Equal(t, 128, f.countReleased("marker/VPC/shop"))
}

func TestTierKeepsGatewayWhenItGrows(t *testing.T) {
	t.Parallel()
	const small, large = `10.0.1.0/24, "fd00:0:0:1::/64"`, `10.0.0.0/23, "fd00::/63"`
	const kept = "[10.0.1.1 fd00:0:0:1::1]"
	f := newFixture(t, dualStackVPC+tier("web", small))

	for _, step := range []struct{ tier, want string }{
		{tier("web", large), kept},
		{tier("web", `10.0.0.0/20, "fd00::/60"`), kept},
		{tier("web", small), kept},
		{tier("web", large, "gatewayAddresses: [10.0.0.1]"), "[10.0.0.1 fd00:0:0:1::1]"},
		{tier("web", large), "[10.0.0.1 fd00:0:0:1::1]"},
		{tier("web", small), kept},

		// Removing another address from the file restores the default.
		{tier("web", small, "gatewayAddresses: [10.0.1.254]"), "[10.0.1.254 fd00:0:0:1::1]"},
		{tier("web", small), kept},
		{tier("web", small, "gatewayAddresses: [10.0.1.129]"), "[10.0.1.129 fd00:0:0:1::1]"},
		{tier("web", small), kept},
	} {
		f.apply(step.tier)
		require.Equal(t, step.want, f.gateways("web"), step.tier)
		require.False(t, f.apply(step.tier).Changed(), step.tier)
	}

	// The first address of the larger subnet is an ordinary address.
	f.apply(tier("web", large) + attachment("a", "web", "addresses: [10.0.0.1]"))
	require.Equal(t, []netip.Addr{netip.MustParseAddr("10.0.0.1")}, f.attachment("a").Addresses)
	f.requireConsistent()
}
