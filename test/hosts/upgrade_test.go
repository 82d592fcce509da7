//go:build hosts

package hosts_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
)

// oldCluster is a cluster that commit a8b5fda9 has installed, with Debian's plain OVN.
// Its VPC has the guests web-1 on hv1 and app-1 on hv3.
type oldCluster struct {
	*deployment
	// lostBefore is the number of packets that an upgrade of OVN by the old commit has cost, for each address.
	lostBefore map[string]int
}

// TestUpgrade brings the security fixes of OVN to a running cluster, while its guests ping.
func TestUpgrade(t *testing.T) {
	site := hosts.NewSite(t)
	o := &oldCluster{deployment: &deployment{
		Site:    site,
		control: site.AddHost(t, "control", "192.0.2.1"),
		hv1:     site.AddHost(t, "hv1", "192.0.2.11"),
		hv2:     site.AddHost(t, "hv2", "192.0.2.12"),
		hv3:     site.AddHost(t, "hv3", "192.0.2.13"),
	}}
	o.playbook = playbook{control: o.control, inventory: clusterInventory}
	site.Step(t, "InstallOldCommit", o.installOldCommit)
	site.Step(t, "UpgradeToRebuiltOVN", o.upgradeToRebuiltOVN)
	site.Step(t, "FindOverlappingTenants", o.findOverlappingTenants)
	site.Step(t, "UpgradeOnlyOvnVPC", o.upgradeOnlyOvnVPC)
	site.Step(t, "UpgradeToFixedOVN", o.upgradeToFixedOVN)
}

const (
	runOldPlaybook = "cd old-commit; ansible-playbook -i ../cloud/inventory.yml packaging/ansible/site.yml "
	rebuiltOVN     = "25.03.0-1+b1"
)

const pingingVPC = `
	ovn-vpc create vpc shop --set cidrs=10.10.0.0/16
	ovn-vpc create tier shop/web --set cidrs=10.10.1.0/24 --set acl=default-allow
	ovn-vpc create tier shop/app --set cidrs=10.10.2.0/24 --set acl=default-allow
	ovn-vpc create gateway shop/internet --set network=public
	ovn-vpc create attachment shop/web-1 --set tier=web --set chassis=hv1 --set plug.type=netns
	ovn-vpc create attachment shop/app-1 --set tier=app --set chassis=hv3 --set plug.type=netns`

func (o *oldCluster) installOldCommit(t *testing.T) {
	clone := os.Getenv("OVN_VPC_TEST_OLD_CLONE")
	require.NotEmpty(t, clone, "run make test-hosts, which builds the old commit")
	o.control.CopyRelease(t, clone, "old-commit")

	hosts.Boot(t, o.control, o.hv1, o.hv2, o.hv3)
	o.playbook.install(t)
	useUserspaceDatapath(t, o.control, o.centralNodes()...)
	o.control.Run(t, "cp old-commit/packaging/ansible/inventories/cluster.yml "+clusterInventory)
	o.playbook.edit(t, `s/^    ansible_user:.*/&\n    ovn_vpc_libvirt: false/`)
	o.control.Run(t, runOldPlaybook)
	o.hv1.Run(t, pingingVPC)
}

// countLostPackets pings another tier and the upstream router during a step, and returns the losses for each address.
func (o *oldCluster) countLostPackets(t *testing.T, step func()) map[string]int {
	stopPing := map[string]func() int{}
	for _, address := range []string{o.findAddress(t, "app-1"), "203.0.113.1"} {
		stopPing[address] = o.startPing(t, address)
	}

	step()

	lost := map[string]int{}
	for address, stop := range stopPing {
		lost[address] = stop()
	}
	return lost
}

// upgradeToRebuiltOVN measures what any upgrade of OVN costs. Our packages must later replace such a rebuild by Debian.
func (o *oldCluster) upgradeToRebuiltOVN(t *testing.T) {
	for _, node := range o.centralNodes() {
		node.Run(t, addOVNSource("/srv/mirror", "+b1"))
	}
	o.lostBefore = o.countLostPackets(t, func() { o.control.Run(t, runOldPlaybook+upgradeOVN) })
	o.assertOVN(t, rebuiltOVN)
}

