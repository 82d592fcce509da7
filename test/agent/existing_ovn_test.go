package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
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

// oldSubnet creates the switch sw$n with the port vm$n, which has the public address 203.0.113.1$n.
const oldSubnet = `ovn-nbctl --wait=hv ls-add sw$n -- lrp-add lr0 lr0-sw$n 02:00:00:00:0$n:01 192.168.$n.1/24 \
	-- lsp-add sw$n sw$n-lr0 -- set Logical_Switch_Port sw$n-lr0 type=router addresses=router options:router-port=lr0-sw$n \
	-- lsp-add sw$n vm$n -- lsp-set-addresses vm$n "52:54:00:00:0$n:11 192.168.$n.11" \
	-- lr-nat-add lr0 dnat_and_snat 203.0.113.1$n 192.168.$n.11`

// TestExistingOVNGuide runs all shell blocks of docs/how-to/existing-ovn.md in their order.
func TestExistingOVNGuide(t *testing.T) {
	testflag.FullOnly(t)
	g := newGuideLab(t, "../../docs/how-to/existing-ovn.md")
	const ownOptions = "enable-chassis-as-gw,availability-zones=a"

	t.Log("The old network")
	g.run(t, oldRouter)
	g.runOnHypervisors(t, `ovs-vsctl set Open_vSwitch . 'external_ids:ovn-cms-options="`+ownOptions+`"'`)
	vm1 := g.addOldGuest(t, 1)
	vm2 := g.addOldGuest(t, 2)
	internet, err := g.lab.PlugExternal(t.Context(), 0, lab.GuestSpec{
		Name: "internet", MAC: "02:00:00:00:ff:01", Addresses: []netip.Prefix{netip.MustParsePrefix("203.0.113.1/24")},
	})
	require.NoError(t, err)
	requireAllPaths := func() {
		t.Helper()
		waitForPing(t, vm1, "192.168.2.11")
		waitForPing(t, vm2, "192.168.1.11")
		waitForPing(t, internet, "203.0.113.11")
		waitForPing(t, internet, "203.0.113.12")
	}
	requireAllPaths()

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
	g.run(t, g.takeBlock(t))
	g.run(t, g.takeBlock(t))
	g.waitForUplinks(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "transit": sbdb.UplinkUp})
	requireAllPaths()

	t.Log("Move a subnet")
	g.run(t, g.takeBlock(t))
	flush := g.takeBlock(t)
	out, err := vm1.Exec(t.Context(), "sh", "-ec", flush+"ip neigh show")
	require.NoError(t, err)
	require.NotContains(t, out, "02:00:00:00:01:01", "the old router's MAC")
	waitForPing(t, vm1, "203.0.113.1")
	g.run(t, g.takeBlock(t))
	requireAllPaths()

	// The agents' reports reach the southbound database a moment later.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		report := g.run(c, "ovn-vpc doctor")
		assert.NotContains(c, report, "problem:")
		assert.Regexp(c, `(?m)^ok +uplinks`, report)
		assert.Regexp(c, `(?m)^ok +gateways`, report)
		assert.NotContains(c, g.runOnHypervisors(c, "ovn-vpc doctor --host"), "problem:")
	}, 2*waitTimeout, time.Second)
	require.Equal(t, "No drift.\n", g.run(t, "ovn-vpc drift"))

	t.Log("The agents notice if the old router leaves the transit VLAN")
	g.run(t, "ovn-nbctl set Logical_Switch_Port transit-localnet tag_request=201")
	g.waitForUplinks(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "transit": sbdb.UplinkNoAnswer})

	t.Log("Remove ovn-vpc")
	g.run(t, g.takeBlock(t))
	require.Contains(t, g.run(t, "ovsdb-tool show-log -mm before.db"), "52:54:00:00:01:11 192.168.1.11")
	g.run(t, "n=1; "+oldSubnet)
	_, err = vm1.Exec(t.Context(), "sh", "-ec", flush)
	require.NoError(t, err)
	g.run(t, g.takeBlock(t))
	g.waitForUplinks(t, sbdb.UplinkReport{})
	for _, agent := range agents {
		require.NoError(t, agent.Stop())
	}
	g.runOnHypervisors(t, g.takeBlock(t))
	require.Empty(t, g.blocks, "blocks that the test has not run")

	requireAllPaths()
	require.NotRegexp(t, "ovn-?vpc", g.run(t, `ovsdb-client dump "$OVN_NB_DB"`))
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
	tools := labtest.WrapPrograms(t, "ovn-nbctl", "ovs-vsctl", "ovsdb-client", "ovsdb-tool")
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

// addOldGuest creates oldSubnet, and plugs its guest into another hypervisor than that of the router.
func (g *guideLab) addOldGuest(t *testing.T, n int) *lab.Guest {
	g.run(t, fmt.Sprintf("n=%d; %s", n, oldSubnet))

	name := fmt.Sprint("vm", n)
	guest, err := g.lab.Hypervisors[n].Plug(t.Context(), lab.GuestSpec{
		Name:        name,
		InterfaceID: name,
		MAC:         fmt.Sprintf("52:54:00:00:0%d:11", n),
		Addresses:   []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("192.168.%d.11/24", n))},
		Gateways:    []netip.Addr{netip.MustParseAddr(fmt.Sprintf("192.168.%d.1", n))},
	})
	require.NoError(t, err)
	return guest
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

func waitForPing(t *testing.T, from *lab.Guest, to string) {
	t.Helper()

	// If a host misses the announcement of a moved address, its neighbor cache needs up to a minute.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+waitTimeout)
	defer cancel()
	require.NoError(t, from.WaitPing(ctx, netip.MustParseAddr(to)), "from %s to %s", from.Spec.Name, to)
}
