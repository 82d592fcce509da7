package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// acquireLock ensures that only one agent per owner and chassis runs on this host, because two
// agents would both run the hooks. The lock is held until close is called or the process exits. The
// lock file is never deleted.
func (a *Agent) acquireLock(chassis string) error {
	path := filepath.Join(filepath.Dir(a.opts.NetnsDir), "ovn-vpc-agent-"+hashStrings(a.opts.Owner, chassis)[:12]+".lock")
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
	if a.lockFile != nil {
		err = a.lockFile.Close()
	}
	a.lockFile = f
	return err
}
