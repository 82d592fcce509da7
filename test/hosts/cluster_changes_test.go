//go:build hosts

package hosts_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
)

// attachLoop creates attachments through each server in turn, and records those that a server has acknowledged.
// It ends when the file "stop" exists.
const attachLoop = `for n in {1..1500}; do
	[ ! -e stop ] || exit 0
	if ovn-vpc --server https://hv$((n % 3 + 1)):8443 --token-file cloud/secrets/admin.token --ca-cert cloud/secrets/central-ca.pem \
		create attachment load/port-$n --set tier=ports; then
		echo port-$n >>acknowledged
	fi
	sleep 0.5
done
`

// stopEachCentralNode stops the databases, ovn-northd and the server of each node in turn, and then kills those of the leader.
func (d *deployment) stopEachCentralNode(t *testing.T) {
	d.hv1.Run(t, "ovn-vpc create vpc load --set cidrs=10.20.0.0/16; ovn-vpc create tier load/ports --set cidrs=10.20.0.0/20")
	d.control.WriteFile(t, "attach.sh", attachLoop)
	d.control.Run(t, "touch acknowledged; systemd-run --unit attach --working-directory /root bash attach.sh")
	pings := []func() int{d.startPing(t, d.findAddress(t, "app-1")), d.startPing(t, "203.0.113.1")}

	const units = " ovn-central ovn-ovsdb-server-nb ovn-ovsdb-server-sb ovn-northd ovn-vpc-server"
	stopFor := func(node *hosts.Host, script string) {
		node.Run(t, script)
		d.control.Wait(t, "[ $(wc -l <acknowledged) -gt $(( "+d.control.Run(t, "wc -l <acknowledged")+" + 5 )) ]")
		// Another node's ovn-northd must take over. The CLI of the stopped node finds the other members.
		node.Wait(t, "ovn-vpc patch vpc load --set dns.enabled=false --wait sb && ovn-vpc get chassis | grep -c alive | grep -x 3")
		node.Run(t, "systemctl start"+units)
		d.waitUntilHealthy(t)
	}
	for _, node := range d.centralNodes() {
		stopFor(node, "systemctl stop"+units)
	}
	leader := slices.IndexFunc(d.centralNodes(), func(node *hosts.Host) bool {
		return strings.Contains(node.Run(t, printCluster("nb")), "Role: leader")
	})
	require.NotEqual(t, -1, leader, "no node is the leader")
	stopFor(d.centralNodes()[leader], "systemctl kill --signal KILL"+strings.TrimPrefix(units, " ovn-central")+"; systemctl stop"+units)

	d.control.Run(t, "systemctl is-active attach; touch stop")
	d.control.Wait(t, "! systemctl is-active attach")
	for _, stopPing := range pings {
		assert.Zero(t, stopPing(), "packets were lost")
	}
	acknowledged := strings.Fields(d.control.Run(t, "cat acknowledged"))
	t.Logf("%d attachments were acknowledged", len(acknowledged))
	assert.Subset(t, strings.Fields(d.hv1.Run(t, "ovn-vpc get attachments --vpc load -o 'jsonpath={.items[*].metadata.name}'")), acknowledged)
	d.hv1.Run(t, "ovn-vpc drift --exit-code; ovn-vpc delete vpc load --cascade --yes --timeout 2m")
}

func (d *deployment) findAddress(t *testing.T, attachment string) string {
	t.Helper()
	return d.hv1.Run(t, "ovn-vpc get attachment shop/"+attachment+" -o jsonpath={.status.addresses[0]}")
}

var sequenceNumber = regexp.MustCompile(`bytes from .* icmp_seq=(\d+)`)

