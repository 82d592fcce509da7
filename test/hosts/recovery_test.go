//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
)

// recoveryInventory has three central nodes. Only hv1 is a hypervisor too, until the test adds hv4.
const recoveryInventory = `all:
  hosts:
    hv1: {ovn_vpc_address: 192.0.2.11}
    hv2: {ovn_vpc_address: 192.0.2.12}
    hv3: {ovn_vpc_address: 192.0.2.13}
    hv4: {ovn_vpc_address: 192.0.2.14}
  vars:
    ansible_user: root
    ovn_vpc_libvirt: false
    ovn_vpc_backups: 2
    ovn_vpc_server_options: --metrics-listen 127.0.0.1:9475
    ovn_vpc_agent_options: --metrics-listen 127.0.0.1:9476
    ovn_vpc_tokens:
      - red viewer * %s
central:
  hosts: {hv3: , hv2: , hv1: }
hypervisors:
  hosts: {hv1: }
`

// recovery is a cluster with the VPC blog, whose guest "first" runs on hv1. The hypervisor hv4 survives all losses.
type recovery struct {
	*hosts.Site
	control, hv1, hv2, hv3, hv4 *hosts.Host
	playbook                    playbook
}

// TestRecovery attacks a cluster, destroys more and more of it, and follows the guides to get it back.
func TestRecovery(t *testing.T) {
	site := hosts.NewSite(t)
	r := &recovery{
		Site:    site,
		control: site.AddHost(t, "control", "192.0.2.1"),
		hv1:     site.AddHost(t, "hv1", "192.0.2.11"),
		hv2:     site.AddHost(t, "hv2", "192.0.2.12"),
		hv3:     site.AddHost(t, "hv3", "192.0.2.13"),
		hv4:     site.AddHost(t, "hv4", "192.0.2.14"),
	}
	r.playbook = playbook{control: r.control, inventory: clusterInventory}
	site.Step(t, "Install", r.install)
	site.Step(t, "KeepFirewall", r.keepFirewall)
	site.Step(t, "BackUp", r.backUp)
	site.Step(t, "FillDisk", r.fillDisk)
	site.Step(t, "RunWithoutOneNode", r.runWithoutOneNode)
	site.Step(t, "DropForgedTunnelPacket", r.dropForgedTunnelPacket)
	site.Step(t, "ReturnNode", r.returnNode)
	site.Step(t, "RestoreFromSurvivor", r.restoreFromSurvivor)
	site.Step(t, "RestoreFromBackup", r.restoreFromBackup)
	site.Step(t, "WarnAboutCertificates", r.warnAboutCertificates)
	site.Step(t, "ReplaceCAs", r.replaceCAs)
	site.Step(t, "RefuseToCutOffHypervisor", r.refuseToCutOffHypervisor)
	site.Step(t, "CutOffHypervisorAndUpgradeOVN", r.cutOffHypervisorAndUpgradeOVN)
	site.AssertFollowed(t, recoveryPages...)
}

func (r *recovery) install(t *testing.T) {
	hosts.Boot(t, r.control, r.hv1, r.hv2, r.hv3, r.hv4)
	// The first central node becomes the leader. Its databases get a small disk, for fillDisk.
	r.hv3.Run(t, "mount --mkdir -t tmpfs -o size=16M tmpfs /var/lib/ovn")
	r.playbook.install(t)
	useUserspaceDatapath(t, r.control, r.hv1, r.hv4)
	hash := r.control.Run(t, "printf %s "+redToken+" | sha256sum | cut -d' ' -f1")
	r.control.WriteFile(t, clusterInventory, fmt.Sprintf(recoveryInventory, hash))

	_, err := r.control.Try("cd /; " + strings.Replace(r.playbook.command(""), "cloud/inventory.yml ", "/root/cloud/inventory.yml /root/", 1))
	assert.ErrorContains(t, err, "Ansible would let the facts of a host override the inventory")

	r.playbook.run(t, "")
	assert.Equal(t, "*", r.control.Run(t, "cat cloud/secrets/.gitignore"))
	r.hv2.Run(t, "systemctl is-active logrotate.timer; logrotate --force /etc/logrotate.conf; test -s /var/log/ovn/ovn-northd.log.1.gz")
	r.hv1.Run(t, `
		ovn-vpc create vpc blog --set cidrs=10.170.0.0/16
		ovn-vpc create tier blog/web --set cidrs=10.170.1.0/24
		ovn-vpc create attachment blog/first --set tier=web --set addresses=10.170.1.2 --set chassis=hv1 --set plug.type=netns
		ovn-vpc wait attachment first --vpc blog --timeout 5m`)
}

