package wire_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
)

// liveServer is the address of the lab's server, in the namespace of the databases.
const liveServer = "127.0.0.1:8080"

// busyHostTimeout gives an agent 10 seconds to answer.
const busyHostTimeout = "--timeout=150s"

// liveLab has two hypervisors with real agents, and a server. The VPCs shop and twin have the same
// ACLs and addresses, so ovn-northd merges their logical flows. Only twin has a security group.
type liveLab struct {
	*wireLab
	program    string
	hv1, hv2   *lab.Hypervisor
	agents     map[*lab.Hypervisor]*lab.Service
	shop, twin *liveVPC
	member     *guest // db-2 of twin, on hv2
}

type liveVPC struct {
	name string
	web  *guest // on hv1
	db   *guest // on hv2
	// asViewer has the flags that use the server with a token for only this VPC.
	asViewer []string
	// cursor follows the packets that requireDrops has seen.
	cursor string
}

// dbRules are the rules of the ACL db. Open vSwitch needs a conjunction for rule 20.
const dbRules = `
	{number: 10, protocol: tcp, ports: [80], tiers: [web]},
	{number: 20, protocol: udp, ports: [1000, 1003, 1006], cidrs: [10.10.1.0/24, 192.0.2.0/24, 198.51.100.0/24]},
	{number: 30, action: deny, protocol: udp, ports: [2000]},
	{number: 40, action: reject, protocol: tcp, ports: [23]},
	{number: 50, protocol: udp, ports: [3000]}`

func dbACLYAML(vpc, rules string) string {
	return resourceYAML("ACL", "db, vpc: "+vpc, "rules: ["+rules+"]")
}

func liveVPCYAML(vpc string, logDenied bool) string {
	return resourceYAML("VPC", vpc, fmt.Sprintf("%s, logDenied: %t", dnsCIDRs, logDenied))
}

func liveTiersYAML(vpc string) string {
	return dbACLYAML(vpc, dbRules) +
		resourceYAML("ACL", "web, vpc: "+vpc, `defaults: {ingress: deny, egress: allow},
			rules: [{number: 10, direction: egress, action: deny, protocol: udp, ports: [9]}]`) +
		resourceYAML("Tier", "web, vpc: "+vpc, `cidrs: [10.10.1.0/24, "fd00:10:1::/64"], acl: web`) +
		resourceYAML("Tier", "db, vpc: "+vpc, `cidrs: [10.10.2.0/24, "fd00:10:2::/64"], acl: db`)
}

func newLiveLab(t *testing.T) *liveLab {
	l := &liveLab{wireLab: newEmptyWireLab(t, 2, ""), program: program.Build(t, "../.."), agents: map[*lab.Hypervisor]*lab.Service{}}
	l.hv1 = l.lab.Hypervisors[0]
	l.hv2 = l.lab.Hypervisors[1]
	l.startAgent(t, l.hv1)
	l.startAgent(t, l.hv2)
	t.Cleanup(func() { printAgentLogs(t, l.agents) })

	tokens := filepath.Join(t.TempDir(), "tokens")
	l.shop = l.addVPC(t, "shop", tokens)
	l.twin = l.addVPC(t, "twin", tokens)
	l.apply(t, resourceYAML("SecurityGroup", "backend, vpc: twin", "rules: [{protocol: udp, ports: [1000]}, {protocol: udp, ports: [1001]}]"))
	l.member = l.addGuest(t, 1, "twin", "db", "db-2", "10.10.2.12", "fd00:10:2::12", ", securityGroups: [backend]")
	_, err := l.lab.StartServer(l.program, "--owner=wire", "--listen", liveServer, "--tokens", tokens, busyHostTimeout)
	require.NoError(t, err)
	for _, g := range l.lab.Guests() {
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	require.NoError(t, l.lab.WaitHV(t.Context()))
	l.requireDatapath(t)
	// The userspace datapath loses the first packet of a tunnel unless it has seen the peer's ARP reply.
	runOnHost(t, l.hv1, "ping", "-c1", "198.18.0.3")
	runOnHost(t, l.hv2, "sh", "-ec", "ip neighbor flush all; ping -c1 198.18.0.2")
	l.waitForAgents(t)
	return l
}

func (l *liveLab) addVPC(t *testing.T, name, tokens string) *liveVPC {
	l.apply(t, liveVPCYAML(name, true)+liveTiersYAML(name))
	return &liveVPC{
		name:     name,
		web:      l.addGuest(t, 0, name, "web", "web-1", "10.10.1.11", "fd00:10:1::11", ""),
		db:       l.addGuest(t, 1, name, "db", "db-1", "10.10.2.11", "fd00:10:2::11", ""),
		asViewer: l.addToken(t, tokens, "viewer", name),
	}
}

// addToken adds a token for one VPC to the server's file, and returns the flags that use the server with it.
func (l *liveLab) addToken(t *testing.T, tokens, role, vpc string) []string {
	name := vpc + "-" + role
	token, _, err := l.run("token", "new", "--name", name, "--role", role, "--vpc", vpc, "--append", tokens)
	require.NoError(t, err)
	tokenFile := tokens + "." + name
	require.NoError(t, os.WriteFile(tokenFile, []byte(token), 0o600))
	return []string{"--server", "http://" + liveServer, "--token-file", tokenFile}
}

// startAgent starts an agent, and kills the previous one.
func (l *liveLab) startAgent(t *testing.T, h *lab.Hypervisor) {
	if previous := l.agents[h]; previous != nil {
		require.NoError(t, previous.Kill())
	}
	var err error
	l.agents[h], err = h.StartAgent(l.program, "--owner=wire", "--services=observe", "--api-allow-http")
	require.NoError(t, err)
}

// waitForAgents waits until both agents record and count.
func (l *liveLab) waitForAgents(t *testing.T) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, vpc := range []*liveVPC{l.shop, l.twin} {
			list := l.readDrops(c, vpc, "")
			require.Empty(c, list.Unanswered)
			require.NotZero(c, list.Since)
			require.Empty(c, l.readHits(c, vpc).Unanswered)
		}
	}, changeTimeout, 200*time.Millisecond)
}

