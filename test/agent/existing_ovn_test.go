package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// oldRouter creates the router that the reader of the guide already has.
const oldRouter = `ovn-nbctl lr-add lr0 -- ls-add provider \
	-- lsp-add provider ln -- set Logical_Switch_Port ln type=localnet addresses=unknown options:network_name=physnet1 \
	-- lrp-add lr0 lr0-ext 02:00:00:00:aa:01 203.0.113.2/24 -- lrp-set-gateway-chassis lr0-ext hv1 \
	-- lsp-add provider ext-lr0 \
	-- set Logical_Switch_Port ext-lr0 type=router addresses=router options:router-port=lr0-ext options:nat-addresses=router \
	-- lr-route-add lr0 0.0.0.0/0 203.0.113.1 -- lr-nat-add lr0 snat 203.0.113.2 192.168.0.0/16`

// stayingSubnet creates the switch sw2 and the filters. Each blocked path of the test has a UDP port and a rule of its own.
// Only the members of the port group "web" may use the database on TCP port 5432.
const stayingSubnet = `ovn-nbctl ls-add sw2 -- lrp-add lr0 lr0-sw2 02:00:00:00:02:01 192.168.2.1/24 \
	-- lsp-add sw2 sw2-lr0 -- set Logical_Switch_Port sw2-lr0 type=router addresses=router options:router-port=lr0-sw2 \
	-- lsp-add sw2 vm2 -- lsp-set-addresses vm2 "52:54:00:00:02:12 192.168.2.12" \
	-- lr-nat-add lr0 dnat_and_snat 203.0.113.12 192.168.2.12 \
	-- pg-add web -- pg-add office vm2 \
	-- acl-add office to-lport 1002 'outport == @office && ip4.src == $web_ip4 && tcp.dst == 5432' allow-related \
	-- acl-add office to-lport 1001 'outport == @office && tcp.dst == 5432' drop \
	-- acl-add office to-lport 1000 'outport == @office && (ip4.src == $web_ip4 || ip6.src == $web_ip6) && udp.dst == 7001' drop \
	-- lr-policy-add lr0 1000 'ip4.src == $web_ip4 && udp.dst == 7002' drop \
	-- acl-add web to-lport 1000 'outport == @web && ip4.src == $web_ip4 && udp.dst == 7003' drop`

// oldRouterMAC is the MAC of lr0 on sw1.
const oldRouterMAC = "02:00:00:00:01:01"

// movingSubnet creates the switch sw1, whose guests are the members of "web".
const movingSubnet = `ovn-nbctl --wait=hv ls-add sw1 -- lrp-add lr0 lr0-sw1 ` + oldRouterMAC + ` 192.168.1.1/24 \
	-- lsp-add sw1 sw1-lr0 -- set Logical_Switch_Port sw1-lr0 type=router addresses=router options:router-port=lr0-sw1 \
	-- lsp-add sw1 vm1 -- lsp-set-addresses vm1 "52:54:00:00:01:11 192.168.1.11" \
	-- lsp-add sw1 vm3 -- lsp-set-addresses vm3 "52:54:00:00:01:13 192.168.1.13" \
	-- lr-nat-add lr0 dnat_and_snat 203.0.113.11 192.168.1.11 \
	-- pg-set-ports web vm1 vm3 \
	-- acl-add sw1 to-lport 1000 'udp.dst == 7004' drop`

