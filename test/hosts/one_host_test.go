//go:build hosts

package hosts_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
)

// oneHost is a host that is the upstream router of its VPC, with the VM vm-1 and the container web-1.
// Its own default router is the test, which has no route to the VPC's external network.
type oneHost struct {
	*hosts.Site
	host     *hosts.Host
	playbook playbook
}

// resolver is the address at which the agent answers DNS queries.
const resolver = "169.254.169.254"

// privateAddress is a machine in the host's LAN.
const privateAddress = "192.168.1.1"

// TestOneHost follows the guides for a VM and for containers on a single host, and then reboots it.
func TestOneHost(t *testing.T) {
	site := hosts.NewSite(t)
	o := &oneHost{Site: site, host: site.AddHost(t, "hv1", "192.0.2.11")}
	o.playbook = playbook{control: o.host, inventory: oneHostInventory}
	site.Outside.Run(t, "ip address add 9.9.9.9/32 dev lo; ip address add "+privateAddress+"/32 dev lo")
	site.ServeDNS(t, "9.9.9.9", "outside.example.org", "203.0.113.1")
	serveClientAddress(t, ":7")

	site.Step(t, "RefuseMistakes", o.refuseMistakes)
	site.Step(t, "Install", o.install)
	site.Step(t, "StartVM", o.startVM)
	site.Step(t, "RunAgain", o.runAgain)
	site.Step(t, "UseServer", o.useServer)
	site.Step(t, "RequireTokenFile", o.requireTokenFile)
	site.Step(t, "RunContainer", o.runContainer)
	site.Step(t, "ProtectHost", o.protectHost)
	site.Step(t, "RunHook", o.runHook)
	site.Step(t, "LimitConnections", o.limitConnections)
	site.Step(t, "RestartAgent", o.restartAgent)
	site.Step(t, "ChangeAttachment", o.changeAttachment)
	site.Step(t, "RecreateAttachment", o.recreateAttachment)
	site.Step(t, "LogIn", o.logIn)
	site.Step(t, "Observe", o.observe)
	site.Step(t, "Reboot", o.reboot)
	site.Step(t, "Doctor", o.checkDoctor)
	site.Step(t, "FailWithDoctor", o.failWithDoctor)
	site.Step(t, "Uninstall", o.uninstall)
	site.AssertFollowed(t, oneHostPages...)
}

// serveClientAddress tells each TCP client the address that its connection came from, until the test ends.
func serveClientAddress(t *testing.T, address string) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			fmt.Fprintln(conn, conn.RemoteAddr().(*net.TCPAddr).IP)
			conn.Close()
		}
	}()
}

func (o *oneHost) refuseMistakes(t *testing.T) {
	hosts.Boot(t, o.host)
	o.playbook.install(t)
	o.Follow(t, "one-host.md", "Use the userspace datapath")

	o.playbook.assertRefused(t, "-e ovn_vpc_datapth=kernel -e ovn_vpc_encapsulation=gre",
		"ovn_vpc_datapth is not a setting", "ovn_vpc_encapsulation must be one of vxlan, geneve")
	o.playbook.assertRefused(t, "-e ovn_vpc_tokens=ops", "ovn_vpc_tokens must be a list")
	o.playbook.assertRefused(t, `-e '{ovn_vpc_tokens: ["`+redTenant+`", "`+redTeamTenant+`"]}'`,
		"ovn_vpc_tokens:2: pattern red-team-* of tenant red-team overlaps pattern red-* of tenant red on line 1")
	o.playbook.assertRefused(t, "-e ovn_vpc_external_mode=bridged -e ovn_vpc_external_interface=eth0", "eth0 has an address of the host")
	o.playbook.assertRefused(t, `-e '{ovn_vpc_external_network: {cidrs: [10.1.0.0/24], gatewayAddresses: [10.1.0.1], blockedPrefixes: [10.0.0.0/8]}}'`,
		"10.1.0.0/24 overlaps 10.0.0.0/8")
	o.playbook.assertRefused(t, `-e '{ovn_vpc_external_network: {cidrs: [10.1.0.0/24], gatewayAddresses: [10.1.0.1], blockedPrefix: [10.0.0.0/8]}}'`,
		"unknown field")

	o.host.Run(t, "mv dist/ovn .")
	o.playbook.assertRefused(t, "", "Run make ovn-debs")
	o.host.Run(t, "mv ovn dist; test ! -e /etc/apt/sources.list.d/ovn-vpc.list")

	o.host.Run(t, "apt-get install openvswitch-switch ovn-central ovn-host")
	o.host.Wait(t, "ovn-nbctl show")
	o.playbook.assertRefused(t, "", "has an OVN that the playbook did not set up")
	o.host.Run(t, "test ! -e /etc/ansible/facts.d; test ! -e /etc/ovn-vpc")
}

