package pipeline_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// evaluateProbe traces a packet through the current rows with both Network.Walk and a new ovn-trace,
// and requires them to agree. It returns the verdict and the output of ovn-trace.
func (env *testEnv) evaluateProbe(t *testing.T, ports *portIndex, p probe) (verdict, string) {
	t.Helper()
	_, err := env.sandbox.NBCtl(t.Context(), "--wait=sb", "sync")
	require.NoError(t, err)
	state, err := env.readRows(t.Context())
	require.NoError(t, err)
	tr, err := env.startTracer(t.Context())
	require.NoError(t, err)
	packet := ports.buildPacket(p)
	traced, output, err := tr.traceVerdict(ports, packet)
	require.NoError(t, err)
	warnings, err := tr.stop(t.Context())
	require.NoError(t, err)
	require.Empty(t, warnings)
	network, err := simulate.NewNetwork(state)
	require.NoError(t, err)
	walked, err := network.Walk(simulate.WalkOptions{Port: packet.Inport}, packet)
	require.NoError(t, err)
	require.Equal(t, traced, normalizeDrop(verdict{walked.Outcome, walked.Ports}), output)
	return traced, output
}

// The test relies on ovn-trace parsing every logical flow at startup.
func TestOVNParsesExampleMatches(t *testing.T) {
	env := newTestEnv(t)
	examples, err := filepath.Glob("../../examples/*")
	require.NoError(t, err)
	require.NotEmpty(t, examples)
	for _, dir := range examples {
		info, err := os.Stat(dir)
		require.NoError(t, err)
		if !info.IsDir() || info.Name() == "opentofu" { // that example has no YAML
			continue
		}
		inputs, diags := manifest.ReadPaths([]string{dir}, nil)
		require.False(t, diags.HasErrors(), diags.String())
		set, diags := manifest.Load(inputs...)
		require.False(t, diags.HasErrors(), diags.String())
		_, err = env.engine.Apply(t.Context(), set, false, api.WaitSB)
		if needsNewerOVN(err) {
			t.Logf("not checking %s: %v", dir, err)
			continue
		}
		require.NoErrorf(t, err, dir)
		tr, err := env.startTracer(t.Context())
		require.NoError(t, err)
		warnings, err := tr.stop(t.Context())
		require.NoError(t, err)
		require.Emptyf(t, warnings, dir)
		for _, vpc := range set.VPCs() {
			require.NoError(t, env.deleteVPC(t.Context(), vpc))
		}
		require.NoError(t, env.deleteNetworks(t.Context(), set))
	}
	// Check that an invalid match would have been reported.
	_, err = env.sandbox.NBCtl(t.Context(), "--wait=sb", "ls-add", "s", "--", "acl-add", "s", "to-lport", "1", "tcp.dst == 65536", "drop")
	require.NoError(t, err)
	tr, err := env.startTracer(t.Context())
	require.NoError(t, err)
	warnings, err := tr.stop(t.Context())
	require.NoError(t, err)
	require.Contains(t, warnings, "parsing expression failed")
}

// fixtureDocuments returns a VPC with three tiers. The ACL of tier a denies everything, that of b
// allows by default, and that of c is stateless and denies everything.
func fixtureDocuments() []oracle.Document {
	acl := func(name, defaults string, spec oracle.Document) oracle.Document {
		spec["defaults"] = oracle.Document{"ingress": defaults, "egress": defaults}
		return oracle.NewDocument("ACL", "v", name, spec)
	}
	docs := []oracle.Document{oracle.NewDocument("VPC", "", "v", oracle.Document{"cidrs": []string{"10.0.0.0/16", "fd00::/48"}}),
		acl("closed", "deny", oracle.Document{}), acl("stateless", "deny", oracle.Document{"stateless": true}),
		acl("open", "allow", oracle.Document{"rules": []oracle.Document{
			{"number": 1, "action": "deny", "protocol": "tcp", "ports": []int{22}},
			{"number": 2, "action": "reject", "protocol": "icmp", "icmp": oracle.Document{"type": 8}}}})}
	for i, acl := range []string{"closed", "open", "stateless"} {
		cidrs := []string{fmt.Sprintf("10.0.%d.0/24", i+1), fmt.Sprintf("fd00:0:0:%d::/64", i+1)}
		docs = append(docs, oracle.NewDocument("Tier", "v", string(rune('a'+i)), oracle.Document{"cidrs": cidrs, "acl": acl}))
	}
	for _, g := range []struct {
		name       string
		tier, host int
	}{{"a1", 1, 5}, {"a2", 1, 6}, {"b1", 2, 5}, {"c1", 3, 5}} {
		addresses := []string{fmt.Sprintf("10.0.%d.%d", g.tier, g.host), fmt.Sprintf("fd00:0:0:%d::%d", g.tier, g.host)}
		docs = append(docs, oracle.NewDocument("Attachment", "v", g.name, oracle.Document{"tier": g.name[:1], "addresses": addresses, "portSecurity": g.name != "a2"}))
	}
	return docs
}

