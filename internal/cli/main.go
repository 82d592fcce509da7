// Package cli implements the ovn-vpc command line.
package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// Main runs the command line of the process and exits with its status.
func Main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// wantsJSON tells whether a command line that could not be understood asks for
// JSON.
func wantsJSON(args []string) bool {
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

// run is the program with its arguments, without its name; it returns the exit
// code. The first SIGINT or SIGTERM cancels what is under way, a second one
// kills the process.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	a := newApp(&endless{ctx, stdin}, stdout, stderr, os.Getenv)
	root := a.root()
	a.addCompletion(root)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err != nil && !a.started {
		err = &usageError{err}
		if wantsJSON(args) {
			a.output = outputJSON
		}
	}
	if err != nil && ctx.Err() != nil {
		err = errors.Join(errInterrupted, err)
	}
	return a.finish(err)
}

// endless reads what may never end, or never come, until the context ends.
type endless struct {
	ctx  context.Context
	from io.Reader
}

func (e *endless) Read(p []byte) (int, error) {
	var n int
	var err error
	part, read := make([]byte, min(len(p), 64<<10)), make(chan struct{}) // not p: the read may end later
	go func() {
		defer close(read)
		n, err = e.from.Read(part)
	}()
	select {
	case <-read:
		return copy(p, part[:n]), err
	case <-e.ctx.Done():
		return 0, errInterrupted
	}
}
