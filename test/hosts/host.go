package hosts

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

// A Host is a Debian 13 machine with systemd and SSH, but without Python, OVN and libvirt.
// Its scripts start in /root. Its interface eth0 is configured by ifupdown, and eth1 and eth2 are down.
type Host struct {
	Shell
	Address string // on the underlay, 192.0.2.0/24

	site   *Site
	dir    string
	cgroup string
	// exited is closed when systemd-nspawn has exited. It is nil while the host is off.
	exited chan struct{}
}

const etcHosts = `127.0.0.1 localhost
192.0.2.1 control
192.0.2.11 hv1
192.0.2.12 hv2
192.0.2.13 hv3
192.0.2.14 hv4
`

const etcInterfaces = `source /etc/network/interfaces.d/*
auto eth0
iface eth0 inet static
    address %s/24
    gateway 192.0.2.254
`

// AddHost creates a host that is powered off. Other hosts can resolve its name only if it is in etcHosts.
func (s *Site) AddHost(t *testing.T, name, address string) *Host {
	dir := filepath.Join(s.dir, name)
	h := &Host{
		Shell:   Shell{Name: name, enter: []string{filepath.Join(dir, "enter")}},
		Address: address,
		site:    s,
		dir:     dir,
		cgroup:  filepath.Join(cgroupMount, os.Getenv(cgroupEnv), name),
	}
	s.hosts = append(s.hosts, h)
	h.createDisk(t)
	t.Cleanup(func() { h.destroy(t) })
	return h
}

// Reinstall cuts the power of the host, and boots it with a new disk.
func (h *Host) Reinstall(t *testing.T) {
	h.destroy(t)
	h.createDisk(t)
	Boot(t, h)
}

func (h *Host) destroy(t *testing.T) {
	if h.exited != nil {
		h.checkPanics(t)
		require.NoError(t, os.WriteFile(filepath.Join(h.cgroup, "cgroup.kill"), []byte("1"), 0))
		h.waitUntilOff(t)
	}
	h.site.Outside.Run(t, fmt.Sprintf("umount %[1]s/root; rm -rf --one-file-system %[1]s", h.dir))
}

// CopyRelease copies the playbook, the packages and the examples of a clone into a directory below /root.
func (h *Host) CopyRelease(t *testing.T, clone, dir string) {
	h.site.Outside.Run(t, fmt.Sprintf(`
		mkdir -p %[2]q
		cp -r %[1]q/{ansible.cfg,dist,examples,packaging} %[2]q
		rm -rf %[2]q/packaging/ansible/inventories/secrets`, clone, filepath.Join(h.dir, "root/root", dir)))
}

func (h *Host) createDisk(t *testing.T) {
	s := h.site
	s.Outside.Run(t, fmt.Sprintf(`
		mkdir -p %[1]s/{changes,work,root}
		mount -t overlay overlay -o lowerdir=%[2]q/root,upperdir=%[1]s/changes,workdir=%[1]s/work %[1]s/root
		mkdir %[1]s/root/etc/libvirt
		cp -rT %[3]s/ssh %[1]s/root/root/.ssh`, h.dir, s.images, s.dir))
	h.CopyRelease(t, repository, ".")

	for path, content := range map[string]string{
		"etc/hostname":           h.Name + "\n",
		"etc/hosts":              etcHosts,
		"etc/network/interfaces": fmt.Sprintf(etcInterfaces, h.Address),
		// The containers share the machine's SMBIOS UUID, and libvirt migrates only between different hosts.
		"etc/libvirt/libvirtd.conf": "host_uuid_source = \"machine-id\"\n",
		"etc/libvirt/qemu.conf":     fmt.Sprintf("shared_filesystems = [%q]\n", ImageDir),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(h.dir, "root", path), []byte(content), 0o644))
	}
	enter := fmt.Sprintf(`#!/bin/sh
read -r systemd <%s/payload/init.scope/cgroup.procs || exit
exec nsenter --all --target "$systemd" env -i -C /root HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
	PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin "${@:-bash}"
`, h.cgroup)
	require.NoError(t, os.WriteFile(h.enter[0], []byte(enter), 0o755))
}

// Boot starts the hosts at the same time, and waits until systemd has started their services.
// It fails if a service has failed.
func Boot(t *testing.T, hosts ...*Host) {
	t.Helper()
	for _, h := range hosts {
		h.start(t)
	}
	for _, h := range hosts {
		h.Wait(t, `[[ $(systemctl is-system-running) =~ running|degraded ]]`)
		require.Empty(t, h.Run(t, "systemctl --failed --no-legend"), "failed units on %s", h.Name)
	}
}

