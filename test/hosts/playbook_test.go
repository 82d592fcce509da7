//go:build hosts

package hosts_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
)

func TestMain(m *testing.M) { hosts.Main(m) }

const (
	oneHostInventory = "packaging/ansible/inventories/one-host.yml"
	clusterInventory = "cloud/inventory.yml"
)

// These lines of a token file are for two tenants whose patterns overlap.
const (
	redTenant     = "red editor red-* cert:CN=red offering=red"
	redTeamTenant = "red-team editor red-team-* cert:CN=red-team offering=red-team"
)

// A playbook runs Ansible on a control machine, with one inventory.
type playbook struct {
	control   *hosts.Host
	inventory string
}

func (p playbook) install(t *testing.T) {
	p.control.Run(t, "apt-get update; apt-get install ansible-core")
}

func (p playbook) command(options string) string {
	return fmt.Sprintf("ansible-playbook -i %s packaging/ansible/site.yml %s 2>&1", p.inventory, options)
}

func (p playbook) run(t *testing.T, options string) string {
	t.Helper()
	output := p.control.Run(t, p.command(options))
	assertNoWarning(t, output)
	return output
}

// edit applies a script of sed to the inventory, and fails if that changes nothing.
func (p playbook) edit(t *testing.T, script string) {
	t.Helper()
	p.control.Run(t, fmt.Sprintf("sed -i.old -E '%s' %[2]s; ! cmp %[2]s.old %[2]s", script, p.inventory))
}

var recapLine = regexp.MustCompile(`(?m)^\S+ +: ok=.*`)

// assertUnchanged runs the playbook, and checks that it changes no host.
func (p playbook) assertUnchanged(t *testing.T, options string) {
	t.Helper()
	output := p.run(t, options)
	recap := recapLine.FindAllString(output, -1)
	require.NotEmpty(t, recap, output)
	for _, line := range recap {
		t.Log(line)
		require.Contains(t, line, " changed=0 ", output)
	}
}

// assertRefused checks that the playbook stops in its first play, with these messages.
func (p playbook) assertRefused(t *testing.T, options string, messages ...string) {
	t.Helper()
	_, err := p.control.Try(p.command(options))
	require.Error(t, err)
	assert.Equal(t, 1, strings.Count(err.Error(), "\nPLAY ["), err)
	for _, message := range messages {
		assert.ErrorContains(t, err, message)
	}
}

var warning = regexp.MustCompile(`(?m)^.*(WARNING|\bwarning[: ] ).*`)

// assertNoWarning checks the output of Ansible, virt-install or ovn-vpc.
func assertNoWarning(t *testing.T, output string) {
	t.Helper()
	assert.Empty(t, warning.FindAllString(output, -1))
}

// useUserspaceDatapath gives each hypervisor of a cluster the settings that the guide shows for hv1.
func useUserspaceDatapath(t *testing.T, control *hosts.Host, hypervisors ...*hosts.Host) {
	settings := hosts.FindBlock(t, "production.md", "Use the userspace datapath", "yaml")
	control.Run(t, "mkdir -p cloud/host_vars")
	for _, hv := range hypervisors {
		address := strings.Replace(hv.Address, "192.0.2.", "198.51.100.", 1)
		control.WriteFile(t, "cloud/host_vars/"+hv.Name+".yml", strings.Replace(settings, "198.51.100.11", address, 1))
	}
}

// connect returns a script that succeeds if it can open a TCP connection.
func connect(address string, port int) string {
	return fmt.Sprintf("timeout 3 bash -c 'exec </dev/tcp/%s/%d'", address, port)
}

// assertNotForwarded sends a ping from the outside through a host, and checks that it does not leave the host again.
func assertNotForwarded(t *testing.T, site *hosts.Site, host *hosts.Host, destination string) {
	t.Helper()
	const printCounter = "nft list table ip test | grep -o 'packets [0-9]*'"
	ping := "ping -c1 -W1 " + destination + " || true"
	host.Run(t, "nft 'table ip test { chain out { type filter hook postrouting priority 0; ip daddr "+destination+" counter; }; }'")
	site.Outside.Run(t, fmt.Sprintf("ip route add %[1]s via %[2]s; %[3]s; ip route delete %[1]s", destination, host.Address, ping))
	assert.Equal(t, "packets 0", host.Run(t, printCounter))
	host.Run(t, ping)
	assert.NotEqual(t, "packets 0", host.Run(t, printCounter), "the counter misses packets")
	host.Run(t, "nft delete table ip test")
}

func assertFails(t *testing.T, shell *hosts.Shell, script string) {
	t.Helper()
	_, err := shell.Try(script)
	assert.Error(t, err, "%s: %s", shell.Name, script)
}

const (
	upgradeOVN      = "-e ovn_vpc_upgrade_ovn=true"
	printOVNVersion = "dpkg-query --show --showformat '${Version}' ovn-host"
)

// addOVNSource returns a script that adds an apt source to a host. The source has the packages
// of OVN from a directory, repacked with a suffix after their version.
func addOVNSource(dir, suffix string) string {
	return fmt.Sprintf(`
		version=$(dpkg-deb --field %[1]s/ovn-common_*.deb Version)
		mkdir /srv/newer
		cd /srv/newer
		for name in ovn-common ovn-central ovn-host; do
			dpkg-deb --raw-extract %[1]s/${name}_*.deb $name
			sed -i "s/$version/&%[2]s/" $name/DEBIAN/control
			dpkg-deb -Znone --build $name
			cat $name/DEBIAN/control
			printf 'Filename: %%s\nSize: %%s\nSHA256: %%s\n\n' $name.deb $(stat --format %%s $name.deb) $(sha256sum <$name.deb | cut -d' ' -f1)
		done | grep -v ^dpkg-deb: >Packages
		echo 'deb [trusted=yes] file:/srv/newer ./' >/etc/apt/sources.list.d/newer.list
		apt-get update`, dir, suffix)
}

// assertUsesJemalloc checks which of OVN's running daemons have loaded that library. The host must have both roles.
func assertUsesJemalloc(t *testing.T, host *hosts.Host) {
	t.Helper()
	for daemon, want := range map[string]bool{"ovn-northd": true, "ovn-controller": true, "ovnnb_db": false, "ovnsb_db": false} {
		mappings := host.Run(t, "cat /proc/$(cat /run/ovn/"+daemon+".pid)/maps")
		assert.Equal(t, want, strings.Contains(mappings, "libjemalloc"), "%s on %s", daemon, host.Name)
	}
}
