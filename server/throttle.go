package server

import (
	"context"
	"net/http"

	"github.com/urfave/negroni/v3"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
	"github.com/ovn-vpc/ovn-vpc/server/internal/throttle"
)

// Limits bounds the requests of each credential. A field that is 0 sets no limit.
type Limits = throttle.Limits

// DefaultTenantLimits returns the limits that "ovn-vpc serve" gives viewers and editors.
// With a lower concurrency, one slow upload would block the tenant's other clients. With a higher one,
// a tenant could occupy more of the server's cores and of the single thread of ovsdb-server.
func DefaultTenantLimits() Limits { return Limits{Concurrency: 2, Rate: 50, Watches: 32} }

// limitRequests returns middleware that applies the caller's limits, or responds with 429.
// It must follow authentication, and precede everything that reads the body.
// pingDatabase must return when the database has answered, or after a timeout.
func limitRequests(t *throttle.Throttle, pingDatabase func(context.Context)) negroni.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		if isPublicPath(r.URL.Path) {
			next(w, r)
			return
		}

		admit := t.Admit
		rejection := problem.TooManyRequests
		if r.URL.Path == watchPath {
			admit = t.AdmitWatch
			rejection = problem.TooManyWatches
		}

		r, info := withRequestInfo(r)
		ticket, err := admit(r.Context(), info.caller.Principal)
		if err != nil {
			problem.Write(w, problem.New(rejection, "%s (try again later)", err))
			return
		}
		defer ticket.Close()
		info.ticket = ticket

		next(w, r)
		if ticket.HasSlot() && r.Context().Err() != nil {
			// The database still executes the queries of a request that has ended, and answers in order.
			// Without this wait, a client could exceed its concurrency by disconnecting or timing out.
			pingDatabase(context.WithoutCancel(r.Context()))
		}
	}
}

// pingDatabase makes a round trip on the connection that all requests share.
func (s *Server) pingDatabase(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	_, err := s.engine.NB.Select(ctx, nbdb.Query{Table: nbdb.NBGlobalTable})
	return err
}