// start gives the host a new network namespace. As on a real machine, no interface,
// address or link state survives a reboot.
func (h *Host) start(t *testing.T) {
	t.Helper()
	number := netip.MustParseAddr(h.Address).As4()[3]
	h.site.Outside.Run(t, fmt.Sprintf(`
		ip netns add %[1]s
		ip link add %[1]s-eth0 master underlay up type veth peer eth0 address 02:00:00:00:01:%02[2]x netns %[1]s
		ip link add %[1]s-eth1 master external up type veth peer eth1 address 02:00:00:00:02:%02[2]x netns %[1]s
		ip link add %[1]s-eth2 master tunnels up type veth peer eth2 address 02:00:00:00:03:%02[2]x netns %[1]s
		ip netns exec %[1]s ethtool -K eth0 tx off
		mkdir %[3]s`, h.Name, number, h.cgroup))

	console, err := os.Create(filepath.Join(h.dir, "console.log"))
	require.NoError(t, err)
	defer console.Close()
	cmd := exec.Command("sh", "-ec", `echo $$ >"$0/cgroup.procs"; exec "$@"`, h.cgroup,
		"systemd-nspawn", "--boot", "--directory", filepath.Join(h.dir, "root"), "--machine", h.Name,
		"--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off", "--timezone=off", "--console=read-only",
		"--network-namespace-path=/run/netns/"+h.Name, "--capability=CAP_NET_ADMIN,CAP_IPC_LOCK",
		"--bind", filepath.Join(h.site.dir, "images")+":"+ImageDir)
	// The agent writes to /proc/sys/net.
	cmd.Env = append(os.Environ(), "SYSTEMD_NSPAWN_API_VFS_WRITABLE=network", "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1", "SYSTEMD_SECCOMP=0")
	cmd.Stdout = console
	cmd.Stderr = console
	require.NoError(t, cmd.Start())
	exited := make(chan struct{})
	h.exited = exited
	go func() {
		_ = cmd.Wait() // A host that fails to boot does not answer, and the test then prints its console.
		close(exited)
	}()
}

// PowerOff shuts the hosts down in an orderly way.
func PowerOff(t *testing.T, hosts ...*Host) {
	t.Helper()
	for _, h := range hosts {
		h.checkPanics(t)

		// The shutdown may kill the command before it has exited.
		if _, err := h.Try("systemctl poweroff"); err != nil {
			t.Log(err)
		}
	}
	for _, h := range hosts {
		h.waitUntilOff(t)
	}
}

// waitUntilOff waits for the host's processes to exit, and removes its interfaces and its cgroup.
func (h *Host) waitUntilOff(t *testing.T) {
	t.Helper()
	select {
	case <-h.exited:
	case <-time.After(timeout):
		t.Fatalf("%s has not shut down after %s", h.Name, timeout)
	}
	h.exited = nil
	h.site.Outside.Wait(t, fmt.Sprintf("grep -x 'populated 0' %s/cgroup.events", h.cgroup))
	require.NoError(t, removeCgroup(h.cgroup))
	h.site.Outside.Run(t, fmt.Sprintf("for n in 0 1 2; do ip link delete %[1]s-eth$n; done; ip netns delete %[1]s", h.Name))
}

// checkPanics fails the test if the server or the agent of a running host has recovered from a panic.
func (h *Host) checkPanics(t *testing.T) {
	t.Helper()
	log, err := h.Try("journalctl --no-pager --all --output cat --unit ovn-vpc-server --unit ovn-vpc-agent")
	if err != nil {
		t.Error(err) // not Fatal, because the caller must still stop the host
		return
	}
	panictest.CheckLog(t, h.Name, log)
}

// printLogs prints the end of the host's logs, or its console if it does not run.
func (h *Host) printLogs(t *testing.T) {
	logs, err := h.Try(`
		shopt -s nullglob
		journalctl --boot --no-pager --lines 40
		tail --verbose --lines 10 /dev/null /var/log/{ovn,openvswitch,libvirt/qemu}/*.log`)
	if err != nil {
		logs = h.site.Outside.Run(t, fmt.Sprintf("tail --lines 50 %s/console.log || true", h.dir))
	}
	t.Logf("=== logs of %s\n%s", h.Name, logs)
}