func (o *oldCluster) assertOVN(t *testing.T, version string) {
	t.Helper()
	for _, node := range o.centralNodes() {
		assert.Equal(t, version, node.Run(t, printOVNVersion), node.Name)
		assert.Len(t, strings.Fields(node.Run(t, "apt-mark showhold")), 5, node.Name)
	}
}

// findOverlappingTenants adds lines that only the old server accepts. The guide and the playbook must find them before the upgrade.
func (o *oldCluster) findOverlappingTenants(t *testing.T) {
	const overlap = "pattern red-team-* of tenant red-team overlaps pattern red-* of tenant red"
	check := hosts.FindBlock(t, "upgrade.md", "Check the token file", "sh")
	o.hv2.Run(t, "cp dist/ovn-vpc_*.deb .")
	o.hv2.Run(t, check)

	o.hv2.Run(t, "echo '"+redTeamTenant+"' >>/etc/ovn-vpc/tokens")
	o.playbook.assertRefused(t, `-e '{ovn_vpc_tokens: ["`+redTenant+`"]}'`, overlap)

	o.hv2.Run(t, "echo '"+redTenant+"' >>/etc/ovn-vpc/tokens")
	_, err := o.hv2.Try(check)
	assert.ErrorContains(t, err, overlap)
	o.hv2.Run(t, "sed -i /^red/d /etc/ovn-vpc/tokens")
}

// upgradeOnlyOvnVPC is an ordinary run. It must not restart OVN, although the fixed packages have been built.
func (o *oldCluster) upgradeOnlyOvnVPC(t *testing.T) {
	o.control.Run(t, "mv dist/ovn .")
	o.playbook.assertRefused(t, upgradeOVN, "Run make ovn-debs")
	o.control.Run(t, "mv ovn dist")
	assert.Regexp(t, `Look for the fixed packages.*\nchanged: \[hv1\]`, o.control.Run(t, o.playbook.command("--check "+upgradeOVN)))

	// The new version writes more rows, so the playbook's last check fails until they are added.
	_, err := o.control.Try(o.playbook.command(""))
	assert.ErrorContains(t, err, "drift --repair")
	o.Follow(t, "upgrade.md", "3. Update the rows")

	output := o.control.Run(t, o.playbook.command(""))
	o.assertOVN(t, rebuiltOVN)

	lastTask := output[strings.LastIndex(output, "TASK ["):]
	assert.Contains(t, lastTask, "memory of ovn-controller on these hypervisors: hv1, hv2, hv3.")
	assert.Contains(t, lastTask, "Run make ovn-debs, and then run the playbook with "+upgradeOVN)
	assert.Contains(t, o.hv1.Wait(t, "ovn-vpc doctor"), "on these chassis: hv1, hv2, hv3\n")
}

func (o *oldCluster) upgradeToFixedOVN(t *testing.T) {
	var output string
	command := hosts.FindBlock(t, "upgrade.md", "Install the updates", "sh")
	lost := o.countLostPackets(t, func() { output = o.control.Run(t, "exec 2>&1\n"+command) })
	assertNoWarning(t, output)
	o.assertOVN(t, o.control.Run(t, "cat packaging/ovn/version"))
	assert.Regexp(t, `ok +security-fixes +3 of 3 chassis`, o.hv1.Wait(t, "ovn-vpc doctor"))

	assertUsesJemalloc(t, o.hv1)

	// The length of a restart varies with the load of the machine. The margin is three seconds.
	for address, count := range lost {
		t.Logf("%s: lost %d packets, and %d in the upgrade by the old commit", address, count, o.lostBefore[address])
		assert.LessOrEqual(t, count, o.lostBefore[address]+30, address)
	}

	// Hosts that have the fixes need no packages.
	o.control.Run(t, "rm -r dist/ovn")
	o.playbook.assertUnchanged(t, upgradeOVN)
}
