package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

const (
	// progressInterval is the minimum time before each interim response with a step, so most requests have none.
	progressInterval = time.Second
	// heartbeatInterval separates the interim responses without a step. A write with a wait can be silent for
	// 90 seconds, but nginx gives up after 60 (proxy_read_timeout).
	heartbeatInterval = 15 * time.Second
)

// progressForwarder lets a long request, such as a drift check of all VPCs, run for as long as it advances.
// Whenever the engine reports a step, the forwarder restarts the request's time limit. If the client has asked
// for progress, the forwarder also sends the steps and heartbeats as interim responses.
type progressForwarder struct {
	now            func() time.Time
	restartTimeout func()

	mu       sync.Mutex
	stream   *progressStream // nil unless the client has asked for progress
	lastSent time.Time       // of the last step
	stopped  bool
}

// handleWithProgress calls a route's handler. The time limit of a caller that is restricted to
// some VPCs is fixed, so that a tenant cannot occupy the server for longer.
func (routes *router) handleWithProgress(rt *route, c *requestContext) (*response, error) {
	_, info := withRequestInfo(c.request)
	f := &progressForwarder{now: routes.now, restartTimeout: info.restartTimeout, stream: info.stream, lastSent: routes.now()}
	defer f.stop()

	if f.stream != nil {
		// A wait for propagation outlasts the request's context, so only the handler's return ends the heartbeats.
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go func() {
			for sleep.For(ctx, heartbeatInterval) {
				f.sendHeartbeat()
			}
		}()
	}

	if c.principal.HasGlobalRole(auth.Viewer) {
		c.Context = progress.WithObserver(c.Context, f.forward)
	}

	defer c.releaseBody()
	return rt.handle(c)
}

func (f *progressForwarder) forward(status string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return
	}

	f.restartTimeout()
	if now := f.now(); f.stream != nil && now.Sub(f.lastSent) >= progressInterval {
		f.lastSent = now
		f.stream.sendInterim(http.Header{api.HeaderProgress: {status}})
	}
}

func (f *progressForwarder) sendHeartbeat() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.stopped {
		f.stream.sendInterim(http.Header{})
	}
}

// stop ends the use of the response. The engine's queue can report after the handler has returned.
func (f *progressForwarder) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
}