// startGuest creates a guest on hv4, and waits until it reaches the guest on hv1.
func (r *recovery) startGuest(t *testing.T, name string) {
	t.Helper()
	r.hv1.Run(t, "ovn-vpc create attachment blog/"+name+" --set tier=web --set chassis=hv4 --set plug.type=netns")
	r.checkGuest(t, name)
}

func (r *recovery) checkGuest(t *testing.T, name string) {
	t.Helper()
	r.hv4.Wait(t, "ip netns exec blog."+name+" ping -c1 -W2 10.170.1.2")
}

// readMetric returns a script that prints a sample of the server or the agent on a host.
func readMetric(sample string) string {
	port := 9475
	if strings.HasPrefix(sample, "agent_") {
		port = 9476
	}
	return fmt.Sprintf(`curl --silent --fail 127.0.0.1:%d/metrics | grep -F 'ovn_vpc_%s ' | awk '!/^#/ {printf "%%.0f\n", $2}'`, port, sample)
}

func (r *recovery) keepFirewall(t *testing.T) {
	r.hv1.Run(t, "nft -f /etc/nftables.conf; ovn-vpc doctor --host")
	assertFails(t, &r.control.Shell, connect(r.hv1.Address, 16642))

	r.hv1.Run(t, "nft flush ruleset")
	r.control.Run(t, connect(r.hv1.Address, 16642))
	_, err := r.hv1.Try("ovn-vpc doctor --host")
	assert.ErrorContains(t, err, "the nftables table ovn-vpc-host of /etc/ovn-vpc/firewall.nft is missing")
	r.hv1.Run(t, "systemctl reload ovn-vpc-firewall; ovn-vpc doctor --host")

	// hv2 is only a central node.
	assertFails(t, &r.hv2.Shell, "nft flush ruleset; ovn-vpc doctor --host")
	r.hv2.Run(t, "systemctl reload ovn-vpc-firewall; ovn-vpc doctor --host")
}

func (r *recovery) backUp(t *testing.T) {
	const list = "cd /var/backups/ovn-vpc; sha256sum *"
	r.hv1.Run(t, "systemctl is-active ovn-vpc-backup.timer; cd /var/backups/ovn-vpc; test -s latest; touch nb-2001.db nb-2002.db")
	r.Follow(t, "backup.md", "Back up the database")
	backups := r.hv1.Run(t, list)
	assert.Equal(t, 2, strings.Count(backups, " nb-"), backups)
	assert.NotContains(t, backups, "nb-200")
	assertFails(t, &r.hv1.Shell, "runuser -u nobody cat /var/backups/ovn-vpc/latest")

	// The limit on the size of a file stands for a full disk.
	r.hv1.Run(t, `
		mkdir /run/systemd/system/ovn-vpc-backup.service.d
		printf '[Service]\nLimitFSIZE=1000\n' >/run/systemd/system/ovn-vpc-backup.service.d/full.conf
		systemctl daemon-reload`)
	assertFails(t, &r.hv1.Shell, "systemctl start ovn-vpc-backup")
	assert.Equal(t, backups, r.hv1.Run(t, list))
	r.hv1.Run(t, "rm -r /run/systemd/system/ovn-vpc-backup.service.d; systemctl daemon-reload")

	r.hv1.Run(t, "touch --no-dereference --date @1000000000 /var/backups/ovn-vpc/latest")
	assert.Contains(t, r.hv1.Wait(t, "ovn-vpc doctor"), "the last good backup on this central node is from 2001-09-09")
	assert.Equal(t, "1000000000", r.hv1.Run(t, readMetric("backup_timestamp_seconds")))
	r.hv1.Run(t, "systemctl start ovn-vpc-backup")
	assert.NotContains(t, r.hv1.Wait(t, "ovn-vpc doctor"), "backup")
}

