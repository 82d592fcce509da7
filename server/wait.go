package server

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A write with the parameter wait=sb or wait=hv responds only when its change has propagated to the southbound
// database or to the hypervisors. OVN tracks that with a counter: a writer increments ("bumps") nb_cfg, and OVN
// reports which value each stage has reached (ovn-nb(5), NB_Global).
//
// The handlers wait here, after the engine has returned. The wait thus gets extra time, and rarely holds up
// the caller's other requests. If it times out, the status is 202 and an api.Pending describes the progress.

const (
	defaultWaitTimeout = 10 * time.Second
	maxWaitTimeout     = 60 * time.Second
)

// awaitPropagation waits until the change committed with nbCfg reaches the requested stage. It
// returns nil on success and the progress so far otherwise. Errors are only logged, because the
// change is already committed. c must be the result of startWaiting.
func (s *Server) awaitPropagation(c *requestContext, nbCfg int, scope api.WaitScope) *api.Pending {
	wait := c.waitStage()
	if nbCfg == 0 { // the connection was lost after the commit
		return &api.Pending{For: wait}
	}

	ctx, cancel := context.WithTimeout(c, waitTimeout(c.request.URL.Query()))
	defer cancel()
	if names := c.stringParam("waitChassis"); names != "" {
		scope.Chassis = slices.Concat(scope.Chassis, strings.Split(names, ","))
	}

	pending, err := s.engine.Await(ctx, wait, nbCfg, scope)
	if err != nil {
		s.log.WarnContext(c, "failed to wait for propagation", "request", c.id, "error", err)
		return &api.Pending{For: wait, Target: nbCfg}
	}
	return pending
}

// startWaiting ends the work of a request, and lets the caller's other requests run. It returns a copy of c
// whose deadline includes the time for waiting. Goroutines of the work may still read c.
func (c *requestContext) startWaiting() *requestContext {
	_, info := withRequestInfo(c.request)
	info.ticket.Yield()
	waiting := *c
	waiting.Context = info.extendDeadline()
	return &waiting
}

// bumpAndAwait is like awaitPropagation for a change whose nb_cfg is unknown. It increments nb_cfg
// first.
func (s *Server) bumpAndAwait(c *requestContext, scope api.WaitScope) *api.Pending {
	if c.waitStage() == api.WaitNone {
		return nil
	}

	nbCfg, err := s.engine.Bump(c)
	if err != nil {
		s.log.WarnContext(c, "failed to wait for propagation", "request", c.id, "error", err)
		return &api.Pending{For: c.waitStage()}
	}
	return s.awaitPropagation(c.startWaiting(), nbCfg, scope)
}

// acceptedIfPending returns 202 if the change is still propagating, and status otherwise.
func acceptedIfPending(pending *api.Pending, status int) int {
	if pending != nil {
		return http.StatusAccepted
	}
	return status
}

// waitStage returns the propagation stage that the request waits for.
func (c *requestContext) waitStage() api.Wait {
	if wait := api.Wait(c.stringParam("wait")); wait != "" && !c.boolParam("dryRun") {
		return wait
	}
	return api.WaitNone
}

// waitTimeout returns how long a request may wait for propagation. It tolerates invalid values,
// because requestFilter passes it the raw query.
func waitTimeout(query url.Values) time.Duration {
	if wait := query.Get("wait"); wait == "" || wait == string(api.WaitNone) {
		return 0
	}
	timeout, err := time.ParseDuration(query.Get("timeout"))
	if err != nil {
		return defaultWaitTimeout
	}
	return min(max(timeout, 0), maxWaitTimeout)
}

// waitParams returns the parameters with which a write waits for propagation.
func waitParams() []*huma.Param {
	timeout := stringSchema()
	timeout.Pattern = `^[0-9]{1,5}(ms|s|m)$`
	timeout.Examples = []any{"10s"}
	return []*huma.Param{
		queryParam("wait", "wait until the change reaches the southbound database (sb) or the hypervisors that it concerns (hv); 202 on timeout",
			withDefault(enumSchema(api.WaitNone, api.WaitSB, api.WaitHV), api.WaitNone)),
		queryParam("timeout", "maximum time to wait, up to 60s", withDefault(timeout, "10s")),
		queryParam("waitChassis", "with wait=hv, further chassis to wait for, separated by commas", stringSchema()),
	}
}