func (o *oneHost) install(t *testing.T) {
	// "make demo" leaves these packages installed, but never starts them.
	o.host.Run(t, "systemctl disable --now openvswitch-switch ovn-central ovn-host; systemctl stop 'ovn-*'; rm /var/lib/ovn/*.db")
	assertNoWarning(t, o.Follow(t, "one-host.md", "Install"))
	assert.Equal(t, o.host.Run(t, "cat packaging/ovn/version"), o.host.Run(t, printOVNVersion))
	assertNoWarning(t, o.Follow(t, "one-host.md", "Create the VPC"))
	assertUsesJemalloc(t, o.host)
}

// startVM does not wait for the guest, which boots during the next steps.
func (o *oneHost) startVM(t *testing.T) {
	output := o.Follow(t, "one-host.md", "Start the VM")
	// The guide asks for KVM, which the test does not have.
	assertNoWarning(t, strings.Replace(output, "WARNING  KVM acceleration not available", "", 1))
}

func (o *oneHost) runAgain(t *testing.T) {
	o.playbook.assertUnchanged(t, "")
	o.playbook.assertUnchanged(t, "--check")
	o.checkDoctor(t)
}

func (o *oneHost) checkDoctor(t *testing.T) {
	for _, doctor := range []string{"ovn-vpc doctor", "ovn-vpc doctor --host"} {
		report := o.host.Wait(t, doctor)
		assert.Contains(t, report, "No problems found")
		assertNoWarning(t, report)
		assert.NotRegexp(t, "skipped +agent", report)
	}
}

func (o *oneHost) useServer(t *testing.T) {
	o.Follow(t, "one-host.md", "Use the server")
	o.checkServer(t)

	const listDatabases = "ovsdb-client list-dbs unix:/run/ovn-vpc/nb.sock"
	assert.Contains(t, o.host.Run(t, "runuser -u ovn-vpc -- "+listDatabases), "OVN_Northbound")
	_, err := o.host.Try("runuser -u nobody -- " + listDatabases)
	assert.ErrorContains(t, err, "Permission denied")
}

// requireTokenFile starts the service with the databases as its only settings, and without a token file.
func (o *oneHost) requireTokenFile(t *testing.T) {
	o.host.Run(t, `
		cp -p /etc/default/ovn-vpc-server server-settings
		sed -i /^OPTIONS/d /etc/default/ovn-vpc-server
		mv /etc/ovn-vpc/tokens .`)
	assertFails(t, &o.host.Shell, "systemctl restart ovn-vpc-server")
	o.host.Wait(t, "journalctl --unit ovn-vpc-server | grep -F 'to create it, run: ovn-vpc token new'")

	o.host.Run(t, `
		systemctl stop ovn-vpc-server
		mv server-settings /etc/default/ovn-vpc-server
		mv tokens /etc/ovn-vpc
		systemctl start ovn-vpc-server`)
	o.checkServer(t)
}

const localServerCLI = "ovn-vpc --server http://127.0.0.1:8443 --token-file /etc/ovn-vpc/admin.token "

// checkServer reads from both databases through the server, and writes to the northbound database.
func (o *oneHost) checkServer(t *testing.T) {
	t.Helper()
	o.host.Wait(t, localServerCLI+"get chassis | grep -w hv1")
	o.host.Run(t, localServerCLI+"create addressgroup shop/test; "+localServerCLI+"delete addressgroup shop/test")
	o.host.Wait(t, localServerCLI+"doctor | tee /dev/stderr | grep 'No problems found'")
}

// nestPodman adapts Podman to a host that is itself a container, on overlayfs and perhaps without cgroup controllers.
const nestPodman = `
mkdir -p /etc/containers
cat >/etc/containers/storage.conf <<END
[storage]
driver = "vfs"
runroot = "/run/containers/storage"
graphroot = "/var/lib/containers/storage"
END
cat >/etc/containers/containers.conf <<END
[containers]
pids_limit = 0
keyring = false
default_ulimits = []
END`

