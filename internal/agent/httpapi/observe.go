package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Observer provides the denied packets, the counters and the connections of a VPC. Package observe implements it.
type Observer interface {
	ReadDrops(vpc string, after uint64) (api.AgentDrops, error)
	ReadHits(ctx context.Context, vpc string) (api.AgentHits, error)
	ReadConnections(ctx context.Context, vpc string) (api.AgentConnections, error)
}

func (s *Server) serveDrops(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	after, err := strconv.ParseUint(cmp.Or(query.Get("after"), "0"), 10, 64)
	if err != nil {
		http.Error(w, "after must be the position of an earlier response", http.StatusBadRequest)
		return
	}
	drops, err := s.Observer.ReadDrops(query.Get("vpc"), after)
	s.respond(w, r, drops, err)
}

func (s *Server) serveHits(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), responseTimeout)
	defer cancel()
	hits, err := s.Observer.ReadHits(ctx, r.URL.Query().Get("vpc"))
	s.respond(w, r, hits, err)
}

func (s *Server) serveConnections(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), responseTimeout)
	defer cancel()
	connections, err := s.Observer.ReadConnections(ctx, r.URL.Query().Get("vpc"))
	s.respond(w, r, connections, err)
}
