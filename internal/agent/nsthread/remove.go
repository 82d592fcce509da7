package nsthread

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// RemoveName unmounts and deletes the file that names a network namespace, such as /run/netns/web.
// The file need not be mounted. RemoveName returns fs.ErrNotExist if there is no such file.
//
// The file may also have a hidden mount. The first "ip netns add" mounts /run/netns on itself, which
// copies the mounts of all existing namespaces and covers the originals. Unless /run is a shared mount,
// unmounting a copy leaves its original, which no path reaches. But Linux refuses to delete a mount point only
// in the caller's own mount namespace, and detaches the mounts in all others (mount_namespaces(7)).
// So the file is then deleted from a temporary mount namespace, in which the original can be uncovered.
func RemoveName(path string) error {
	// EINVAL means that the file is not mounted, as after an interrupted creation or removal.
	if err := unmount(path); err != nil && !errors.Is(err, unix.EINVAL) {
		return err
	}
	if err := os.Remove(path); !errors.Is(err, unix.EBUSY) {
		return err
	}

	return runWithPrivateMounts(func() error {
		for _, target := range []string{filepath.Dir(path), path} {
			if err := unmount(target); err != nil {
				return err
			}
		}
		return os.Remove(path)
	})
}

func unmount(path string) error {
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
		return &fs.PathError{Op: "unmount", Path: path, Err: err}
	}
	return nil
}
