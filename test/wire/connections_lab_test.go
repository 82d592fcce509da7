package wire_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
)

// recordingLab has two hypervisors with real agents, a server, and two recorded VPCs with the same addresses.
//
//	tier   shop                                           twin
//	web    web-1 (hv1, floating IP), web-2 (hv2)          web-1 (hv1)
//	app    app-1 (hv1, behind all services), app-2 (hv2)  app-1 (hv2)
//	db     db-1 (hv2)
//
// The gateway of shop is on hv2. It translates IPv4, and routes IPv6 for tier web.
type recordingLab struct {
	*liveLab
	guests map[string]*lab.Guest // by names such as "shop/web-1", and "internet"
	// asEditor has the flags that use the server with a token that may change shop.
	asEditor []string
	arrived  sync.Map // the payloads of the one-way calls that have arrived
}

// servicePorts have TCP and UDP echo services on every guest, in addition to echoPort.
var servicePorts = []uint16{22, 3306, 8080}

// shopCalls returns the connections of the application in shop.
func shopCalls() []call {
	return []call{
		{"shop/web-1", tcpEcho, "10.10.2.12:8080", "web-1 -> app-2 tcp 8080"},
		{"shop/web-1", tcpEcho, "[fd00:10:2::12]:8080", "web-1 -> app-2 tcp 8080 IPv6"},
		{"shop/web-2", tcpReset, "10.10.2.11:80", "web-2 -> app-1 tcp 80"},
		{"shop/app-1", tcpEcho, "10.10.3.11:3306", "app-1 -> db-1 tcp 3306"},
		{"shop/app-2", udpEcho, "10.10.3.11:3306", "app-2 -> db-1 udp 3306"},
		{"shop/db-1", udpEcho, "[fd00:10:1::11]:80", "db-1 -> web-1 udp 80 IPv6"},
		{"shop/web-1", oneWay, "10.10.3.11:514", "web-1 -> db-1 udp 514"},
		{"shop/web-2", ping, "10.10.3.11:0", "web-2 -> db-1 icmp type 8"},
		{"shop/app-1", ping, "[fd00:10:1::12]:0", "app-1 -> web-2 icmpv6 type 128 IPv6"},
		// Inside a tier.
		{"shop/web-1", tcpEcho, "10.10.1.12:22", "web-1 -> web-2 tcp 22"},
		// SNAT, the floating IP and routed IPv6.
		{"shop/app-2", tcpEcho, "192.0.2.7:80", "app-2 -> 192.0.2.7 tcp 80"},
		{"shop/db-1", udpEcho, "192.0.2.7:80", "db-1 -> 192.0.2.7 udp 80"},
		{"shop/web-1", tcpEcho, "192.0.2.7:80", "web-1 -> 192.0.2.7 tcp 80"},
		{"internet", tcpEcho, "203.0.113.21:80", "203.0.113.1 -> web-1 tcp 80"},
		{"shop/db-1", tcpEcho, "203.0.113.21:22", "db-1 -> 203.0.113.21 tcp 22 and 203.0.113.10 -> web-1 tcp 22"},
		{"internet", tcpEcho, "[fd00:10:1::12]:80", "2001:db8::1 -> web-2 tcp 80 IPv6"},
		// The port forward and the public load balancer.
		{"internet", tcpEcho, "203.0.113.10:2222", "203.0.113.1 -> app-1 tcp 22"},
		{"internet", tcpEcho, "203.0.113.50:81", "203.0.113.1 -> app-1 tcp 8080"},
		{"internet", udpEcho, "203.0.113.50:81", "203.0.113.1 -> app-1 udp 8080"},
		{"shop/db-1", tcpEcho, "203.0.113.50:81", "db-1 -> app-1 tcp 8080 via 203.0.113.50:81"},
		// The internal load balancers, also from the tier of the backend.
		{"shop/web-1", tcpEcho, "10.10.2.100:81", "web-1 -> app-1 tcp 8080 via 10.10.2.100:81"},
		{"shop/web-2", udpEcho, "[fd00:10:2::100]:81", "web-2 -> app-1 udp 8080 IPv6 via [fd00:10:2::100]:81"},
		{"shop/app-2", tcpEcho, "10.10.2.100:81", "app-2 -> app-1 tcp 8080 via 10.10.2.100:81"},
		// The backend calls itself.
		{"shop/app-1", tcpEcho, "10.10.2.100:81", "app-1 -> app-1 tcp 8080 via 10.10.2.100:81"},
		{"shop/app-1", tcpEcho, "203.0.113.10:2222", "app-1 -> app-1 tcp 22 via 203.0.113.10:2222"},
	}
}

