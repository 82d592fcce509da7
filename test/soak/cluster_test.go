package soak_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	serverAddress  = "127.0.0.1:8080"
	metricsAddress = "127.0.0.1:9476"

	// Each external network has a host with these addresses behind its upstream router.
	remote4 = "198.51.100.7"
	remote6 = "2001:db8:7::7"
)

// cluster has the three gateway chassis of the playbook's example inventory, their agents, a server, and
// the resources of testdata/cloud.yaml.
type cluster struct {
	lab     *lab.Lab
	program string
	// hosts has the guests by "VPC/NAME", and the remote hosts by the name of their external network.
	hosts map[string]*lab.Guest
}

func startCluster(t *testing.T) *cluster {
	testflag.SkipIfShort(t, "needs OVN and root")
	// Debian 12's Open vSwitch aborts under this traffic: see "Userspace datapath" in docs/reference/known-issues.md.
	require.GreaterOrEqual(t, labtest.Version(t), "25.03", "the soak test needs a newer OVN; run make with OVN=25.03")

	options := lab.Options{Hypervisors: 3, PhysicalNetwork: "physnet1", RoutedNetwork: "routed", Preload: lab.Jemalloc}
	c := &cluster{
		program: program.Build(t, "../.."),
		lab:     labtest.NewTestLab(t, options),
		hosts:   map[string]*lab.Guest{},
	}

	// The playbook does not set bfd-mult. Here, all hosts share a busy machine, whose pauses must not cause a failover.
	c.nbctl(t, "set", "NB_Global", ".", "options:northd_probe_interval=60000", "options:bfd-mult=60")
	for _, h := range c.lab.Hypervisors {
		c.setUpHypervisor(t, h)
	}
	c.plugRemoteHosts(t)

	server, err := c.lab.StartServer(c.program, "--listen", serverAddress, "--metrics-listen", metricsAddress)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, server.Stop()) })
	require.EventuallyWithT(t, func(attempt *assert.CollectT) {
		fetch(attempt, c.lab, "/readyz")
	}, waitTimeout, 200*time.Millisecond)

	_, err = c.run(t.Context(), command{args: "apply -f testdata/cloud.yaml"})
	require.NoError(t, err)
	c.plugGuests(t)
	c.waitForGateways(t, "hv3")
	require.NoError(t, c.lab.WaitHV(t.Context()))
	c.startFirewall(t)
	return c
}

// startFirewall lets a guest forward packets, and take a virtual IP. The guest announces the addresses only at
// the start, because further announcements would refresh OVN's state.
func (c *cluster) startFirewall(t *testing.T) {
	firewall := c.hosts["vault/firewall"]
	for _, address := range parsePrefixes("10.7.9.10/32", "fd00:7:9::10/128") {
		require.NoError(t, firewall.AddAddress(address))
	}
	runScript(t, firewall, `cd /proc/sys/net
		echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding ipv4/conf/eth0/arp_notify ipv6/conf/eth0/ndisc_notify`)

	require.EventuallyWithT(t, func(attempt *assert.CollectT) {
		// Setting the MAC makes Linux announce all addresses.
		_, err := firewall.Exec(t.Context(), "ip", "link", "set", "eth0", "address", firewall.Spec.MAC)
		require.NoError(attempt, err)

		holders, err := c.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=virtual_parent", "find", "Port_Binding", "type=virtual")
		require.NoError(attempt, err)
		require.Len(attempt, strings.Fields(holders), 2)
	}, waitTimeout, 200*time.Millisecond)

	// The router has learned the MAC from the announcements. It must also be able to ask for it.
	_, err := c.lab.Sandbox().SBCtl(t.Context(), "--all", "destroy", "MAC_Binding")
	require.NoError(t, err)
	require.NoError(t, c.lab.WaitHV(t.Context()))
}

// setUpHypervisor adds the settings of packaging/ansible/roles/hypervisor that the lab lacks, and starts the agent.
func (c *cluster) setUpHypervisor(t *testing.T, h *lab.Hypervisor) {
	_, err := h.Vsctl(t.Context(), "set", "Open_vSwitch", ".",
		"external_ids:garp-max-timeout-sec=10", "external_ids:ovn-remote-probe-interval=60000")
	require.NoError(t, err)

	// When a tenant's interface comes or goes, the userspace datapath empties its copy of the host's routes and reads
	// them again. A revalidator thread that runs meanwhile finds no tunnel, and makes cached flows drop their packets.
	// The kernel datapath does not use that copy. Without cached flows, one thread reads both routes and packets.
	_, err = h.Vsctl(t.Context(), "set", "Open_vSwitch", ".", "other_config:flow-limit=0")
	require.NoError(t, err)

	flags := []string{"--api-allow-http", "--metrics-listen", metricsAddress}
	if !*realTime {
		// The short run shares the machine with other tests. If they stall ovs-vswitchd for three seconds, the uplink checks
		// fail. Their repeated probes then fill the queue of the uplink, and the server moves the gateways. Both lose packets.
		flags = append(flags, "--services=plugs,routes,dns,observe")
	}

	agent, err := h.StartAgent(c.program, flags...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, agent.Stop()) })
}

