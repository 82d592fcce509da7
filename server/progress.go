package server

import (
	"net/http"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// progressInterval is the minimum time before each interim response, so most requests have none.
const progressInterval = time.Second

// progressForwarder lets a long request, such as a drift check of all VPCs, run for as long as it advances.
// Whenever the engine reports a step, the forwarder restarts the request's time limit. If the client has asked
// for it, the forwarder also sends an interim response with status 102.
type progressForwarder struct {
	writer         http.ResponseWriter
	now            func() time.Time
	restartTimeout func()
	isRequested    bool // the client wants interim responses

	mu       sync.Mutex
	lastSent time.Time
	stopped  bool
}

// handleWithProgress calls a route's handler. The time limit of a caller that is restricted to
// some VPCs is fixed, so that a tenant cannot occupy the server for longer.
func (routes *router) handleWithProgress(rt *route, c *requestContext, w http.ResponseWriter) (*response, error) {
	if !c.principal.HasGlobalRole(auth.Viewer) {
		return rt.handle(c)
	}

	_, info := withRequestInfo(c.request)
	f := &progressForwarder{
		writer:         w,
		now:            routes.now,
		restartTimeout: info.restartTimeout,
		// HTTP/1.0 has no interim responses (RFC 9110, section 15.2).
		isRequested: c.request.Header.Get(api.HeaderPrefer) == api.PreferProcessing && c.request.ProtoAtLeast(1, 1),
		lastSent:    routes.now(),
	}

	defer f.stop()
	c.Context = progress.WithObserver(c.Context, f.forward)
	return rt.handle(c)
}

func (f *progressForwarder) forward(status string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return
	}

	f.restartTimeout()
	if now := f.now(); f.isRequested && now.Sub(f.lastSent) >= progressInterval {
		f.lastSent = now
		f.writer.Header().Set(api.HeaderProgress, status)
		f.writer.WriteHeader(http.StatusProcessing)
		f.writer.Header().Del(api.HeaderProgress)
	}
}

// stop ends the use of the response. The engine's queue can report after the handler has returned.
func (f *progressForwarder) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
}
