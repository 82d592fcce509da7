package httpapi

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// socketGroup is the group of the server. Its members may use the socket.
const socketGroup = "ovn-vpc"

// ListenOnSocket creates a Unix socket for the agent's user and socketGroup. It replaces an existing file, so the caller
// must hold the agent's lock. The file remains after Close, which lets clients tell a stopped agent from one on another host.
func (s *Server) ListenOnSocket(ctx context.Context, path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	// Linux gives the file the mode of the socket. So no other user can connect in the meantime, whatever the umask is.
	config := net.ListenConfig{Control: func(_, _ string, conn syscall.RawConn) error {
		var chmodErr error
		err := conn.Control(func(fd uintptr) { chmodErr = syscall.Fchmod(int(fd), 0o600) })
		return errors.Join(err, chmodErr)
	}}
	listener, err := config.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	listener.(*net.UnixListener).SetUnlinkOnClose(false)

	if err := shareWithGroup(path, socketGroup); err != nil {
		s.Log.WarnContext(ctx, "only root can use the socket of the API", "group", socketGroup, "error", err)
	}
	return listener, nil
}

// shareWithGroup does nothing if the group does not exist, as on a host without the package.
func shareWithGroup(path, name string) error {
	group, err := user.LookupGroup(name)
	if errors.As(err, new(user.UnknownGroupError)) {
		return nil
	}
	if err != nil {
		return err
	}
	gid, err := strconv.Atoi(group.Gid)
	if err != nil {
		return err
	}

	if err := os.Chown(path, -1, gid); err != nil {
		return err
	}
	return os.Chmod(path, 0o660)
}