// TestExistingOVNGuide runs all shell blocks of docs/how-to/existing-ovn.md in their order.
// The old filters must allow the same traffic after each step, and must block the same traffic at every moment.
func TestExistingOVNGuide(t *testing.T) {
	testflag.FullOnly(t)
	g := newGuideLab(t, "../../docs/how-to/existing-ovn.md")
	const ownOptions = "enable-chassis-as-gw,availability-zones=a"

	t.Log("The old network")
	g.run(t, oldRouter)
	g.run(t, stayingSubnet)
	g.run(t, movingSubnet)
	g.runOnHypervisors(t, `ovs-vsctl set Open_vSwitch . 'external_ids:ovn-cms-options="`+ownOptions+`"'`)

	// The guests run on other hypervisors than the router.
	vm1 := plugGuest(t, g.lab.Hypervisors[1], 1, 1)
	vm2 := plugGuest(t, g.lab.Hypervisors[2], 2, 2)
	vm3 := plugGuest(t, g.lab.Hypervisors[2], 1, 3)
	require.NoError(t, vm3.AddAddress(netip.MustParsePrefix("192.168.1.50/24")))
	_, err := vm2.Listen("tcp", 5432)
	require.NoError(t, err)
	internet, err := g.lab.PlugExternal(t.Context(), 0, lab.GuestSpec{
		Name: "internet", MAC: "02:00:00:00:ff:01", Addresses: []netip.Prefix{netip.MustParsePrefix("203.0.113.1/24")},
	})
	require.NoError(t, err)

	var blocked []*blockedPath
	requireAllPaths := func() {
		t.Helper()
		waitForPing(t, vm1, "192.168.2.12")
		waitForPing(t, vm1, "192.168.1.13")
		waitForPing(t, vm2, "192.168.1.11")

		// The routes work now, so these datagrams reach the filters. The packets below follow them on the same routes.
		for _, path := range blocked {
			require.NoError(t, path.send())
		}
		waitForPing(t, vm1, "192.168.2.12")
		waitForPing(t, vm1, "192.168.1.13")
		waitForPing(t, vm2, "192.168.1.50")
		waitForPing(t, internet, "203.0.113.11")
		waitForPing(t, internet, "203.0.113.12")
		for _, path := range blocked {
			assert.Zero(t, path.received.Load(), "datagrams that passed %s", path.name)
		}
		waitForTCP(t, vm1, "192.168.2.12:5432")
	}
	requireAllPaths()
	blocked = []*blockedPath{
		watchBlockedPath(t, "the ACL of a guest that stays", vm1, vm2, 7001),
		watchBlockedPath(t, "the policy of the router", vm1, vm2, 7002),
		watchBlockedPath(t, "the filter inside the subnet", vm1, vm3, 7003),
		watchBlockedPath(t, "the ACL of the switch", vm2, vm1, 7004),
	}
	unfiltered := watchBlockedPath(t, "no filter", vm1, vm2, 7005)
	require.Eventually(t, func() bool { return unfiltered.received.Load() > 0 }, waitTimeout, 10*time.Millisecond, "the test would miss a leak")

	t.Log("Check your OVN")
	var agents []*lab.Service
	for _, h := range g.lab.Hypervisors {
		agent, err := h.StartAgent(g.program, quickRecovery)
		require.NoError(t, err)
		agents = append(agents, agent)
	}
	g.waitForUplinks(t, sbdb.UplinkReport{})
	g.runOnHypervisors(t, g.takeBlock(t))
	g.run(t, g.takeBlock(t))

	t.Log("Create a VPC, and connect it to the old router")
	createVPC := g.takeBlock(t) + g.takeBlock(t)
	g.run(t, createVPC)
	g.waitForUplinks(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "transit": sbdb.UplinkUp})
	requireAllPaths()

	t.Log("Move a subnet")
	filters := g.run(t, g.takeBlock(t))
	for _, want := range []string{"acl-list web", "udp.dst == 7002", "udp.dst == 7003", "udp.dst == 7004"} {
		require.Contains(t, filters, want)
	}
	fixAddresses := g.takeBlock(t)
	require.Contains(t, g.run(t, fixAddresses), "(ip4.src == $web_ip4_fixed || ip6.src == $web_ip6_fixed)")

	switchOver := g.takeBlock(t)
	g.run(t, switchOver)
	flush := g.takeBlock(t)
	for _, guest := range []*lab.Guest{vm1, vm3} {
		out, err := guest.Exec(t.Context(), "sh", "-ec", flush+"ip neigh show")
		require.NoError(t, err)
		require.NotContains(t, out, oldRouterMAC)
	}
	waitForPing(t, vm1, "203.0.113.1")
	g.run(t, g.takeBlock(t))
	requireAllPaths()

	// The agents' reports reach the southbound database a moment later.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		report := g.run(c, "ovn-vpc doctor")
		// The only problem is that Debian's OVN can lack the security fixes.
		assert.Equal(c, strings.Count(report, "problem: a guest can read the memory"), strings.Count(report, "problem:"), report)
		assert.Regexp(c, `(?m)^ok +uplinks`, report)
		assert.Regexp(c, `(?m)^ok +gateways`, report)
		assert.NotContains(c, g.runOnHypervisors(c, "ovn-vpc doctor --host"), "problem:")
	}, 2*waitTimeout, time.Second)
	require.Equal(t, "No drift.\n", g.run(t, "ovn-vpc drift"))

	t.Log("The agents notice if the old router leaves the transit VLAN")
	g.run(t, "ovn-nbctl set Logical_Switch_Port transit-localnet tag_request=201")
	g.waitForUplinks(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "transit": sbdb.UplinkNoAnswer})

	t.Log("Restore the backup")
	require.NoError(t, g.lab.Sandbox().Stop(t.Context(), "northd"))
	g.run(t, g.takeBlock(t))
	require.NoError(t, g.lab.Sandbox().Start(t.Context()))
	waitForOldRouter(t, flush, vm1, vm3)
	for _, path := range blocked {
		path.received.Store(0) // OVN promises nothing while it replaces every row.
	}
	requireAllPaths()
	require.NotRegexp(t, "ovn-?vpc", g.run(t, `ovsdb-client dump "$OVN_NB_DB"`))
	g.waitForUplinks(t, sbdb.UplinkReport{})

	t.Log("Move the subnet again")
	// The first move has added this address to the pool in prod.yaml.
	g.run(t, "ovn-nbctl lr-nat-del lr0 dnat_and_snat 203.0.113.11")
	g.run(t, createVPC+fixAddresses)

	// This time, the reader has written the tier into prod.yaml, but has not applied it.
	g.run(t, "ovn-vpc delete tier app --vpc prod")
	g.run(t, switchOver)

	t.Log("Undo the move by hand")
	g.run(t, g.takeBlock(t))
	require.Contains(t, g.run(t, "ovsdb-tool show-log -mm before.db"), "52:54:00:00:01:11 192.168.1.11")
	g.run(t, movingSubnet)
	waitForOldRouter(t, flush, vm1, vm3)
	g.run(t, g.takeBlock(t))
	g.waitForUplinks(t, sbdb.UplinkReport{})
	for _, agent := range agents {
		require.NoError(t, agent.Stop())
	}
	g.runOnHypervisors(t, g.takeBlock(t))
	require.Empty(t, g.blocks, "blocks that the test has not run")

	requireAllPaths()
	require.NotRegexp(t, "ovn-?vpc|_fixed", g.run(t, `ovsdb-client dump "$OVN_NB_DB"`))
	settings := g.runOnHypervisors(t, "ovs-vsctl --columns=external_ids list Open_vSwitch -- --columns=external_ids list Interface")
	require.NotRegexp(t, "ovn-vpc(:|-agent|-uplink)", settings)
	require.Contains(t, settings, `ovn-cms-options="`+ownOptions+`"`)
}

