package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

func fileExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func removeIfExists(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return nil
}

// lockDir locks a directory with flock(2). how is the flock operation.
func lockDir(dir string, how int) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err == nil {
		if err = syscall.Flock(int(f.Fd()), how); err == nil {
			return func() { _ = f.Close() }, nil // read-only, so Close cannot lose data
		}
		err = errors.Join(err, f.Close())
	}
	return nil, fmt.Errorf("lock directory %s: %w", dir, err)
}
