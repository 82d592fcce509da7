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

func TestMain(m *testing.M) { hosts.Main(m) }

// deployment is the installation that the guides build. It ends up with these guests in the tier web:
//
//	web-1  a network namespace on hv1, and a backend of the load balancer
//	web-2  a backend that never starts
//	vm-1   a VM with cloud-init and a floating IP, first on hv1 and then on hv2
//	vm-2   a VM on a tap of the agent on hv1
type deployment struct {
	*hosts.Site
	central, hv1, hv2 *hosts.Host

	floatingIP string // of vm-1
	vm2Address string
}

// TestProduction follows the guides from empty hosts to SSH into a VM, and then disturbs the result.
func TestProduction(t *testing.T) {
	site := hosts.NewSite(t)
	d := &deployment{
		Site:    site,
		central: site.AddHost(t, "central", "192.0.2.1"),
		hv1:     site.AddHost(t, "hv1", "192.0.2.11"),
		hv2:     site.AddHost(t, "hv2", "192.0.2.12"),
	}
	site.Step(t, "InstallPackage", d.installPackage)
	site.Step(t, "DeployCentralNode", d.deployCentralNode)
	site.Step(t, "JoinHypervisors", d.joinHypervisors)
	site.Step(t, "PlugGuests", d.plugGuests)
	site.Step(t, "ConnectExternalNetwork", d.connectExternalNetwork)
	site.Step(t, "StartVM", d.startVM)
	site.Step(t, "RestrictHypervisors", d.checkHypervisorIsRestricted)
	site.Step(t, "FailOverBackends", d.failOverBackends)
	site.Step(t, "StartVMOnTap", d.startVMOnTap)
	site.Step(t, "LogIn", d.logIn)
	site.Step(t, "Migrate", d.migrate)
	site.Step(t, "RebootWithoutCentralNode", d.rebootWithoutCentralNode)
	site.Step(t, "RebootOthers", d.rebootOthers)
	site.Step(t, "UpgradePackage", d.upgradePackage)
	site.Step(t, "Doctor", d.checkDoctor)
	site.Step(t, "InstallBinary", d.installBinary)
	site.AssertFollowed(t, productionPages...)
}

func (d *deployment) hypervisors() []*hosts.Host { return []*hosts.Host{d.hv1, d.hv2} }

func (d *deployment) installPackage(t *testing.T) {
	hosts.Boot(t, d.central, d.hv1, d.hv2)
	d.Follow(t, "install.md", "Install a package")
}

func (d *deployment) deployCentralNode(t *testing.T) {
	d.Follow(t, "production.md", "Install the OVN central services")
	d.central.Wait(t, "ovn-nbctl show; ovn-sbctl show") // Debian's units do not wait for the databases.
	d.Follow(t, "production.md", "Protect the databases")
	d.Follow(t, "production.md", "Install ovn-vpc")
	d.Follow(t, "production.md", "Run the server")
	d.Follow(t, "production.md", "Add a tenant")
	d.central.Run(t, "ovn-vpc apply -f examples/three-tier/")
}

func (d *deployment) joinHypervisors(t *testing.T) {
	d.Follow(t, "hypervisors.md", "Join OVN")
	d.Follow(t, "hypervisors.md", "Use the userspace datapath")
	for _, hv := range d.hypervisors() {
		d.central.Wait(t, "ovn-vpc get chassis | grep -w "+hv.Name)
		hv.Wait(t, "ovs-ofctl show br-int")
	}
}

func (d *deployment) plugGuests(t *testing.T) {
	d.hv1.Run(t, "ip tuntap add tap0 mode tap")
	d.Follow(t, "hypervisors.md", "Plug a guest")
	d.central.Run(t, "ovn-vpc wait attachment app-1 --vpc shop --timeout 5m")
	d.hv1.Run(t, "ovs-vsctl del-port tap0; ip link delete tap0")

	d.Follow(t, "hypervisors.md", "Run the agent")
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
	d.Follow(t, "external.md", "Prepare the gateway chassis")
	d.central.WriteFile(t, "external.yaml", hosts.FindBlock(t, "external.md", "Add a gateway and a load balancer", "yaml"))
	d.central.Run(t, "ovn-vpc apply -f external.yaml")
	d.checkUplinks(t)
	d.checkLoadBalancer(t)
}

// startVM does not wait for the guest, which boots during the next steps.
func (d *deployment) startVM(t *testing.T) {
	d.Follow(t, "libvirt.md", "Prepare the hypervisor")
	d.hv1.Wait(t, "ovn-vpc get vpcs | grep -w shop")
	d.hv1.Run(t, "cd "+hosts.ImageDir+"; cp debian.qcow2 vm-2.qcow2")
	d.Follow(t, "libvirt.md", "Start a VM")
	d.floatingIP = d.central.Run(t, "ovn-vpc get floatingip vm-1 --vpc shop -o jsonpath={.status.address}")
}

