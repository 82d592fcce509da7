package plug

import (
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// guestNet returns the settings for the addresses, in a tier that also has the prefixes onLink.
// Both are separated by spaces.
func guestNet(addresses, onLink string) translate.GuestNet {
	net := translate.GuestNet{
		MTU: 1400,
		VPC: []netip.Prefix{netip.MustParsePrefix("10.10.0.0/16"), netip.MustParsePrefix("fd00::/16")},
	}
	for text := range strings.FieldsSeq(addresses) {
		address := netip.MustParsePrefix(text)
		net.Addresses = append(net.Addresses, address)
		net.Gateways = append(net.Gateways, address.Masked().Addr().Next())
	}
	for text := range strings.FieldsSeq(onLink) {
		net.OnLink = append(net.OnLink, netip.MustParsePrefix(text))
	}
	return net
}

// testPlug is a plug whose host is a new network namespace, without Open vSwitch.
type testPlug struct {
	kernel kernel
	config plugConfig
}

// newTestPlug moves the goroutine of the test to a new network namespace, and creates a plug there.
func newTestPlug(t *testing.T, plugType model.PlugType, net translate.GuestNet) *testPlug {
	t.Helper()
	testflag.SkipIfShort(t, "needs root")
	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET))

	p := &testPlug{
		kernel: kernel{netnsDir: t.TempDir()},
		config: plugConfig{MAC: "02:00:00:00:00:01", Plug: model.PlugSpec{Type: plugType, Name: "guest"}, Net: net},
	}
	if plugType == model.PlugInternal {
		p.run(t, "ip tuntap add eth0 mode tap") // as ovs-vswitchd does
	}
	require.NoError(t, p.kernel.ensurePlug(t.Context(), p.config, "eth0", nil))
	return p
}

func (p *testPlug) remove(t *testing.T) {
	t.Helper()
	require.NoError(t, p.kernel.removePlug(p.config, "eth0"))
}

// run runs a shell script in the namespace that has the plug's addresses.
func (p *testPlug) run(t *testing.T, script string) string {
	t.Helper()
	args := []string{"sh", "-ec", script}
	if p.config.Plug.Type == model.PlugNetns {
		args = append([]string{"nsenter", "--net=" + p.config.netnsPath(p.kernel.netnsDir)}, args...)
	}
	out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

// show returns the plug's addresses and the main routing table, without the parts that depend on the carrier.
func (p *testPlug) show(t *testing.T) string {
	t.Helper()
	return p.run(t, `{ ip -o address show eth0 scope global | awk '{print $4}'; ip -4 route; ip -6 route; } |
		sed '/^fe80/d; s/ linkdown//; s/ *$//' | sort`)
}

// TestRenumberedPlugEqualsNewPlug changes the addresses of a plug in place. The plug must then have the same
// addresses and routes as one that was created with the new addresses.
func TestRenumberedPlugEqualsNewPlug(t *testing.T) {
	before := guestNet("10.10.2.10/24 fd00:2::10/64", "10.10.9.0/24 fd00:9::/64")
	changes := map[string]translate.GuestNet{
		"same subnet":    guestNet("10.10.2.11/24 fd00:2::11/64", "10.10.9.0/24 fd00:9::/64"),
		"other subnet":   guestNet("10.10.9.10/24 fd00:9::10/64", "10.10.2.0/24 fd00:2::/64"),
		"shorter prefix": guestNet("10.10.2.10/23 fd00:2::10/63", "10.10.9.0/24 fd00:9::/64"),
		"longer prefix":  guestNet("10.10.2.10/25 fd00:2::10/65", "10.10.9.0/24 fd00:9::/64"),
		"only IPv4":      guestNet("10.10.2.11/24", "10.10.9.0/24"),
		"only IPv6":      guestNet("fd00:2::11/64", "fd00:9::/64"),
	}

	for name, variant := range map[string]struct {
		plugType       model.PlugType
		noDefaultRoute bool
	}{
		"netns":                       {plugType: model.PlugNetns},
		"netns without default route": {plugType: model.PlugNetns, noDefaultRoute: true},
		"internal":                    {plugType: model.PlugInternal},
	} {
		for change, after := range changes {
			t.Run(name+"/"+change, func(t *testing.T) {
				before.NoDefaultRoute = variant.noDefaultRoute
				after.NoDefaultRoute = variant.noDefaultRoute
				fresh := newTestPlug(t, variant.plugType, after)
				want := fresh.show(t)
				fresh.remove(t)

				p := newTestPlug(t, variant.plugType, before)
				defer p.remove(t)
				p.run(t, disablePromotion)
				old := p.config
				p.config.Net = after

				// The agent repeats a change if it was stopped before it could record the result.
				for range 2 {
					require.NoError(t, p.kernel.ensurePlug(t.Context(), p.config, "eth0", &old))
					require.Equal(t, want, p.show(t))
				}
			})
		}
	}
}

// disablePromotion restores the kernel's default, which many distributions change.
const disablePromotion = "for file in /proc/sys/net/ipv4/conf/*/promote_secondaries; do echo 0 >$file; done"

func TestRenumberedPlugKeepsTheRoutesOfItsGuest(t *testing.T) {
	p := newTestPlug(t, model.PlugNetns, guestNet("10.10.2.10/24 fd00:2::10/64", ""))
	defer p.remove(t)
	p.run(t, disablePromotion)
	p.run(t, "ip route add 172.16.0.0/16 via 10.10.2.9; ip route add fd77::/48 via fd00:2::9")

	old := p.config
	p.config.Net = guestNet("10.10.2.11/24 fd00:2::11/64", "")
	require.NoError(t, p.kernel.ensurePlug(t.Context(), p.config, "eth0", &old))

	require.Contains(t, p.show(t), "172.16.0.0/16 via 10.10.2.9")
	require.Contains(t, p.show(t), "fd77::/48 via fd00:2::9")
}

func TestLongestInterfaceIDCanBePlugged(t *testing.T) {
	for _, plugType := range []model.PlugType{model.PlugNetns, model.PlugTap, model.PlugInternal} {
		t.Run(string(plugType), func(t *testing.T) {
			p := newTestPlug(t, model.PlugTap, guestNet("10.10.2.10/24", ""))
			p.remove(t)

			p.config.Plug.Type = plugType
			p.config.InterfaceID = strings.Repeat("x", model.MaxPluggedInterfaceID)
			if plugType == model.PlugInternal {
				p.run(t, "ip tuntap add eth0 mode tap") // as ovs-vswitchd does
			}
			require.NoError(t, p.kernel.ensurePlug(t.Context(), p.config, "eth0", nil))
			p.remove(t)
		})
	}
}

// The agent sets the alias of an internal plug last, so the tap has none if the agent was stopped before.
func TestUnplugRemovesAnInternalTapUnlessItHasAForeignAlias(t *testing.T) {
	p := newTestPlug(t, model.PlugInternal, guestNet("10.10.2.10/24", ""))
	p.kernel.userspace = true

	p.run(t, "ip link set eth0 alias foreign")
	p.remove(t)
	require.Contains(t, p.run(t, "ip link"), "eth0")

	p.run(t, "ip link set eth0 alias ''")
	p.remove(t)
	require.NotContains(t, p.run(t, "ip link"), "eth0")
}
