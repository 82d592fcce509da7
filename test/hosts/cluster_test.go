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

// deployment is the installation that the guides build. hv1 to hv3 are central nodes and hypervisors,
// and hv4 is a hypervisor for a while. The VPC ends up with these guests:
//
//	web-1  a network namespace on hv1, and a backend of the load balancer
//	web-2  a backend that never starts
//	app-1  a network namespace on hv3
//	vm-1   a VM with cloud-init and a floating IP, first on hv1 and then on hv2
//	vm-2   a VM on a tap of the agent on hv1
type deployment struct {
	*hosts.Site
	control, hv1, hv2, hv3, hv4 *hosts.Host
	playbook                    playbook

	floatingIP string // of vm-1
	vm2Address string
}

// TestCluster follows the guides from empty hosts to SSH into a VM, and then changes and disturbs the result.
func TestCluster(t *testing.T) {
	site := hosts.NewSite(t)
	d := &deployment{
		Site:    site,
		control: site.AddHost(t, "control", "192.0.2.1"),
		hv1:     site.AddHost(t, "hv1", "192.0.2.11"),
		hv2:     site.AddHost(t, "hv2", "192.0.2.12"),
		hv3:     site.AddHost(t, "hv3", "192.0.2.13"),
		hv4:     site.AddHost(t, "hv4", "192.0.2.14"),
	}
	d.playbook = playbook{control: d.control, inventory: clusterInventory}
	site.Step(t, "PrepareControlMachine", d.prepareControlMachine)
	site.Step(t, "Install", d.install)
	site.Step(t, "RunAgain", d.runAgain)
	site.Step(t, "PlugGuests", d.plugGuests)
	site.Step(t, "ConnectExternalNetwork", d.connectExternalNetwork)
	site.Step(t, "StopEachCentralNode", d.stopEachCentralNode)
	site.Step(t, "StartVM", d.startVM)
	site.Step(t, "AddHypervisorAndRenew", d.addHypervisorAndRenew)
	site.Step(t, "ReportOutdatedFirewall", d.reportOutdatedFirewall)
	site.Step(t, "RemoveGatewayChassis", d.removeGatewayChassis)
	site.Step(t, "KeepSharedBridge", d.keepSharedBridge)
	site.Step(t, "RestrictHypervisors", d.checkHypervisorIsRestricted)
	site.Step(t, "FailOverBackends", d.failOverBackends)
	site.Step(t, "StartVMOnTap", d.startVMOnTap)
	site.Step(t, "LogIn", d.logIn)
	site.Step(t, "Migrate", d.migrate)
	site.Step(t, "Upgrade", d.upgrade)
	site.Step(t, "RemoveHypervisor", d.removeHypervisor)
	site.Step(t, "RunWithoutGatewayNode", d.runWithoutGatewayNode)
	site.Step(t, "ReplaceCentralNode", d.replaceCentralNode)
	site.Step(t, "RebootWithoutQuorum", d.rebootWithoutQuorum)
	site.Step(t, "RebootOthers", d.rebootOthers)
	site.AssertFollowed(t, clusterPages...)
}

func (d *deployment) centralNodes() []*hosts.Host { return []*hosts.Host{d.hv1, d.hv2, d.hv3} }

func (d *deployment) prepareControlMachine(t *testing.T) {
	hosts.Boot(t, d.control, d.hv1, d.hv2, d.hv3)
	d.playbook.install(t)
	d.Follow(t, "install.md", "Install a package")
	d.Follow(t, "production.md", "Prepare the control machine")
	useUserspaceDatapath(t, d.control, d.hv1, d.hv2, d.hv3, d.hv4)
	d.playbook.assertRefused(t, "--limit hv1", "leaves out hv2 and hv3")
	d.playbook.assertRefused(t, "--limit hv1,hv2", "leaves out the central node hv3")
	d.playbook.assertRefused(t, "-e ovn_vpc_tunnel_interface=eth0", "eth0 has an address of the host")
}

