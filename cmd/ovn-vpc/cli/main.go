package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// Main runs the command in os.Args and exits the process with its exit code.
func Main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// Commands returns the command tree, for generating manual pages and shell completions.
func Commands() *cobra.Command {
	a := newApp(nil, io.Discard, io.Discard, os.Getenv)
	root := a.newRootCommand()
	a.addCompletionCommand(root)
	return root
}

// run executes a command and returns its exit code. args excludes the program name.
// The first SIGINT or SIGTERM cancels the command; a second one kills the process.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)

	a := newApp(&interruptibleReader{ctx, stdin}, stdout, stderr, os.Getenv)
	a.configPaths = listConfigPaths()
	a.terminal = findTerminal(stdin, stdout, stderr)

	root := a.newRootCommand()
	a.addCompletionCommand(root)
	root.SetArgs(expandBareWait(args))
	err := root.ExecuteContext(ctx)

	// An error before the command has started is about the command line, and -o has not taken effect yet.
	if err != nil && !a.started {
		err = &usageError{err}
		if requestsJSON(args) {
			a.output = outputJSON
		}
	}
	if err != nil && ctx.Err() != nil {
		err = errors.Join(errInterrupted, err)
	}
	return a.finishCommand(err)
}

// requestsJSON reports whether args contain -o json. It is used when flag parsing has failed.
func requestsJSON(args []string) bool {
	for i, arg := range args {
		switch arg {
		case "-ojson", "-o=json", "--output=json":
			return true
		case "-o", "--output":
			return i+1 < len(args) && args[i+1] == outputJSON
		}
	}
	return false
}

// interruptibleReader returns errInterrupted from a blocked Read when ctx is canceled.
type interruptibleReader struct {
	ctx    context.Context
	source io.Reader
}

func (r *interruptibleReader) Read(p []byte) (int, error) {
	var n int
	var err error
	// The goroutine may outlive this call, so it must not write to p.
	buf := make([]byte, min(len(p), 64<<10))
	done := make(chan struct{})
	go func() {
		defer close(done)
		n, err = r.source.Read(buf)
	}()

	select {
	case <-done:
		return copy(p, buf[:n]), err
	case <-r.ctx.Done():
		return 0, errInterrupted
	}
}