// twinCalls returns the connections that work in twin. Each could also be made in shop, but is not.
func twinCalls() []call {
	return []call{
		{"twin/web-1", tcpEcho, "10.10.2.11:3306", "web-1 -> app-1 tcp 3306"},
		{"twin/app-1", udpEcho, "[fd00:10:1::11]:22", "app-1 -> web-1 udp 22 IPv6"},
	}
}

// guestPlace describes a guest. Its addresses are 10.10.SUBNET.HOST and fd00:10:SUBNET::HOST.
type guestPlace struct {
	name, tier       string
	host, hypervisor int
}

var (
	tierNames   = []string{"web", "app", "db"}
	tierSubnets = map[string]int{"web": 1, "app": 2, "db": 3, "jobs": 4, "dmz": 9}
	shopGuests  = []guestPlace{{"web-1", "web", 11, 0}, {"web-2", "web", 12, 1}, {"app-1", "app", 11, 0}, {"app-2", "app", 12, 1}, {"db-1", "db", 11, 1}}
	twinGuests  = []guestPlace{{"web-1", "web", 11, 0}, {"app-1", "app", 11, 1}}
)

// vpcSpec has all resources of a VPC. Applying it deletes the others.
type vpcSpec struct {
	vpc       string
	documents map[string]string // by keys such as "ACL/web"
}

const (
	recorded  = dnsCIDRs + ", logDenied: true, logConnections: true"
	allowsAll = "defaults: {ingress: allow, egress: allow}"
)

// newVPCSpec returns a recorded VPC whose tiers allow everything.
func newVPCSpec(vpc string, guests []guestPlace) vpcSpec {
	s := vpcSpec{vpc: vpc, documents: map[string]string{}}
	s.setVPC(recorded)
	for _, g := range guests {
		s.addTier(g.tier)
		s.setAttachment(g, "")
	}
	return s
}

func (s vpcSpec) setVPC(fields string) { s.documents["VPC"] = resourceYAML("VPC", s.vpc, fields) }

func (s vpcSpec) set(kind, name, fields string) {
	s.documents[kind+"/"+name] = resourceYAML(kind, name+", vpc: "+s.vpc, fields)
}

func (s vpcSpec) remove(keys ...string) {
	for _, key := range keys {
		delete(s.documents, key)
	}
}

func (s vpcSpec) addTier(name string) {
	s.set("ACL", name, allowsAll)
	s.set("Tier", name, fmt.Sprintf(`cidrs: [10.10.%[1]d.0/24, "fd00:10:%[1]d::/64"], acl: %s`, tierSubnets[name], name))
}

func (s vpcSpec) setAttachment(g guestPlace, fields string) {
	s.set("Attachment", g.name, fmt.Sprintf(`tier: %s, addresses: [10.10.%[2]d.%[3]d, "fd00:10:%[2]d::%[3]d"], %s`,
		g.tier, tierSubnets[g.tier], g.host, fields))
}

func (s vpcSpec) yaml() string {
	return strings.Join(slices.Sorted(maps.Values(s.documents)), "")
}

func newShopSpec() vpcSpec {
	const backend = ", backends: [app-1], listeners: [{protocol: tcp, port: 81, targetPort: 8080}, {protocol: udp, port: 81, targetPort: 8080}]"
	s := newVPCSpec("shop", shopGuests)
	s.set("Gateway", "internet", `network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [web]`)
	s.set("FloatingIP", "web", "address: 203.0.113.21, attachment: web-1")
	s.set("PortForward", "ssh", "ports: [2222], attachment: app-1, targetPorts: [22]")
	s.set("LoadBalancer", "www", "scheme: public, address: 203.0.113.50"+backend)
	s.set("LoadBalancer", "api4", "scheme: internal, tier: app, address: 10.10.2.100"+backend)
	s.set("LoadBalancer", "api6", `scheme: internal, tier: app, address: "fd00:10:2::100"`+backend)
	return s
}

func newTwinSpec() vpcSpec {
	s := newVPCSpec("twin", twinGuests)
	s.set("ACL", "app", allowsAll+", rules: [{action: deny, protocol: tcp, ports: [22]}, {action: deny, protocol: udp, ports: [22]}]")
	return s
}