func (d *deployment) install(t *testing.T) {
	assertNoWarning(t, d.Follow(t, "production.md", "Run the playbook"))
	d.Follow(t, "production.md", "Create a VPC")
	assert.Contains(t, d.Follow(t, "production.md", "Use the servers"), "shop")
	for _, node := range d.centralNodes() {
		assert.Contains(t, node.Run(t, printCluster("nb")), "Election timer: 10000")
		assert.Contains(t, node.Run(t, printCluster("sb")), "Election timer: 16000")
		assertUsesJemalloc(t, node)
		for _, ca := range []string{"central-ca", "hypervisor-ca"} {
			key := d.control.Run(t, "sed -n 3p cloud/secrets/"+ca+"-key.pem")
			assert.Empty(t, node.Run(t, "grep -rlF '"+key+"' /etc /root /tmp /var/lib/ovn || [ $? = 1 ]"))
		}
	}
}

// printCluster returns a script that prints the state of the local member of the database nb or sb.
func printCluster(db string) string {
	name := map[string]string{"nb": "OVN_Northbound", "sb": "OVN_Southbound"}[db]
	return fmt.Sprintf("ovn-appctl -t /run/ovn/ovn%s_db.ctl cluster/status %s", db, name)
}

func (d *deployment) runAgain(t *testing.T) {
	d.playbook.assertUnchanged(t, "")
	d.playbook.assertRefused(t, "-e ovn_vpc_secrets_dir=/root/lost", "The CA of this host is not in /root/lost")
}

func (d *deployment) plugGuests(t *testing.T) {
	d.hv1.Run(t, "ip tuntap add tap0 mode tap")
	d.Follow(t, "hypervisors.md", "Plug a guest")
	d.hv1.Run(t, "ovn-vpc wait attachment app-1 --vpc shop --timeout 5m")
	d.hv1.Run(t, "ovs-vsctl del-port tap0; ip link delete tap0")
	d.hv1.Run(t, "ovn-vpc patch attachment shop/app-1 --set chassis=hv3 --set plug.type=netns")

	d.Follow(t, "hypervisors.md", "Let the agent plug a guest")
	d.hv1.WriteFile(t, "/etc/systemd/system/web-1.service", webService)
	d.hv1.Run(t, `
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web-1 -keyout web-1.pem -out web-1.pem
		systemctl enable --now web-1`)
}

// webService is an HTTPS server in the namespace of web-1.
const webService = `[Unit]
After=ovn-vpc-agent.service
[Service]
ExecStart=ip netns exec shop.web-1 openssl s_server -www -port 443 -cert /root/web-1.pem
[Install]
WantedBy=multi-user.target
`

func (d *deployment) connectExternalNetwork(t *testing.T) {
	// The playbook has created the network, which is the first document.
	_, documents, _ := strings.Cut(hosts.FindBlock(t, "external.md", "Add a gateway and a load balancer", "yaml"), "---\n")
	d.hv1.WriteFile(t, "external.yaml", documents)
	d.hv1.Run(t, "ovn-vpc apply -f external.yaml")
	d.checkUplinks(t)
	d.checkLoadBalancer(t)
}

// startVM does not wait for the guest, which boots during the next steps.
func (d *deployment) startVM(t *testing.T) {
	d.hv1.Run(t, "cd "+hosts.ImageDir+"; cp debian.qcow2 vm-2.qcow2")
	d.Follow(t, "libvirt.md", "Start a VM")
	d.floatingIP = d.hv1.Run(t, "ovn-vpc get floatingip vm-1 --vpc shop -o jsonpath={.status.address}")
}

// checkHypervisorIsRestricted uses the key of hv4 as an intruder on that host would.
// Each refusal is paired with a request that differs in one respect and succeeds.
func (d *deployment) checkHypervisorIsRestricted(t *testing.T) {
	const (
		key   = "/etc/ovn-vpc/hypervisor.pem"
		ca    = "/etc/ovn-vpc/central-ca.pem"
		sbctl = "ovn-sbctl --no-leader-only --db ssl:192.0.2.11:6642 --timeout 60 -p " + key + " -c " + key + " -C " + ca + " "
	)
	assertRefused := func(host *hosts.Host, script, reason string) {
		t.Helper()
		_, err := host.Try(script)
		assert.ErrorContains(t, err, reason, script)
	}

	d.hv4.Run(t, "test ! -e /etc/ovn-vpc/central.pem; test ! -e /etc/ovn-vpc/admin.token")
	for _, port := range []int{6641, 6643, 6644, 9477, 16642} {
		d.hv2.Run(t, connect(d.hv1.Address, port))
		assertFails(t, &d.hv4.Shell, connect(d.hv1.Address, port))
	}
	assertFails(t, &d.control.Shell, connect(d.hv1.Address, 6642))

	// The firewall admits hv2. ovsdb-client may fail to send its request before it reads the alert; openssl only reads.
	assertRefused(d.hv2, "openssl s_client -quiet -cert "+key+" 192.0.2.11:6641", "alert unknown ca")

	d.hv4.Run(t, sbctl+"set Chassis hv4 external_ids:test=1")
	for _, command := range []string{
		"set Chassis hv2 external_ids:test=1",
		"set Chassis_Private hv2 nb_cfg=1000000",
		"set Encap " + d.hv4.Run(t, sbctl+"--bare --columns _uuid find Encap chassis_name=hv2 type=vxlan") + " ip=192.0.2.14",
		"chassis-del hv2",
		"set Port_Binding shop/web-2 external_ids:test=1",
		"set-connection pssl:6642",
	} {
		assertRefused(d.hv4, sbctl+command, "permission error")
	}

	// Clients trust the central CA to identify the databases.
	d.hv1.Run(t, "openssl verify -CAfile "+ca+" /etc/ovn-vpc/central.pem")
	assertRefused(d.hv4, "openssl verify -CAfile "+ca+" "+key, "verification failed")
}

