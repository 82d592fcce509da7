package sandbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

// Scratch is a temporary sandbox. A separate keeper process owns the sandbox and deletes it when
// the caller closes the Scratch or exits, even if the caller is killed.
type Scratch struct {
	NB string `json:"nb"` // remote of the northbound database
	SB string `json:"sb"` // remote of the southbound database

	keeper *exec.Cmd
	stdin  io.Closer // closing stdin makes the keeper clean up and exit
	stderr bytes.Buffer
	closed bool
}

const (
	scratchPrefix = "ovn-vpc-scratch-"
	// scratchSubdir holds the sandbox. It is a subdirectory because the keeper and the sandbox each
	// lock their own directory.
	scratchSubdir = "box"
	// scratchPurgeTimeout limits the time spent deleting a scratch sandbox.
	scratchPurgeTimeout = time.Minute
)

// NewScratch starts the keeper program at path and waits until its sandbox is ready. argv includes
// the program name. The program must call KeepScratch with its standard input and output. The
// caller must call Close.
func NewScratch(ctx context.Context, path string, argv ...string) (*Scratch, error) {
	// The keeper must outlive the caller to clean up. It therefore ignores ctx, and setsid(2)
	// shields it from terminal signals.
	s := &Scratch{keeper: &exec.Cmd{Path: path, Args: argv, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}}
	s.keeper.Stderr = &s.stderr
	stdin, err := s.keeper.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("start temporary sandbox: %w", err)
	}
	s.stdin = stdin
	out, err := s.keeper.StdoutPipe()
	if err == nil {
		err = s.keeper.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start temporary sandbox: %w", err)
	}
	ready := make(chan error, 1)
	go func() { ready <- json.NewDecoder(out).Decode(s) }()
	select {
	case err = <-ready:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("start temporary sandbox: %w", errors.Join(s.Close(), err))
	}
	return s, nil
}

// Close stops the sandbox and waits until its files are deleted. It is idempotent.
func (s *Scratch) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	if err := errors.Join(s.stdin.Close(), s.keeper.Wait()); err != nil {
		return fmt.Errorf("stop temporary sandbox: %w: %s", err, bytes.TrimSpace(s.stderr.Bytes()))
	}
	return nil
}

// KeepScratch implements the keeper process. It starts a sandbox in a temporary directory, writes
// the remotes to out as JSON, and purges the sandbox when in is closed or ctx is done.
//
// If the keeper is killed, the daemons die with it, and the next keeper deletes the files.
func KeepScratch(ctx context.Context, in io.Reader, out io.Writer) (err error) {
	// PR_SET_PDEATHSIG fires when the parent thread exits (prctl(2)), so this thread must stay
	// alive as long as the daemons.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	purgeOrphanedScratches(ctx)
	dir, unlock, err := createScratchDir()
	if err != nil {
		return err
	}
	defer unlock()
	// Startup ignores cancellation, because a half-started daemon could not be purged.
	detachedCtx := context.WithoutCancel(ctx)
	defer func() { err = errors.Join(err, purgeScratch(detachedCtx, dir)) }()
	s, err := newSandbox(Options{Dir: filepath.Join(dir, scratchSubdir)})
	if err != nil {
		return fmt.Errorf("start temporary sandbox: %w", err)
	}
	s.bin.dieWithParent = true
	if err := s.createAndStart(detachedCtx); err != nil {
		return err
	}
	if err := json.NewEncoder(out).Encode(Scratch{NB: s.NB(), SB: s.SB()}); err != nil {
		return fmt.Errorf("report address of temporary sandbox: %w", err)
	}
	inputClosed := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, in) // treat a read error like EOF
		close(inputClosed)
	}()
	select {
	case <-inputClosed:
	case <-ctx.Done():
	}
	return nil
}

// createScratchDir creates and locks a temporary directory. The lock shows other keepers that the
// directory is in use.
func createScratchDir() (dir string, unlock func(), err error) {
	for {
		if dir, err = os.MkdirTemp("", scratchPrefix); err != nil {
			return "", nil, fmt.Errorf("create temporary sandbox directory: %w", err)
		}
		if unlock, err = lockDir(dir, syscall.LOCK_EX); err == nil && fileExists(dir) {
			return dir, unlock, nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", nil, err
		}
		// Another keeper purged the directory before it was locked. Retry.
	}
}

func purgeScratch(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, scratchPurgeTimeout)
	defer cancel()
	err := PurgeAll(ctx, dir)
	return errors.Join(err, os.RemoveAll(dir))
}

// purgeOrphanedScratches deletes the current user's scratch sandboxes that have no keeper. It
// ignores errors, which must not prevent a new sandbox from starting.
func purgeOrphanedScratches(ctx context.Context) {
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), scratchPrefix+"*"))
	for _, dir := range dirs {
		info, err := os.Lstat(dir)
		if err != nil || !info.IsDir() || info.Mode().Perm() != 0o700 || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
			continue
		}
		if unlock, err := lockDir(dir, syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			_ = purgeScratch(ctx, dir)
			unlock()
		}
	}
}