// command returns a command line of ovn-vpc. It uses the databases, unless the arguments name the server.
// The arguments can override its --timeout.
func (l *liveLab) command(ctx context.Context, args ...string) *exec.Cmd {
	if !slices.Contains(args, "--server") {
		args = append(args, "--nb", l.lab.NB(), "--sb", l.lab.SB(), "--owner=wire")
	}
	cmd := exec.CommandContext(ctx, l.program, append([]string{busyHostTimeout}, args...)...)
	cmd.Env = []string{"OVN_VPC_CONFIG=" + os.DevNull}
	return cmd
}

func (l *liveLab) run(args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	var out, errOut bytes.Buffer
	cmd := l.command(ctx, args...)
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	err = l.lab.Do(cmd.Run)
	return out.String(), errOut.String(), err
}

// get sends a request to the server with the token of a VPC's viewer.
func (l *liveLab) get(t require.TestingT, viewer *liveVPC, path string, result any) {
	token, err := os.ReadFile(viewer.asViewer[len(viewer.asViewer)-1])
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "curl", "-sS", "--fail-with-body", "--noproxy", "*",
		"-H", "Authorization: Bearer "+strings.TrimSpace(string(token)), "http://"+liveServer+path)
	var out []byte
	err = l.lab.Do(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s", out)
	require.NoError(t, json.Unmarshal(out, result))
}

func (l *liveLab) readDrops(t require.TestingT, vpc *liveVPC, after string) (list api.DropList) {
	l.get(t, vpc, "/v1/vpcs/"+vpc.name+"/drops?after="+after, &list)
	return list
}

func (l *liveLab) readHits(t require.TestingT, vpc *liveVPC) (report api.HitReport) {
	l.get(t, vpc, "/v1/vpcs/"+vpc.name+"/hits", &report)
	return report
}

// sendUDP sends the first packets of some UDP connections.
func (l *liveLab) sendUDP(t *testing.T, count int, from, to *guest, port uint16) {
	t.Helper()
	var frames [][]byte
	for range count {
		frames = append(frames, l.newUDP(from, to, ipv4, port).Frame())
	}
	require.NoError(t, from.Send(frames...))
}

// connect opens TCP connections to the echo service, and exchanges data on each.
func connect(t *testing.T, count int, from, to *guest) {
	t.Helper()
	for range count {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		outcome, err := from.Probe(ctx, "tcp", netip.AddrPortFrom(to.v4, echoPort))
		cancel()
		require.NoError(t, err)
		require.Equal(t, lab.Answered, outcome)
	}
}

// requireHits waits until exactly the given rules have hits: their connections, or their packets if they track none.
func (l *liveLab) requireHits(t *testing.T, vpc *liveVPC, want map[string]uint64) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		got := map[string]uint64{}
		for _, rule := range l.readHits(c, vpc).Rules {
			if rule.Connections != nil && rule.Packets > 0 {
				got[rule.Name()] = *rule.Connections
			} else if rule.Packets > 0 {
				got[rule.Name()] = rule.Packets
			}
		}
		require.Equal(c, want, got)
	}, changeTimeout, 200*time.Millisecond, vpc.name)
}

// requireDrops waits until exactly the given packets have been denied since its last call, and returns the losses.
// The keys have the form "db-1 ingress udp 2000 deny db/rule 30".
func (l *liveLab) requireDrops(t *testing.T, vpc *liveVPC, want map[string]int) []api.DropLoss {
	t.Helper()
	var list api.DropList
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		list = l.readDrops(c, vpc, vpc.cursor)
		got := map[string]int{}
		for _, d := range list.Items {
			var port uint16
			if d.DestinationPort != nil {
				port = *d.DestinationPort
			}
			got[fmt.Sprint(d.Attachment, " ", d.Direction, " ", d.Protocol, " ", port, " ", d.Action, " ", d.Reason)]++
		}
		require.Empty(c, list.Unanswered)
		require.Equal(c, want, got)
	}, changeTimeout, 200*time.Millisecond, vpc.name)
	vpc.cursor = list.Cursor
	return list.Lost
}

// skipDrops makes requireDrops ignore the packets that have been recorded so far.
func (l *liveLab) skipDrops(t *testing.T) {
	for _, vpc := range []*liveVPC{l.shop, l.twin} {
		vpc.cursor = l.readDrops(t, vpc, "").Cursor
	}
}
