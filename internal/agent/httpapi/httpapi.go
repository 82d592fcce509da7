// Package httpapi serves the agent's read-only HTTP API. Package agent/client is its client.
package httpapi

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// DefaultPort is the TCP port of the API.
const DefaultPort = 9477

const (
	// requestTimeout limits the handshake and the request, each on its own.
	requestTimeout = 5 * time.Second
	// responseTimeout is longer than any client of ovn-vpc waits.
	responseTimeout = 30 * time.Second
	// maxConnections keeps a flood from using up the file descriptors of the other services.
	maxConnections = 128
	maxHeaderBytes = 8 << 10
)

// Server is the API of one agent.
type Server struct {
	// TLS has the certificate of the chassis and the CA of the clients. The zero value selects plain HTTP.
	TLS vswitchdb.TLSFiles
	// Clients lists the permitted common names of client certificates.
	Clients []string

	ReadStatus func(context.Context) (api.AgentStatus, error)
	// ReadRoutes is nil if the agent does not serve routed networks.
	ReadRoutes func() (api.AgentRoutes, error)
	// Observer is nil if the agent does not observe traffic.
	Observer Observer

	Panics *panics.Recoverer
	Log    *slog.Logger
}

// Scheme returns the scheme of the API's URL.
func (s *Server) Scheme() string {
	if s.TLS == (vswitchdb.TLSFiles{}) {
		return "http"
	}
	return "https"
}

// Serve answers requests until ctx is canceled or the listener fails. It closes the listener.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+api.AgentStatusPath, s.serveStatus)
	if s.ReadRoutes != nil {
		mux.HandleFunc("GET "+api.AgentRoutesPath, s.serveRoutes)
	}
	if s.Observer != nil {
		mux.HandleFunc("GET "+api.AgentDropsPath, s.serveDrops)
		mux.HandleFunc("GET "+api.AgentHitsPath, s.serveHits)
		mux.HandleFunc("GET "+api.AgentConnectionsPath, s.serveConnections)
	}

	server := &http.Server{
		Handler:        s.recoverRequests(mux),
		ReadTimeout:    requestTimeout,
		WriteTimeout:   responseTimeout,
		MaxHeaderBytes: maxHeaderBytes,
		// Guests may be able to reach the port, so failed handshakes must not fill the log.
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
	}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // Serve reports the result
	defer stop()

	listener = newFairListener(listener, maxConnections)
	if s.Scheme() == "https" {
		listener = tls.NewListener(listener, s.newTLSConfig())
	}
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// recoverRequests responds to a panic with 500. The handlers write only after they have their result.
func (s *Server) recoverRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.Panics.Do(s.Log, panics.API, func() { next.ServeHTTP(w, r) }); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// newTLSConfig reads the files at each handshake, so that they can be rotated.
func (s *Server) newTLSConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		pair, err := tlsfiles.ReadKeyPair(s.TLS.Certificate, s.TLS.PrivateKey)
		if err != nil {
			return nil, fmt.Errorf("reading the agent's certificate: %w", err)
		}
		pool, err := tlsfiles.ReadPool(s.TLS.CACert)
		if err != nil {
			return nil, err
		}

		return &tls.Config{
			MinVersion:             tls.VersionTLS13,
			Certificates:           []tls.Certificate{pair},
			ClientAuth:             tls.RequireAndVerifyClientCert,
			ClientCAs:              pool,
			SessionTicketsDisabled: true,
			VerifyConnection:       s.verifyClientName,
		}, nil
	}}
}

// verifyClientName keeps out the hypervisors, whose certificates may come from the same CA as those of the clients.
func (s *Server) verifyClientName(state tls.ConnectionState) error {
	if name := tlsfiles.PeerName(state); !slices.Contains(s.Clients, name) {
		return fmt.Errorf("client %q is not in --api-clients", name)
	}
	return nil
}

func (s *Server) serveStatus(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), responseTimeout)
	defer cancel()
	status, err := s.ReadStatus(ctx)
	s.respond(w, r, status, err)
}

func (s *Server) serveRoutes(w http.ResponseWriter, r *http.Request) {
	routes, err := s.ReadRoutes()
	s.respond(w, r, routes, err)
}

// respond sends a result, or the reason why there is none. The clients are trusted with that.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, result any, err error) {
	if err != nil {
		s.Log.DebugContext(r.Context(), "cannot answer a request", "path", r.URL.Path, "error", err)
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(result) // fails only if the client has left
}
