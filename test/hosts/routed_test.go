//go:build hosts

package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
)

// routedInventory has one central node, to which the test routes a block, and a second hypervisor.
const routedInventory = `all:
  hosts:
    hv1: {ovn_vpc_address: 192.0.2.11}
    hv2: {ovn_vpc_address: 192.0.2.12}
    hv3: {ovn_vpc_address: 192.0.2.13}
  vars:
    ansible_user: admin
    ovn_vpc_libvirt: false
    ovn_vpc_external_mode: routed
    ovn_vpc_external_network: {cidrs: [198.18.0.0/29], blockedPrefixes: [192.0.2.0/24, 198.51.100.0/24]}
central:
  hosts: {hv1: }
hypervisors:
  hosts: {hv1: , hv2: }
gateways:
  hosts: {hv1: }
`

const addAdmin = `
	useradd --create-home --shell /bin/bash admin
	install -D -o admin .ssh/authorized_keys /home/admin/.ssh/authorized_keys
	echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin`

const routedVPC = `
	ovn-vpc create vpc blog --set cidrs=10.170.0.0/16
	ovn-vpc create acl blog/web --set rules='[{protocol: icmp}]'
	ovn-vpc create tier blog/web --set cidrs=10.170.1.0/24 --set acl=web
	ovn-vpc create gateway blog/internet --set network=public --set addresses=198.18.0.7
	ovn-vpc create attachment blog/web-1 --set tier=web --set chassis=hv1 --set plug.type=netns
	ovn-vpc create floatingip blog/web-1 --set attachment=web-1 --set address=198.18.0.1`