func (o *oneHost) runContainer(t *testing.T) {
	o.host.Run(t, nestPodman)
	o.Follow(t, "containers.md", "Prepare the host")
	o.Follow(t, "containers.md", "Run a container")
	o.Follow(t, "containers.md", "Resolve names")
	o.Follow(t, "containers.md", "Start a container at boot")
	o.Follow(t, "containers.md", "Give the container a public address")
	o.checkContainer(t)
}

func (o *oneHost) protectHost(t *testing.T) {
	o.checkHostIsProtected(t)

	// Another mode would remove the filter, while the guests still use the network.
	o.playbook.assertRefused(t, `-e '{ovn_vpc_external_mode: none, ovn_vpc_external_network: {}}'`, "first delete the ExternalNetwork")

	// Debian's unit deletes all tables.
	for _, action := range []string{"start", "reload", "stop"} {
		o.host.Run(t, "systemctl "+action+" nftables; nft list table inet ovn-vpc-host")
	}

	// The host forwards between its interfaces now, but not for its neighbors.
	o.Outside.Run(t, "ip route add 198.19.0.0/24 via "+o.host.Address)
	o.host.Run(t, connect(o.findFloatingIP(t, "web-1"), 80))
	assertFails(t, o.Outside, connect(o.findFloatingIP(t, "web-1"), 80))
	assertFails(t, o.Outside, connect("198.19.0.1", 22))
	o.Outside.Run(t, "ip route delete 198.19.0.0/24")
	assertNotForwarded(t, o.Site, o.host, "198.51.100.7")
}

// checkHostIsProtected pairs each connection that a guest must not get with one that the host gets.
func (o *oneHost) checkHostIsProtected(t *testing.T) {
	t.Helper()
	const inGuest = "ip netns exec shop.web-1 "
	o.host.Run(t, inGuest+connect("203.0.113.1", 7))
	for _, script := range []string{connect("198.19.0.1", 22), connect(o.host.Address, 22), connect(privateAddress, 7)} {
		o.host.Run(t, script)
		assertFails(t, &o.host.Shell, inGuest+script)
	}
}

// hook does what the agent's unit must allow, and then what it must forbid.
const hook = `#!/bin/sh -e
ip link set "$1" alias hooked
ip netns exec shop.web-1 ip link show eth0
if unshare --uts true; then exit 1; fi
touch /run/hook-done
`

func (o *oneHost) runHook(t *testing.T) {
	o.host.WriteFile(t, "/usr/local/bin/guest-up", hook)
	o.playbook.edit(t, `s,^  vars:,&\n    ovn_vpc_agent_options: --allowed-programs /usr/local/bin/guest-up,`)
	// The same run sets the limit for the next step.
	o.playbook.edit(t, fmt.Sprintf(`s/^  vars:/&\n    ovn_vpc_connection_limit: %d/`, connectionLimit))
	o.playbook.run(t, "")
	o.host.Run(t, `
		chmod +x /usr/local/bin/guest-up
		ovn-vpc create attachment shop/hooked --set tier=web --set chassis=hv1 \
			--set plug.type=tap --set plug.postCreateExec='/usr/local/bin/guest-up,${ifname}'`)
	o.host.Wait(t, "ovn-vpc agent status -o json >&2; test -e /run/hook-done")
	o.host.Run(t, "ovn-vpc delete attachment shop/hooked")
}

const connectionLimit = 500

// floodingVPC has a guest that can send from three public addresses. No zone of OVN counts those packets.
const floodingVPC = `
	ovn-vpc create vpc red --set cidrs=10.20.0.0/16
	ovn-vpc create acl red/open --set stateless=true --set defaults.ingress=allow --set defaults.egress=allow
	ovn-vpc create tier red/web --set cidrs=10.20.1.0/24 --set acl=open
	ovn-vpc create gateway red/internet --set network=public
	ovn-vpc create attachment red/flooder --set tier=web --set chassis=hv1 --set plug.type=netns --set portSecurity=false
	for n in 201 202 203; do
		ovn-vpc create attachment red/port-$n --set tier=web
		ovn-vpc create floatingip red/ip-$n --set attachment=port-$n --set address=198.19.0.$n
	done`

