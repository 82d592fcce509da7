//go:build unix

package cli

import (
	"context"
	"io"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

const defaultEditor = "vi"

// newEditorCommand returns the command that edits a file. As in git, the shell splits the editor's arguments.
func newEditorCommand(ctx context.Context, editor, path string) *exec.Cmd {
	return exec.CommandContext(ctx, "/bin/sh", "-c", editor+` "$@"`, "sh", path)
}

// isInBackground reports whether the shell has given the terminal to another job.
func isInBackground(terminal io.Writer) bool {
	f, ok := terminal.(*os.File)
	if !ok {
		return false
	}
	foreground, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP)
	return err == nil && foreground != unix.Getpgrp()
}