// guideLab runs the commands of a guide on a lab without any resource.
type guideLab struct {
	lab     *lab.Lab
	program string
	ctx     context.Context
	dir     string   // has the YAML files of the guide
	env     []string // for all commands
	blocks  []string // the shell blocks that have not run yet
}

func newGuideLab(t *testing.T, path string) *guideLab {
	g := &guideLab{
		lab:     labtest.NewTestLab(t, lab.Options{Hypervisors: 3, Encap: "geneve", PhysicalNetwork: "physnet1"}),
		program: program.Build(t, "../.."),
		ctx:     t.Context(),
		dir:     t.TempDir(),
	}
	tools := labtest.WrapPrograms(t, "ovn-nbctl", "ovn-sbctl", "ovs-vsctl", "ovsdb-client", "ovsdb-tool")
	g.env = append(os.Environ(), "PATH="+filepath.Dir(g.program)+":"+tools+":"+os.Getenv("PATH"))

	page, err := os.ReadFile(path)
	require.NoError(t, err)
	for _, file := range regexp.MustCompile("(?s)```yaml\n# (\\S+)\n(.*?)```").FindAllSubmatch(page, -1) {
		require.NoError(t, os.WriteFile(filepath.Join(g.dir, string(file[1])), file[2], 0o644))
	}
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		g.blocks = append(g.blocks, string(block[1]))
	}
	return g
}

func (g *guideLab) takeBlock(t *testing.T) string {
	require.NotEmpty(t, g.blocks, "the guide has no more shell blocks")
	block := g.blocks[0]
	g.blocks = g.blocks[1:]
	return block
}

// run runs a script on the central node, and returns its output.
func (g *guideLab) run(t require.TestingT, script string) string {
	return g.runInside(t, g.lab.Do, script, g.lab.Sandbox().Env()...)
}

// runOnHypervisors runs a script on each hypervisor, and returns the output of all.
func (g *guideLab) runOnHypervisors(t require.TestingT, script string) (output string) {
	// A hypervisor of the lab has its own directories, and no systemd. The test starts and stops the agents.
	const adapters = `
		systemctl() { :; }
		ovs-vsctl() { command ovs-vsctl --db="$OVS_DB" "$@"; }
		ovn-vpc() { command ovn-vpc "$@" --ovs "$OVS_DB" --netns-dir "$OVN_RUNDIR/netns"; }
	`
	for _, h := range g.lab.Hypervisors {
		output += g.runInside(t, h.Do, adapters+script, "OVS_DB="+h.DB(), "OVN_RUNDIR="+filepath.Join(g.lab.Dir(), h.Name))
	}
	return output
}

