package plug

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// A hook is a program that an attachment names in spec.plug, for example to start its guest. A task runs it after
// it has created or removed the interface; see runPostCreateHook and runPostDeleteHook.

// Execution is the state and result of one run of a hook. It is stored as JSON in the interface's
// external_ids.
type Execution struct {
	State   string  `json:"state"`
	Exit    *int    `json:"exit,omitempty"`    // exit code, if the process exited normally
	Error   string  `json:"error,omitempty"`   // the reason if there is no exit code
	Started string  `json:"started,omitempty"` // RFC 3339
	Seconds float64 `json:"seconds,omitempty"` // duration
	Output  string  `json:"output,omitempty"`  // tail of the combined stdout and stderr
}

// Values of Execution.State.
const (
	hookPending     = "pending"
	hookRunning     = "running"
	HookDone        = "done"        // exit code 0
	hookFailed      = "failed"      // nonzero exit code, killed by a signal, or failed to start
	hookNotAllowed  = "refused"     // the program is not allowed
	hookTimeout     = "timeout"     // killed at the deadline
	hookInterrupted = "interrupted" // the agent stopped while the hook was running
)

const (
	// maxHookOutput is the number of bytes of a hook's output that are kept.
	maxHookOutput = 1024
	// hookWaitDelay is how long to wait for a hook's descendants to close its output pipes.
	hookWaitDelay = time.Second
)

// String returns e encoded as JSON.
func (e Execution) String() string { return encodeAnnotation(e) }

// parseExecution is the inverse of Execution.String. It returns the zero value for invalid input.
func parseExecution(text string) Execution { return decodeAnnotation[Execution](text) }

// hookRunner runs hook programs that are on an allowlist.
type hookRunner struct {
	allowed []string // absolute paths
	timeout time.Duration
	now     func() time.Time
}

// run executes argv without a shell and with a minimal environment, and waits for it to exit. On
// timeout it kills the hook's process group. It does not wait for descendants that have left the
// group.
func (h hookRunner) run(ctx context.Context, argv []string, cfg plugConfig, ifname string) Execution {
	if !slices.Contains(h.allowed, argv[0]) {
		return Execution{State: hookNotAllowed, Error: fmt.Sprintf("program %s is not in --allowed-programs", argv[0])}
	}

	started := h.now()
	hookCtx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()

	output := &tailBuffer{}
	cmd := exec.CommandContext(hookCtx, argv[0], expandHookArgs(argv[1:], cfg, ifname)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C.UTF-8"}
	cmd.Dir = "/"
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.WaitDelay = hookWaitDelay
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

	// Pdeathsig is sent when the parent thread exits, so keep this thread alive.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := cmd.Run()

	result := Execution{
		Started: started.UTC().Format(time.RFC3339),
		Seconds: h.now().Sub(started).Round(time.Millisecond).Seconds(),
		Output:  output.String(),
	}
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		result.State = hookInterrupted
		result.Error = "the agent was stopped"
	case hookCtx.Err() != nil:
		result.State = hookTimeout
		result.Error = fmt.Sprintf("timed out after %s", h.timeout)
	case errors.As(err, &exit):
		result.State = hookFailed
		if code := exit.ExitCode(); code < 0 {
			result.Error = exit.Error() // killed by a signal
		} else {
			result.Exit = &code
		}
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		result.State = hookFailed
		result.Error = err.Error()
	default:
		result.State = HookDone
		result.Exit = new(0)
	}
	return result
}

// expandHookArgs substitutes ${ifname}, ${mac} and ${address}, which is the first address without
// its prefix length. Substituted values are not expanded again.
func expandHookArgs(args []string, cfg plugConfig, ifname string) []string {
	replace := strings.NewReplacer(replacerPairs(map[string]string{
		"ifname": ifname, "address": cfg.Net.Addresses[0].Addr().String(), "mac": string(cfg.MAC),
	})...)
	out := make([]string, len(args))
	for i, arg := range args {
		out[i] = replace.Replace(arg)
	}
	return out
}

// replacerPairs returns the arguments for a strings.Replacer that substitutes the hook variables.
func replacerPairs(values map[string]string) []string {
	var pairs []string
	for _, name := range model.HookVariables() {
		pairs = append(pairs, "${"+name+"}", values[name])
	}
	return pairs
}

// tailBuffer is an io.Writer that keeps the last maxHookOutput bytes.
type tailBuffer struct {
	mu   sync.Mutex
	data []byte
}

// Write appends p to the buffer. It never fails.
func (t *tailBuffer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = append(t.data, p...)
	if surplus := len(t.data) - maxHookOutput; surplus > 0 {
		for surplus < len(t.data) && !utf8.RuneStart(t.data[surplus]) { // keep whole characters
			surplus++
		}
		t.data = append([]byte(nil), t.data[surplus:]...)
	}
	return len(p), nil
}

// String returns the buffered output as valid UTF-8.
func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.ToValidUTF8(string(t.data), "\uFFFD")
}