// limitConnections counts the entries that a guest creates in the host's own zone of the connection tracking table.
func (o *oneHost) limitConnections(t *testing.T) {
	const (
		inGuest      = "ip netns exec red.flooder "
		countEntries = "grep -c 'dst=203.0.113.1 .*dport=9 ' /proc/net/nf_conntrack"
	)
	flood := func(source string, minimum int) int {
		t.Helper()
		o.host.Run(t, fmt.Sprintf("%[1]s ip address add %[2]s dev lo; %[1]s ip route replace 203.0.113.1 via 10.20.1.1 src %[2]s", inGuest, source))
		send := fmt.Sprintf("%s bash -c 'for _ in {1..%d}; do echo >/dev/udp/203.0.113.1/9; done'", inGuest, 2*connectionLimit)
		o.host.Wait(t, fmt.Sprintf("%s; [ $(%s) -ge %d ]", send, countEntries, minimum))

		entries, err := strconv.Atoi(o.host.Run(t, send+"; "+countEntries))
		require.NoError(t, err)
		return entries
	}

	o.host.Run(t, floodingVPC)
	o.host.Wait(t, inGuest+"ping -c1 -W2 203.0.113.1")

	// The kernel's count is not exact while packets arrive on several CPUs.
	const margin = connectionLimit / 10
	// The firewall's lists are full at a quarter more than the limit.
	const maximum = connectionLimit * 5 / 4
	assert.Less(t, flood("198.19.0.201", connectionLimit), maximum+margin)
	lists := o.host.Run(t, "nft list set inet ovn-vpc-host connections_by_address")
	assert.Equal(t, 2, strings.Count(lists, "198.19.0.201 "), "one long list would make each new connection costly:\n%s", lists)
	o.host.Run(t, inGuest+connect("9.9.9.9", 7)) // through SNAT, with another address

	flood("198.19.0.202", 2*connectionLimit)
	assert.Less(t, flood("198.19.0.203", 2*connectionLimit), 2*maximum+margin)
	o.host.Run(t, "ovn-vpc delete vpc red --cascade --yes")
	o.host.Wait(t, "test ! -e /run/netns/red.flooder")
}

const printContainerID = "podman inspect --format '{{.Id}}' web-1"

func (o *oneHost) restartAgent(t *testing.T) {
	id := o.host.Run(t, printContainerID)
	o.host.Run(t, "systemctl restart ovn-vpc-agent")
	o.checkContainer(t)
	assert.Equal(t, id, o.host.Run(t, printContainerID), "the container has restarted")
}

func (o *oneHost) changeAttachment(t *testing.T) {
	id := o.host.Run(t, printContainerID)
	o.host.Run(t, "ovn-vpc patch attachment shop/web-1 --set addresses=10.10.1.2 --set mac=02:00:00:00:03:01")
	o.host.Wait(t, "podman exec web-1 ip address show eth0 | grep -F 'inet 10.10.1.2/24'")
	o.host.Wait(t, "podman exec web-1 ip link show eth0 | grep 02:00:00:00:03:01")
	o.checkContainer(t)
	assert.Equal(t, id, o.host.Run(t, printContainerID), "the container has restarted")
}

func (o *oneHost) recreateAttachment(t *testing.T) {
	const listInterfaces = "podman exec web-1 ip -o link"
	o.host.Run(t, "ovn-vpc delete floatingip shop/web-1; ovn-vpc delete attachment shop/web-1")
	o.host.Wait(t, "test ! -e /run/netns/shop.web-1")
	o.host.Run(t, "test ! -e /etc/netns/shop.web-1")
	assert.NotContains(t, o.host.Run(t, listInterfaces), "eth0")

	o.Follow(t, "containers.md", "Run a container")
	assert.NotContains(t, o.host.Run(t, listInterfaces), "eth0")

	o.Follow(t, "containers.md", "Change or delete the attachment")
	o.host.Run(t, "ovn-vpc create floatingip shop/web-1 --set attachment=web-1")
	o.checkContainer(t)
}

// checkContainer waits until the container serves its page, reaches the outside by name, and resolves a name of the VPC.
func (o *oneHost) checkContainer(t *testing.T) {
	t.Helper()
	o.host.Wait(t, "curl --silent --show-error --max-time 5 http://"+o.findFloatingIP(t, "web-1")+" | grep 'Hello from a container'")
	assert.Equal(t, o.host.Address, o.host.Wait(t, "podman exec web-1 nc -w5 outside.example.org 7 | grep ."))
	address := o.host.Run(t, "ovn-vpc get attachment shop/web-1 -o jsonpath={.status.addresses[0]}")
	o.host.Wait(t, "podman exec web-1 nslookup -type=a web-1 | grep -wF "+address)
	assert.Equal(t, "nameserver "+resolver, o.host.Run(t, "podman exec web-1 grep nameserver /etc/resolv.conf"))
	o.host.Wait(t, "ip netns exec shop.web-1 getent hosts web-1 | grep -wF "+address)
	o.host.Wait(t, "ip netns exec shop.web-1 getent hosts outside.example.org | grep -wF 203.0.113.1")
}

