package wire_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	// centralAddress is the address of the lab's databases on the underlay.
	centralAddress = "198.18.0.1"
	// relayRemote is on the host hv3.
	relayRemote = "ssl:198.18.0.4:6645"
)

// TestHypervisorsWorkBehindRelay sets up a relay as docs/how-to/sizing.md describes it: with TLS, and with
// the listeners of the database, whose role makes the relay enforce RBAC.
func TestHypervisorsWorkBehindRelay(t *testing.T) {
	testflag.LongOnly(t)
	w := newReconnectingLab(t)
	ctx := t.Context()
	certs := createCertificates(t, filepath.Join(w.lab.Sandbox().Dir(), "pki"), w.lab.Hypervisors)
	_, err := w.lab.Sandbox().SBCtl(ctx, "--inactivity-probe=60000", "set-connection",
		"ptcp:16642:"+centralAddress, "role=ovn-controller", "pssl:6645")
	require.NoError(t, err)
	relay := w.newDatabaseServer("relay", "--remote=db:OVN_Southbound,SB_Global,connections",
		"-p", certs.key("central"), "-c", certs.certificate("central"), "-C", certs.bothCAs(),
		"relay:OVN_Southbound:tcp:"+centralAddress+":16642")
	startRelay := func() { require.NoError(t, w.hv3.Do(func() error { return relay.Start(ctx) })) }
	startRelay()
	for _, h := range w.lab.Hypervisors {
		_, err := h.Vsctl(ctx, "set-ssl", certs.key(h.Name), certs.certificate(h.Name), certs.centralCA())
		require.NoError(t, err)
		setControllerOption(t, h, "ovn-remote", relayRemote)
		w.startAgent(t, h, append(certs.flags(h.Name), quickRecovery)...)
	}
	w.tlsFlags = append(certs.flags("client"), "--agent-ca-cert", certs.hypervisorCA())

	w.requireServicesWork(t, "first", 7001)
	w.waitForDoctor(t, "")

	t.Log("a hypervisor can change only its own chassis")
	changeChassis := func(name string) error {
		args := append(certs.flags("hv1"), "--no-leader-only", "--db="+relayRemote, "set", "Chassis", name, "external_ids:rack=1")
		_, err := w.hv1.Run(ctx, "ovn-sbctl", args...)
		return err
	}
	require.NoError(t, changeChassis("hv1"))
	require.ErrorContains(t, changeChassis("hv2"), "permission error")

	t.Log("guests keep working without the relay, and both doctors report its loss")
	require.NoError(t, relay.Kill(ctx))
	w.waitForHostDoctor(t, `chassis: ovn-controller is not connected to .*\nchassis: cannot read the southbound database: .*`)
	w.waitForOutput(t, "doctor", `chassis "hv1" is unresponsive`)
	w.waitForPluggedGuest(t, "first", w.b.v4)
	waitForAnswer(t, w.a, "b.shop.internal", w.b.v4.String())

	startRelay()
	w.requireServicesWork(t, "second", 7002)
	w.waitForDoctor(t, "")
}

// TestHypervisorsWorkThroughFollowers gives the hypervisors the addresses of three members, of which only
// one follower at a time accepts them. The choice of a member is random, so the test would otherwise prove nothing.
func TestHypervisorsWorkThroughFollowers(t *testing.T) {
	testflag.LongOnly(t)
	w := newReconnectingLab(t)
	members := w.convertSouthboundToCluster(t)
	var remotes []string
	for i := range members {
		remotes = append(remotes, fmt.Sprintf("tcp:%s:%d", centralAddress, 6651+i))
	}
	admitHypervisors := func(member int) {
		control := filepath.Join(members[member].Dir, members[member].Name+".ctl")
		listener := fmt.Sprintf("ptcp:%d:%s", 6651+member, centralAddress)
		_, err := members[member].Binaries.Run(t.Context(), "ovs-appctl", "-t", control, "ovsdb-server/add-remote", listener)
		require.NoError(t, err)
	}
	admitHypervisors(1)
	for _, h := range w.lab.Hypervisors {
		setControllerOption(t, h, "ovn-remote", fmt.Sprintf("%q", strings.Join(remotes, ",")))
	}
	w.requireServicesWork(t, "first", 7001)

	require.NoError(t, members[1].Kill(t.Context()))
	admitHypervisors(2)
	w.requireServicesWork(t, "second", 7002)
}

