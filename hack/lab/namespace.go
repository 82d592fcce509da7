package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/nsthread"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// netnsDir holds the named network namespaces of ip-netns(8). Using it makes "ip netns exec" work
// on a lab.
const netnsDir = "/run/netns"

// namespace is an open handle to a network namespace.
type namespace struct {
	name    string
	handle  netns.NsHandle
	netlink *netlink.Handle // netlink socket in the namespace

	mu      sync.Mutex
	sockets closers // open sockets keep the namespace alive, so release closes them
}

// newNamespace creates a named namespace in which IPv6 is disabled by default. It returns
// fs.ErrExist if the name is in use.
func newNamespace(ctx context.Context, name string) (*namespace, error) {
	n := &namespace{name: name, handle: netns.None()}
	err := nsthread.Run(func() (err error) {
		n.handle, err = netns.NewNamed(name)
		return err
	})
	if errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if err == nil {
		n.netlink, err = netlink.NewHandleAt(n.handle, unix.NETLINK_ROUTE)
	}
	if err == nil {
		err = n.setSysctl("net/ipv6/conf/default/disable_ipv6", "1")
	}
	if err == nil {
		err = n.setLinkUp("lo")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create network namespace %s: %w", name, err), n.delete(ctx))
	}
	return n, nil
}

// openNamespace opens the existing namespace at path.
func openNamespace(path string) (*namespace, error) {
	n := &namespace{name: filepath.Base(path)}
	var err error
	if n.handle, err = netns.GetFromPath(path); err != nil {
		return nil, fmt.Errorf("open network namespace %s: %w", path, err)
	}
	if n.netlink, err = netlink.NewHandleAt(n.handle, unix.NETLINK_ROUTE); err != nil {
		return nil, errors.Join(fmt.Errorf("open network namespace %s: %w", path, err), n.handle.Close())
	}
	return n, nil
}

// closeOnRelease registers c to be closed when the namespace is released or deleted.
func (n *namespace) closeOnRelease(c io.Closer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sockets = append(n.sockets, c)
}

func (n *namespace) closeSockets() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sockets.Close()
}

// closers is a group of sockets that are closed together.
type closers []io.Closer

