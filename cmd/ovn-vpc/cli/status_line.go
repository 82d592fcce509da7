package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/term"
)

const (
	// statusDelay is the time after which a command counts as slow.
	statusDelay = 2 * time.Second
	// statusInterval is the time between two updates of the line.
	statusInterval = 250 * time.Millisecond
	// defaultColumns is the width of a terminal that does not report its size.
	defaultColumns = 80
	// defaultStatus is shown while nothing more specific is known.
	defaultStatus = "working"
)

// statusLine shows the progress of a slow command in one line on standard error:
//
//	ovn-vpc drift: checking for drift: 48 of 500 VPCs (12s)
//
// All streams of the command pass through it, so that it can remove the line before anything else
// uses the terminal. It needs no escape sequences, and is safe for concurrent use.
type statusLine struct {
	terminal io.Writer // nil if standard error is not a terminal
	now      func() time.Time

	mu      sync.Mutex
	running bool
	command string
	status  string
	since   time.Time // when the command started, or the user last had the terminal
	pauses  int
	shown   int // the length of the line on the terminal
}

func newStatusLine(stderr io.Writer) *statusLine {
	s := &statusLine{now: time.Now, status: defaultStatus}
	if isTerminal(stderr) {
		s.terminal = stderr
	}
	return s
}

// start updates the line in the background until stop is called.
func (s *statusLine) start(command string) {
	if s.terminal == nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = true
	s.command = command
	s.since = s.now()

	go func() {
		for s.update() {
			time.Sleep(statusInterval)
		}
	}()
}

// stop removes the line for the rest of the command.
func (s *statusLine) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = false
	s.erase()
}

// pause removes the line until resume is called. The time until then does not count.
func (s *statusLine) pause() (resume func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pauses++
	s.erase()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pauses--
		s.since = s.now()
	}
}

// set replaces the description of the command's current step.
func (s *statusLine) set(status string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

// update draws the line if it is due. It returns false after stop.
func (s *statusLine) update() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	elapsed := s.now().Sub(s.since)
	if !s.running || s.pauses > 0 || elapsed < statusDelay || isInBackground(s.terminal) {
		return s.running
	}

	line := fmt.Sprintf("%s: %s (%s)", s.command, strings.Map(toPrintableASCII, s.status), elapsed.Truncate(time.Second))
	line = line[:min(len(line), countColumns(s.terminal)-1)] // a carriage return cannot reach a line that has wrapped
	_, _ = fmt.Fprintf(s.terminal, "\r%-*s", s.shown, line)
	s.shown = max(s.shown, len(line))
	return true
}

// erase overwrites the line with spaces. The caller must hold s.mu.
func (s *statusLine) erase() {
	if s.shown > 0 {
		_, _ = fmt.Fprintf(s.terminal, "\r%*s\r", s.shown, "")
		s.shown = 0
	}
}

// toPrintableASCII replaces other characters with "?". A status may come from a server. Unlike with
// diag.Escape, each byte of the result takes one column, so the line can be cut to the terminal's width.
func toPrintableASCII(r rune) rune {
	if r > unicode.MaxASCII || !unicode.IsPrint(r) {
		return '?'
	}
	return r
}

func countColumns(terminal io.Writer) int {
	if f, ok := terminal.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			return columns
		}
	}
	return defaultColumns
}

// resultWriter is standard output. The first write stops the status line, because a pager may then
// take over the terminal.
type resultWriter struct {
	status *statusLine
	stdout io.Writer
}

func (w resultWriter) Write(p []byte) (int, error) {
	w.status.stop()
	return w.stdout.Write(p)
}

// noticeWriter is standard error. Each write must be a whole line, below which the status line returns.
type noticeWriter struct {
	status *statusLine
	stderr io.Writer
}

func (w noticeWriter) Write(p []byte) (int, error) {
	w.status.mu.Lock()
	defer w.status.mu.Unlock()
	w.status.erase()
	return w.stderr.Write(p)
}

// inputReader is standard input. It pauses the status line, because the user may be typing, or
// answering the prompt of an earlier command in the pipeline.
type inputReader struct {
	status *statusLine
	stdin  io.Reader
}

func (r inputReader) Read(p []byte) (int, error) {
	resume := r.status.pause()
	defer resume()
	return r.stdin.Read(p)
}
