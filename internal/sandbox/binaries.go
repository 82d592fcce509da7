package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"strings"
)

// Binaries locates and runs OVN and Open vSwitch programs. The zero value uses the programs
// installed on the host.
type Binaries struct {
	// Root is a Debian root file system, as created by debootstrap. If it is set, programs and their
	// libraries come from there. They still see the host's files.
	Root string
}

// systemDirs are searched after PATH, because an unprivileged Debian user has no sbin directories
// in PATH.
var systemDirs = [...]string{"/usr/sbin", "/sbin", "/usr/bin", "/bin"}

// FindBinaries checks that the programs are installed and returns a Binaries with the given Root.
// If any program is not installed, it returns a *MissingError.
func FindBinaries(root string, programs ...string) (*Binaries, error) {
	b := &Binaries{Root: root}
	var missing []string
	for _, program := range programs {
		if _, err := b.lookPath(program); err != nil {
			missing = append(missing, program)
		}
	}
	if len(missing) > 0 {
		return nil, &MissingError{Root: root, Programs: missing}
	}
	return b, nil
}

// lookPath returns the path of a program.
func (b *Binaries) lookPath(program string) (string, error) {
	if b.Root == "" {
		if path, err := exec.LookPath(program); err == nil {
			return path, nil
		}
	}

	for _, dir := range systemDirs {
		path := b.followLinks(filepath.Join(b.Root, dir, program))
		if info, err := os.Stat(path); err == nil && info.Mode()&0o111 != 0 && !info.IsDir() {
			return path, nil
		}
	}
	return "", &MissingError{Root: b.Root, Programs: []string{program}}
}

// followLinks resolves absolute symbolic links inside Root, such as those of update-alternatives(1).
func (b *Binaries) followLinks(path string) string {
	const maxLinks = 8
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil || !filepath.IsAbs(target) || b.Root == "" {
			break
		}
		path = filepath.Join(b.Root, target)
	}
	return path
}

// Argv returns the command line that runs a program, so that callers can add a prefix such as "ip
// netns exec NAME". It returns a *MissingError if the program is not installed.
func (b *Binaries) Argv(program string, args ...string) ([]string, error) {
	path, err := b.lookPath(program)
	if err != nil {
		return nil, err
	}
	argv := append([]string{path}, args...)
	if b.Root == "" {
		return argv, nil
	}

	// The program needs the C library of its root, and so also that root's dynamic linker; see ld.so(8).
	linkers, _ := filepath.Glob(filepath.Join(b.Root, "usr/lib/*/ld-linux*.so.*")) // an invalid pattern matches nothing
	if len(linkers) == 0 {
		return nil, fmt.Errorf("%s has no dynamic linker; it must be a Debian root file system", b.Root)
	}
	return append([]string{linkers[0], "--library-path", filepath.Dir(linkers[0])}, argv...), nil
}

// Command is like exec.CommandContext. If the program is not installed, starting the command
// returns a *MissingError.
func (b *Binaries) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	argv, err := b.Argv(program, args...)
	if err != nil {
		return &exec.Cmd{Path: program, Args: append([]string{program}, args...), Err: err}
	}
	return exec.CommandContext(ctx, argv[0], argv[1:]...)
}

// Run runs a program and returns its standard output. Errors include the command line and the
// standard error output.
func (b *Binaries) Run(ctx context.Context, program string, args ...string) (string, error) {
	return RunCommand(b.Command(ctx, program, args...), program, args)
}

// RunCommand runs cmd and returns its standard output. Errors include the standard error output,
// and show program and args instead of cmd.Args, which may start with a dynamic linker.
func RunCommand(cmd *exec.Cmd, program string, args []string) (string, error) {
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) && len(exit.Stderr) > 0 {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return string(out), fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return string(out), nil
}

// MissingError reports that required programs are not installed.
type MissingError struct {
	Root     string // the root file system that was searched; empty for the host
	Programs []string
}

// Error names the missing programs and the command that installs them.
func (e *MissingError) Error() string {
	packages := map[string]bool{}
	for _, program := range e.Programs {
		packages[debianPackage(program)] = true
	}
	names := make([]string, 0, len(packages))
	for name := range packages {
		names = append(names, name)
	}
	sort.Strings(names)
	install := "apt-get install --no-install-recommends " + strings.Join(names, " ")

	if e.Root != "" {
		return fmt.Sprintf("%s not found under %s; install with: chroot %s %s", strings.Join(e.Programs, ", "), e.Root, e.Root, install)
	}
	return fmt.Sprintf("%s not found in PATH or %s; install with: %s",
		strings.Join(e.Programs, ", "), strings.Join(systemDirs[:], ", "), install)
}

// debianPackage returns the Debian package that provides a program.
func debianPackage(program string) string {
	switch program {
	case "ovn-controller":
		return "ovn-host"
	case "ovs-vswitchd", "ovs-vsctl":
		return "openvswitch-switch"
	case "ovsdb-server", "ovsdb-tool", "ovsdb-client", "ovs-ofctl", "ovs-appctl":
		return "openvswitch-common"
	case "ip":
		return "iproute2"
	case "ping":
		return "iputils-ping"
	case "ovn-northd":
		return "ovn-central"
	}
	if strings.HasPrefix(program, "ovn-") {
		return "ovn-common"
	}
	return program
}
