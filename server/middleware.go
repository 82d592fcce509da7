package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/urfave/negroni/v3"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/metrics"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
	"github.com/ovn-vpc/ovn-vpc/server/internal/throttle"
)

// This file has middleware that every request passes before the router. New (server.go) sets the order.

const (
	// defaultRequestTimeout is the default of Options.RequestTimeout. See also progressForwarder.
	defaultRequestTimeout = 30 * time.Second
	// writeTimeout is the extra time for writing the response after the request's deadline.
	writeTimeout = 30 * time.Second
)

// requestInfo passes data from inner to outer middleware. It is shared through the context,
// because inner handlers receive a copy of the http.Request.
type requestInfo struct {
	route  string           // matched pattern without the method, if any
	caller auth.Caller      // zero on public paths
	ticket *throttle.Ticket // nil on public paths
	stream *progressStream  // nil unless the client has asked for progress

	// The handler of a write sets these for the audit trail (audit.go).
	result  *api.Result // if the write got as far as the engine
	target  model.ID    // of a write of one resource
	chassis string      // of a drain or an undrain

	// restartTimeout grants the request its whole time again.
	restartTimeout func()
	// extendDeadline adds the time that the request asks to wait for propagation. It returns the
	// context for the rest of the request.
	extendDeadline func() context.Context
}

type requestInfoKey struct{}

// withRequestInfo returns the request and its requestInfo, attaching a new one if necessary.
func withRequestInfo(r *http.Request) (*http.Request, *requestInfo) {
	if info, ok := r.Context().Value(requestInfoKey{}).(*requestInfo); ok {
		return r, info
	}
	info := &requestInfo{}
	return r.WithContext(context.WithValue(r.Context(), requestInfoKey{}, info)), info
}

// recordRoute stores the matched pattern in the requestInfo. It must wrap the mux directly,
// because the mux sets Pattern only on the request that it receives.
func recordRoute(mux http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, info := withRequestInfo(r)
		defer func() { _, info.route, _ = strings.Cut(r.Pattern, " ") }()
		mux.ServeHTTP(w, r)
	})
}

// statusClientClosedRequest is nginx's code for a request that failed because its client hung up.
const statusClientClosedRequest = 499

// recordMetrics returns middleware that counts and times requests.
func recordMetrics(recorder *metrics.Recorder) negroni.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		rw, ok := w.(negroni.ResponseWriter)
		if !ok {
			rw = negroni.NewResponseWriter(w)
		}
		r, info := withRequestInfo(r)

		status := http.StatusInternalServerError // recorded if next panics
		finish := recorder.StartRequest(r.Method, r.URL.Path == watchPath)
		defer func() { finish(info.route, status) }()

		next(rw, r)
		status = cmp.Or(rw.Status(), http.StatusOK)
		if status >= http.StatusInternalServerError && errors.Is(r.Context().Err(), context.Canceled) {
			status = statusClientClosedRequest
		}
	}
}

// serveConsole returns middleware that serves the files of the web console, which need no authentication.
func serveConsole(files map[string]http.Handler) negroni.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		file, ok := files[r.URL.Path]
		isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
		if !ok || !isRead {
			next(w, r)
			return
		}

		r, info := withRequestInfo(r)
		info.route = r.URL.Path
		file.ServeHTTP(w, r)
	}
}

// requestLogger is middleware that assigns a request ID and
// writes the access log, which is also the audit trail.
type requestLogger struct {
	log     *slog.Logger
	now     func() time.Time
	rand    func() uint64
	isWrite func(*http.Request) bool
}

// ServeHTTP implements negroni.Handler.
func (l *requestLogger) ServeHTTP(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	started := l.now()
	id := r.Header.Get(api.HeaderRequestID)
	if !isValidRequestID(id) {
		id = fmt.Sprintf("%016x", l.rand())
	}
	w.Header().Set(api.HeaderRequestID, id)
	w.Header().Set("X-Content-Type-Options", "nosniff")

	r, info := withRequestInfo(r)
	rw := negroni.NewResponseWriter(w)
	defer func() { // also runs if recoverRequest aborts the connection
		attrs := []any{"method", sanitize(r.Method), "path", sanitize(r.URL.EscapedPath()), "route", info.route,
			"status", rw.Status(), "bytes", rw.Size(), "duration", l.now().Sub(started),
			"caller", info.caller.Name, "client", r.RemoteAddr, "request", id}
		if l.isWrite(r) {
			attrs = append(attrs, describeWrite(r, info, rw.Status())...)
		}
		l.log.InfoContext(r.Context(), "request", attrs...)
	}()

	next(rw, r)
}

