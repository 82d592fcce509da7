package wire_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	resolver4 = "169.254.169.254"
	resolver6 = "fd00:ec2::254"
	// The upstream servers answer every A query with their own address.
	upstream1 = "203.0.113.1"
	upstream2 = "203.0.113.2"
	// largeAnswer is the number of addresses of large.example.org, which do not fit into a datagram.
	largeAnswer = 120
)

// dnsLab has two hypervisors with real agents, which reach the upstream servers from 203.0.113.101
// and .102. The VPCs shop and twin have the same domain, names and prefixes. Only shop has a gateway.
type dnsLab struct {
	*externalLab
	program  string
	hv1, hv2 *lab.Hypervisor
	agents   map[*lab.Hypervisor]*lab.Service

	client *guest // web-1 of shop, on hv1, in a tier that denies everything
	server *guest // app-1 of shop, on hv2
	twin   *guest // web-1 of twin, on hv1, with the addresses of client
}

const dnsCIDRs = `cidrs: [10.10.0.0/16, "fd00:10::/32"]`

// dnsVPCYAML returns a VPC with the closed tier web and the open tier app.
func dnsVPCYAML(vpc, fields string) string {
	return resourceYAML("VPC", vpc, dnsCIDRs+", "+fields) + aclYAML(vpc, "web", aclSpec{}) +
		resourceYAML("Tier", "web, vpc: "+vpc, `cidrs: [10.10.1.0/24, "fd00:10:1::/64"], acl: web`) +
		resourceYAML("Tier", "app, vpc: "+vpc, `cidrs: [10.10.2.0/24, "fd00:10:2::/64"], acl: default-allow`)
}

func shopYAML(dnsFields string) string {
	const records = "records: [{name: Git.Example.com, addresses: [192.0.2.7]}]"
	return resourceYAML("VPC", "shop", dnsCIDRs+", dns: {enabled: true, "+records+dnsFields+"}")
}

func publicNetworkYAML(dnsServer string) string {
	return resourceYAML("ExternalNetwork", "public",
		"physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv2], distributedFloatingIPs: true, dnsServers: ["+dnsServer+"]")
}

func newDNSLab(t *testing.T) *dnsLab {
	d := &dnsLab{
		externalLab: &externalLab{wireLab: newEmptyWireLab(t, 2, "physnet1")},
		program:     program.Build(t, "../.."),
		agents:      map[*lab.Hypervisor]*lab.Service{},
	}
	d.hv1 = d.lab.Hypervisors[0]
	d.hv2 = d.lab.Hypervisors[1]
	d.internet = d.addHost(t, 0, upstream1+"/24", upstream2+"/24")
	d.startUpstream(t, upstream1)
	d.startUpstream(t, upstream2)
	for i, h := range d.lab.Hypervisors {
		runOnHost(t, h, "ethtool", "-K", "br-ex", "tx", "off")
		runOnHost(t, h, "ip", "address", "add", fmt.Sprintf("203.0.113.%d/24", 101+i), "dev", "br-ex")
		runOnHost(t, h, "ip", "link", "set", "br-ex", "up")
		d.startAgent(t, h)
	}
	t.Cleanup(func() { printAgentLogs(t, d.agents) })

	d.apply(t, publicNetworkYAML(upstream1)+dnsVPCYAML("shop", "dns: {enabled: true}")+
		dnsVPCYAML("twin", "dns: {enabled: true, domain: shop.internal}"))
	d.apply(t, shopYAML("")+
		resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10]")+
		resourceYAML("VirtualIP", "db, vpc: shop", "tier: app, addresses: [10.10.2.50]")+
		resourceYAML("Attachment", "old, vpc: shop", "tier: app, addresses: [10.10.2.13], enabled: false")+
		resourceYAML("Attachment", "app-1, vpc: twin", "tier: app, addresses: [10.10.2.99]"))
	d.client = d.addGuest(t, 0, "shop", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	d.server = d.addGuest(t, 1, "shop", "app", "app-1", "10.10.2.11", "fd00:10:2::11", "")
	d.twin = d.addGuest(t, 0, "twin", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	d.requireDatapath(t)
	if labtest.KernelDatapath() {
		d.prioritizeUpcalls(t)
	}
	for _, g := range []*guest{d.client, d.server, d.twin} {
		waitForAnswer(t, g, "web-1.shop.internal", "10.10.1.11")
	}
	return d
}

// startAgent starts an agent, and kills the previous one.
func (d *dnsLab) startAgent(t *testing.T, h *lab.Hypervisor, flags ...string) {
	if previous := d.agents[h]; previous != nil {
		require.NoError(t, previous.Kill())
	}
	var err error
	d.agents[h], err = h.StartAgent(d.program, append(flags, "--owner=wire", "--metrics-listen=127.0.0.1:9476")...)
	require.NoError(t, err)
}

func printAgentLogs(t *testing.T, agents map[*lab.Hypervisor]*lab.Service) {
	if !t.Failed() {
		return
	}
	for h, agent := range agents {
		log, err := os.ReadFile(agent.LogPath)
		require.NoError(t, err)
		t.Logf("agent of %s:\n%s", h.Name, log)
	}
}

// runOnHost runs a program in the network namespace of a hypervisor, and returns its output.
func runOnHost(t require.TestingT, h *lab.Hypervisor, name string, args ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	var out []byte
	err := h.Do(func() (err error) {
		out, err = exec.CommandContext(ctx, name, args...).CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s", out)
	return string(out)
}

// waitForMetric waits until the metrics of a hypervisor's agent match a regular expression.
func waitForMetric(t *testing.T, h *lab.Hypervisor, pattern string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Regexp(c, "(?m)^ovn_vpc_agent_"+pattern+"$", runOnHost(c, h, "curl", "-sS", "--noproxy", "*", "127.0.0.1:9476/metrics"))
	}, waitTimeout, 100*time.Millisecond)
}

// listResolverPorts returns the names of the interfaces that bind the resolver's port of a VPC.
func listResolverPorts(t require.TestingT, h *lab.Hypervisor, vpc string) []string {
	out, err := h.Vsctl(context.Background(), "--bare", "--columns=name", "find", "Interface",
		fmt.Sprintf("external_ids:iface-id=%q", translate.ResolverPortName(vpc)))
	require.NoError(t, err)
	return strings.Fields(out)
}

func waitForResolverPorts(t *testing.T, h *lab.Hypervisor, vpc string, want int) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Len(c, listResolverPorts(c, h, vpc), want)
	}, changeTimeout, 100*time.Millisecond, "%s on %s", vpc, h.Name)
}

