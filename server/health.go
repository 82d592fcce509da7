package server

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// healthz answers while the process serves at all.
func healthz(w http.ResponseWriter, _ *http.Request) {
	answerJSON(w, map[string]string{"status": "ok"})
}

// readyTimeout limits the database read of a readiness check.
const readyTimeout = 5 * time.Second

// checkReady returns an error while the server is stopping, or the northbound
// database is not monitored, not initialized or in an unreadable storage format.
func (s *Server) checkReady(ctx context.Context) error {
	if err := s.hub.ready(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return s.engine.CheckReadable(ctx)
}

func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	if err := s.checkReady(r.Context()); err != nil {
		writeProblem(w, newProblem(slugUnavailable, "%s", err))
		return
	}
	answerJSON(w, map[string]string{"status": "ready"})
}

// versionz answers with what the program was built from.
func versionz(version any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { answerJSON(w, version) }
}

func answerJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	// An error means that the caller has gone.
	_ = json.NewEncoder(w).Encode(v)
}