// newReconnectingLab returns a conditionLab without its load balancer. With health checks, ovn-controller 23.03
// can crash when it reconnects (docs/reference/known-issues.md).
func newReconnectingLab(t *testing.T) *conditionLab {
	w := newConditionLab(t)
	_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindLoadBalancer, VPC: "shop", Name: "www"}}, false, api.WaitHV)
	require.NoError(t, err)
	return w
}

// newDatabaseServer returns an ovsdb-server that has its files beside those of the lab's databases.
func (w *wireLab) newDatabaseServer(name string, args ...string) *sandbox.Daemon {
	central := w.lab.Sandbox()
	socket := "--remote=punix:" + filepath.Join(central.Dir(), name+".sock")
	return &sandbox.Daemon{
		Name: name, Program: "ovsdb-server", Args: append([]string{socket}, args...), Dir: central.Dir(), Binaries: central.Binaries(),
	}
}

// convertSouthboundToCluster replaces the southbound database with three members that listen only on Unix sockets.
// The first member is the leader, and has the socket of the old database.
func (w *conditionLab) convertSouthboundToCluster(t *testing.T) (members []*sandbox.Daemon) {
	ctx := t.Context()
	central := w.lab.Sandbox()
	path := func(name string) string { return filepath.Join(central.Dir(), name) }
	require.NoError(t, central.Stop(ctx, "sb"))
	for _, name := range []string{"sb", "sb2", "sb3"} {
		file := path(name + "-member.db")
		args := []string{"join-cluster", file, nbdb.Southbound, "unix:" + path(name+".raft"), "unix:" + path("sb.raft")}
		if name == "sb" {
			args = []string{"--election-timer=16000", "create-cluster", file, path("sb.db"), "unix:" + path("sb.raft")}
		}
		_, err := central.Binaries().Run(ctx, "ovsdb-tool", args...)
		require.NoError(t, err)
		member := w.newDatabaseServer(name, file)
		require.NoError(t, w.lab.Do(func() error { return member.Start(ctx) }))
		_, err = central.Binaries().Run(w.limitWait(t), "ovsdb-client", "wait", "unix:"+path(name+".sock"), nbdb.Southbound, "connected")
		require.NoError(t, err)
		members = append(members, member)
	}
	return members
}

// requireServicesWork checks each service of the agent with a change that it can learn only from the southbound database.
// It adds a tier and a guest with the given name to hv1. The tier denies deniedPort.
func (w *conditionLab) requireServicesWork(t *testing.T, name string, deniedPort int) {
	t.Logf("plug the guest %s", name)
	t.Cleanup(func() {
		// A running agent would create the namespace again.
		assert.NoError(t, w.agents[w.hv1].Stop())
		// The mount would keep the lab from deleting its directory. It is missing if the plug has failed.
		_ = unix.Unmount(w.netnsPath(name), unix.MNT_DETACH)
	})
	subnet := fmt.Sprintf("10.10.%d.", deniedPort%100+10)
	address := netip.MustParseAddr(subnet + "11")
	rule := fmt.Sprintf("{number: 10, action: deny, protocol: udp, ports: [%d], log: info}", deniedPort)
	w.apply(t, aclYAML("shop", name, aclSpec{ingress: "allow", egress: "allow", rules: []string{rule}})+
		resourceYAML("Tier", name+", vpc: shop", fmt.Sprintf("cidrs: [%s0/24], acl: %s", subnet, name))+
		resourceYAML("Attachment", name+", vpc: shop", fmt.Sprintf("tier: %s, addresses: [%s], chassis: hv1, plug: {type: netns}", name, address)))
	w.waitForOutput(t, "get attachment "+name+" --vpc shop", " up ")
	w.waitForPluggedGuest(t, name, w.b.v4)
	waitForAnswer(t, w.b, name+".shop.internal", address.String())

	t.Log("deny a packet")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
		defer cancel()
		_, err := w.a.Probe(ctx, "udp", netip.AddrPortFrom(address, uint16(deniedPort)))
		require.NoError(c, err)
		require.Regexp(c, fmt.Sprintf(`:%d .* deny +%s/rule 10`, deniedPort, name), w.run(c, "drops --vpc shop"))
	}, changeTimeout, 200*time.Millisecond)
	w.waitForOutput(t, "hits --vpc shop", fmt.Sprintf(`%s/rule 10 +deny .* ago .* ago`, name))

	t.Log("check the uplink of a new network")
	w.apply(t, resourceYAML("ExternalNetwork", name,
		fmt.Sprintf("physicalNetwork: physnet1, vlan: %d, cidrs: [198.51.%d.0/24], chassis: [hv2]", deniedPort%100, deniedPort%100)))
	waitForMetric(t, w.hv2, `uplink_failed_checks_total\{network="`+name+`".*\} [1-9].*`)
	_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindExternalNetwork, Name: name}}, false, api.WaitHV)
	require.NoError(t, err)

	w.waitForHostDoctor(t, "")
}

