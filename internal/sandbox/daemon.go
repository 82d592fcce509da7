package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Daemon describes an OVN or Open vSwitch background process. The process is tracked through its
// PID file, so one program can start it and another can stop it.
type Daemon struct {
	// Name identifies the daemon and is the base name of its files, such as "nb" for nb.pid.
	Name string
	// Program is the name of the executable.
	Program string
	// Args follow the PID file, logging and control socket options, which Start adds.
	Args []string
	// Preload, if set, is a library for LD_PRELOAD; see ld.so(8).
	Preload string
	// NoUnixctl omits the --unixctl option, which ovn-controller 23.03 does not support.
	NoUnixctl bool

	// Prepare, if set, runs before the process starts, for example to create its database.
	Prepare func(ctx context.Context) error
	// Dir holds the daemon's PID file, log and sockets.
	Dir string
	// Binaries locates Program.
	Binaries *Binaries
}

const (
	// exitTimeout is how long a process may take to exit after a signal.
	exitTimeout = 10 * time.Second
	// pollInterval is how often an exiting process is checked.
	pollInterval = 50 * time.Millisecond
)

func (d *Daemon) filePath(suffix string) string { return filepath.Join(d.Dir, d.Name+suffix) }

// runtimeFiles returns the files that are stale once the process has exited.
func (d *Daemon) runtimeFiles() []string {
	return []string{d.filePath(".sock"), d.filePath(".ctl"), d.filePath(".raft"), d.filePath(".pid")}
}

// allFiles returns every file that the process may have created.
func (d *Daemon) allFiles() []string {
	return append(d.runtimeFiles(), d.filePath(".db"), d.filePath(".log"), filepath.Join(d.Dir, "."+d.Name+".db.~lock~"))
}

// pidFileArg returns the --pidfile option, which also identifies the process in /proc.
func (d *Daemon) pidFileArg() string { return "--pidfile=" + d.filePath(".pid") }

// Start starts the daemon in the background and waits until it is ready. The daemon must not be
// running already.
func (d *Daemon) Start(ctx context.Context) error {
	if err := d.removeRuntimeFiles(); err != nil {
		return err
	}
	if d.Prepare != nil {
		if err := d.Prepare(ctx); err != nil {
			return fmt.Errorf("prepare %s: %w", d.Name, err)
		}
	}

	args := append([]string{"--detach", d.pidFileArg(), "--log-file=" + d.filePath(".log"), "-vconsole:off"}, d.Args...)
	if !d.NoUnixctl {
		args = append([]string{"--unixctl=" + d.filePath(".ctl")}, args...)
	}
	cmd := d.Binaries.Command(ctx, d.Program, args...)

	// Override the default directories, which belong to the host's own OVN and Open vSwitch.
	cmd.Env = os.Environ()
	for _, name := range []string{"OVN_RUNDIR", "OVS_RUNDIR", "OVN_LOGDIR", "OVS_LOGDIR", "OVN_DBDIR", "OVS_DBDIR"} {
		cmd.Env = append(cmd.Env, name+"="+d.Dir)
	}
	if d.Preload != "" {
		cmd.Env = append(cmd.Env, "LD_PRELOAD="+d.Preload)
	}

	if _, err := RunCommand(cmd, d.Program, args); err != nil {
		return fmt.Errorf("%w (see %s)", err, d.filePath(".log"))
	}
	return nil
}

// findProcess returns the daemon's process, or nil if it is not running. The caller must release
// the process.
func (d *Daemon) findProcess() (*os.Process, error) {
	text, err := os.ReadFile(d.filePath(".pid"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read PID file of %s: %w", d.Name, err)
	}

	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 1 {
		return nil, fmt.Errorf("%s: invalid PID %q", d.filePath(".pid"), text)
	}

	// Open the handle before checking the process, so that the handle cannot refer to an unrelated
	// process if the PID is reused after the check.
	process, err := os.FindProcess(pid)
	if err != nil {
		return nil, fmt.Errorf("find process %d of %s: %w", pid, d.Name, err)
	}
	owned, err := d.ownsPID(pid)
	if err != nil || !owned {
		return nil, errors.Join(err, process.Release())
	}
	return process, nil
}

// ownsPID reports whether pid is a live process that was started with the daemon's PID file. A
// zombie does not match, because its command line is empty.
func (d *Daemon) ownsPID(pid int) (bool, error) {
	line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read command line of process %d: %w", pid, err)
	}
	return slices.Contains(strings.Split(string(line), "\x00"), d.pidFileArg()), nil
}

// Running reports whether the daemon is running. A stale PID file is ignored.
func (d *Daemon) Running() (bool, error) {
	process, err := d.findProcess()
	if process == nil {
		return false, err
	}
	return true, process.Release()
}

// Stop terminates the daemon if it is running, and removes its sockets and PID file.
func (d *Daemon) Stop(ctx context.Context) error {
	process, err := d.findProcess()
	if err != nil {
		return err
	}

	if process != nil {
		if err := terminateProcess(ctx, process); err != nil {
			return errors.Join(fmt.Errorf("stop process %d (%s): %w", process.Pid, d.Name, err), process.Release())
		}
		if err := process.Release(); err != nil {
			return fmt.Errorf("release process %d (%s): %w", process.Pid, d.Name, err)
		}
	}

	return d.removeRuntimeFiles()
}

func (d *Daemon) removeRuntimeFiles() error {
	for _, file := range d.runtimeFiles() {
		if err := removeIfExists(file); err != nil {
			return err
		}
	}
	return nil
}

// Kill sends SIGKILL to the daemon if it is running and waits for it to exit. Like a crash, it
// leaves the daemon's files in place.
func (d *Daemon) Kill(ctx context.Context) error {
	process, err := d.findProcess()
	if process == nil {
		return err
	}
	return KillProcess(ctx, process)
}