// applyFixture applies fixtureDocuments and more resources of the same VPC.
func (env *testEnv) applyFixture(t *testing.T, extra ...oracle.Document) *portIndex {
	t.Helper()
	set, err := oracle.Manifest(append(fixtureDocuments(), extra...)).Load()
	require.NoError(t, err)
	_, err = env.engine.Apply(t.Context(), set, false, api.WaitSB)
	require.NoError(t, err)
	ports, err := env.readPorts(t.Context())
	require.NoError(t, err)
	return ports["v"]
}

// bypass is a way to evade ACLs that the translation must block.
type bypass struct {
	name          string
	packet        probe
	passes        func(verdict, string) bool             // reports whether the bypass worked, given the ovn-trace result
	unblock       func(*testing.T, *nbdb.State) []string // returns ovn-nbctl arguments that remove the protection
	fixedUpstream bool                                   // OVN versions after 23.03 block it themselves
}

func isDelivered(v verdict, _ string) bool { return v.outcome == api.OutcomeDelivered }

func knownBypasses(ports *portIndex) []bypass {
	a, b := parseAddrs("10.0.1.5", "fd00:0:0:1::5"), parseAddrs("10.0.2.5", "fd00:0:0:2::5")
	return []bypass{
		{"a multicast frame is routed", probe{From: "a1", Frame: toMulticast, Src: a[0], Dst: b[0], TTL: 64, Proto: 17, SrcPort: 1, DstPort: 2},
			isDelivered, withoutACLs("v/a", 32010, 1), true},
		{"in-tier traffic creates a conntrack entry",
			probe{From: "a2", Frame: toNeighbor, Neighbor: "a1", Src: b[0], Dst: a[0], TTL: 64, Proto: 17, SrcPort: 1, DstPort: 2},
			func(_ verdict, output string) bool { return strings.Contains(output, "ct_next(") }, withoutACLs("v/a", 65, 1), false},
		{"MLD reports are routed", probe{From: "a1", Frame: toRouter, Src: oracle.LinkLocal(ports.macs["a1"]), Dst: b[1], TTL: 64, Proto: 58, Type: 131},
			isDelivered, withoutLinkLocalPolicy, true},
		{"fragments pass a deny with ports",
			probe{From: "a", Frame: fromOutside, Src: parseAddrs("192.0.2.7")[0], Dst: b[0], TTL: 64, Proto: 6, Frag: true},
			isDelivered, withoutFragments("acl-rule/v/open/ingress/1"), false},
		{"fragments pass a reject with ICMP types",
			probe{From: "a", Frame: fromOutside, Src: parseAddrs("192.0.2.7")[0], Dst: b[0], TTL: 64, Proto: 1, Frag: true},
			isDelivered, withoutFragments("acl-rule/v/open/ingress/2"), false},
	}
}

// withoutACLs removes the ACL rows with a given priority from a switch. There must be n of them.
func withoutACLs(sw string, priority, n int) func(*testing.T, *nbdb.State) []string {
	return func(t *testing.T, state *nbdb.State) (args []string) {
		t.Helper()
		for _, row := range nbdb.All[*nbdb.ACL](state) {
			if row.Priority == priority && strings.Contains(row.ExternalIDs["ovn-vpc:key"], "/"+sw+"/") {
				n--
				args = append(args, "--", "remove", "Logical_Switch", sw, "acls", row.UUID)
			}
		}
		require.Zero(t, n, "unexpected number of ACL rows")
		return args
	}
}

func withoutLinkLocalPolicy(*testing.T, *nbdb.State) []string {
	return []string{"lr-policy-del", "v", "32000"}
}

// withoutFragments removes the ip.is_frag clause from the match of a row.
func withoutFragments(key string) func(*testing.T, *nbdb.State) []string {
	return func(t *testing.T, state *nbdb.State) []string {
		t.Helper()
		for _, row := range nbdb.All[*nbdb.ACL](state) {
			if row.ExternalIDs["ovn-vpc:key"] == key {
				require.Contains(t, row.Match, " || ip.is_frag")
				match := strings.ReplaceAll(row.Match, " || ip.is_frag", "")
				return []string{"set", "ACL", row.UUID, "match=" + strconv.Quote(match)}
			}
		}
		require.Fail(t, "row not found: "+key)
		return nil
	}
}