// netnsPath returns the network namespace that the agent of hv1 creates for an attachment.
func (w *conditionLab) netnsPath(attachment string) string {
	return filepath.Join(w.lab.Dir(), w.hv1.Name, "netns", "shop."+attachment)
}

// waitForPluggedGuest waits until the network namespace of an attachment can ping an address.
func (w *conditionLab) waitForPluggedGuest(t *testing.T, attachment string, to netip.Addr) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		runOnHost(c, w.hv1, "nsenter", "--net="+w.netnsPath(attachment), "ping", "-c1", "-W1", to.String())
	}, changeTimeout, 100*time.Millisecond)
}

// waitForHostDoctor waits until the findings of "doctor --host" on hv1 match a pattern as a whole.
// Each is a line of the form "CHECK: PROBLEM".
func (w *conditionLab) waitForHostDoctor(t *testing.T, pattern string) {
	t.Helper()
	h := w.hv1
	dir := filepath.Join(w.lab.Dir(), h.Name)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		cmd := exec.CommandContext(t.Context(), w.program, "doctor", "--host", "--owner", "wire", "--ovs", h.DB(),
			"--netns-dir", filepath.Join(dir, "netns"), "-o", "json")
		cmd.Env = []string{"OVN_VPC_CONFIG=" + os.DevNull, "OVN_RUNDIR=" + dir}
		var out []byte
		runErr := h.Do(func() (err error) {
			out, err = cmd.Output()
			return err
		})
		var report api.DoctorReport
		require.NoError(c, json.Unmarshal(out, &report), "%v", runErr)
		var lines []string
		for _, check := range report.Checks {
			for _, finding := range check.Findings {
				lines = append(lines, check.Name+": "+finding.Problem)
			}
		}
		require.Regexp(c, "^"+pattern+"$", strings.Join(lines, "\n"))
	}, changeTimeout, 200*time.Millisecond)
}

// certificates is a directory with the two CAs of the production guide, and the certificates that they have signed.
type certificates string

// createCertificates creates the certificates "central" and "client", and one for each hypervisor.
func createCertificates(t *testing.T, dir string, hypervisors []*lab.Hypervisor) certificates {
	require.NoError(t, os.Mkdir(dir, 0o700))
	commands := []string{"init", "req+sign central controller", "req+sign client controller"}
	for _, h := range hypervisors {
		commands = append(commands, "-u req+sign "+h.Name+" switch")
	}
	for _, command := range commands {
		cmd := exec.CommandContext(t.Context(), "ovs-pki", strings.Fields("--dir=ca --log=log "+command)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	c := certificates(dir)
	both, err := exec.CommandContext(t.Context(), "cat", c.centralCA(), c.hypervisorCA()).Output()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(c.bothCAs(), both, 0o600))
	return c
}

func (c certificates) key(name string) string { return filepath.Join(string(c), name+"-privkey.pem") }

func (c certificates) certificate(name string) string {
	return filepath.Join(string(c), name+"-cert.pem")
}

func (c certificates) centralCA() string {
	return filepath.Join(string(c), "ca/controllerca/cacert.pem")
}

func (c certificates) hypervisorCA() string {
	return filepath.Join(string(c), "ca/switchca/cacert.pem")
}

func (c certificates) bothCAs() string { return filepath.Join(string(c), "both-cacerts.pem") }

// flags returns the TLS flags of a client, which are the same for ovn-vpc and for OVN's programs.
func (c certificates) flags(name string) []string {
	return []string{"-p", c.key(name), "-c", c.certificate(name), "-C", c.centralCA()}
}