func (c *cluster) plugRemoteHosts(t *testing.T) {
	c.plugUpstreamRouter(t, "public", 0, parsePrefixes("203.0.113.1/24", "198.19.0.1/24", "2001:db8::1/64", "2001:db8:2::1/64"),
		"fd00:1::/32 via 2001:db8::11", "fd00:3::/32 via 2001:db8::13", "fd00:4::/32 via 2001:db8::14", "fd00:7::/32 via 2001:db8::17")
	c.plugUpstreamRouter(t, "office", 100, parsePrefixes("172.20.0.1/24", "fd20::1/64"),
		"10.5.0.0/16 via 172.20.0.15", "fd00:15::/32 via fd20::15")

	spec := lab.GuestSpec{Name: "routed", MAC: "02:00:00:00:fe:02", Addresses: parsePrefixes(remote4+"/32", remote6+"/128")}
	host, err := c.lab.PlugUpstream(t.Context(), spec)
	require.NoError(t, err)
	c.hosts[spec.Name] = host
}

// plugUpstreamRouter starts the router of a bridged network, which also stands for the remote host behind it.
//
// Like a hardware router, it keeps its neighbor entries for an hour, and sends no data from its own addresses.
// Frequent ARP requests or such data would refresh OVN's MAC bindings, which then would never age.
func (c *cluster) plugUpstreamRouter(t *testing.T, name string, vlan int, addresses []netip.Prefix, routes ...string) {
	spec := lab.GuestSpec{Name: name, MAC: fmt.Sprintf("02:00:00:00:ff:%02x", vlan), Addresses: addresses}
	router, err := c.lab.PlugExternal(t.Context(), vlan, spec)
	require.NoError(t, err)
	c.hosts[name] = router

	runScript(t, router, `cd /proc/sys/net
		echo 3600000 >ipv4/neigh/eth0/base_reachable_time_ms
		echo 3600000 >ipv6/neigh/eth0/base_reachable_time_ms
		echo 2 >ipv4/conf/eth0/arp_announce
		echo 0 >ipv6/conf/lo/disable_ipv6
		ip address add `+remote4+` dev lo
		ip address add `+remote6+` dev lo nodad`)

	for _, address := range addresses {
		routes = append(routes, address.Masked().String())
	}
	for _, route := range routes {
		source := "src " + remote4
		if strings.Contains(route, ":") {
			source = "src " + remote6 + " metric 256" // the metric of the subnet's route, which this one replaces
		}
		runScript(t, router, "ip route replace "+route+" dev eth0 "+source)
	}
}

// plugGuests starts a guest for each attachment. Those in the tier "dynamic" start without addresses.
func (c *cluster) plugGuests(t *testing.T) {
	hypervisors := map[string]*lab.Hypervisor{}
	for _, h := range c.lab.Hypervisors {
		hypervisors[h.Name] = h
	}

	var attachments []struct {
		Spec   struct{ Tier, Chassis string }
		Status model.AttachmentStatus
	}
	c.list(t.Context(), t, "attachments", &attachments)
	for _, attachment := range attachments {
		status := attachment.Status
		spec := lab.GuestSpec{Name: strings.ReplaceAll(status.InterfaceID, "/", "."), InterfaceID: status.InterfaceID, MAC: string(status.MAC), MTU: status.MTU}
		if attachment.Spec.Tier != "dynamic" {
			spec.Gateways = status.GatewayAddresses
			for i, address := range status.Addresses {
				spec.Addresses = append(spec.Addresses, netip.PrefixFrom(address, status.PrefixLengths[i]))
			}
		}

		guest, err := hypervisors[attachment.Spec.Chassis].Plug(t.Context(), spec)
		require.NoError(t, err)
		require.NoError(t, guest.WaitInstalled(t.Context()))
		c.hosts[status.InterfaceID] = guest
	}

	for _, address := range parsePrefixes("172.16.0.1/32", "fd16::1/128") {
		require.NoError(t, c.hosts["shop/vpn"].AddAddress(address))
	}
}