func (g *guideLab) runInside(t require.TestingT, enterNamespace func(func() error) error, script string, env ...string) string {
	ctx, cancel := context.WithTimeout(g.ctx, testflag.Scale(2*time.Minute))
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	shell.Dir = g.dir
	shell.Env = slices.Concat(g.env, env)
	shell.WaitDelay = waitTimeout

	var output []byte
	err := enterNamespace(func() (err error) {
		output, err = shell.CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s\n%s", script, output)
	return string(output)
}

// plugGuest plugs the guest with the address 192.168.SUBNET.1N and the name vmN into a hypervisor.
func plugGuest(t *testing.T, h *lab.Hypervisor, subnet, n int) *lab.Guest {
	name := fmt.Sprint("vm", n)
	guest, err := h.Plug(t.Context(), lab.GuestSpec{
		Name:        name,
		InterfaceID: name,
		MAC:         fmt.Sprintf("52:54:00:00:0%d:1%d", subnet, n),
		Addresses:   []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("192.168.%d.1%d/24", subnet, n))},
		Gateways:    []netip.Addr{netip.MustParseAddr(fmt.Sprintf("192.168.%d.1", subnet))},
	})
	require.NoError(t, err)
	return guest
}

// blockedPath is a UDP port that the filters must keep closed, also between two steps of the guide.
type blockedPath struct {
	name     string
	sender   *net.UDPConn
	target   netip.AddrPort
	received atomic.Int64
}

// watchBlockedPath sends datagrams from one guest to another until the test ends, and counts those that arrive.
func watchBlockedPath(t *testing.T, name string, from, to *lab.Guest, port uint16) *blockedPath {
	p := &blockedPath{name: name, target: netip.AddrPortFrom(to.Spec.Addresses[0].Addr(), port)}
	var receiver *net.UDPConn
	require.NoError(t, to.Do(func() (err error) {
		receiver, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(p.target))
		return err
	}))
	t.Cleanup(func() { _ = receiver.Close() })

	// The socket is not connected, so that ICMP errors do not make later writes fail.
	require.NoError(t, from.Do(func() (err error) {
		p.sender, err = net.ListenUDP("udp4", nil)
		return err
	}))
	t.Cleanup(func() { _ = p.sender.Close() })

	go func() {
		for {
			if _, err := receiver.Read(make([]byte, 1)); err != nil {
				return
			}
			p.received.Add(1)
		}
	}()
	go func() {
		for range time.Tick(20 * time.Millisecond) {
			if errors.Is(p.send(), net.ErrClosed) {
				return
			}
		}
	}()
	return p
}

func (p *blockedPath) send() error {
	_, err := p.sender.WriteToUDPAddrPort([]byte{0}, p.target)
	return err
}

// waitForUplinks waits until the agents of all hypervisors have started, and have the given report.
func (g *guideLab) waitForUplinks(t *testing.T, want sbdb.UplinkReport) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for options := range strings.Lines(g.runOnHypervisors(c, "ovs-vsctl get Open_vSwitch . external_ids:"+sbdb.CMSOptions)) {
			assert.Contains(c, options, "ovn-vpc-agent=")
			assert.Equal(c, want, sbdb.ParseUplinkReport(strings.Trim(options, "\"\n")))
		}
	}, waitTimeout, 200*time.Millisecond)
}

// waitForOldRouter flushes the neighbor caches of the guests until they have learned the MAC of lr0.
// After a restore, the VPC's router can still answer for a moment, and a guest would keep its MAC for up to a minute.
func waitForOldRouter(t *testing.T, flush string, guests ...*lab.Guest) {
	t.Helper()
	for _, guest := range guests {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			_, err := guest.Exec(t.Context(), "sh", "-ec", flush)
			require.NoError(c, err)
			_, err = guest.Ping(t.Context(), guest.Spec.Gateways[0], 1)
			require.NoError(c, err)

			neighbors, err := guest.Exec(t.Context(), "ip", "neigh", "show")
			require.NoError(c, err)
			assert.Contains(c, neighbors, oldRouterMAC)
		}, waitTimeout, 100*time.Millisecond)
	}
}

func waitForPing(t *testing.T, from *lab.Guest, to string) {
	t.Helper()

	// If a host misses the announcement of a moved address, its neighbor cache needs up to a minute.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+waitTimeout)
	defer cancel()
	require.NoError(t, from.WaitPing(ctx, netip.MustParseAddr(to)), "from %s to %s", from.Spec.Name, to)
}

func waitForTCP(t *testing.T, from *lab.Guest, to string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		outcome, err := from.Probe(t.Context(), "tcp", netip.MustParseAddrPort(to))
		require.NoError(c, err)
		assert.Equal(c, lab.Answered, outcome)
	}, waitTimeout, 10*time.Millisecond, "from %s to %s", from.Spec.Name, to)
}