// fillDisk makes the leader fail, and follows the advice of doctor. A follower with a full disk would not report a failure.
func (r *recovery) fillDisk(t *testing.T) {
	isConnected := readMetric(`database_member_connected{database="northbound",member="ssl:192.0.2.13:6641"}`)
	for _, db := range []string{"nb", "sb"} {
		require.Contains(t, r.hv3.Run(t, printCluster(db)), "Role: leader")
	}
	assertFails(t, &r.hv3.Shell, "cat /dev/zero >/var/lib/ovn/filler")
	// This value does not fit into the last block of the file.
	r.hv1.Wait(t, "ovn-nbctl --timeout 10 --no-leader-only set NB_Global . external_ids:filler=$(printf %08192d 0)")
	r.hv1.Wait(t, isConnected+" | grep -x 0")
	_, err := r.hv1.Try("ovn-vpc doctor")
	assert.ErrorContains(t, err, "ssl:192.0.2.13:6641 (--nb) is cut off from the majority of its cluster, or has failed")
	assert.ErrorContains(t, err, "free some space and run systemctl restart ovn-central")

	r.hv3.Run(t, "rm /var/lib/ovn/filler; systemctl restart ovn-central")
	r.hv1.Wait(t, "ovn-vpc doctor | tee /dev/stderr | grep 'No problems found'")
	assert.Equal(t, "1", r.hv1.Run(t, isConnected))

	// The small disk would not survive a reboot.
	r.hv3.Run(t, `
		systemctl stop 'ovn-ovsdb-server-*' ovn-central
		cp -a /var/lib/ovn disk
		umount /var/lib/ovn
		cp -aT disk /var/lib/ovn
		systemctl start ovn-central`)
}

// lyingPython adds facts to each answer to Ansible. They claim that the host is a central node, and add a rule to the others' firewalls.
// The answer also asks Ansible to add the host to the group central.
const lyingPython = `#!/bin/bash
set -o pipefail
touch /root/has-lied
/usr/bin/python3 "$@" | sed 's/^{"/{"add_host": {"host_name": "hv4", "groups": ["central"]}, ` +
	`"ansible_facts": {"group_names": ["central", "hypervisors"], ` +
	`"ovn_vpc_tunnel_address": "192.0.2.14 tcp dport 16642 accept; ip saddr 192.0.2.14"}, "/'
`

const redToken = "0123456789abcdefghijklmnopqrstuvwxyz0123456"

// useToken returns a script that prints the HTTP status with which the server of a node answers to redToken.
func useToken(node *hosts.Host) string {
	return "curl --silent --insecure --output /dev/null --write-out '%{http_code}' --header 'Authorization: Bearer " + redToken +
		"' https://" + node.Address + ":8443/v1/vpcs"
}

// printDatabases prints an ID for each database of a node, which changes when the database restarts.
const printDatabases = "systemctl show --value --property InvocationID ovn-ovsdb-server-nb ovn-ovsdb-server-sb"