func (d *deployment) failOverBackends(t *testing.T) {
	waitForStatus := func(port, status string) {
		t.Helper()
		const find = "ovn-sbctl --no-leader-only --bare --columns status find Service_Monitor"
		d.hv1.Wait(t, fmt.Sprintf("%s logical_port=%s | grep -x %s", find, port, status))
	}
	// No chassis checks web-2, so only the server can have written this status.
	waitForStatus("shop/web-2", "offline")
	waitForStatus("shop/web-1", "online")

	// The ovn-controller of hv1 must undo this under RBAC.
	d.Follow(t, "external.md", "Keep connections away from failed backends")
	waitForStatus("shop/web-1", "online")
	d.checkLoadBalancer(t)
}

// tapDomain is a VM that only configures its address. It boots much faster than one with systemd.
const tapDomain = `<domain type='qemu'>
  <name>vm-2</name>
  <memory unit='MiB'>256</memory>
  <os>
    <type machine='pc'>hvm</type>
    <kernel>%[1]s/vmlinuz</kernel>
    <initrd>%[1]s/initrd</initrd>
    <cmdline>root=/dev/vda1 quiet console=ttyS0 init=/bin/sh -- -c "modprobe virtio_net;
      ip link set eth0 up; ip address add %[2]s/24 dev eth0; sleep infinity"</cmdline>
  </os>
  <devices>
    <disk type='file'><driver type='qcow2'/><source file='%[1]s/vm-2.qcow2'/><target dev='vda'/></disk>
    <serial type='file'><source path='/var/log/libvirt/qemu/vm-2-console.log'/></serial>
    %[3]s
  </devices>
</domain>
`

func (d *deployment) startVMOnTap(t *testing.T) {
	d.Follow(t, "libvirt.md", "Let the agent create the interface")
	d.vm2Address = d.hv1.Run(t, "ovn-vpc get attachment vm-2 --vpc shop -o jsonpath={.status.addresses[0]}")
	driver := hosts.FindBlock(t, "libvirt.md", "Userspace datapath", "xml")
	nic := strings.Replace(d.hv1.Run(t, "cat vm-2-interface.xml"), "</interface>", driver+"</interface>", 1)
	domain := fmt.Sprintf(tapDomain, hosts.ImageDir, d.vm2Address, nic)
	// The kernel's command line must be a single line.
	d.hv1.WriteFile(t, "vm-2.xml", strings.ReplaceAll(domain, ";\n", ";"))
	d.hv1.Run(t, "virsh define vm-2.xml; virsh autostart vm-2; virsh start vm-2")
	d.hv1.Wait(t, "ip netns exec shop.web-1 ping -c1 -W2 "+d.vm2Address)
}

func (d *deployment) logIn(t *testing.T) {
	d.Outside.Wait(t, d.ssh("test -e /run/cloud-init/result.json"))
	assert.Contains(t, d.Outside.Run(t, d.ssh("cat /run/cloud-init/result.json")), `"errors": []`)
	assert.Contains(t, d.Outside.Run(t, d.ssh("ip link")), " mtu 1442 ")
	d.checkTraffic(t)
}

