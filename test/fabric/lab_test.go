package fabric_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	exampleDir   = "../../examples/bgp-fabric"
	pollInterval = 200 * time.Millisecond
	echoPort     = 8080
)

// waitTimeout limits the wait for an expected state.
var waitTimeout = testflag.Scale(2 * time.Minute)

// spineConfig has no filters, so the spine learns whatever the racks let through.
const spineConfig = `frr defaults datacenter
bfd
 profile fabric
  receive-interval 500
  transmit-interval 500
 exit
exit
router bgp 65000
 bgp router-id 10.255.0.100
 bgp bestpath as-path multipath-relax
 neighbor TOR peer-group
 neighbor TOR remote-as external
 neighbor TOR bfd
 neighbor TOR bfd profile fabric
 neighbor tor1 interface peer-group TOR
 neighbor tor2 interface peer-group TOR
 address-family ipv4 unicast
  neighbor TOR default-originate
 exit-address-family
 address-family ipv6 unicast
  neighbor TOR activate
  neighbor TOR default-originate
 exit-address-family
exit
`

// fabric is the lab of the guide. Tunnels and databases use the lab's underlay, which is a separate network.
//
//	internet -- spine -- tor1 -- hv1, hv2
//	                 `-- tor2 -- hv2, hv3
type fabric struct {
	lab           *lab.Lab
	program       string
	spine         *lab.Router
	hv1, hv2, hv3 *host
	guests        map[string]*lab.Guest // with the host "internet"
}

// host is a hypervisor with its agent and its FRR.
type host struct {
	*lab.Hypervisor
	router    *lab.Router
	asn       string
	frrConfig string
	uplinks   []*lab.Cable
	agent     *lab.Service
}

// readExample returns a file of the example, in which it replaces each old string by the new one that follows it.
func readExample(t *testing.T, name string, oldAndNew ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(exampleDir, name))
	require.NoError(t, err)
	for i := 0; i < len(oldAndNew); i += 2 {
		require.Contains(t, string(data), oldAndNew[i], name)
	}
	return strings.NewReplacer(oldAndNew...).Replace(string(data))
}

func newFabric(t *testing.T) *fabric {
	f := &fabric{
		program: program.Build(t, "../.."),
		lab:     labtest.NewTestLab(t, lab.Options{Hypervisors: 3, Encap: "geneve"}),
		guests:  map[string]*lab.Guest{},
	}
	t.Cleanup(func() { f.printState(t) })
	f.spine = f.addSwitch(t, "spine")
	tor1 := f.addSwitch(t, "tor1")
	tor2 := f.addSwitch(t, "tor2")
	connect(t, f.spine, "tor1", tor1, "swp49")
	connect(t, f.spine, "tor2", tor2, "swp49")
	f.hv1 = f.addHost(t, 1)
	f.hv2 = f.addHost(t, 2)
	f.hv3 = f.addHost(t, 3)
	f.hv1.uplinks = []*lab.Cable{connect(t, f.hv1.router, "eth1", tor1, "swp1")}
	f.hv2.uplinks = []*lab.Cable{connect(t, f.hv2.router, "eth1", tor1, "swp2"), connect(t, f.hv2.router, "eth2", tor2, "swp2")}
	f.hv3.uplinks = []*lab.Cable{connect(t, f.hv3.router, "eth1", tor2, "swp1")}
	f.addInternet(t)

	configs := map[*lab.Router]string{
		f.spine: spineConfig,
		tor1:    readExample(t, "switch.conf"),
		tor2:    readExample(t, "switch.conf", "65001", "65002", "10.255.0.1", "10.255.0.2"),
	}
	for _, h := range f.listHosts() {
		configs[h.router] = h.frrConfig
	}
	var group sync.WaitGroup
	for router, config := range configs {
		if !testflag.Long() { // No link fails, so BFD could only mistake a busy machine for a failure.
			config = strings.ReplaceAll(config, "-interval 500", "-interval 10000")
		}
		group.Go(func() { assert.NoError(t, router.StartFRR(t.Context(), config)) })
	}
	group.Wait()
	require.False(t, t.Failed())

	for _, h := range f.listHosts() {
		f.startAgent(t, h)
	}
	_, err := f.lab.StartServer(f.program)
	require.NoError(t, err)
	return f
}

func (f *fabric) listHosts() []*host { return []*host{f.hv1, f.hv2, f.hv3} }

func (f *fabric) addSwitch(t *testing.T, name string) *lab.Router {
	router, err := f.lab.AddSwitch(t.Context(), name)
	require.NoError(t, err)
	return router
}

func (f *fabric) addHost(t *testing.T, number int) *host {
	h := &host{Hypervisor: f.lab.Hypervisors[number-1], asn: fmt.Sprint(65100 + number)}
	if labtest.Version(t) <= "23.03" {
		avoidUserspaceDatapathBugs(t, h.Hypervisor)
	}
	h.frrConfig = readExample(t, "hypervisor.conf", "65102", h.asn, "192.0.2.12", fmt.Sprint("192.0.2.", 10+number))
	var err error
	h.router, err = h.JoinFabric(t.Context(), "physnet1")
	require.NoError(t, err)
	return h
}

