package cli

import (
	"context"
	"io"
	"os/exec"
	"syscall"
)

const defaultEditor = "notepad"

// newEditorCommand returns the command that edits a file. cmd.exe splits the editor's arguments. Its
// quoting differs from that of package exec, so the command line is passed as a whole.
func newEditorCommand(ctx context.Context, editor, path string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd.exe")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /s /c "` + editor + ` "` + path + `""`}
	return cmd
}

// isInBackground returns false, because Windows has no job control.
func isInBackground(io.Writer) bool { return false }