func (d *deployment) migrate(t *testing.T) {
	const printBootID = "cat /proc/sys/kernel/random/boot_id"
	bootID := d.Outside.Run(t, d.ssh(printBootID))
	d.Follow(t, "libvirt.md", "Migrate a VM")
	assert.Equal(t, "vm-1", d.hv2.Run(t, "virsh list --name"))
	d.checkTraffic(t)
	assert.Equal(t, bootID, d.Outside.Run(t, d.ssh(printBootID)), "the guest has restarted")
	d.Follow(t, "libvirt.md", "Start a VM at boot")
}

func (d *deployment) rebootWithoutQuorum(t *testing.T) {
	for _, node := range d.centralNodes() {
		node.Run(t, "systemctl stop ovn-central ovn-vpc-server")
	}
	d.checkTrafficAtOnce(t)

	d.hv1.Run(t, "virsh destroy vm-2") // It would ignore the request to shut down.
	hosts.PowerOff(t, d.centralNodes()...)
	hosts.Boot(t, d.hv1)
	// Nothing passes yet: ovn-controller needs the southbound database to compute its flows.
	d.hv1.Wait(t, "virsh list --name | grep -x vm-2")
	d.hv1.Run(t, "ip netns exec shop.web-1 ip link show eth0")
}

func (d *deployment) rebootOthers(t *testing.T) {
	hosts.Boot(t, d.hv2, d.hv3)
	d.checkUplinks(t)
	d.checkTraffic(t)
	d.waitUntilHealthy(t)
	assertFails(t, &d.control.Shell, connect(d.hv1.Address, 16642))
	assert.Contains(t, d.hv1.Run(t, printZoneLimits), "default limit=20000")
	assert.Contains(t, d.hv1.Run(t, "ovs-vsctl get Open_vSwitch . external_ids:ovn-enable-lflow-cache"), "false", "on OVN 25.03.0")
}

// serverCLI returns the start of a command for the control machine.
func serverCLI(node *hosts.Host) string {
	return "ovn-vpc --server https://" + node.Name + ":8443 --token-file cloud/secrets/admin.token --ca-cert cloud/secrets/central-ca.pem "
}

// waitUntilHealthy waits until each server finds no problem.
func (d *deployment) waitUntilHealthy(t *testing.T) {
	t.Helper()
	for _, node := range d.centralNodes() {
		d.control.Wait(t, serverCLI(node)+"doctor | tee /dev/stderr | grep 'No problems found'")
	}
}

// ssh returns a script that runs a command in vm-1. The command must not contain single quotes.
func (d *deployment) ssh(command string) string {
	const options = "-F none -o BatchMode=yes -o ConnectTimeout=30 -o ServerAliveInterval=30" +
		" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
	return fmt.Sprintf("ssh %s -i %s debian@%s '%s'", options, d.SSHKey, d.floatingIP, command)
}

// checkTraffic waits until every guest is reachable, and vm-1 reaches the upstream router and vm-2.
func (d *deployment) checkTraffic(t *testing.T) {
	t.Helper()
	d.Outside.Wait(t, d.pingFromVM(t))
	d.checkLoadBalancer(t)
}

// checkTrafficAtOnce is checkTraffic after a step that must cause no outage.
func (d *deployment) checkTrafficAtOnce(t *testing.T) {
	t.Helper()
	d.Outside.Run(t, d.pingFromVM(t))
	d.Outside.Run(t, fetchPages)
}

func (d *deployment) pingFromVM(t *testing.T) string {
	require.NotEmpty(t, d.vm2Address)
	return d.ssh("ping -c1 -w10 203.0.113.1 && ping -c1 -w10 " + d.vm2Address)
}

// fetchPages makes enough connections to notice a failed backend that gets its share.
const fetchPages = `for _ in {1..10}; do
	curl --silent --show-error --insecure --noproxy '*' --max-time 10 https://203.0.113.60/ | grep s_server
done`

func (d *deployment) checkLoadBalancer(t *testing.T) {
	t.Helper()
	d.Outside.Wait(t, fetchPages)
}

// checkUplinks waits until the database knows that all uplinks work. Traffic alone would test only the active one.
func (d *deployment) checkUplinks(t *testing.T) {
	t.Helper()
	for _, hv := range d.centralNodes() {
		hv.Wait(t, "ovn-vpc agent status | grep -E '^public +up'")
		d.hv1.Wait(t, "ovn-sbctl --no-leader-only get Chassis "+hv.Name+" other_config:ovn-cms-options | grep ovn-vpc-uplink-up=public")
	}
}