func newRecordingLab(t *testing.T) *recordingLab {
	l := &recordingLab{
		liveLab: &liveLab{wireLab: newEmptyWireLab(t, 2, "physnet1"), program: program.Build(t, "../.."), agents: map[*lab.Hypervisor]*lab.Service{}},
		guests:  map[string]*lab.Guest{},
	}
	l.hv1 = l.lab.Hypervisors[0]
	l.hv2 = l.lab.Hypervisors[1]
	l.requireDatapath(t)
	l.startAgent(t, l.hv1)
	l.startAgent(t, l.hv2)
	t.Cleanup(func() { printAgentLogs(t, l.agents) })

	tokens := filepath.Join(t.TempDir(), "tokens")
	l.shop = &liveVPC{name: "shop", asViewer: l.addToken(t, tokens, "viewer", "shop")}
	l.twin = &liveVPC{name: "twin", asViewer: l.addToken(t, tokens, "viewer", "twin")}
	l.asEditor = l.addToken(t, tokens, "editor", "shop")
	_, err := l.lab.StartServer(l.program, "--owner=wire", "--listen", liveServer, "--tokens", tokens, busyHostTimeout)
	require.NoError(t, err)

	external := &externalLab{wireLab: l.wireLab}
	external.addInternet(t, 0, "203.0.113.1/24", "192.0.2.7/32", "2001:db8::1/64")
	l.guests["internet"] = external.internet
	l.applyText(t, newShopSpec().yaml()+newTwinSpec().yaml()+resourceYAML("ExternalNetwork", "public",
		`physicalNetwork: physnet1, cidrs: [203.0.113.0/24, "2001:db8::/64"], chassis: [hv2], routablePrefixes: ["fd00:10::/32"]`))
	l.plugGuests(t, "shop", shopGuests...)
	l.plugGuests(t, "twin", twinGuests...)
	l.waitForRecording(t, l.shop)
	l.waitForRecording(t, l.twin)
	return l
}

// plugGuests starts guests with all services, and waits until they are connected.
func (l *recordingLab) plugGuests(t *testing.T, vpc string, places ...guestPlace) {
	for _, place := range places {
		g := l.startGuest(t, place.hypervisor, vpc, place.name, vpc+"-"+place.name)
		for _, port := range servicePorts {
			for _, network := range []string{"tcp", "udp"} {
				_, err := g.Listen(network, port)
				require.NoError(t, err)
			}
		}
		l.listenForOneWay(t, g.Guest)
		l.guests[vpc+"/"+place.name] = g.Guest
	}
	for _, place := range places {
		require.NoError(t, l.guests[vpc+"/"+place.name].WaitInstalled(t.Context()))
	}
	require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
}

// writeSpec returns the flags that make plan or apply read a text.
func writeSpec(t *testing.T, text string) []string {
	file := filepath.Join(t.TempDir(), "spec.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return []string{"-f", file}
}

// applyText runs apply, deletes the other resources of the VPCs in the text, and waits for the hypervisors.
func (l *recordingLab) applyText(t *testing.T, text string) {
	t.Helper()
	l.requireOutput(t, "apply --prune", writeSpec(t, text)...)
	l.waitForChange(t)
}

func (l *recordingLab) waitForChange(t *testing.T) {
	t.Helper()
	require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
	l.purgeDatapathFlows(t)
}

func (l *recordingLab) readConnections(t require.TestingT, vpc *liveVPC) (list api.ConnectionList) {
	l.get(t, vpc, "/v1/vpcs/"+vpc.name+"/connections", &list)
	return list
}

// waitForRecording waits until the agents record all running guests of a VPC.
func (l *recordingLab) waitForRecording(t *testing.T, vpc *liveVPC) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		coverage := l.readConnections(c, vpc).Coverage
		require.Empty(c, coverage.Unanswered)
		require.NotZero(c, coverage.CompleteSince)
	}, changeTimeout, 200*time.Millisecond, vpc.name)
}

// indexConnections returns the connections that are not failed attempts, by the result of describeConnection.
func indexConnections(list api.ConnectionList) map[string]api.Connection {
	index := map[string]api.Connection{}
	for _, c := range list.Items {
		if c.State != api.ConnectionFailed {
			index[describeConnection(c)] = c
		}
	}
	return index
}

func listNames(calls []call) (names []string) {
	for _, c := range calls {
		names = append(names, c.listNames()...)
	}
	return names
}

// waitForListed waits until the list of a VPC has the calls, and returns the whole list.
func (l *recordingLab) waitForListed(t *testing.T, vpc *liveVPC, calls ...call) (list api.ConnectionList) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		list = l.readConnections(c, vpc)
		require.Empty(c, list.Coverage.Unanswered)
		require.Subset(c, slices.Sorted(maps.Keys(indexConnections(list))), listNames(calls))
	}, changeTimeout, 500*time.Millisecond, vpc.name)
	return list
}

