//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

const sandboxLong = `A sandbox is a private OVN control plane without hypervisors: the northbound and
southbound databases and ovn-northd, with their files and Unix sockets in one
directory. It does not require root and does not affect the system's OVN.`

const sandboxUpLong = `Start the sandbox, or restart any of its processes that have stopped.

` + sandboxLong

const sandboxUpExample = `  # Start the sandbox and use it in this shell
  ovn-vpc sandbox up && eval "$(ovn-vpc sandbox env)"`

const sandboxDownLong = `Stop the sandbox. Its databases are kept for the next start unless --purge is set.`

const sandboxDownExample = `  # Stop the sandbox and delete its data
  ovn-vpc sandbox down --purge`

const sandboxEnvLong = `Print shell commands that point ovn-vpc and the OVN tools at the running sandbox.`

const sandboxEnvExample = `  # Use the sandbox in this shell
  eval "$(ovn-vpc sandbox env)"`

const sandboxDirName = "ovn-vpc-sandbox"

func (a *app) newSandboxCommand() *cobra.Command {
	cmd := a.newParentCommand("sandbox", "Run a private OVN for experiments",
		a.newSandboxUpCommand(), a.newSandboxDownCommand(), a.newSandboxEnvCommand())
	cmd.Long = sandboxLong
	cmd.PersistentFlags().String("dir", "",
		"Sandbox directory (default $XDG_RUNTIME_DIR/"+sandboxDirName+" or $TMPDIR/"+sandboxDirName+"-UID)")
	return cmd
}

func (a *app) newSandboxUpCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "up",
		Short:   "Start the sandbox",
		Long:    sandboxUpLong,
		Example: sandboxUpExample,
		Args:    a.requireNoArgs(),
	}
	vxlan := cmd.Flags().Bool("vxlan", false, "Enforce OVN's VXLAN limits: 4095 switches and routers, with 2047 ports each")

	cmd.RunE = a.runOffline(func(ctx context.Context, _ []string) error {
		dir, err := a.resolveSandboxDir(cmd)
		if err != nil {
			return err
		}
		s, err := sandbox.Up(ctx, sandbox.Options{Dir: dir, VXLAN: *vxlan})
		if err != nil {
			return err
		}
		a.printer.Printf("The sandbox is running in %s. To use it, run:\n", s.Dir())
		a.printExports(s.Env())
		return nil
	})
	return cmd
}

func (a *app) newSandboxDownCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "down",
		Short:   "Stop the sandbox",
		Long:    sandboxDownLong,
		Example: sandboxDownExample,
		Args:    a.requireNoArgs(),
	}
	purge := cmd.Flags().Bool("purge", false, "Also delete the databases and the directory")

	cmd.RunE = a.runOffline(func(ctx context.Context, _ []string) error {
		s, err := a.openSandbox(cmd)
		if err != nil {
			return err
		}
		if *purge {
			return s.Purge(ctx)
		}
		return s.Down(ctx)
	})
	return cmd
}

func (a *app) newSandboxEnvCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "env",
		Short:   "Print the environment variables for the sandbox",
		Long:    sandboxEnvLong,
		Example: sandboxEnvExample,
		Args:    a.requireNoArgs(),
	}
	cmd.RunE = a.runOffline(func(context.Context, []string) error {
		s, err := a.openSandbox(cmd)
		if err != nil {
			return err
		}

		running, err := s.Running()
		if err != nil {
			return err
		}
		if !running {
			return fmt.Errorf(`the sandbox in %s is not running: start it with "ovn-vpc sandbox up"`, s.Dir())
		}
		a.printExports(s.Env())
		return nil
	})
	return cmd
}

func (a *app) openSandbox(cmd *cobra.Command) (*sandbox.Sandbox, error) {
	dir, err := a.resolveSandboxDir(cmd)
	if err != nil {
		return nil, err
	}
	return sandbox.Open(dir)
}

// resolveSandboxDir returns the value of --dir, or the current user's default directory.
func (a *app) resolveSandboxDir(cmd *cobra.Command) (string, error) {
	dir, err := cmd.Flags().GetString("dir")
	if err != nil || dir != "" {
		return dir, err
	}

	if runtimeDir := a.getenv("XDG_RUNTIME_DIR"); runtimeDir != "" {
		return filepath.Join(runtimeDir, sandboxDirName), nil
	}
	dir = filepath.Join(os.TempDir(), sandboxDirName+"-"+strconv.Itoa(os.Geteuid()))
	return dir, checkPrivateDir(dir)
}

// checkPrivateDir rejects a directory that another user could have created or modified, because the
// files of a sandbox determine which programs are run.
func checkPrivateDir(dir string) error {
	info, err := os.Lstat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("checking the sandbox directory: %w", err)
	}

	stat, ok := info.Sys().(*syscall.Stat_t)
	hasOtherOwner := ok && int(stat.Uid) != os.Geteuid()
	isWritableByOthers := info.Mode().Perm()&0o022 != 0
	if !info.IsDir() || isWritableByOthers || hasOtherOwner {
		return fmt.Errorf("%s must be a directory that only the current user owns and can write to: remove it, or use --dir", dir)
	}
	return nil
}

// printExports prints the commands that make a POSIX shell use a sandbox, whose NAME=VALUE pairs are given.
func (a *app) printExports(env []string) {
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		a.printer.PrintExact(fmt.Sprintf("export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`)))
	}
	if os.Getenv("OVN_VPC_SERVER") != "" { // commands would otherwise keep using that server
		a.printer.Printf("unset OVN_VPC_SERVER\n")
	}
}