func (o *oneHost) logIn(t *testing.T) {
	o.host.Wait(t, o.ssh(t, "test -e /run/cloud-init/result.json"))
	o.Follow(t, "one-host.md", "Log in")
	o.checkVM(t)
}

// observe reads from the agent's socket, as root and through the server.
func (o *oneHost) observe(t *testing.T) {
	assert.Regexp(t, `vm-1 +ingress +icmp 8/0 +198\.19\.0\.1 `, o.Follow(t, "one-host.md", "See what the ACL denies"))
	for _, cli := range []string{"ovn-vpc ", localServerCLI} {
		assertNoWarning(t, o.host.Run(t, cli+"drops shop 2>&1 | grep -e icmp -e warning"))
		assertNoWarning(t, o.host.Wait(t, cli+"hits shop 2>&1 | grep -e 'web/rule 1 ' -e warning"))
		o.host.Wait(t, cli+"connections shop | grep -w 22")
	}
}

// checkVM waits until the host can log in to the VM, and the VM reaches the outside by name.
func (o *oneHost) checkVM(t *testing.T) {
	t.Helper()
	assert.Equal(t, o.host.Address, o.host.Wait(t, o.ssh(t, "cat </dev/tcp/outside.example.org/7")))
}

func (o *oneHost) reboot(t *testing.T) {
	// A guest that loses power would lose this file, which it has not yet written to its disk.
	o.host.Run(t, o.ssh(t, "echo kept >unsynced"))
	hosts.PowerOff(t, o.host)
	hosts.Boot(t, o.host)
	assert.Equal(t, "0", o.host.Run(t, "systemctl show --value --property NRestarts web-1"), "the container started before its namespace")
	o.checkServer(t)
	o.checkContainer(t)
	o.host.Wait(t, "ovn-vpc agent status | grep -E '^public +up'")
	o.checkHostIsProtected(t)
	o.checkVM(t)
	assert.Equal(t, "kept", o.host.Run(t, o.ssh(t, "cat unsynced")))
	assert.Contains(t, o.host.Run(t, "cat /var/log/libvirt/qemu/vm-1.log"), "shutting down, reason=shutdown")

	// The VM's first lease may be older than the VPC's resolver, but this one is not.
	assert.Equal(t, "nameserver "+resolver, o.host.Run(t, o.ssh(t, "grep nameserver /run/systemd/resolve/resolv.conf")))
	// The name is complete because systemd-networkd ignores the domain of a lease by default.
	address := o.host.Run(t, "ovn-vpc get attachment shop/web-1 -o jsonpath={.status.addresses[0]}")
	o.host.Wait(t, o.ssh(t, "getent hosts web-1.shop.internal")+" | grep -wF "+address)
}

func (o *oneHost) failWithDoctor(t *testing.T) {
	o.host.Run(t, "ovn-nbctl lsp-del shop/web-1")
	_, err := o.host.Try(o.playbook.command(""))
	assert.ErrorContains(t, err, "ovn-vpc drift")
}

func (o *oneHost) uninstall(t *testing.T) {
	o.host.Run(t, "systemctl stop web-1; rm /etc/containers/systemd/web-1.container")
	o.Follow(t, "one-host.md", "Uninstall")
	hosts.PowerOff(t, o.host)
	hosts.Boot(t, o.host)
	assert.NotContains(t, o.host.Run(t, "nft list tables; ip link; ps ax; ls /etc/apt/sources.list.d"), "ovn")

	// The playbook accepts the host again.
	o.playbook.run(t, "")
	assert.NotContains(t, o.host.Run(t, "ovn-vpc get vpcs"), "shop")
}

func (o *oneHost) findFloatingIP(t *testing.T, name string) string {
	t.Helper()
	return o.host.Run(t, "ovn-vpc get floatingip shop/"+name+" -o jsonpath={.status.address}")
}

// ssh returns a script that runs a command in vm-1. The command must not contain single quotes.
func (o *oneHost) ssh(t *testing.T, command string) string {
	t.Helper()
	const options = "-i vm-key -o BatchMode=yes -o ConnectTimeout=30 -o ServerAliveInterval=30"
	return fmt.Sprintf("ssh %s debian@%s '%s'", options, o.findFloatingIP(t, "vm-1"), command)
}
