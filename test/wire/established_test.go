package wire_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The tests in this file change resources under established connections. Where a plan warns, they run
// the commands that the warning gives.

const (
	upstreamAddress = "203.0.113.1"
	snatAddress     = "203.0.113.10"
	remoteServer    = "192.0.2.7:90"
)

// lost is the state of a conversation that no longer reaches a server.
func lost() conversationState { return conversationState{} }

func answeredBy(g *lab.Guest, source string) conversationState {
	return conversationState{receiver: g.Spec.Name, source: source, answered: true}
}

// startServers returns a log with servers on app1, app2 and the internet.
func (w *externalLab) startServers(t *testing.T) *conversationLog {
	log := &conversationLog{}
	log.serve(t, w.app1.Guest, w.app1.v4.String())
	log.serve(t, w.app2.Guest, w.app2.v4.String())
	log.serve(t, w.internet, "192.0.2.7")
	return log
}

// applyUnderTraffic applies documents, and returns the warnings about disruptions.
//
// It first removes the datapath flows that handled the first packets of the connections, as Open vSwitch
// does after ten seconds. Such a flow outlives ct_flush for a moment, and could restore a connection.
func (w *wireLab) applyUnderTraffic(t *testing.T, yaml string) diag.Diagnostics {
	t.Helper()
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(yaml)})
	require.False(t, diagnostics.HasErrors(), diagnostics.String())
	w.purgeDatapathFlows(t)
	result, err := w.engine.Apply(w.limitWait(t), set, false, api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
	return result.Diagnostics.FilterByCode(diag.CodeDisruption)
}

