package server

import (
	"context"
	_ "embed" // for docs.html
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// addSystemRoutes registers the routes that describe the server itself.
func (s *Server) addSystemRoutes(routes *router) {
	add := func(path, summary, mediaType string, handler http.HandlerFunc, problems ...int) {
		schema := &huma.Schema{Type: huma.TypeObject}
		if strings.HasPrefix(mediaType, "text/") {
			schema = stringSchema()
		}
		routes.addRaw(route{
			method: http.MethodGet, path: path, id: "get-" + path[1:], tag: "server",
			summary:    summary,
			responses:  responsesWith(schema, http.StatusOK),
			mediaTypes: []string{mediaType},
			problems:   problems,
		}, handler)
	}
	add("/healthz", "Check that the process is running", jsonType, serveHealthz)
	add("/readyz", "Check that the database is usable and the server is not shutting down", jsonType, s.serveReadyz,
		http.StatusServiceUnavailable)
	add("/version", "Get version and build information", jsonType, s.serveVersion)
	add("/openapi.json", "Get the OpenAPI document", openAPIType, routes.doc.newHandler())
	add("/docs", "Browse the API documentation", "text/html", serveDocs)
	add("/metrics", "Get Prometheus metrics (requires the role viewer in all VPCs)", "text/plain", s.serveMetrics,
		http.StatusUnauthorized, http.StatusForbidden)
}

func serveHealthz(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, map[string]string{"status": "ok"})
}

// readyTimeout limits the database read of a readiness check.
const readyTimeout = 5 * time.Second

// checkReady returns an error while the server is stopping, or the northbound
// database is not monitored, not initialized or in an unreadable storage format.
func (s *Server) checkReady(ctx context.Context) error {
	if err := s.hub.Ready(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return s.engine.CheckReadable(ctx)
}

func (s *Server) serveReadyz(w http.ResponseWriter, r *http.Request) {
	if err := s.checkReady(r.Context()); err != nil {
		problem.Write(w, problem.New(problem.Unavailable, "%s", err))
		return
	}
	writeJSON(w, map[string]string{"status": "ready"})
}

func (s *Server) serveVersion(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.version) }

// serveMetrics requires access to all VPCs, because metric labels contain their names.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	if !callerOf(r).HasGlobalRole(auth.Viewer) {
		problem.Write(w, roleRequired(auth.Viewer, ""))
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

//go:embed docs.html
var docsPage string

// serveDocs serves a self-contained page that renders the OpenAPI document.
func serveDocs(w http.ResponseWriter, _ *http.Request) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; connect-src 'self'; script-src 'unsafe-inline'; "+
		"style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	_, _ = w.Write([]byte(docsPage))
}
