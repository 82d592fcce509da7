package server

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

const watchPath = "/v1/watch"

func (s *Server) addWatchRoute(routes *router) {
	params := []*huma.Param{
		vpcParam(), kindParam(), tierParam(),
		queryParam("chassis", "filter attachments by spec.chassis or spec.migratingTo", filterSchema()),
		labelsParam(), addressParam(),
		queryParam("lastEventId", "alternative to the Last-Event-ID header", stringSchema()),
		headerParam("Last-Event-ID", "resume after the event with this ID"),
	}

	routes.addRaw(route{
		method: http.MethodGet, path: watchPath, id: "watch", tag: "resources",
		summary: "Watch resources as server-sent events",
		description: "The schema describes the data of one event. Ignore the types that you do not know. " +
			"The stream starts with an added event for each existing resource, followed by synced. " +
			"If the server cannot resume after Last-Event-ID, it sends reset and starts over. Slow clients are disconnected.",
		params:     params,
		responses:  responsesWith(routes.doc.watchEventSchema(), http.StatusOK),
		mediaTypes: []string{"text/event-stream"},
		problems: []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusConflict,
			http.StatusServiceUnavailable},
	}, func(w http.ResponseWriter, r *http.Request) { s.serveWatch(w, r, params) })
}

func (s *Server) serveWatch(w http.ResponseWriter, r *http.Request, params []*huma.Param) {
	subscription, err := s.openSubscription(r, params)
	if err != nil {
		problem.Write(w, problem.FromError(err))
		return
	}
	defer subscription.Close()

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // an nginx proxy would otherwise delay events
	if r.Method == http.MethodHead {
		return
	}

	caller := callerOf(r)
	if err := subscription.Stream(r.Context(), w, caller.Revoked); !errors.Is(err, watch.ErrDisconnected) {
		s.log.Info("watch closed", "principal", caller.Name, "reason", err)
	}
}

// openSubscription validates and authorizes a watch request and subscribes to the hub.
func (s *Server) openSubscription(r *http.Request, params []*huma.Param) (*watch.Subscription, error) {
	query, err := parseQuery(r.URL.RawQuery, params)
	if err != nil {
		return nil, err
	}
	c := &requestContext{Context: r.Context(), request: r, principal: callerOf(r).Principal, query: query}
	f, err := c.parseFilter()
	if err != nil {
		return nil, err
	}
	if f.VPC != "" && !c.principal.CanView(f.VPC) {
		return nil, roleRequired(auth.Viewer, f.VPC)
	}

	lastEventID := cmp.Or(r.Header.Get("Last-Event-ID"), c.stringParam("lastEventId"))
	subscription, err := s.hub.Subscribe(watch.Filter{Principal: c.principal, Resources: f}, lastEventID)
	if err != nil {
		return nil, problem.New(problem.Unavailable, "%s", err)
	}
	return subscription, nil
}
