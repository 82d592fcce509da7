package server

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// addSystemRoutes registers the routes that describe the server itself.
func (s *Server) addSystemRoutes(routes *router) {
	add := func(rt route, mediaType string, body *huma.Schema, handler http.HandlerFunc) {
		rt.method = http.MethodGet
		rt.tag = "server"
		rt.responses = responsesWith(body, http.StatusOK)
		rt.mediaTypes = []string{mediaType}
		rt.problems = append(rt.problems, http.StatusForbidden) // for a foreign Host or Origin
		routes.addRaw(rt, handler)
	}

	health := schemaOf[healthBody](routes.doc)
	add(route{path: "/healthz", id: "getHealth", summary: "Check that the process is running",
		description: "A liveness probe. It does not use the database."}, jsonType, health, serveHealthz)
	add(route{path: "/readyz", id: "getReadiness", summary: "Check that the database is usable and the server is not shutting down",
		description: "A readiness probe for load balancers.", problems: []int{http.StatusServiceUnavailable}}, jsonType, health, s.serveReadyz)
	add(route{path: "/version", id: "getVersion", summary: "Get version and build information",
		description: "Describes the server's binary."}, jsonType, schemaOf[api.BuildInfo](routes.doc), s.serveVersion)
	add(route{path: "/openapi.json", id: "getOpenAPI", summary: "Get the OpenAPI document", description: "Returns this document."},
		openAPIType, &huma.Schema{Type: huma.TypeObject, AdditionalProperties: true}, routes.doc.newHandler())
	add(route{path: "/metrics", id: "getMetrics", summary: "Get Prometheus metrics", description: "Requires the role viewer in all VPCs.",
		problems: []int{http.StatusUnauthorized}}, "text/plain", stringSchema(), s.serveMetrics)
}

// healthBody is the response body of /healthz and /readyz.
type healthBody struct {
	Status string `json:"status" enum:"ok,ready" doc:"ok for /healthz, ready for /readyz."`
}

func serveHealthz(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, healthBody{"ok"})
}

// readyTimeout limits the database read of a readiness check.
const readyTimeout = 5 * time.Second

// checkReady returns an error while the server is starting or stopping, or the northbound
// database is unavailable, not initialized, or in the storage format of a newer version.
//
// An election and a reload of the cache are no errors, because they affect all servers together, and a
// load balancer would have none left. Requests wait for an election, and read the database during a reload.
func (s *Server) checkReady(ctx context.Context) error {
	if err := s.hub.ReadyOrReloading(); err != nil {
		return err
	}
	if s.engine.NB.AwaitsElection() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	// An election may also begin during the read.
	if err := s.engine.CheckReadable(ctx); err != nil && !s.engine.NB.AwaitsElection() {
		return err
	}
	return nil
}

func (s *Server) serveReadyz(w http.ResponseWriter, r *http.Request) {
	if err := s.checkReady(r.Context()); err != nil {
		problem.Write(w, problem.New(problem.Unavailable, "%s", err))
		return
	}
	writeJSON(w, healthBody{"ready"})
}

func (s *Server) serveVersion(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.version) }

// serveMetrics requires access to all VPCs, because metric labels contain their names.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	if !callerOf(r).HasGlobalRole(auth.Viewer) {
		problem.Write(w, roleRequired(auth.Viewer, model.AllVPCs))
		return
	}
	s.metricsHandler().ServeHTTP(w, r)
}

func (s *Server) metricsHandler() http.Handler {
	return promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{})
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	// An error means that the client has disconnected.
	_ = json.NewEncoder(w).Encode(v)
}
