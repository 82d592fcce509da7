package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// KillProcess sends SIGKILL to a process, waits for it to exit, and releases it.
func KillProcess(ctx context.Context, process *os.Process) error {
	err := process.Kill()
	if errors.Is(err, os.ErrProcessDone) {
		return process.Release()
	}

	pid := process.Pid // Release resets the field
	exited := false
	if err == nil {
		exited, err = waitForExit(ctx, process, exitTimeout)
	}
	if err == nil && !exited {
		err = fmt.Errorf("still running %v after SIGKILL", exitTimeout)
	}

	if err = errors.Join(err, process.Release()); err != nil {
		return fmt.Errorf("kill process %d: %w", pid, err)
	}
	return nil
}

// terminateProcess sends SIGTERM, then SIGKILL if the process does not exit within exitTimeout.
func terminateProcess(ctx context.Context, process *os.Process) error {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		if err := process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		exited, err := waitForExit(ctx, process, exitTimeout)
		if err != nil || exited {
			return err
		}
	}
	return fmt.Errorf("still running %v after SIGKILL", exitTimeout)
}

// waitForExit reports whether a process exits within timeout. The process need not be a child. Once
// it has exited, its files and locks are released.
func waitForExit(ctx context.Context, process *os.Process, timeout time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for ctx.Err() == nil {
		var n int
		var err error
		// A pidfd becomes readable when the process exits (pidfd_open(2)).
		wait := func(fd uintptr) {
			n, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(pollInterval.Milliseconds()))
		}
		if err := process.WithHandle(wait); err != nil {
			return errors.Is(err, os.ErrProcessDone), nil
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return false, fmt.Errorf("wait for exit: %w", err)
		}
		if n > 0 {
			return true, nil
		}
	}
	return false, nil
}
