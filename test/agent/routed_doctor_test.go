package agent_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// publishedYAML has every kind of address that needs a route, and some that must get none.
const publishedYAML = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public},
  spec: {mode: routed, physicalNetwork: physnet1, cidrs: [203.0.113.0/26, "2001:db8:e::/64"], chassis: [hv1, hv2],
    routablePrefixes: ["fd00:10:1::/48"], blockedPrefixes: [198.18.0.0/15], distributedFloatingIPs: true}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: out, vpc: shop}, spec: {network: public, chassis: [hv1, hv2], routedTiers: [web]}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: central, vpc: shop}, spec: {attachment: a, address: 203.0.113.20}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: distributed, vpc: shop}, spec: {attachment: b, distributed: true}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: held, vpc: shop}, spec: {}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: shared, vpc: shop}, spec: {}}
---
{apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: ssh, vpc: shop}, spec: {floatingIP: shared, ports: [22], attachment: a}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: empty, vpc: shop},
  spec: {scheme: public, address: "2001:db8:e::80", listeners: [{port: 80}]}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: inner, vpc: shop},
  spec: {scheme: internal, tier: web, listeners: [{port: 80}], backends: [a]}}
`

// TestDoctorAgreesWithTheRoutesOfAgents compares the routes that doctor derives from the specs with those of real agents.
func TestDoctorAgreesWithTheRoutesOfAgents(t *testing.T) {
	testflag.LongOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 3, PhysicalNetwork: "physnet1"})
	run := func(hypervisor string, args ...string) (string, error) {
		netns := "--net=/run/netns/" + filepath.Base(f.lab.Dir()) + "-" + hypervisor
		out, err := exec.CommandContext(t.Context(), "nsenter", append([]string{netns}, args...)...).CombinedOutput()
		return string(out), err
	}
	configure := func(hypervisor, script string) {
		out, err := run(hypervisor, "sh", "-ec", script)
		require.NoError(t, err, out)
	}
	waitForOutput := func(command string, want ...string) {
		t.Helper()
		var out string
		found := pollUntil(func() bool {
			out, _ = run("hv2", slices.Concat([]string{f.binary, "--nb", f.lab.NB(), "--sb", f.lab.SB()}, strings.Fields(command))...)
			return !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) })
		})
		require.True(t, found, "%q is not in the output of %s:\n%s", want, command, out)
	}
	for _, hypervisor := range []string{"hv1", "hv2"} {
		configure(hypervisor, `echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
			ip link add fabric up type veth peer name switch; ip link set switch up; echo 0 >/proc/sys/net/ipv6/conf/fabric/disable_ipv6
			ip route replace default dev fabric; ip -6 route replace default dev fabric`)
	}
	f.apply(t, publishedYAML+attachmentYAML("a", "web", "hv2", "plug: {type: netns}")+attachmentYAML("b", "web", "hv2", "plug: {type: netns}"))
	first := f.startAgent(t, 1, "--api-allow-http", quickRecovery)
	f.startAgent(t, 2, "--api-allow-http", quickRecovery)
	// The third host has no external network.
	_, err := f.lab.Hypervisors[2].Vsctl(t.Context(), "remove", "Open_vSwitch", ".", "external_ids", "ovn-bridge-mappings")
	require.NoError(t, err)
	f.startAgent(t, 3, "--api-allow-http")
	f.waitUp(t, "a", "b")
	const agrees = "ok       routes           compared on 3 of 3 chassis"
	waitForOutput("doctor", agrees, "ok       gateways         1 up")

	waitForOutput("drain hv1 --wait hv", "Done: ")
	waitForOutput("get gateway out --vpc shop -o go-template={{.status.activeChassis}}", "hv2")
	waitForOutput("doctor", agrees, "ok       gateways         1 up")

	configure("hv2", "ip address add 203.0.113.21/31 dev fabric")
	waitForOutput("doctor", `the agent on chassis "hv2" cannot route 203.0.113.20/32 of Gateway shop/out (refused`,
		"warning  routes", "warning  gateways         0 up, 1 down")
	waitForOutput("get gateway out --vpc shop -o jsonpath={.status.state}:{.status.reason}",
		`down:chassis "hv2" has refused the route for 203.0.113.20/32`)

	// The agent of another installation must leave the port and its routes alone.
	const other = `{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: other},
  spec: {mode: routed, physicalNetwork: physnet1, vlan: 7, cidrs: [192.0.2.0/24], chassis: [hv2], blockedPrefixes: []}}`
	configure("hv2", fmt.Sprintf("echo '%s' | %s --nb %s --owner other apply -f -", other, f.binary, f.lab.NB()))
	second := f.agents["hv2"]
	t.Cleanup(func() { second.kill(t) })
	delete(f.agents, "hv2") // or else it would be replaced
	foreign := f.startAgent(t, 2, "--owner", "other", "--services", "routes,uplinks")
	waitForOutput("get chassis --owner other", "other:no-carrier")
	require.NotContains(t, foreign.log.String(), "deleted route")

	first.kill(t)
	waitForOutput("undrain hv1", `their routes would not follow: the agent on chassis "hv1" does not answer`)
}
