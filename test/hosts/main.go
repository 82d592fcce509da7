package hosts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	// cgroupEnv names the cgroup of the hosts. It is set only inside the test's namespaces.
	cgroupEnv   = "OVN_VPC_TEST_HOSTS_CGROUP"
	cgroupMount = "/sys/fs/cgroup"
)

// Main runs the tests in new network, mount and PID namespaces, and exits. Call it from TestMain.
func Main(m *testing.M) {
	run := runInNamespaces
	if os.Getenv(cgroupEnv) != "" && os.Getpid() == 1 {
		run = func() (int, error) {
			if err := mountPrivateDirectories(); err != nil {
				return 0, err
			}
			return m.Run(), nil
		}
	}
	code, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "hosts:", err)
		code = 1
	}
	os.Exit(code)
}

// runInNamespaces starts this program again, and returns its exit code. When that
// process ends, the kernel removes all processes, mounts and interfaces of the hosts.
// Only their cgroups remain to be removed here.
func runInNamespaces() (int, error) {
	if os.Geteuid() != 0 {
		return 0, errors.New("the tests need root")
	}
	cgroup, err := os.MkdirTemp(findCgroup2(), "ovn-vpc-hosts-")
	if err != nil {
		return 0, fmt.Errorf("creating a cgroup: %w", err)
	}

	// Pdeathsig is sent when the thread that started the child ends.
	runtime.LockOSThread()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), cgroupEnv+"="+filepath.Base(cgroup))
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   unix.CLONE_NEWPID | unix.CLONE_NEWNET,
		Unshareflags: unix.CLONE_NEWNS, // Go also makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		return 0, errors.Join(err, removeCgroup(cgroup))
	}
	return cmd.ProcessState.ExitCode(), removeCgroup(cgroup)
}

// findCgroup2 returns the mount point of the cgroup2 hierarchy, also on a machine that has both versions.
func findCgroup2() string {
	hybrid := filepath.Join(cgroupMount, "unified")
	if _, err := os.Stat(hybrid); err == nil {
		return hybrid
	}
	return cgroupMount
}

// mountPrivateDirectories hides the machine's services and cgroup version from systemd-nspawn.
func mountPrivateDirectories() error {
	// A new mount of cgroup2 would reset its options, such as nsdelegate, for the whole machine.
	cgroups, err := unix.OpenTree(unix.AT_FDCWD, findCgroup2(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("cloning the mount of cgroup2: %w", err)
	}
	defer unix.Close(cgroups)
	for _, mount := range []struct{ fsType, path string }{
		{"proc", "/proc"},
		{"sysfs", "/sys"},
		{"tmpfs", "/run"},
	} {
		if err := unix.Mount(mount.fsType, mount.path, mount.fsType, 0, ""); err != nil {
			return fmt.Errorf("mounting %s: %w", mount.path, err)
		}
	}
	if err := unix.MoveMount(cgroups, "", unix.AT_FDCWD, cgroupMount, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("mounting %s: %w", cgroupMount, err)
	}
	return nil
}

// removeCgroup removes a cgroup and its descendants, which must have no processes.
func removeCgroup(root string) error {
	var cgroups []string
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			cgroups = append(cgroups, path)
		}
		return err
	})
	for _, path := range slices.Backward(cgroups) {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}
