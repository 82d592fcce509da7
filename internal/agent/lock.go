package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
)

// lockChassis acquires the lock for the chassis of this host, and returns the host with its defaults.
func (a *Agent) lockChassis(ctx context.Context) (vswitchdb.Host, error) {
	ctx, cancel := context.WithTimeout(ctx, a.opts.Timeout)
	defer cancel()
	settings, err := vswitchdb.OpenVSwitch{Client: a.ovs}.ReadSettings(ctx)
	if err != nil {
		return vswitchdb.Host{}, err
	}
	host := a.opts.Host.WithDefaults(settings)
	return host, a.acquireLock(host.Chassis)
}

// acquireLock ensures that only one agent per owner and chassis runs on this host, because two
// agents would both run the hooks. The lock is held until close is called or the process exits. The
// lock file is never deleted.
func (a *Agent) acquireLock(chassis string) error {
	if chassis == "" {
		return errors.New("chassis name is required: set external_ids:system-id in Open vSwitch or use --chassis")
	}

	path := lockPath(a.opts.NetnsDir, a.opts.Owner, chassis)
	// Each session of the plug service calls acquireLock again, usually with the same name.
	if a.lockFile != nil && a.lockFile.Name() == path {
		return nil
	}

	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("creating lock directory: %w", err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("opening lock file: %w", err)
	}

	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = errors.New("another agent is already running for this owner and chassis")
	}
	if err != nil {
		return errors.Join(fmt.Errorf("locking %s: %w", path, err), f.Close())
	}

	// If the chassis has been renamed, release the lock for its old name.
	if a.lockFile != nil {
		err = a.lockFile.Close()
	}
	a.lockFile = f
	return err
}

func lockPath(netnsDir, owner, chassis string) string {
	return filepath.Join(filepath.Dir(netnsDir), "ovn-vpc-agent-"+hashNames(owner, chassis)+".lock")
}

// hashNames returns 12 hexadecimal digits that identify the names.
func hashNames(names ...string) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q", names))
	return hex.EncodeToString(hash[:6])
}

// IsRunning reports whether an agent with these options holds its lock. An agent that starts
// during the call may have to retry.
func IsRunning(netnsDir, owner, chassis string) (bool, error) {
	f, err := os.Open(lockPath(netnsDir, owner, chassis))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()

	// A shared lock fails only while an agent holds the exclusive lock. Closing the file releases it again.
	err = unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return true, nil
	}
	return false, err
}
