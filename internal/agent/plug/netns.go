package plug

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/nsthread"
)

// This file manages the network namespaces of netns plugs. As with "ip netns add", a namespace gets its name by
// being mounted on a file. The agent marks its namespaces with an ownershipAlias on their loopback interface.

// createNetns creates a named network namespace. It sets alias on the loopback interface before it
// mounts the namespace, so the namespace is never visible without it. It returns fs.ErrExist if
// path exists.
func createNetns(path, alias string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("creating network namespace directory: %w", err)
	}

	err := nsthread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := errors.Join(netlink.LinkSetAlias(lo, alias), netlink.LinkSetUp(lo)); err != nil {
			return err
		}

		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o444)
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
		return unix.Mount(fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()), path, "", unix.MS_BIND, "")
	})
	if err != nil {
		return fmt.Errorf("creating network namespace %s: %w", path, err)
	}
	return nil
}

// openNetns opens a named network namespace. It returns errUnmanaged if the namespace has a
// different alias. An empty mount point, left by an interrupted creation or removal, is deleted and
// reported as fs.ErrNotExist.
func openNetns(path, alias string) (netns.NsHandle, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return netns.None(), fmt.Errorf("opening network namespace: %w", &fs.PathError{Op: "statfs", Path: path, Err: err})
	}

	if st.Type != unix.NSFS_MAGIC {
		if info, err := os.Lstat(path); err != nil || info.Size() != 0 || !info.Mode().IsRegular() {
			return netns.None(), fmt.Errorf("network namespace %s: %w", path, errUnmanaged)
		}
		if err := nsthread.RemoveName(path); err != nil {
			return netns.None(), err
		}
		return netns.None(), fmt.Errorf("opening network namespace %s: %w", path, fs.ErrNotExist)
	}

	ns, err := netns.GetFromPath(path)
	if err != nil {
		return netns.None(), fmt.Errorf("opening network namespace %s: %w", path, err)
	}
	actual, err := loopbackAlias(ns)
	if err == nil && actual != alias {
		err = fmt.Errorf("network namespace %s: %w", path, errUnmanaged)
	}
	if err != nil {
		return netns.None(), errors.Join(err, ns.Close())
	}
	return ns, nil
}

func loopbackAlias(ns netns.NsHandle) (string, error) {
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return "", fmt.Errorf("inspecting network namespace: %w", err)
	}
	defer h.Close()

	lo, err := h.LinkByName("lo")
	if err != nil {
		return "", fmt.Errorf("inspecting network namespace: %w", err)
	}
	return lo.Attrs().Alias, nil
}

// removeNetns unmounts and deletes the named network namespace with the given alias, if it exists.
// Processes in it keep running without a network.
func removeNetns(path, alias string) error {
	ns, err := openNetns(path, alias)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	err = ns.Close()
	if err == nil {
		err = nsthread.RemoveName(path)
	}
	if err != nil {
		return fmt.Errorf("removing network namespace %s: %w", path, err)
	}
	return nil
}