// startPing pings an address from web-1, ten times a second. The returned function ends that, and counts the lost packets.
func (d *deployment) startPing(t *testing.T, address string) func() int {
	t.Helper()
	const ping = "ip netns exec shop.web-1 ping "
	unit := "ping-" + address
	d.hv1.Wait(t, ping+"-c3 -i0.2 -W2 "+address+" | grep ' 0% packet loss'")
	d.hv1.Run(t, fmt.Sprintf("systemd-run --unit %s --property StandardOutput=truncate:/root/%[1]s %s -i0.1 -c30000 %s", unit, ping, address))
	return func() int {
		t.Helper()
		// Further replies show that the last packets were not lost either.
		count := "grep -c 'bytes from' " + unit
		d.hv1.Wait(t, fmt.Sprintf("[ $(%s) -gt $((%s + 10)) ]", count, d.hv1.Run(t, count)))
		answered := map[int]bool{}
		last := 0
		for _, match := range sequenceNumber.FindAllStringSubmatch(d.hv1.Run(t, "systemctl stop "+unit+"; cat "+unit), -1) {
			number, err := strconv.Atoi(match[1])
			require.NoError(t, err)
			answered[number] = true
			last = max(last, number)
		}
		t.Logf("%s answered %d of %d packets", address, len(answered), last)
		return last - len(answered)
	}
}

// printInvocations prints an ID for each service, which changes when the service restarts.
const printInvocations = "systemctl show --property InvocationID 'ovn-*.service' 'ovs*.service' | grep = | sort"

// printSerials prints the serial numbers of the certificates that the databases, the agent and the server present.
const printSerials = `for port in 6641 6642 6643 6644 8443 9477; do
	{ openssl s_client -cert /etc/ovn-vpc/central.pem 192.0.2.11:$port </dev/null || true; } | openssl x509 -noout -serial
done`

const printZoneLimits = "ovs-appctl dpctl/ct-get-limits"

// addHypervisorAndRenew makes four changes in one run. None of them may restart a service.
func (d *deployment) addHypervisorAndRenew(t *testing.T) {
	hosts.Boot(t, d.hv4)
	d.playbook.edit(t, `s/^    hv3: \{.*/&\n    hv4: {ovn_vpc_address: 192.0.2.14}/; /^hypervisors:/,/^$/ s/^    hv3:/&\n    hv4:/`)
	d.Follow(t, "production.md", "Renew the certificates")
	// The first tenant brings the connection limit.
	assert.NotContains(t, d.hv1.Run(t, printZoneLimits), "default limit=20000")
	d.addToken(t, d.Follow(t, "production.md", "Add a tenant"))
	invocations := d.hv1.Run(t, printInvocations+" | grep -vF $(systemctl show --property InvocationID ovn-vpc-bridges)")
	serials := strings.Fields(d.hv2.Run(t, printSerials))

	assertNoWarning(t, d.Follow(t, "hypervisors.md", "Add a hypervisor"))
	assert.Subset(t, strings.Fields(d.hv1.Run(t, printInvocations)), strings.Fields(invocations))
	d.hv2.Wait(t, "new=$("+printSerials+"); ! grep -F -e "+strings.Join(serials, " -e ")+` <<<"$new"`)
	for _, node := range d.centralNodes() {
		d.hv1.Run(t, "ovn-vpc --server https://"+node.Name+":8443 --token-file red.token -C /etc/ovn-vpc/central-ca.pem get vpcs")
	}

	assert.Contains(t, d.hv4.Run(t, printZoneLimits), "default limit=20000")

	d.hv1.Run(t, "ovn-vpc patch attachment shop/app-2 --set chassis=hv4 --set plug.type=netns")
	d.hv1.Wait(t, "ip netns exec shop.web-1 ping -c1 -W2 "+d.findAddress(t, "app-2"))
	// The next run installs this token.
	d.addToken(t, d.Follow(t, "libvirt.md", "Use the CLI on a hypervisor"))
}

// reportOutdatedFirewall gives hv3 the firewall that it would have after missing the run that added hv4.
func (d *deployment) reportOutdatedFirewall(t *testing.T) {
	d.hv3.Run(t, "nft delete element inet ovn-vpc-host tunnel_addresses { 198.51.100.14 }")
	assert.Contains(t, d.hv3.Wait(t, "ovn-vpc doctor --host"), `the tunnel packets of chassis "hv4", because it lacks 198.51.100.14`)

	d.hv3.Run(t, "systemctl reload ovn-vpc-firewall")
	d.hv3.Wait(t, "ovn-vpc doctor --host | tee /dev/stderr | grep -E '^ok +firewall'")
}