// Each bypass must be blocked, work once its protection is removed, and be blocked again after
// drift repair.
func TestACLBypassesAreBlocked(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t)
	newer := env.release > "23.03"
	for _, tc := range knownBypasses(ports) {
		t.Run(tc.name, func(t *testing.T) {
			v, output := env.evaluateProbe(t, ports, tc.packet)
			require.False(t, tc.passes(v, output), output)
			state, err := env.readRows(t.Context())
			require.NoError(t, err)
			_, err = env.sandbox.NBCtl(t.Context(), tc.unblock(t, state)...)
			require.NoError(t, err)
			if !tc.fixedUpstream || !newer {
				v, output = env.evaluateProbe(t, ports, tc.packet)
				require.True(t, tc.passes(v, output), output)
			}
			_, err = env.engine.Drift(t.Context(), "", true, api.WaitSB)
			require.NoError(t, err)
			v, output = env.evaluateProbe(t, ports, tc.packet)
			require.False(t, tc.passes(v, output), output)
		})
	}
}

// Neighbor discovery, router discovery and DHCPv6 are not covered, because ovn-trace 23.03 aborts
// on their replies.
func TestSystemTrafficPassesDenyAllACL(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t)
	for _, tier := range []struct{ name, guest, v4, v6, gateway4, gateway6 string }{
		{"a", "a1", "10.0.1.5", "fd00:0:0:1::5", "10.0.1.1", "fd00:0:0:1::1"},
		{"c", "c1", "10.0.3.5", "fd00:0:0:3::5", "10.0.3.1", "fd00:0:0:3::1"},
	} {
		mac, gateway := formatMAC(ports.macs[tier.guest]), formatMAC(ports.macs[tier.name])
		from := `inport == "v/` + tier.guest + `" && eth.src == ` + mac + " && "
		for name, flow := range map[string]string{
			"ARP":  "eth.dst == ff:ff:ff:ff:ff:ff && arp.op == 1 && arp.sha == " + mac + " && arp.spa == " + tier.v4 + " && arp.tpa == " + tier.gateway4,
			"DHCP": "eth.dst == ff:ff:ff:ff:ff:ff && ip4.src == 0.0.0.0 && ip4.dst == 255.255.255.255 && ip.ttl == 64 && udp.src == 68 && udp.dst == 67",
			"ping": "eth.dst == " + gateway + " && ip4.src == " + tier.v4 + " && ip4.dst == " + tier.gateway4 +
				" && ip.ttl == 64 && icmp4.type == 8 && icmp4.code == 0",
			"ping6": "eth.dst == " + gateway + " && ip6.src == " + tier.v6 + " && ip6.dst == " + tier.gateway6 +
				" && ip.ttl == 64 && icmp6.type == 128 && icmp6.code == 0",
		} {
			output := env.traceOnce(t, from+flow, "new", "est,rpl")
			require.Containsf(t, output, `/* output to "v/`+tier.guest+`", type "" */`, "%s from tier %s", name, tier.name)
		}
	}
	// A DHCP renewal is sent to the gateway's MAC. ovn-trace does not address the reply, so check
	// only that it is generated.
	require.Contains(t, env.traceOnce(t, `inport == "v/a1" && eth.src == `+formatMAC(ports.macs["a1"])+" && eth.dst == "+formatMAC(ports.macs["a"])+
		" && ip4.src == 10.0.1.5 && ip4.dst == 10.0.1.1 && ip.ttl == 64 && udp.src == 68 && udp.dst == 67", "new"), "put_dhcp_opts(")
	// An ICMP error for an allowed outgoing packet must pass the ingress rules.
	output := env.traceOnce(t, `inport == "v/b1" && eth.src == `+formatMAC(ports.macs["b1"])+" && eth.dst == "+formatMAC(ports.macs["b"])+
		" && ip4.src == 10.0.2.5 && ip4.dst == 10.0.1.5 && ip.ttl == 1 && udp.src == 1 && udp.dst == 2", "new", "rel")
	require.Contains(t, output, `/* output to "v/b1", type "" */`)
}

func formatMAC(mac [6]byte) string { return net.HardwareAddr(mac[:]).String() }

// traceOnce runs ovn-trace for one microflow with the given conntrack states and returns its
// summary.
func (env *testEnv) traceOnce(t *testing.T, flow string, states ...string) string {
	t.Helper()
	args := []string{"--db=" + env.sandbox.SB(), "--summary"}
	for _, s := range states {
		args = append(args, "--ct="+s)
	}
	output, err := env.bin.Run(t.Context(), "ovn-trace", append(args, flow)...)
	require.NoError(t, err)
	return output
}