// checkHypervisorIsRestricted uses the key of hv1 as an intruder on that host would.
// Each refusal is paired with a request that differs in one respect and succeeds.
func (d *deployment) checkHypervisorIsRestricted(t *testing.T) {
	const (
		asHV1    = " --timeout 60 -p /etc/ovn/hv1-privkey.pem -c /etc/ovn/hv1-cert.pem -C /etc/ovn/cacert.pem "
		asServer = " --timeout 60 -p /etc/ovn-vpc/client-privkey.pem -c /etc/ovn-vpc/client-cert.pem -C /etc/ovn-vpc/cacert.pem "
		sbctl    = "ovn-sbctl --db ssl:192.0.2.1:6642" + asHV1
	)
	assertRefused := func(script, reason string) {
		t.Helper()
		_, err := d.hv1.Try(script)
		assert.ErrorContains(t, err, reason, script)
	}

	assert.Contains(t, d.central.Run(t, "ovsdb-client"+asServer+"list-dbs ssl:192.0.2.1:6641"), "OVN_Northbound")
	// ovsdb-client may fail to send its request before it reads the alert. openssl only reads.
	assertRefused("openssl s_client -quiet -key /etc/ovn/hv1-privkey.pem -cert /etc/ovn/hv1-cert.pem 192.0.2.1:6641", "alert unknown ca")

	assert.Contains(t, d.central.Run(t, "ovsdb-client"+asServer+"list-dbs ssl:127.0.0.1:16642"), "OVN_Southbound")
	assertRefused("ovsdb-client"+asHV1+"list-dbs ssl:192.0.2.1:16642", "Connection refused")
	assert.Equal(t, "127.0.0.1:16642", d.central.Run(t, "ss -Hltn sport 16642 | awk '{print $4}'"))

	d.hv1.Run(t, sbctl+"set Chassis hv1 external_ids:test=1")
	for _, command := range []string{
		"set Chassis hv2 external_ids:test=1",
		"set Chassis_Private hv2 nb_cfg=1000000",
		"set Encap " + d.central.Run(t, "ovn-sbctl --bare --columns _uuid find Encap chassis_name=hv2 type=vxlan") + " ip=192.0.2.11",
		"chassis-del hv2",
		"set Port_Binding shop/web-2 external_ids:test=1",
		"set-connection pssl:6642",
	} {
		assertRefused(sbctl+command, "permission error")
	}

	// Clients trust cacert.pem to identify the databases.
	d.central.Run(t, "openssl verify -CAfile /etc/ovn/cacert.pem /etc/ovn/central-cert.pem")
	assertRefused("openssl verify -CAfile /etc/ovn/cacert.pem /etc/ovn/hv1-cert.pem", "verification failed")
}

func (d *deployment) failOverBackends(t *testing.T) {
	waitForStatus := func(port, status string) {
		t.Helper()
		d.central.Wait(t, fmt.Sprintf("ovn-sbctl --bare --columns status find Service_Monitor logical_port=%s | grep -x %s", port, status))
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
	d.vm2Address = d.central.Run(t, "ovn-vpc get attachment vm-2 --vpc shop -o jsonpath={.status.addresses[0]}")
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

func (d *deployment) rebootWithoutCentralNode(t *testing.T) {
	hosts.PowerOff(t, d.central)
	d.checkTrafficAtOnce(t)

	d.Outside.Run(t, d.ssh("sync"))    // The guest may lose power, and has only just written its host key.
	d.hv1.Run(t, "virsh destroy vm-2") // It would ignore the request to shut down.
	hosts.PowerOff(t, d.hv1, d.hv2)
	hosts.Boot(t, d.hv1)
	// Nothing passes yet: ovn-controller needs the southbound database to compute its flows.
	d.hv1.Wait(t, "virsh list --name | grep -x vm-2")
	d.hv1.Run(t, "ip netns exec shop.web-1 ip link show eth0")
}

func (d *deployment) rebootOthers(t *testing.T) {
	hosts.Boot(t, d.central, d.hv2)
	d.checkUplinks(t)
	d.checkTraffic(t)
}

// raiseVersion repacks the deb package with a higher version, and removes the original.
const raiseVersion = `
	dpkg-deb --raw-extract dist/ovn-vpc_*_amd64.deb package
	rm dist/ovn-vpc_*_amd64.deb
	sed -i '/^Version:/s/$/+upgrade/' package/DEBIAN/control
	dpkg-deb -Znone --build package dist`

func (d *deployment) upgradePackage(t *testing.T) {
	services := map[*hosts.Host]string{d.central: "ovn-vpc-server", d.hv1: "ovn-vpc-agent", d.hv2: "ovn-vpc-agent"}
	const printInvocation = "systemctl show --value --property InvocationID "
	before := map[*hosts.Host]string{}
	for host, service := range services {
		host.Run(t, raiseVersion)
		before[host] = host.Run(t, printInvocation+service)
	}
	d.Follow(t, "install.md", "Install a package")
	for host, service := range services {
		assert.Contains(t, host.Run(t, "dpkg-query --show ovn-vpc"), "+upgrade")
		host.Run(t, "systemctl is-active "+service)
		assert.NotEqual(t, before[host], host.Run(t, printInvocation+service), "%s has not restarted on %s", service, host.Name)
	}
	d.checkTrafficAtOnce(t)
	d.checkUplinks(t)
}

func (d *deployment) checkDoctor(t *testing.T) {
	for _, doctor := range []string{
		"ovn-vpc doctor",
		"ovn-vpc doctor --server https://vpc.example.org:8443 --token-file ops.token --ca-cert ca.pem",
	} {
		d.central.Wait(t, doctor+" | tee /dev/stderr | grep 'No problems found'")
	}
	for _, hv := range d.hypervisors() {
		assert.Contains(t, hv.Run(t, "ovn-vpc doctor --host"), "No problems found")
	}
}

func (d *deployment) installBinary(t *testing.T) {
	d.Follow(t, "install.md", "Install only the binary")
	assert.Contains(t, d.central.Run(t, "/usr/local/bin/ovn-vpc get vpcs"), "shop")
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

// checkUplinks waits until the central node knows that both uplinks work. Traffic alone would test only the active one.
func (d *deployment) checkUplinks(t *testing.T) {
	t.Helper()
	for _, hv := range d.hypervisors() {
		hv.Wait(t, "ovn-vpc agent status | grep -E '^public +up'")
		d.central.Wait(t, "ovn-sbctl get Chassis "+hv.Name+" other_config:ovn-cms-options | grep ovn-vpc-uplink-up=public")
	}
}