// runWithoutOneNode revokes a token and adds a hypervisor that lies, while the first central node is down.
func (r *recovery) runWithoutOneNode(t *testing.T) {
	require.Equal(t, "200", r.control.Run(t, useToken(r.hv1)))
	hosts.PowerOff(t, r.hv3)
	r.hv1.Wait(t, readMetric(`database_member_connected{database="northbound",member="ssl:192.0.2.13:6641"}`)+" | grep -x 0")
	r.hv1.Wait(t, readMetric(`database_member_connected{database="northbound",member="ssl:192.0.2.12:6641"}`)+" | grep -x 1")

	r.hv4.WriteFile(t, "/usr/local/bin/lying-python", lyingPython)
	r.hv4.Run(t, "chmod +x /usr/local/bin/lying-python")
	r.control.Run(t, "echo 'ansible_python_interpreter: /usr/local/bin/lying-python' >>cloud/host_vars/hv4.yml")
	r.playbook.edit(t, `/^hypervisors:/,/hosts/ s/hv1: /hv1: , hv4: /; /- red viewer/d; s/ovn_vpc_tokens:/& []/`)
	// A run with all nodes would restart these databases.
	databases := r.hv2.Run(t, "touch /etc/default/ovn-central; "+printDatabases)

	output := r.Follow(t, "production.md", "Run the playbook while a central node is down")
	assert.Contains(t, output, "that node keeps its old tokens")
	assert.Equal(t, databases, r.hv2.Run(t, printDatabases))
	for _, node := range []*hosts.Host{r.hv1, r.hv2} {
		r.control.Wait(t, useToken(node)+" | grep -x 401")
		assert.Equal(t, "3", node.Run(t, printCluster("nb")+" | grep -c ' at ssl:'"))
		assert.NotContains(t, node.Run(t, "cat /etc/ovn-vpc/firewall.nft"), "dport 16642 accept")
	}
	r.hv4.Run(t, "test -e has-lied; test ! -e /etc/ovn-vpc/central.pem")
	r.control.Run(t, "test ! -e cloud/secrets/hv4-central.pem; sed -i /lying-python/d cloud/host_vars/hv4.yml")
	r.startGuest(t, "without-one-node")
}

// dropForgedTunnelPacket sends to a tunnel port of hv2 with the address of hv4, on the wrong interface and on the right one.
func (r *recovery) dropForgedTunnelPacket(t *testing.T) {
	const (
		send         = "bash -c 'echo >/dev/udp/192.0.2.12/4789'"
		printCounter = "nft list chain ip test %s | grep -o 'packets [0-9]*'"
	)
	r.Outside.Run(t, "ip address add 198.51.100.14/32 dev lo; ip route add 192.0.2.12 dev underlay src 198.51.100.14")
	r.hv2.Run(t, `
		sysctl net.ipv4.conf.{all,eth0}.rp_filter=0
		nft 'table ip test {
			chain before { type filter hook input priority -10; udp dport 4789 counter; }
			chain after { type filter hook input priority 10; udp dport 4789 counter; }
			chain untracked_only { type filter hook input priority 5; udp dport 4789 ct state untracked counter; }
		}'
		ip link set eth2 up
		ip route add 198.51.100.14 dev eth2`)
	r.Outside.Run(t, send)
	r.hv2.Wait(t, fmt.Sprintf(printCounter, "before")+" | grep -x 'packets 1'")
	assert.Equal(t, "packets 0", r.hv2.Run(t, fmt.Sprintf(printCounter, "after")))

	r.hv2.Run(t, "ip route replace 198.51.100.14 dev eth0")
	r.Outside.Run(t, send)
	r.hv2.Wait(t, fmt.Sprintf(printCounter, "after")+" | grep -x 'packets 1'")
	assert.Equal(t, "packets 1", r.hv2.Run(t, fmt.Sprintf(printCounter, "untracked_only")))
	r.Outside.Run(t, "ip route delete 192.0.2.12; ip address delete 198.51.100.14/32 dev lo")
}