// Close closes every socket and ignores those that are already closed.
func (c closers) Close() error {
	var errs []error
	for _, closer := range c {
		if err := closer.Close(); !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// delete releases the namespace, kills its processes and unlinks its name. The kernel then destroys
// the namespace and its interfaces.
func (n *namespace) delete(ctx context.Context) error {
	return errors.Join(n.release(), deleteNamedNamespace(ctx, filepath.Join(netnsDir, n.name)))
}

// release closes this process's sockets and handles without deleting the namespace.
func (n *namespace) release() error {
	err := n.closeSockets()
	if n.netlink != nil {
		n.netlink.Close()
	}
	if n.handle.IsOpen() {
		err = errors.Join(err, n.handle.Close())
	}
	return err
}

// isCurrent reports whether the namespace's name still refers to this namespace.
func (n *namespace) isCurrent() (bool, error) {
	var named, opened unix.Stat_t
	err := unix.Stat(filepath.Join(netnsDir, n.name), &named)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	if err = errors.Join(err, unix.Fstat(int(n.handle), &opened)); err != nil {
		return false, fmt.Errorf("stat network namespace %s: %w", n.name, err)
	}
	return named.Dev == opened.Dev && named.Ino == opened.Ino, nil
}

// deleteNamedNamespace kills the processes in the namespace at path and deletes it, if it exists.
func deleteNamedNamespace(ctx context.Context, path string) error {
	members, err := listProcesses(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, process := range members {
		err = errors.Join(err, sandbox.KillProcess(ctx, process))
	}
	if e := nsthread.RemoveName(path); !errors.Is(e, fs.ErrNotExist) {
		err = errors.Join(err, e)
	}
	if err != nil {
		return fmt.Errorf("delete network namespace %s: %w", path, err)
	}
	return nil
}

// listProcesses returns the processes in the namespace at path. It excludes the current process,
// whose threads enter namespaces temporarily.
func listProcesses(path string) ([]*os.Process, error) {
	var want unix.Stat_t
	if err := unix.Stat(path, &want); err != nil {
		return nil, fmt.Errorf("stat network namespace %s: %w", path, err)
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var members []*os.Process
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		// Open the handle before checking the namespace, in case the PID is reused after the check.
		process, err := os.FindProcess(pid)
		if err != nil {
			return nil, fmt.Errorf("find process %d: %w", pid, err)
		}
		var have unix.Stat_t
		if unix.Stat(filepath.Join("/proc", entry.Name(), "ns/net"), &have) == nil && have.Dev == want.Dev && have.Ino == want.Ino {
			members = append(members, process)
		} else if err := process.Release(); err != nil {
			return nil, fmt.Errorf("release process %d: %w", pid, err)
		}
	}
	return members, nil
}

// runInside calls f in the namespace. Sockets and processes that f creates stay in the namespace.
// Goroutines that f starts run outside it.
func (n *namespace) runInside(f func() error) error { return nsthread.RunIn(n.handle, f) }

// setSysctl sets a kernel parameter in the namespace. path is relative to /proc/sys.
func (n *namespace) setSysctl(path, value string) error {
	return n.runInside(func() error {
		if err := os.WriteFile(filepath.Join("/proc/sys", path), []byte(value), 0o644); err != nil {
			return fmt.Errorf("set sysctl: %w", err)
		}
		return nil
	})
}

func (n *namespace) setLinkUp(name string) error {
	link, err := n.netlink.LinkByName(name)
	if err == nil {
		err = n.netlink.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("set %s up in %s: %w", name, n.name, err)
	}
	return nil
}

// addAddress adds an address to an interface. It skips IPv6 duplicate address detection, so the
// address is usable immediately.
func (n *namespace) addAddress(name string, address netip.Prefix) error {
	link, err := n.netlink.LinkByName(name)
	if err == nil {
		err = n.netlink.AddrAdd(link, &netlink.Addr{IPNet: netdev.ToIPNet(address), Flags: unix.IFA_F_NODAD})
	}
	if err != nil {
		return fmt.Errorf("add address %s to %s in %s: %w", address, name, n.name, err)
	}
	return nil
}

// disableChecksumOffload makes the kernel compute checksums for packets sent on an interface. The
// userspace datapath forwards frames from packet sockets without completing offloaded checksums, so
// TCP connections would otherwise hang.
func (n *namespace) disableChecksumOffload(ctx context.Context, name string) error {
	args := []string{"-K", name, "tx", "off"}
	return n.runInside(func() error {
		_, err := sandbox.RunCommand(exec.CommandContext(ctx, "ethtool", args...), "ethtool", args)
		return err
	})
}

// addVeth creates a veth pair with the interface local in n and the interface remote in peer. Both
// are up and have checksum offload disabled. remoteMAC may be nil.
func (n *namespace) addVeth(ctx context.Context, local string, peer *namespace, remote string, remoteMAC net.HardwareAddr, mtu int) error {
	err := n.netlink.LinkAdd(&netlink.Veth{
		LinkAttrs:        netlink.LinkAttrs{Name: local, MTU: mtu},
		PeerName:         remote,
		PeerNamespace:    netlink.NsFd(int(peer.handle)),
		PeerHardwareAddr: remoteMAC,
		PeerMTU:          uint32(mtu),
	})
	if err != nil {
		return fmt.Errorf("create veth pair between %s in %s and %s in %s: %w", local, n.name, remote, peer.name, err)
	}
	return errors.Join(
		n.disableChecksumOffload(ctx, local), peer.disableChecksumOffload(ctx, remote),
		n.setLinkUp(local), peer.setLinkUp(remote),
	)
}