// recoverRequest is middleware that responds to a panic with 500. If the response has already
// started, it aborts the connection so that the client notices the truncation.
func (s *Server) recoverRequest(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	rw := negroni.NewResponseWriter(w)
	err := s.engine.Panics.Do(s.log, panics.Request, func() { next(rw, r) })
	if err == nil {
		return
	}

	s.log.ErrorContext(r.Context(), "request failed", "error", err, "request", requestID(w))
	if rw.Written() {
		panic(http.ErrAbortHandler)
	}
	problem.Write(rw, problem.New(problem.Internal, "search the server log for the request ID"))
}

// requestID returns the ID that requestLogger assigned.
func requestID(w http.ResponseWriter) string { return w.Header().Get(api.HeaderRequestID) }

// isValidRequestID reports whether a client-supplied ID is safe to log and echo.
func isValidRequestID(id string) bool {
	if id == "" || len(id) > 64 || strings.Contains(id, auth.TokenPrefix) {
		return false
	}
	for _, c := range []byte(id) {
		if c <= ' ' || c > '~' {
			return false
		}
	}
	return true
}

// requestFilter limits the size and duration of requests and rejects cross-origin browser requests.
// It runs before authentication, so that unauthenticated clients cannot hold a connection open by
// withholding the body.
type requestFilter struct {
	timeout      time.Duration // see Options.RequestTimeout
	loopbackOnly bool          // see Options.LoopbackOnly
	origin       *http.CrossOriginProtection
}

// ServeHTTP implements negroni.Handler.
func (f *requestFilter) ServeHTTP(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	if err := f.origin.Check(r); err != nil {
		problem.Write(w, problem.New(problem.Forbidden, "cross-origin browser requests are not allowed"))
		return
	}
	// With DNS rebinding, a hostile page passes the origin check but still sends its own Host.
	if f.loopbackOnly && !isLoopbackHost(r.Host) {
		problem.Write(w, problem.New(problem.Forbidden, "host %q is not allowed while authentication is disabled (use localhost)", r.Host))
		return
	}

	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	r = r.WithContext(resultsize.WithLimit(r.Context(), maxAnalysisBytes))
	r, info := withRequestInfo(r)

	// The work has a time limit, which progressForwarder may restart. The connection's deadlines follow it.
	control := http.NewResponseController(w)
	untimed := r.Context()
	timeout := cmp.Or(f.timeout, defaultRequestTimeout)
	ctx, cancel := progress.WithTimeout(untimed, timeout)
	defer cancel()
	info.restartTimeout = func() {
		ctx.Restart()
		deadline := time.Now().Add(timeout)
		setDeadlines(control, deadline, deadline.Add(writeTimeout))
	}
	info.restartTimeout()

	// A write may wait for propagation after its work (wait.go). A context cannot outlive its parent, so the
	// context for that wait derives from untimed instead of ctx.
	cancelExtended := func() {}
	defer func() { cancelExtended() }()
	info.extendDeadline = sync.OnceValue(func() (extendedCtx context.Context) {
		remaining, _ := progress.Remaining(ctx)
		extended := time.Now().Add(remaining + waitTimeout(r.URL.Query()))
		setDeadlines(control, extended, extended.Add(writeTimeout)) // an expired read deadline would cancel the request
		extendedCtx, cancelExtended = context.WithDeadline(untimed, extended)
		return extendedCtx
	})

	if r.URL.Path != watchPath { // a watch has no timeout and clears the deadlines once it starts
		r = r.WithContext(ctx)
	}
	next(w, r)
}

// setDeadlines ignores errors, because test recorders do not support deadlines.
func setDeadlines(control *http.ResponseController, read, write time.Time) {
	_ = control.SetReadDeadline(read)
	_ = control.SetWriteDeadline(write)
}

// isLoopbackHost reports whether a Host header is localhost or a loopback address.
func isLoopbackHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if host == "localhost" {
		return true
	}

	addr, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && addr.IsLoopback()
}