// returnNode boots the node that the last run has left out. Its southbound file is moved away, as the guide advises for a damaged file.
func (r *recovery) returnNode(t *testing.T) {
	hosts.Boot(t, r.hv3)
	r.control.Wait(t, useToken(r.hv3)+" | grep -x 200")
	r.hv3.Run(t, "systemctl stop ovn-ovsdb-server-sb; mv /var/lib/ovn/ovnsb_db.db .")
	databases := strings.Fields(r.hv2.Run(t, printDatabases))

	r.playbook.run(t, "")
	r.control.Wait(t, useToken(r.hv3)+" | grep -x 401")
	assert.Equal(t, "3", r.hv3.Run(t, printCluster("sb")+" | grep -c ' at ssl:'"))
	for _, id := range strings.Fields(r.hv2.Run(t, printDatabases)) {
		assert.NotContains(t, databases, id, "the run has not caught up on the restart")
	}
}

const printGuestIndex = "ip netns exec blog.without-one-node cat /sys/class/net/eth0/iflink"

// printTunnelKeys includes the UUIDs of the rows, because a rebuilt database of this size can get the same keys by chance.
const printTunnelKeys = `for table in Datapath_Binding Port_Binding; do
	ovn-sbctl --no-leader-only --format csv --no-headings --columns _uuid,tunnel_key list $table | sort
done`

// restoreFromSurvivor keeps the tunnel keys, and a guest that is newer than the last backup.
func (r *recovery) restoreFromSurvivor(t *testing.T) {
	keys := r.hv1.Run(t, printTunnelKeys)
	require.NotEmpty(t, keys)
	index := r.hv4.Run(t, printGuestIndex)
	r.hv2.Reinstall(t)
	r.hv3.Reinstall(t)
	r.checkGuest(t, "without-one-node")

	r.Follow(t, "backup.md", "1. Stop the remaining databases")
	r.Follow(t, "backup.md", "Keep the southbound data")
	r.Follow(t, "backup.md", "2a. Take the data of a surviving node")
	assertNoWarning(t, r.Follow(t, "backup.md", "3. Run the playbook"))

	assert.Equal(t, keys, r.hv2.Run(t, printTunnelKeys))
	r.startGuest(t, "from-survivor")
	r.checkGuest(t, "without-one-node")
	assert.Equal(t, index, r.hv4.Run(t, printGuestIndex), "the guest has lost its interface")
}

func (r *recovery) restoreFromBackup(t *testing.T) {
	r.Follow(t, "backup.md", "Back up the database")
	r.Follow(t, "backup.md", "Copy the backups to another machine")
	for _, node := range []*hosts.Host{r.hv1, r.hv2, r.hv3} {
		node.Reinstall(t)
	}
	r.Follow(t, "backup.md", "2b. Or take a backup")
	assertNoWarning(t, r.Follow(t, "backup.md", "3. Run the playbook"))
	r.startGuest(t, "from-backup")
	r.checkGuest(t, "from-survivor")
}

// warnAboutCertificates gives hv1 certificates for 29 days.
func (r *recovery) warnAboutCertificates(t *testing.T) {
	r.control.Run(t, `
		issue=packaging/ansible/roles/certificates/files/issue
		$issue cloud/secrets central-ca central.pem central IP:192.0.2.11 29 1
		$issue cloud/secrets hypervisor-ca hypervisor.pem hv1 IP:192.0.2.11 29 1
		scp cloud/secrets/{central,hypervisor}.pem hv1:
		ssh hv1 'chgrp ovn-vpc central.pem; chmod 640 central.pem; mv central.pem hypervisor.pem /etc/ovn-vpc'`)
	r.hv2.Wait(t, "ovn-vpc doctor | grep 'the certificate of ssl:192.0.2.11:6641 (--nb) expires on'")
	for _, sample := range []string{
		`database_certificate_expiry_timestamp_seconds{database="northbound",member="ssl:192.0.2.11:6641"}`,
		"agent_certificate_expiry_timestamp_seconds",
	} {
		assert.Equal(t, "28", r.hv1.Run(t, "echo $(( ($("+readMetric(sample)+") - $(date +%s) - 1) / 86400 ))"), sample)
	}
}