// startUpstream runs a DNS server on an address of the upstream router.
func (d *dnsLab) startUpstream(t *testing.T, address string) {
	udp, tcp := &dns.Server{}, &dns.Server{}
	require.NoError(t, d.internet.Do(func() (err error) {
		if udp.PacketConn, err = net.ListenPacket("udp", address+":53"); err != nil {
			return err
		}
		tcp.Listener, err = net.Listen("tcp", address+":53")
		return err
	}))
	for _, server := range []*dns.Server{udp, tcp} {
		server.Handler = dns.HandlerFunc(answerAsUpstream)
		started := make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		go server.ActivateAndServe()
		<-started
		t.Cleanup(func() { assert.NoError(t, server.Shutdown()) })
	}
}

// answerAsUpstream knows only A records in example.org. whoami.example.org has the address of the client.
func answerAsUpstream(w dns.ResponseWriter, query *dns.Msg) {
	question := query.Question[0]
	var addresses []netip.Addr
	switch question.Name {
	case "whoami.example.org.":
		addresses = append(addresses, netip.MustParseAddrPort(w.RemoteAddr().String()).Addr())
	case "large.example.org.":
		for i := range byte(largeAnswer) {
			addresses = append(addresses, netip.AddrFrom4([4]byte{192, 0, 2, i}))
		}
	default:
		addresses = append(addresses, netip.MustParseAddrPort(w.LocalAddr().String()).Addr())
	}
	reply := new(dns.Msg).SetReply(query)
	reply.RecursionAvailable = true
	if !dns.IsSubDomain("example.org.", question.Name) {
		reply.Rcode = dns.RcodeNameError
	} else if question.Qtype == dns.TypeA {
		for _, address := range addresses {
			header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: address.AsSlice()})
		}
	}
	if w.LocalAddr().Network() == "udp" {
		reply.Truncate(dns.MinMsgSize)
	}
	w.WriteMsg(reply)
}

// udpQueries counts the UDP queries of resolve.
var udpQueries atomic.Uint32

// nextQueryPort returns source ports in sequence, below those of the probes.
// A random one could match a connection that has just expired: see sendMarker.
func nextQueryPort() int { return 2000 + int(udpQueries.Add(1)%8000) }

// resolve sends one A query. It returns the addresses, separated by spaces, or else the name of the response code.
func resolve(g *lab.Guest, network, server, name string, timeout time.Duration) (string, error) {
	var reply *dns.Msg
	err := g.Do(func() (err error) {
		client := &dns.Client{Net: network, Timeout: timeout}
		if network == "udp" {
			client.Dialer = &net.Dialer{LocalAddr: &net.UDPAddr{Port: nextQueryPort()}}
		}
		reply, _, err = client.Exchange(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA), net.JoinHostPort(server, "53"))
		return err
	})
	if err != nil {
		return "", err
	}
	if len(reply.Answer) == 0 {
		return dns.RcodeToString[reply.Rcode], nil
	}
	var addresses []string
	for _, record := range reply.Answer {
		addresses = append(addresses, dns.Field(record, 1))
	}
	return strings.Join(addresses, " "), nil
}

// waitForAnswer waits until the resolver gives an answer, in the form of resolve, over UDP and TCP and in
// each IP family of the guest.
func waitForAnswer(t *testing.T, g *guest, name, want string) {
	t.Helper()
	for server, source := range map[string]netip.Addr{resolver4: g.v4, resolver6: g.v6} {
		if !source.IsValid() {
			continue
		}
		for _, network := range []string{"udp", "tcp"} {
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				answer, err := resolve(g.Guest, network, server, name, time.Second)
				require.NoError(c, err)
				require.Equal(c, want, answer)
			}, waitTimeout, 20*time.Millisecond, "%s asks %s for %s over %s", g.Spec.Name, server, name, network)
		}
	}
}

// lossTolerance is the number of queries in a row that may get no answer.
type lossTolerance int

const (
	// noOutage is not zero, because the userspace datapath can drop a packet whenever any link of its host changes.
	noOutage  lossTolerance = 2
	anyOutage lossTolerance = 1 << 30
)

// keepResolving sends up to 50 queries per second until the end of the test, which fails if any answer is not allowed.
func keepResolving(t *testing.T, g *guest, tolerance lossTolerance, name string, allowed ...string) {
	result := make(chan error, 1)
	go func() {
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		var lost lossTolerance
		for ; t.Context().Err() == nil; <-ticker.C {
			answer, err := resolve(g.Guest, "udp", resolver4, name, time.Second)
			switch {
			case err != nil && lost < tolerance:
				lost++
			case err != nil || !slices.Contains(allowed, answer):
				result <- errors.Join(fmt.Errorf("%s got %q for %s", g.Spec.Name, answer, name), err)
				return
			default:
				lost = 0
			}
		}
		result <- nil
	}()
	t.Cleanup(func() { assert.NoError(t, <-result) })
}