// waitForGateways waits until the gateways have settled on a chassis. Until BFD is up, any chassis may claim them.
func (c *cluster) waitForGateways(t *testing.T, chassis string) {
	require.EventuallyWithT(t, func(attempt *assert.CollectT) {
		for _, h := range c.lab.Hypervisors {
			tunnels, err := h.Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface", "bfd_status:state=up")
			require.NoError(attempt, err)
			require.Len(attempt, strings.Fields(tunnels), len(c.lab.Hypervisors)-1)
		}

		var gateways []struct{ Status model.GatewayStatus }
		c.list(t.Context(), attempt, "gateways", &gateways)
		for _, gateway := range gateways {
			require.Equal(attempt, chassis, gateway.Status.ActiveChassis)
		}
	}, waitTimeout, time.Second)
}

// serviceMetric names a metric of the server or of an agent.
type serviceMetric struct{ service, metric string }

var usagePattern = regexp.MustCompile(`(?m)^(go_goroutines|process_open_fds) (\d+)$`)

// measureServices counts the goroutines and open files of the server and the agents.
func (c *cluster) measureServices(t require.TestingT) map[serviceMetric]int {
	services := map[string]namespace{"server": c.lab}
	for _, h := range c.lab.Hypervisors {
		services["agent of "+h.Name] = h
	}

	counts := map[serviceMetric]int{}
	for service, ns := range services {
		matches := usagePattern.FindAllStringSubmatch(fetch(t, ns, "/metrics"), -1)
		require.Len(t, matches, 2, service)
		for _, match := range matches {
			count, err := strconv.Atoi(match[2])
			require.NoError(t, err)
			counts[serviceMetric{service, match[1]}] = count
		}
	}
	return counts
}

// measureBaseline returns the median of each count. The counts vary, because a scrape itself uses goroutines and files.
func (c *cluster) measureBaseline(t *testing.T) map[serviceMetric]int {
	samples := map[serviceMetric][]int{}
	for range 9 {
		for name, count := range c.measureServices(t) {
			samples[name] = append(samples[name], count)
		}
	}

	medians := map[serviceMetric]int{}
	for name, counts := range samples {
		slices.Sort(counts)
		medians[name] = counts[len(counts)/2]
	}
	return medians
}

// checkNoGrowth waits until each count has returned to its baseline. They need not do so at the same moment.
func (c *cluster) checkNoGrowth(t *testing.T, baseline map[serviceMetric]int) {
	returned := map[serviceMetric]bool{}
	assert.EventuallyWithT(t, func(attempt *assert.CollectT) {
		for name, count := range c.measureServices(attempt) {
			if !returned[name] {
				returned[name] = assert.LessOrEqual(attempt, count, baseline[name], "%s: %s", name.service, name.metric)
			}
		}
	}, waitTimeout, 300*time.Millisecond)
}

// command is a command of the CLI. Its arguments are separated by spaces.
type command struct{ args, stdin string }

// run sends a command to the server, and returns its standard output.
func (c *cluster) run(ctx context.Context, command command) (string, error) {
	args := append(strings.Fields(command.args), "--server", "http://"+serverAddress, "--timeout", waitTimeout.String())
	cmd := exec.CommandContext(ctx, c.program, args...)
	cmd.Stdin = strings.NewReader(command.stdin)
	return runIn(c.lab, cmd)
}

// list decodes all resources of a kind into the slice that items points to.
func (c *cluster) list(ctx context.Context, t require.TestingT, kind string, items any) {
	out, err := c.run(ctx, command{args: "get " + kind + " -o json"})
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal([]byte(out), &struct{ Items any }{items}))
}

func (c *cluster) nbctl(t *testing.T, args ...string) string {
	out, err := c.lab.Sandbox().NBCtl(t.Context(), args...)
	require.NoError(t, err)
	return strings.TrimSpace(out)
}

// namespace is the network namespace of the server or of a hypervisor.
type namespace interface{ Do(func() error) error }

func runIn(ns namespace, cmd *exec.Cmd) (string, error) {
	var stdout, stderr strings.Builder
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := ns.Do(cmd.Run); err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// fetch returns a page from the metrics port of the service in a namespace.
func fetch(t require.TestingT, ns namespace, path string) string {
	out, err := runIn(ns, exec.Command("curl", "-fsS", "--noproxy", "*", "--max-time", fmt.Sprint(waitTimeout.Seconds()), metricsAddress+path))
	require.NoError(t, err)
	return out
}

func runScript(t *testing.T, host *lab.Guest, script string) string {
	out, err := host.Exec(t.Context(), "sh", "-ec", script)
	require.NoError(t, err, out)
	return out
}

func parsePrefixes(texts ...string) (prefixes []netip.Prefix) {
	for _, text := range texts {
		prefixes = append(prefixes, netip.MustParsePrefix(text))
	}
	return prefixes
}