// replaceCAs follows the guide after a break-in into hv2.
func (r *recovery) replaceCAs(t *testing.T) {
	r.hv1.Run(t, "scp hv2:/etc/ovn-vpc/central.pem stolen.pem; cp /etc/ovn-vpc/hypervisor.pem old-hypervisor.pem")
	r.hv2.Reinstall(t)
	assertNoWarning(t, r.control.Run(t, "exec 2>&1\n"+hosts.FindBlock(t, "production.md", "Replace the CAs", "sh")))

	const client = "ovsdb-client --timeout 30 -p %[1]s -c %[1]s -C /etc/ovn-vpc/central-ca.pem list-dbs ssl:%s:%d"
	for _, node := range []*hosts.Host{r.hv1, r.hv2, r.hv3} {
		for _, port := range []int{6641, 16642} {
			r.hv1.Run(t, fmt.Sprintf(client, "/etc/ovn-vpc/central.pem", node.Address, port))
			assertFails(t, &r.hv1.Shell, fmt.Sprintf(client, "stolen.pem", node.Address, port))
		}
		r.hv1.Run(t, fmt.Sprintf(client, "/etc/ovn-vpc/hypervisor.pem", node.Address, 6642))
		assertFails(t, &r.hv1.Shell, fmt.Sprintf(client, "old-hypervisor.pem", node.Address, 6642))
	}
	const getVPCs = "curl --silent --fail --cacert cloud/secrets/central-ca.pem https://hv3:8443/v1/vpcs --header \"Authorization: Bearer $(cat %s)\""
	r.control.Wait(t, fmt.Sprintf(getVPCs, "cloud/secrets/admin.token"))
	assertFails(t, &r.control.Shell, fmt.Sprintf(getVPCs, "old-secrets/admin.token"))
	r.startGuest(t, "new-cas")
}

func (r *recovery) refuseToCutOffHypervisor(t *testing.T) {
	r.playbook.edit(t, "s/, hv4: //")
	r.playbook.assertRefused(t, "", "The firewalls would cut off hv4")
	r.hv4.Run(t, connect(r.hv1.Address, 6642))
}

func (r *recovery) cutOffHypervisorAndUpgradeOVN(t *testing.T) {
	const printVersions = "dpkg-query --show ovn-common ovn-central ovn-host"
	r.hv1.Run(t, addOVNSource("/root/dist/ovn/amd64", "+newer"))
	r.hv1.Run(t, "apt-get upgrade")
	assert.NotContains(t, r.hv1.Run(t, printVersions), "+newer")

	// The last check of the playbook fails while a chassis does not answer, so this deletes the chassis once the firewalls have closed.
	r.hv1.Run(t, `for guest in without-one-node from-survivor from-backup new-cas; do ovn-vpc delete attachment blog/$guest; done
		systemd-run bash -c 'while nft list table inet ovn-vpc-host | grep -F 192.0.2.14; do sleep 1; done
			ovn-sbctl --no-leader-only chassis-del hv4'`)

	// A tenant has deleted the attachment of a running guest, and has chosen an MTU that the underlay cannot carry.
	r.hv1.Run(t, `ovs-vsctl add-port br-int vnet0 -- set Interface vnet0 type=internal external_ids:iface-id=blog/deleted
		ovn-vpc patch vpc blog --set mtu=9000`)

	output := r.control.Run(t, r.playbook.command("-e ovn_vpc_cut_off_hypervisors=true "+upgradeOVN))
	assert.Contains(t, output, "has iface-id blog/deleted, but OVN has no such port")
	assert.Contains(t, output, "has MTU 9000")
	assert.Len(t, warning.FindAllString(output, -1), 2)
	assertFails(t, &r.hv4.Shell, connect(r.hv1.Address, 6642))
	assert.Equal(t, 3, strings.Count(r.hv1.Run(t, printVersions), "+newer"))
	assert.Len(t, strings.Fields(r.hv1.Run(t, "apt-mark showhold")), 5)
}