// avoidUserspaceDatapathBugs turns off two features that fail now and then in Open vSwitch before 3.1.3, as in Debian 12.
// See docs/reference/known-issues.md. The runs with newer versions keep both.
func avoidUserspaceDatapathBugs(t *testing.T, h *lab.Hypervisor) {
	// If two megaflows overlap, one can keep its old actions when a gateway moves, and drop a stream for good.
	_, err := h.Appctl(t.Context(), "upcall/disable-megaflows")
	require.NoError(t, err)

	// ovs-vswitchd aborts if a packet matches an expired connection with all-zero SNAT. Guest.Dial repeats no source port,
	// but the SNAT of a gateway can. ovs-vswitchd reports the capability once, and ovn-controller follows the database.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		row, err := h.Vsctl(t.Context(), "--bare", "--columns=_uuid", "find", "Datapath", "capabilities:ct_zero_snat=true")
		require.NoError(c, err)
		require.NotEmpty(c, row)
		_, err = h.Vsctl(t.Context(), "set", "Datapath", strings.TrimSpace(row), "capabilities:ct_zero_snat=false")
		require.NoError(c, err)
	}, waitTimeout, pollInterval)
}

func connect(t *testing.T, a *lab.Router, aPort string, b *lab.Router, bPort string) *lab.Cable {
	cable, err := lab.Connect(t.Context(), lab.Port{Router: a, Name: aPort}, lab.Port{Router: b, Name: bPort})
	require.NoError(t, err)
	return cable
}

// addInternet also makes the spine the border router, which ends the packets for unused addresses.
func (f *fabric) addInternet(t *testing.T) {
	internet, err := f.spine.AddHost(t.Context(), "wan", lab.GuestSpec{
		Name:      "internet",
		Addresses: []netip.Prefix{netip.MustParsePrefix("198.51.100.7/24"), netip.MustParsePrefix("2001:db8:f::7/64")},
		Gateways:  []netip.Addr{netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("2001:db8:f::1")},
	})
	require.NoError(t, err)
	f.addEchoServers(t, internet)
	for _, block := range []string{"203.0.113.0/24", "2001:db8:e::/64", "2001:db8:1::/48"} {
		runOn(t, f.spine, "ip", "route", "add", "unreachable", block)
	}
}

// addGuest creates an attachment and starts its guest. The tier's gateways must be the first addresses.
func (f *fabric) addGuest(t *testing.T, h *host, vpc, tier, name, v4, v6 string) {
	spec := lab.GuestSpec{Name: name, InterfaceID: vpc + "/" + name, MAC: fmt.Sprintf("02:00:00:00:00:%02x", len(f.guests))}
	for _, text := range []string{v4, v6} {
		address := netip.MustParsePrefix(text)
		spec.Addresses = append(spec.Addresses, address)
		spec.Gateways = append(spec.Gateways, address.Masked().Addr().Next())
	}
	f.apply(t, resourceYAML("Attachment", name+", vpc: "+vpc, fmt.Sprintf(`tier: %s, chassis: %s, mac: "%s", addresses: [%s, "%s"]`,
		tier, h.Name, spec.MAC, spec.Addresses[0].Addr(), spec.Addresses[1].Addr())))
	guest, err := h.Plug(t.Context(), spec)
	require.NoError(t, err)
	f.addEchoServers(t, guest)
}

func (f *fabric) addEchoServers(t *testing.T, guest *lab.Guest) {
	f.guests[guest.Spec.Name] = guest
	for _, network := range []string{"tcp", "udp"} {
		_, err := guest.Listen(network, echoPort)
		require.NoError(t, err)
	}
}

func (f *fabric) startAgent(t *testing.T, h *host) {
	var err error
	h.agent, err = h.StartAgent(f.program, "--uplink-recovery-time=1s", "--api-allow-http")
	require.NoError(t, err)
}

func resourceYAML(kind, metadata, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n", kind, metadata, spec)
}

func (f *fabric) apply(t *testing.T, yaml string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "specs.yaml")
	require.NoError(t, os.WriteFile(path, []byte(yaml), 0o600))
	f.run(t, "apply", "-f", path)
}

// run runs ovn-vpc next to the databases, and returns its standard output.
func (f *fabric) run(t require.TestingT, args ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, f.program, append([]string{"--nb", f.lab.NB(), "--sb", f.lab.SB(), "--timeout=150s"}, args...)...)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	require.NoError(t, f.lab.Do(cmd.Run), "ovn-vpc %v\n%s%s", args, &stdout, &stderr)
	return stdout.String()
}

func runOn(t require.TestingT, router *lab.Router, program string, args ...string) string {
	out, err := router.Run(context.Background(), program, args...)
	require.NoError(t, err)
	return out
}

// readAnnouncements returns the prefixes that the spine has learned, by the AS of the hypervisor that announces them.
func (f *fabric) readAnnouncements(t require.TestingT) map[string][]string {
	announcements := map[string][]string{}
	for _, family := range []string{"ipv4", "ipv6"} {
		var table struct {
			Routes map[string][]struct{ Path string }
		}
		require.NoError(t, json.Unmarshal([]byte(runOn(t, f.spine, "vtysh", "-c", "show bgp "+family+" unicast json")), &table))
		for prefix, routes := range table.Routes {
			origins := map[string]bool{}
			for _, route := range routes {
				origins[route.Path[strings.LastIndex(route.Path, " ")+1:]] = true
			}
			for origin := range origins {
				announcements[origin] = append(announcements[origin], prefix)
			}
		}
	}
	return announcements
}

// printState prints the logs of the server and the agents, and the state of each datapath, if the test has failed.
func (f *fabric) printState(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, name := range []string{"server.log", "hv1/agent.log", "hv2/agent.log", "hv3/agent.log"} {
		if log, err := os.ReadFile(filepath.Join(f.lab.Dir(), name)); err == nil {
			t.Logf("%s:\n%s", name, log)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for _, h := range f.lab.Hypervisors {
		for _, command := range []string{"dpctl/dump-conntrack", "dpctl/dump-flows"} {
			out, err := h.Appctl(ctx, command)
			if err != nil {
				out = err.Error()
			}
			t.Logf("%s on %s:\n%s", command, h.Name, out)
		}
	}
}