const printMappings = "ovs-vsctl --if-exists get Open_vSwitch . external_ids:ovn-bridge-mappings"

// removeGatewayChassis makes hv4 a gateway chassis. It then takes hv4 out of the group again, as if an upgrade had stopped at its broken uplink.
func (d *deployment) removeGatewayChassis(t *testing.T) {
	// This run may warn about the tunnels on which BFD has just started.
	d.playbook.edit(t, `/^gateways:/,$ s/^    hv3:/&\n    hv4:/`)
	d.control.Run(t, d.playbook.command(""))
	require.Contains(t, d.hv4.Run(t, printMappings), "physnet1:br-ex")

	d.hv1.Run(t, "ovn-vpc drain hv4")
	d.Outside.Run(t, "ip link set hv4-eth1 down")
	d.control.Run(t, "touch cloud/secrets/hv4.drained")

	d.playbook.edit(t, "/^gateways:/,$ {/hv4:/d}")
	d.playbook.run(t, "")
	assert.Empty(t, d.hv4.Run(t, "ip link show eth1 up"))

	hosts.PowerOff(t, d.hv4)
	hosts.Boot(t, d.hv4)
	assert.NotContains(t, d.hv4.Run(t, "ovs-vsctl list-br; "+printMappings), "br-ex")
	d.hv4.Wait(t, "ovn-vpc doctor --host | tee /dev/stderr | grep -E '^ok +uplinks +no physical network is mapped'")
	d.hv1.Wait(t, "ip netns exec shop.web-1 ping -c1 -W2 "+d.findAddress(t, "app-2"))
}

// keepSharedBridge runs only the script that disconnects a host, because a run of the playbook for each case would take minutes.
func (d *deployment) keepSharedBridge(t *testing.T) {
	const (
		setMappings = "ovs-vsctl set Open_vSwitch . external_ids:ovn-bridge-mappings="
		addBridge   = `ovs-vsctl add-br br-ex -- set Bridge br-ex datapath_type=netdev external_ids:ovn-vpc-playbook=br-ex \
			-- add-port br-ex eth1 -- set Port eth1 external_ids:ovn-vpc-playbook=br-ex
			ip link set eth1 up
			` + setMappings + "physnet1:br-ex"
	)

	for _, c := range []struct{ use, reason, mappings string }{
		{"ip address add 198.18.9.1/24 dev br-ex", "the host has an address", `""`},
		{"ovs-vsctl add-port br-ex storage tag=9 -- set Interface storage type=internal", "it has the port storage", `""`},
		{setMappings + "a:br-a,physnet1:br-ex,b:br-ex", "another physical network", `"a:br-a,b:br-ex"`},
	} {
		d.hv4.Run(t, addBridge+"\n"+c.use)
		assert.Contains(t, d.hv4.Run(t, "sh packaging/ansible/roles/former_gateway/files/disconnect.sh"), c.reason)
		assert.Equal(t, c.mappings, d.hv4.Run(t, printMappings))
		assert.Equal(t, "br-ex", d.hv4.Run(t, "ovs-vsctl port-to-br eth1"))
		assert.NotEmpty(t, d.hv4.Run(t, "ip link show eth1 up"))
		d.hv4.Run(t, setMappings+`'""' -- del-br br-ex; ip link set eth1 down`)
	}
}

var tokenEntry = regexp.MustCompile(`(?m)^\S+ \S+ \S+ [0-9a-f]{64}.*`)

// addToken adds the entry in the output of "ovn-vpc token new" to the inventory.
func (d *deployment) addToken(t *testing.T, output string) {
	entry := tokenEntry.FindString(output)
	require.NotEmpty(t, entry, output)
	d.playbook.edit(t, `s/^(    ovn_vpc_tokens:).*/\1\n      - `+entry+"/")
}

// raiseVersion repacks the deb package with a higher version, and moves the original to the directory old.
const raiseVersion = `
	dpkg-deb --raw-extract dist/ovn-vpc_*.deb package
	mkdir old
	mv dist/ovn-vpc_*.deb old
	sed -i '/^Version:/s/$/+upgrade/' package/DEBIAN/control
	dpkg-deb -Znone --build package dist`