// deleteUnderTraffic is like applyUnderTraffic for resources of the VPC "shop".
func (w *externalLab) deleteUnderTraffic(t *testing.T, kind model.Kind, names ...string) diag.Diagnostics {
	t.Helper()
	var ids []model.ID
	for _, name := range names {
		ids = append(ids, model.ID{Kind: kind, VPC: "shop", Name: name})
	}
	w.purgeDatapathFlows(t)
	result, err := w.engine.Delete(w.limitWait(t), ids, false, api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
	return result.Diagnostics.FilterByCode(diag.CodeDisruption)
}

// runRemedies runs the ovs-appctl commands of some warnings on hypervisors.
func (w *externalLab) runRemedies(t *testing.T, warnings diag.Diagnostics, hypervisors ...*lab.Hypervisor) {
	t.Helper()
	require.NotEmpty(t, warnings)
	for _, warning := range warnings {
		commands := strings.Split(warning.Fix, "ovs-appctl ")[1:]
		require.NotEmpty(t, commands, warning.String())
		for _, command := range commands {
			args := strings.Fields(strings.TrimSuffix(command, "; "))
			if i := slices.Index(args, "''"); i >= 0 {
				args[i] = ""
			}
			for _, h := range hypervisors {
				w.appctl(t, h, args...)
			}
		}
	}
}

func forwardsYAML(attachment string) string {
	const spec = "ports: [514], targetPorts: [90], attachment: "
	return resourceYAML("PortForward", "log-tcp, vpc: shop", spec+attachment) +
		resourceYAML("PortForward", "log-udp, vpc: shop", "protocol: udp, "+spec+attachment)
}

func (w *externalLab) testPortForwardConnections(t *testing.T) {
	const forward = snatAddress + ":514"
	log := w.startServers(t)
	w.apply(t, forwardsYAML("app-1")+resourceYAML("PortForward", "other, vpc: shop", "ports: [515], targetPorts: [90], attachment: app-1"))
	other := log.start(t, w.internet, "tcp", snatAddress+":515")
	tcp := log.start(t, w.internet, "tcp", forward)
	udp := log.start(t, w.internet, "udp", forward)
	internal := log.start(t, w.web3.Guest, "udp", forward)

	require.Empty(t, w.applyUnderTraffic(t, forwardsYAML("app-2")))
	waitForConversations(t, lost(), tcp)
	waitForConversations(t, answeredBy(w.app2.Guest, upstreamAddress), udp)
	waitForConversations(t, answeredBy(w.app2.Guest, w.web3.v4.String()), internal)

	tcp = log.start(t, w.internet, "tcp", forward)
	require.Empty(t, w.deleteUnderTraffic(t, model.KindPortForward, "log-tcp", "log-udp"))
	waitForConversations(t, lost(), tcp, udp)
	// If the client's hypervisor was first to delete the port forward, the internal flow has moved to the gateway chassis,
	// and a datapath flow can have restored it there. OVN itself must end it on the client's hypervisor.
	gateway := w.findActiveGateway(t)
	require.NotEqual(t, w.web3.Hypervisor().Name, gateway.Name)
	w.appctl(t, gateway, "dpctl/flush-conntrack", "ct_nw_dst="+snatAddress+",ct_nw_proto=17,ct_tp_dst=514")
	waitForConversations(t, lost(), internal)
	waitForConversations(t, answeredBy(w.app1.Guest, upstreamAddress), other)
}

func (w *externalLab) testLoadBalancerConnections(t *testing.T) {
	log := w.startServers(t)
	log.serve(t, w.app1.Guest, w.app1.v6.String())
	log.serve(t, w.app2.Guest, w.app2.v6.String())
	for _, address := range []string{"203.0.113.60", "2001:db8::60"} {
		vip := netip.MustParseAddr(address)
		balancer := func(secondListener, backend string) string {
			return resourceYAML("LoadBalancer", "drained, vpc: shop", fmt.Sprintf(`scheme: public, address: %q, backends: [%s],
				listeners: [{port: 90}, {protocol: udp, port: 90}, %s]`, vip, backend, secondListener))
		}
		const second = "{port: 91, targetPort: 90}"
		client := w.web3.sourceFor(vip).String()
		w.apply(t, balancer(second, "app-1"))
		tcp := log.start(t, w.web3.Guest, "tcp", netip.AddrPortFrom(vip, 90).String())
		udp := log.start(t, w.web3.Guest, "udp", netip.AddrPortFrom(vip, 90).String())
		unlisted := log.start(t, w.web3.Guest, "tcp", netip.AddrPortFrom(vip, 91).String())
		external := log.start(t, w.internet, "udp", netip.AddrPortFrom(vip, 90).String())
		upstream := external.observe().source

		warnings := w.applyUnderTraffic(t, balancer("", "app-1"))
		waitForConversations(t, answeredBy(w.app1.Guest, client), unlisted)
		w.runRemedies(t, warnings, w.lab.Hypervisors...)
		waitForConversations(t, lost(), unlisted)

		warnings = w.applyUnderTraffic(t, balancer("", "app-2"))
		waitForConversations(t, answeredBy(w.app2.Guest, client), udp)
		waitForConversations(t, answeredBy(w.app2.Guest, upstream), external)
		waitForConversations(t, answeredBy(w.app1.Guest, client), tcp)
		w.runRemedies(t, warnings, w.lab.Hypervisors...)
		waitForConversations(t, lost(), tcp)

		tcp = log.start(t, w.web3.Guest, "tcp", netip.AddrPortFrom(vip, 90).String())
		warnings = w.deleteUnderTraffic(t, model.KindLoadBalancer, "drained")
		waitForConversations(t, lost(), udp, external)
		w.runRemedies(t, warnings[:1], w.lab.Hypervisors...) // a second warning is about the IPv6 neighbor entry
		waitForConversations(t, lost(), tcp)
	}
}

func (w *externalLab) testFloatingIPConnections(t *testing.T) {
	const public = "203.0.113.27"
	log := w.startServers(t)
	gateway := w.findActiveGateway(t)
	assign := func(spec string) diag.Diagnostics {
		return w.applyUnderTraffic(t, resourceYAML("FloatingIP", "busy, vpc: shop", "address: "+public+", "+spec))
	}
	fromFirst := log.start(t, w.app1.Guest, "udp", remoteServer)
	fromSecond := log.start(t, w.app2.Guest, "udp", remoteServer)

	warnings := assign("attachment: app-1")
	waitForConversations(t, answeredBy(w.internet, snatAddress), fromFirst)
	w.runRemedies(t, warnings, gateway)
	waitForConversations(t, answeredBy(w.internet, public), fromFirst)

	tcp := log.start(t, w.internet, "tcp", public+":90")
	udp := log.start(t, w.internet, "udp", public+":90")
	warnings = assign("attachment: app-2")
	waitForReceiver(t, w.app1.Guest, udp)
	w.runRemedies(t, warnings, gateway)
	waitForConversations(t, lost(), tcp)
	waitForConversations(t, answeredBy(w.app2.Guest, upstreamAddress), udp)
	waitForConversations(t, answeredBy(w.internet, snatAddress), fromFirst)
	waitForConversations(t, answeredBy(w.internet, public), fromSecond)

	w.runRemedies(t, w.deleteUnderTraffic(t, model.KindFloatingIP, "busy"), gateway)
	waitForConversations(t, answeredBy(w.internet, snatAddress), fromSecond)
	waitForConversations(t, lost(), udp)
}

// testDistributedConnections moves a distributed floating IP between two guests on one hypervisor.
func (w *externalLab) testDistributedConnections(t *testing.T) {
	const public = "203.0.113.30"
	log := w.startServers(t)
	first := w.addGuest(t, 0, "shop", "db", "first", "10.10.3.41", "fd00:10:3::41", "")
	second := w.addGuest(t, 0, "shop", "db", "second", "10.10.3.42", "fd00:10:3::42", "")
	log.serve(t, first.Guest, first.v4.String())
	log.serve(t, second.Guest, second.v4.String())
	assign := func(name string) diag.Diagnostics {
		return w.applyUnderTraffic(t, resourceYAML("FloatingIP", "local, vpc: shop", "distributed: true, address: "+public+", attachment: "+name))
	}
	outbound := log.start(t, first.Guest, "tcp", remoteServer)
	require.Len(t, assign("first"), 1)
	waitForConversations(t, lost(), outbound)

	udp := log.start(t, w.internet, "udp", public+":90")
	warnings := assign("second")
	require.Contains(t, warnings[1].String(), "can be unreachable until Attachment shop/second sends")
	waitForEcho(t, second.Guest, "tcp", internetHost)
	waitForReceiver(t, first.Guest, udp)
	w.runRemedies(t, warnings[:1], first.Hypervisor()) // a third warning is about the SNAT connections
	waitForConversations(t, answeredBy(second.Guest, upstreamAddress), udp)
}

// testSwitchingDistributed turns distributed on and off, for a guest on the gateway chassis and for one elsewhere.
func (w *externalLab) testSwitchingDistributed(t *testing.T) {
	gateway := slices.Index(w.lab.Hypervisors, w.findActiveGateway(t))
	// Like a hardware router, the upstream router learns from announcements, but does not check its entries.
	const probeDelay = "/proc/sys/net/ipv4/neigh/eth0/delay_first_probe_time"
	out, err := w.internet.Exec(t.Context(), "sh", "-c", "echo 3600 >"+probeDelay)
	require.NoError(t, err, out)
	defer func() {
		out, err := w.internet.Exec(t.Context(), "sh", "-c", "echo 5 >"+probeDelay)
		require.NoError(t, err, out)
	}()

	for i, hypervisor := range []int{0, gateway} {
		name := fmt.Sprint("switched-", i)
		public := fmt.Sprint("203.0.113.7", i)
		g := w.addGuest(t, hypervisor, "shop", "db", name, fmt.Sprint("10.10.3.7", i), fmt.Sprint("fd00:10:3::7", i), "")
		require.NoError(t, g.WaitInstalled(t.Context()))
		apply := func(fields string) diag.Diagnostics {
			return w.applyUnderTraffic(t, resourceYAML("FloatingIP", name+", vpc: shop", "address: "+public+", "+fields))
		}
		assigned := "attachment: " + name
		apply(assigned)
		waitForEcho(t, w.internet, "tcp", public+":80")
		waitForEcho(t, w.mirrorApp.Guest, "tcp", public+":80")

		warnings := apply(assigned + ", distributed: true")
		require.Contains(t, warnings.String(), "on OVN 26.03, other VPCs can keep the old MAC")
		waitForEcho(t, w.internet, "tcp", public+":80")
		if w.ovnVersion > "25.03" {
			require.Contains(t, warnings[0].Fix, "find MAC_Binding ip="+public+" | xargs -r ovn-sbctl --no-leader-only destroy MAC_Binding")
			w.destroyMACBindings(t, public)
		}
		waitForEcho(t, w.mirrorApp.Guest, "tcp", public+":80")

		// Start afresh, because OVN may still be repeating its first announcement, of the gateway's MAC.
		apply("")
		apply(assigned + ", distributed: true")
		out, err := w.internet.Exec(t.Context(), "ip", "neighbor", "flush", "to", public)
		require.NoError(t, err, out)
		waitForEcho(t, w.internet, "tcp", public+":80")

		warnings = apply(assigned)
		require.Contains(t, warnings.String(), "on OVN 25.03 and older, if the guest runs on the gateway chassis")
		if hypervisor == gateway && w.ovnVersion <= "25.03" {
			for range 10 { // an announcement would come after a second
				requireNoResponse(t, w.internet, "tcp", public+":80")
			}
			require.Contains(t, warnings[0].Fix, "--unset attachment --wait hv; ovn-vpc patch floatingip shop/"+name+" --set attachment="+name)
			apply("")
			apply(assigned)
		}
		waitForEcho(t, w.internet, "tcp", public+":80")
		waitForEcho(t, w.mirrorApp.Guest, "tcp", public+":80")
	}
}

func (w *externalLab) destroyMACBindings(t *testing.T, address string) {
	t.Helper()
	uuids, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=_uuid", "find", "MAC_Binding", "ip="+address)
	require.NoError(t, err)
	for uuid := range strings.FieldsSeq(uuids) {
		_, err := w.lab.Sandbox().SBCtl(t.Context(), "destroy", "MAC_Binding", uuid)
		require.NoError(t, err)
	}
}

func (w *externalLab) testGatewayConnections(t *testing.T) {
	log := w.startServers(t)
	readdress := func(address string) diag.Diagnostics {
		return w.applyUnderTraffic(t, resourceYAML("Gateway", "internet, vpc: mirror", "network: public, addresses: ["+address+"]"))
	}
	udp := log.start(t, w.mirrorApp.Guest, "udp", remoteServer)
	for _, address := range []string{"203.0.113.19", "203.0.113.11"} {
		warnings := readdress(address)
		waitForConversations(t, lost(), udp)
		w.runRemedies(t, warnings, w.lab.Hypervisors...)
		waitForConversations(t, answeredBy(w.internet, address), udp)
	}

	log.serve(t, w.office, "172.20.0.1")
	office := func(fields string) diag.Diagnostics {
		return w.applyUnderTraffic(t, resourceYAML("Gateway", "office, vpc: shop",
			"type: private, network: office, addresses: [172.20.0.10], routes: [{destination: 172.30.0.0/16}], "+fields))
	}
	require.Len(t, office("snat: true"), 1)
	udp = log.start(t, w.db1.Guest, "udp", "172.20.0.1:90")
	waitForConversations(t, answeredBy(w.office, "172.20.0.10"), udp)
	w.runRemedies(t, office("snat: false"), w.lab.Hypervisors...)
	waitForConversations(t, answeredBy(w.office, w.db1.v4.String()), udp)
}

func (w *externalLab) testIPv6AddressChangesVPC(t *testing.T) {
	const address = "2001:db8::69"
	balancer := func(vpc string) string {
		return resourceYAML("LoadBalancer", "passed, vpc: "+vpc,
			fmt.Sprintf("scheme: public, address: %q, listeners: [{protocol: udp, port: 90}], backends: [app-1]", address))
	}
	gateway := func(addresses string) string {
		return resourceYAML("Gateway", "internet, vpc: mirror", "network: public, addresses: ["+addresses+"]")
	}
	log := &conversationLog{}
	log.serve(t, w.app1.Guest, w.app1.v6.String())
	log.serve(t, w.mirrorApp.Guest, w.mirrorApp.v6.String())
	require.Empty(t, w.applyUnderTraffic(t, balancer("shop")+gateway(`203.0.113.11, "2001:db8::11"`)))
	udp := log.start(t, w.internet, "udp", "["+address+"]:90")

	require.Len(t, w.deleteUnderTraffic(t, model.KindLoadBalancer, "passed"), 1)
	warnings := w.applyUnderTraffic(t, balancer("mirror"))
	require.Len(t, warnings, 1)
	_, command, _ := strings.Cut(warnings[0].Fix, "on Linux: ")
	out, err := w.internet.Exec(t.Context(), "sh", "-c", command)
	require.NoError(t, err, out)
	waitForConversations(t, answeredBy(w.mirrorApp.Guest, "2001:db8::1"), udp)
}

// testPublicTrafficDuringMigration checks a distributed floating IP and a health check between the
// move of a guest and the last step of its migration.
func (w *externalLab) testPublicTrafficDuringMigration(t *testing.T) {
	const private, public, vip = "10.10.2.40", "203.0.113.28", "10.10.2.140:80"
	attachment := func(placement string) string {
		return resourceYAML("Attachment", "nomad, vpc: shop", "tier: app, addresses: ["+private+"], "+placement)
	}
	w.apply(t, attachment("chassis: hv1")+
		resourceYAML("FloatingIP", "nomad, vpc: shop", "address: "+public+", attachment: nomad, distributed: true")+
		resourceYAML("LoadBalancer", "nomad, vpc: shop", `scheme: internal, tier: app, address: 10.10.2.140, listeners: [{port: 80}],
			backends: [nomad], healthCheck: {interval: 1, timeout: 1, healthyThreshold: 1, unhealthyThreshold: 1}`))
	log := w.startServers(t)
	source := w.startGuest(t, 0, "shop", "nomad", "nomad-source")
	log.serve(t, source.Guest, private)
	waitForEcho(t, w.internet, "tcp", public+":80")

	// The plan warns only about a port that is up, which OVN can report after the first packets.
	_, err := w.lab.Sandbox().NBCtl(t.Context(), "wait-until", "Logical_Switch_Port", "shop/nomad", "up=true")
	require.NoError(t, err)

	require.Len(t, w.applyUnderTraffic(t, attachment("chassis: hv1, migratingTo: hv3")), 2)
	udp := log.start(t, w.internet, "udp", public+":90")
	target := w.startGuest(t, 2, "shop", "nomad", "nomad-target")
	log.serve(t, target.Guest, private)
	require.NoError(t, target.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	out, err := source.Exec(t.Context(), "ip", "address", "flush", "dev", "eth0") // the guest stops running here
	require.NoError(t, err, out)
	require.NoError(t, target.Send(lab.RARP(target.mac)))
	waitForConversations(t, answeredBy(target.Guest, upstreamAddress), udp)
	outbound := log.start(t, target.Guest, "tcp", remoteServer)
	waitForConversations(t, answeredBy(w.internet, public), outbound)
	waitForOutcome(t, lab.Refused, w.web1.Guest, "tcp", vip)

	require.NoError(t, source.Unplug(t.Context()))
	require.Empty(t, w.applyUnderTraffic(t, attachment("chassis: hv3")))
	waitForEcho(t, w.web1.Guest, "tcp", vip)
	waitForEcho(t, w.internet, "tcp", public+":80")
	require.Zero(t, w.countUnderlayPings(t, target, netip.MustParseAddr("192.0.2.7"), target.v4), "the NAT is distributed again")
}

// testSNATForRoutedPrefix checks that hosts behind a Route get SNAT once their prefix is part of the VPC.
func (w *externalLab) testSNATForRoutedPrefix(t *testing.T) {
	pods := w.addGuest(t, 0, "mirror", "db", "pods", "10.10.3.40", "fd00:10:3::40", ", allowedAddresses: [192.168.50.0/24]")
	require.NoError(t, pods.AddAddress(netip.MustParsePrefix("192.168.50.5/32")))
	w.apply(t, resourceYAML("Route", "pods, vpc: mirror", "destination: 192.168.50.0/24, nextHops: [{attachment: pods}]"))
	waitForEcho(t, pods.Guest, "udp", "192.0.2.7:80")
	out, err := pods.Exec(t.Context(), "ip", "route", "add", "192.0.2.7", "via", pods.gw4.String(), "src", "192.168.50.5")
	require.NoError(t, err, out)
	requireNoResponse(t, pods.Guest, "udp", "192.0.2.7:80")
	w.apply(t, resourceYAML("VPC", "mirror", `cidrs: [10.10.0.0/16, "fd00:10::/32", 192.168.50.0/24]`))
	waitForEcho(t, pods.Guest, "udp", "192.0.2.7:80")
}

// testFloatingIPFollowsHolder moves a virtual IP with keepalived, while traffic passes its floating IP.
func (w *externalLab) testFloatingIPFollowsHolder(t *testing.T) {
	const public = "203.0.113.29"
	log := w.startServers(t)
	primary := w.addGuest(t, 0, "shop", "db", "primary", "10.10.3.31", "fd00:10:3::31", "")
	backup := w.addGuest(t, 2, "shop", "db", "backup", "10.10.3.32", "fd00:10:3::32", "")
	for _, g := range []*guest{primary, backup} {
		out, err := g.Exec(t.Context(), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
		require.NoError(t, err, out)
		log.serve(t, g.Guest, virtual4)
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	floatingIP := func(distributed bool) string {
		return resourceYAML("FloatingIP", "db, vpc: shop", fmt.Sprintf("address: %s, virtualIP: db, distributed: %t", public, distributed))
	}
	w.apply(t, floatingIP(false)+resourceYAML("VirtualIP", "db, vpc: shop",
		fmt.Sprintf("tier: db, addresses: [%s, %q], attachments: [primary, backup]", virtual4, virtual6)))
	defer startKeepalived(t, backup, 100)()
	external := log.start(t, w.internet, "udp", public+":90")
	neighbor := log.start(t, w.mirrorApp.Guest, "udp", public+":90")

	checkHolder := func(holder *guest, name string) {
		t.Helper()
		waitForConversations(t, answeredBy(holder.Guest, upstreamAddress), external)
		waitForConversations(t, answeredBy(holder.Guest, "203.0.113.11"), neighbor)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Equal(c, name, w.readStatus(t, model.KindFloatingIP, "db").(*model.FloatingIPStatus).Holder)
		}, waitTimeout, conversationInterval)
	}
	for _, distributed := range []bool{false, true}[:testflag.Size(1, 2)] {
		w.apply(t, floatingIP(distributed))
		stopPrimary := startKeepalived(t, primary, 200)
		defer stopPrimary()
		checkHolder(primary, "primary")
		stopPrimary()
		checkHolder(backup, "backup")
	}

	out, err := backup.Exec(t.Context(), "ip", "route", "add", "192.0.2.7", "via", backup.gw4.String(), "src", virtual4)
	require.NoError(t, err, out)
	waitForConversations(t, answeredBy(w.internet, public), log.start(t, backup.Guest, "tcp", remoteServer))
}
