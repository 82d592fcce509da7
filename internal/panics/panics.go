// Package panics keeps a panic from ending more than the work in which it happened.
//
// The server and the agent run each unit of work, such as a request, a round of a loop or a DNS
// query, with [Recoverer.Run]. A panic can be recovered only in its own goroutine. A helper goroutine
// that has no Recoverer therefore uses [Catch], and passes the error on to the work that waits for it.
// If that work has no error result, it panics with the error.
//
// Work that may panic must release its locks and sockets with defer.
package panics

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"
)

// LogMessage is the message with which a Recoverer logs a panic.
const LogMessage = "recovered from a panic"

// logInterval is the shortest time between two log messages about one task. A guest may be able to
// cause a panic with each packet.
const logInterval = time.Minute

// Error is a panic that no Recoverer has reported yet.
type Error struct {
	cause any
	stack []byte
}

// Error omits the stack, because the text may reach a client.
func (e *Error) Error() string { return fmt.Sprintf("internal error: %v", e.cause) }

// Catch returns the result of work, or an *Error if work panics. A panic with an *Error keeps its original stack.
func Catch(work func() error) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case *Error:
			err = cause
		default:
			err = &Error{cause: cause, stack: debug.Stack()}
		}
	}()
	return work()
}

// Recoverer recovers from the panics of a process, and logs and counts them.
// The zero value is ready for use. It is safe for concurrent use.
type Recoverer struct {
	mu    sync.Mutex
	tasks map[Task]taskState
}

type taskState struct {
	count    int
	loggedAt time.Time
}

// Run returns the result of work. If work panics or returns an error from Catch, Run counts the panic,
// logs its stack at most once a minute for each task, and returns an ordinary error.
func (r *Recoverer) Run(log *slog.Logger, task Task, work func() error) error {
	err := Catch(work)
	caught, isPanic := errors.AsType[*Error](err)
	if !isPanic {
		return err
	}

	if shouldLog := r.record(task); shouldLog {
		log.Error(LogMessage, "task", task, "cause", fmt.Sprint(caught.cause), "stack", string(caught.stack))
	}
	return errors.New(err.Error()) // An enclosing Run must not count the panic again.
}

// Do is Run for work that has no result. It returns an error only after a panic.
func (r *Recoverer) Do(log *slog.Logger, task Task, work func()) error {
	return r.Run(log, task, func() error {
		work()
		return nil
	})
}

func (r *Recoverer) record(task Task) (shouldLog bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tasks == nil {
		r.tasks = map[Task]taskState{}
	}

	state := r.tasks[task]
	state.count++
	shouldLog = time.Since(state.loggedAt) >= logInterval
	if shouldLog {
		state.loggedAt = time.Now()
	}
	r.tasks[task] = state
	return shouldLog
}

// Count returns the number of panics in a task so far.
func (r *Recoverer) Count(task Task) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tasks[task].count
}