// TestRoutedNetwork starts with one central node, restores it, grows to three, and returns to an older backup.
func TestRoutedNetwork(t *testing.T) {
	site := hosts.NewSite(t)
	control := site.AddHost(t, "control", "192.0.2.1")
	hv1 := site.AddHost(t, "hv1", "192.0.2.11")
	hv2 := site.AddHost(t, "hv2", "192.0.2.12")
	hv3 := site.AddHost(t, "hv3", "192.0.2.13")
	nodes := []*hosts.Host{hv1, hv2, hv3}
	p := playbook{control: control, inventory: clusterInventory}
	site.Outside.Run(t, "ip route add 198.18.0.0/29 via "+hv1.Address)
	checkTraffic := func(t *testing.T) {
		t.Helper()
		site.Outside.Wait(t, "ping -c1 -W2 -I 203.0.113.1 198.18.0.1")
		hv1.Wait(t, "ip netns exec blog.web-1 ping -c1 -W2 203.0.113.1")
	}

	site.Step(t, "Install", func(t *testing.T) {
		hosts.Boot(t, control, hv1, hv2)
		hv1.Run(t, addAdmin)
		hv2.Run(t, addAdmin)
		p.install(t)
		useUserspaceDatapath(t, control, hv1, hv2)
		control.WriteFile(t, clusterInventory, routedInventory)
		p.run(t, "")
		hv1.Run(t, routedVPC)
		checkTraffic(t)

		// hv2 has never been a gateway chassis, so this bridge is the operator's.
		hv2.Run(t, `ovs-vsctl add-br br-ex -- set Bridge br-ex datapath_type=netdev \
			-- set Open_vSwitch . external_ids:ovn-bridge-mappings=physnet1:br-ex`)
		p.assertUnchanged(t, "")
		assert.Contains(t, hv2.Run(t, printMappings), "physnet1:br-ex")
		hv2.Run(t, "ovs-vsctl del-br br-ex -- remove Open_vSwitch . external_ids ovn-bridge-mappings")

		// Without the firewall, the host would send this packet back to its router.
		assertNotForwarded(t, site, hv1, "198.18.0.3")
	})

	site.Step(t, "Reboot", func(t *testing.T) {
		hosts.PowerOff(t, hv1)
		hosts.Boot(t, hv1)
		checkTraffic(t)
	})

	site.Step(t, "ReturnOnlyNodeToBackup", func(t *testing.T) {
		keys := hv1.Run(t, printTunnelKeys)
		site.Follow(t, "backup.md", "Back up the database")
		site.Follow(t, "backup.md", "Copy the backups to another machine")
		site.Follow(t, "backup.md", "1. Stop the remaining databases")
		hv1.Run(t, "cp ~/old-databases/ovnsb_db.db /var/lib/ovn/")

		site.Follow(t, "backup.md", "2b. Or take a backup")
		hv1.Run(t, "truncate --size -100 /var/lib/ovn/ovnnb_db.db")
		_, err := p.control.Try(p.command(""))
		assert.ErrorContains(t, err, "is damaged. Copy the backup again")

		site.Follow(t, "backup.md", "2b. Or take a backup")
		assertNoWarning(t, site.Follow(t, "backup.md", "3. Run the playbook"))
		assert.Equal(t, keys, hv1.Run(t, printTunnelKeys))
		checkTraffic(t)
	})

	site.Step(t, "RestoreOnlyNode", func(t *testing.T) {
		hv1.Reinstall(t)
		hv1.Run(t, addAdmin)
		site.Follow(t, "backup.md", "2b. Or take a backup")
		assertNoWarning(t, site.Follow(t, "backup.md", "3. Run the playbook"))
		checkTraffic(t)
		hv1.Run(t, "ovn-vpc create attachment blog/web-2 --set tier=web --set chassis=hv2 --set plug.type=netns")
		hv2.Wait(t, "ip netns exec blog.web-2 ping -c1 -W2 203.0.113.1")
	})

	site.Step(t, "GrowToThreeNodes", func(t *testing.T) {
		hosts.Boot(t, hv3)
		hv3.Run(t, addAdmin)
		hv3.Run(t, addOVNSource("/root/dist/ovn/amd64", "+newer"))
		// hv2 must get ovn-central in the version that it runs, although apt offers a newer one.
		hv2.Run(t, addOVNSource("/root/dist/ovn/amd64", "+newer"))
		// The node that has the data need not be the first.
		p.edit(t, `/^central:/,/hosts/ s/hv1: /hv2: , hv3: , hv1: /`)

		// The same run blocks an address that a tenant expects to reach.
		hv1.Run(t, "ovn-vpc create expectation blog/veto --set from=web-1 --set to=198.19.0.1 --set traffic=icmp --set expect=allow")
		p.edit(t, `s|blockedPrefixes: \[|&198.19.0.0/24, |`)
		assert.Contains(t, control.Run(t, p.command("")), "veto")
		hv1.Run(t, "ovn-vpc delete expectation blog/veto")

		assert.Contains(t, hv2.Run(t, "ovn-vpc get vpcs"), "blog")
		assert.Contains(t, hv3.Run(t, "dpkg-query --show ovn-central"), "+newer", "a new host must get the newer OVN from the user's source")
		assert.NotContains(t, hv2.Run(t, "dpkg-query --show ovn-central ovn-host"), "+newer")
		checkTraffic(t)

		// The firewall of the last member would shut out the two others before their successors have joined.
		for _, node := range nodes[1:] {
			node.Run(t, "mv /var/lib/ovn/ovnnb_db.db .")
		}
		p.assertRefused(t, "", "Only 1 of the 3 members")
		for _, node := range nodes[1:] {
			node.Run(t, "mv ovnnb_db.db /var/lib/ovn")
		}
	})

	site.Step(t, "RestoreBackup", func(t *testing.T) {
		site.Follow(t, "backup.md", "Back up the database")
		site.Follow(t, "backup.md", "Copy the backups to another machine")
		hv1.Run(t, "ovn-vpc delete floatingip blog/web-1")
		for _, node := range nodes {
			node.Run(t, hosts.FindBlock(t, "backup.md", "1. Stop the remaining databases", "sh"))
		}
		// This node now tries to join a cluster that does not exist, as after an interrupted first run.
		hv2.Run(t, "systemctl start ovn-ovsdb-server-nb")
		hv2.Wait(t, "test -s /var/lib/ovn/ovnnb_db.db")
		p.assertRefused(t, "", "no central node has a database")
		site.Follow(t, "backup.md", "Keep the southbound data")
		site.Follow(t, "backup.md", "2b. Or take a backup")
		assertNoWarning(t, site.Follow(t, "backup.md", "3. Run the playbook"))
		checkTraffic(t)
		hv2.Wait(t, "ip netns exec blog.web-2 ping -c1 -W2 203.0.113.1")
	})

	site.Step(t, "StartWithoutBackup", func(t *testing.T) {
		hv1.Run(t, "ovn-vpc export blog >blog.yaml")
		for _, node := range nodes {
			node.Run(t, hosts.FindBlock(t, "backup.md", "1. Stop the remaining databases", "sh"))
		}
		// The same run prepares the next step.
		p.edit(t, `s|, 192.0.2.0/24, 198.51.100.0/24||`)
		// The last check names the guests that have lost their attachments.
		output := p.control.Run(t, p.command("-e ovn_vpc_start_empty=true"))
		assert.Contains(t, output, "has iface-id blog/web-2, but OVN has no such port")
		hv1.Run(t, "ovn-vpc apply -f blog.yaml")
		hv2.Wait(t, "ip netns exec blog.web-2 ping -c1 -W2 203.0.113.1")
	})

	// The inventory no longer blocks the networks of the hosts, so a guest reaches their router, but still no host.
	site.Step(t, "BlockHosts", func(t *testing.T) {
		network := hv1.Run(t, "ovn-vpc get externalnetwork public -o yaml")
		for _, prefix := range []string{"192.0.2.11/32", "192.0.2.12/31", "198.51.100.11/32", "198.51.100.12/32"} {
			assert.Contains(t, network, prefix)
		}

		const inGuest = "ip netns exec blog.web-2 "
		hv2.Wait(t, inGuest+"ping -c1 -W2 192.0.2.254")
		for _, node := range []*hosts.Host{hv2, hv3} {
			node.Run(t, "ip route add 198.18.0.0/29 via "+hv1.Address)
			assertFails(t, &hv2.Shell, inGuest+"ping -c1 -W2 "+node.Address)
			assertFails(t, &hv2.Shell, inGuest+connect(node.Address, 22))
		}
	})
}