var upgradeTask = regexp.MustCompile(`TASK \[upgrade : (Move the gateways away|Upgrade ovn-vpc|Let the gateways return)\] \*+\n` +
	`(?:FAILED - RETRYING.*\n)*changed: \[(\w+)`)

func (d *deployment) upgrade(t *testing.T) {
	d.control.Run(t, raiseVersion)
	stopPing := d.startPing(t, d.findAddress(t, "app-1"))
	var steps []string
	for _, match := range upgradeTask.FindAllStringSubmatch(d.playbook.run(t, ""), -1) {
		steps = append(steps, match[2]+": "+match[1])
	}
	assert.Equal(t, []string{
		"hv1: Move the gateways away", "hv1: Upgrade ovn-vpc", "hv1: Let the gateways return",
		"hv2: Move the gateways away", "hv2: Upgrade ovn-vpc", "hv2: Let the gateways return",
		"hv3: Move the gateways away", "hv3: Upgrade ovn-vpc", "hv3: Let the gateways return",
		"hv4: Upgrade ovn-vpc",
	}, steps)
	// This checks for an outage, such as a restart of ovn-controller would cause. A busy machine has lost single packets here.
	assert.Less(t, stopPing(), 3, "traffic between tiers was interrupted")
	for _, host := range append(d.centralNodes(), d.hv4) {
		assert.Contains(t, host.Run(t, "dpkg-query --show ovn-vpc"), "+upgrade")
		assert.Equal(t, "/usr/bin/ovn-vpc", host.Run(t, "readlink /proc/$(systemctl show --value --property MainPID ovn-vpc-agent)/exe"))
	}
	d.checkTrafficAtOnce(t)
	d.hv4.Run(t, "ovn-vpc get vpcs | grep -w shop")
	d.playbook.assertRefused(t, "-e ovn_vpc_package_dir=/root/old", "but the package has the older")
}

func (d *deployment) removeHypervisor(t *testing.T) {
	d.hv1.Run(t, "ovn-vpc patch attachment shop/app-2 --unset chassis --unset plug")
	d.playbook.edit(t, "/^    hv4:/d")
	// The same run finishes an upgrade that was interrupted after the drain.
	d.playbook.control.Run(t, "touch cloud/secrets/hv2.drained")
	d.hv2.Run(t, "ovn-vpc drain hv2")
	assertNoWarning(t, d.Follow(t, "hypervisors.md", "Remove a hypervisor"))
	assert.NotContains(t, d.hv1.Run(t, "ovn-vpc get chassis"), "maintenance")
	assert.NotContains(t, d.hv1.Run(t, "ovn-vpc get chassis"), "hv4")
	assertFails(t, &d.hv4.Shell, connect(d.hv1.Address, 6642))
	hosts.PowerOff(t, d.hv4)
}

// runWithoutGatewayNode leaves out a central node that is a gateway chassis too. The run must also drain another host.
func (d *deployment) runWithoutGatewayNode(t *testing.T) {
	hosts.PowerOff(t, d.hv3)
	d.playbook.control.Run(t, "touch cloud/secrets/hv2.drained")
	output := d.Follow(t, "production.md", "Run the playbook while a central node is down")
	assert.Contains(t, output, "this run has left out the central node hv3")
	assert.Contains(t, output, "this run has left out these hypervisors: hv3.")
	assert.Len(t, upgradeTask.FindAllString(output, -1), 2, "hv2 must be drained and undrained:\n%s", output)
	assert.NotContains(t, d.hv1.Run(t, "ovn-vpc get chassis"), "maintenance")
	d.checkTraffic(t)
}

func (d *deployment) replaceCentralNode(t *testing.T) {
	d.hv3.Reinstall(t)
	d.playbook.run(t, "")
	for _, db := range []string{"nb", "sb"} {
		assert.Equal(t, "3", d.hv3.Run(t, printCluster(db)+" | grep -c ' at ssl:'"))
	}
	d.hv1.Wait(t, "ip netns exec shop.web-1 ping -c1 -W2 "+d.findAddress(t, "app-1"))
}
