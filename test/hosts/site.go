package hosts

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var pause = flag.Bool("pause", false, "after a failed step, keep the hosts running until told to retry or continue")

// ImageDir is the directory of VM images, which all hosts share.
const ImageDir = "/var/lib/libvirt/images"

// A Site is a set of hosts with their networks and shared storage. Only one Site can exist at a time.
//
// On each host, /root has a copy of ansible.cfg, dist/, examples/ and packaging/. ImageDir has debian.qcow2, a
// guest with cloud-init, and its vmlinuz and initrd. Root can log in to all hosts by SSH.
type Site struct {
	// Outside runs scripts on the routers of the hosts, with the addresses 192.0.2.254 and 203.0.113.1.
	Outside *Shell
	// SSHKey is the path of root's private key, for use by Outside.
	SSHKey string

	dir      string // the disks of the hosts, in memory
	images   string // the output of hack/hosts-images.sh
	hosts    []*Host
	followed map[pageSection]bool
}

// NewSite creates the networks and the storage. The test must run under [Main].
func NewSite(t *testing.T) *Site {
	require.NotEmpty(t, os.Getenv(cgroupEnv), "TestMain must call hosts.Main")
	require.NotEmpty(t, os.Getenv("OVN_VPC_CACHE"), "OVN_VPC_CACHE is not set: run make test-hosts")
	s := &Site{
		Outside:  &Shell{Name: "outside", enter: []string{"env", "LC_ALL=C"}},
		SSHKey:   "/run/site/ssh/id_ed25519",
		dir:      "/run/site",
		images:   filepath.Join(os.Getenv("OVN_VPC_CACHE"), "hosts"),
		followed: map[pageSection]bool{},
	}
	require.FileExists(t, filepath.Join(s.images, ".complete"), "run hack/setup.sh hosts")
	t.Cleanup(func() {
		s.Outside.Run(t, `
			for bridge in underlay external tunnels; do ip link delete $bridge; done
			ip address flush lo scope global
			rm -rf --one-file-system `+s.dir)
	})
	// Fixed MAC addresses keep neighbor caches valid across reboots. The userspace
	// datapath does not complete checksums, so every sender must compute them.
	s.Outside.Run(t, fmt.Sprintf(`
		ip link set lo up
		ip link add underlay address 02:00:00:00:00:01 up type bridge
		ip link add external address 02:00:00:00:00:02 up type bridge
		ip link add tunnels address 02:00:00:00:00:03 up type bridge
		ip address add 192.0.2.254/24 dev underlay
		ip address add 203.0.113.1/24 dev external
		ethtool -K underlay tx off
		ethtool -K external tx off

		mkdir -p %[1]s/images %[1]s/ssh
		cp %[2]q/{debian.qcow2,vmlinuz,initrd} %[1]s/images
		cd %[1]s/ssh
		ssh-keygen -q -t ed25519 -N '' -f id_ed25519
		cp id_ed25519.pub authorized_keys
		echo 'StrictHostKeyChecking accept-new' >config`, s.dir, s.images))
	return s
}

// ServeDNS runs a DNS server that knows one name until the test ends. It listens on an address of [Site.Outside].
func (s *Site) ServeDNS(t *testing.T, listen, name, address string) {
	// The host image has dnsmasq for this purpose.
	cmd := exec.CommandContext(t.Context(), "chroot", filepath.Join(s.images, "root"), "dnsmasq", "--no-daemon", "--no-resolv", "--no-hosts",
		"--listen-address="+listen, "--local=/#/", "--host-record="+name+","+address)
	cmd.Stderr = t.Output()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // The end of the test has killed it.
	})
}

func (s *Site) findHost(t *testing.T, name string) *Host {
	t.Helper()
	for _, host := range s.hosts {
		if host.Name == name {
			return host
		}
	}
	t.Fatalf("the test has no host %q", name)
	return nil
}

// Step runs a subtest. Later steps depend on it, so a failure prints the logs of
// the hosts and ends the test. With -pause, the test instead waits for a repair
// by hand. A step that is retried reads the guides again.
func (s *Site) Step(t *testing.T, name string, step func(t *testing.T)) {
	t.Helper()
	for !t.Run(name, step) {
		for _, host := range s.hosts {
			host.printLogs(t)
		}
		if !*pause {
			t.FailNow()
		}
		if s.waitForDecision(t) == "continue" {
			return
		}
	}
}

// waitForDecision waits until someone creates the file "retry" or "continue", and returns that name.
func (s *Site) waitForDecision(t *testing.T) string {
	t.Logf("Paused. Enter the test's namespaces with: nsenter -a -t $(pgrep -nf '^/proc/self/exe .*-pause')\n"+
		"There, %[1]s/HOST/enter opens a shell on a host. To go on, create %[1]s/retry or %[1]s/continue.", s.dir)
	for {
		for _, decision := range []string{"retry", "continue"} {
			if os.Remove(filepath.Join(s.dir, decision)) == nil {
				return decision
			}
		}
		time.Sleep(pollInterval)
	}
}