// predict runs "plan --connections", and returns the denied connections by the result of describeConnection.
func (l *recordingLab) predict(t *testing.T, s vpcSpec, flags ...string) map[string]api.DeniedConnection {
	t.Helper()
	var plan api.Plan
	out := l.requireOutput(t, "plan --connections --prune -o json", append(writeSpec(t, s.yaml()), flags...)...)
	require.NoError(t, json.Unmarshal([]byte(out), &plan))
	denied := map[string]api.DeniedConnection{}
	for _, part := range plan.VPCs {
		require.NotNil(t, part.Connections)
		require.Empty(t, part.Connections.Skipped)
		require.Empty(t, part.Connections.Coverage.Unanswered)
		require.NotZero(t, part.Connections.Checked)
		for _, d := range part.Connections.Denied {
			require.NotEmpty(t, d.Reason, d.String())
			denied[describeConnection(d.Connection)] = d
		}
	}
	return denied
}

// selectDenied returns the calls that a prediction lists.
func selectDenied(calls []call, denied map[string]api.DeniedConnection) []call {
	return slices.DeleteFunc(slices.Clone(calls), func(c call) bool {
		return !slices.ContainsFunc(c.listNames(), func(name string) bool { return denied[name].Reason != "" })
	})
}

// checkPrediction applies a spec of shop, and checks that exactly those calls break that are predicted to.
//
// No timeout decides that a call is broken. The calls that should break start first, and go on until
// the others have worked, and until the agents have reported the packets that a rule should deny.
func (l *recordingLab) checkPrediction(t *testing.T, s vpcSpec, calls []call, denied map[string]api.DeniedConnection) {
	t.Helper()
	defer func() {
		if t.Failed() {
			original := newShopSpec().documents
			maps.DeleteFunc(s.documents, func(key, document string) bool { return original[key] == document })
			t.Logf("the changed resources:\n%s", s.yaml())
		}
	}()
	for _, name := range slices.Sorted(maps.Keys(denied)) {
		t.Logf("%s: %s", name, denied[name].Reason)
	}
	require.Subset(t, listNames(calls), slices.Collect(maps.Keys(denied)))
	l.applyText(t, s.yaml())
	cursor := l.readDrops(t, l.shop, "").Cursor
	broken := selectDenied(calls, denied)
	l.requireBroken(t, broken, func() {
		l.requireWorking(t, append(subtractCalls(calls, broken), twinCalls()...)...)
		l.waitForDrops(t, cursor, broken, denied)
		l.requireWorking(t, twinCalls()...)
	})
}

// waitForDrops waits until each call has lost a packet to a rule that the prediction names for it, if it names any.
func (l *recordingLab) waitForDrops(t *testing.T, cursor string, calls []call, denied map[string]api.DeniedConnection) {
	t.Helper()
	pending := slices.DeleteFunc(slices.Clone(calls), func(c call) bool {
		return slices.ContainsFunc(c.listNames(), func(name string) bool {
			d, ok := denied[name]
			return ok && len(d.By) == 0
		})
	})
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		drops := l.readDrops(collect, l.shop, cursor).Items
		pending = slices.DeleteFunc(pending, func(c call) bool {
			return slices.ContainsFunc(c.listNames(), func(name string) bool {
				return slices.ContainsFunc(drops, func(drop api.Drop) bool { return confirmsDenial(drop, denied[name]) })
			})
		})
		require.Empty(collect, pending, "denied packets: %s", summarizeDrops(drops))
	}, changeTimeout, 200*time.Millisecond)
}

// confirmsDenial reports whether a packet belongs to a connection, and was denied by a rule that the prediction names.
func confirmsDenial(drop api.Drop, d api.DeniedConnection) bool {
	// A call to a service that the client's rules deny is dropped before the load balancing, by a row that names no rule.
	if drop.Source == d.Client.Address && drop.Destination == d.Via.Addr() && hasPort(drop.DestinationPort, d.Via.Port()) {
		return drop.Protocol == d.Protocol && slices.ContainsFunc(d.By, func(by api.Decision) bool { return by.Direction == model.Egress })
	}
	isRequest := drop.Source == d.Client.Address && drop.Destination == d.Server.Address && hasPort(drop.DestinationPort, d.Port)
	isReply := drop.Source == d.Server.Address && drop.Destination == d.Client.Address && hasPort(drop.SourcePort, d.Port)
	if drop.Protocol != d.Protocol || !isRequest && !isReply {
		return false
	}
	return len(drop.By) > 0 && slices.ContainsFunc(d.By, func(by api.Decision) bool { return by.Name() == drop.By[0].Name() })
}

func hasPort(port *uint16, want uint16) bool { return port == nil || *port == want }

func summarizeDrops(drops []api.Drop) string {
	var lines []string
	for _, d := range drops {
		line := fmt.Sprintf("\n%s -> %s %s", d.Source, d.Destination, d.Protocol)
		if d.DestinationPort != nil {
			line += fmt.Sprint(" ", *d.DestinationPort)
		}
		lines = append(lines, line+": "+d.Reason)
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "")
}
