package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	shutdownTimeout   = 10 * time.Second
	// maxHeaderBytes includes the query, which can name thousands of chassis to wait for.
	maxHeaderBytes = 128 << 10
)

// The HTTP/2 flow control windows. The server does not read the body of a queued request. With the
// default windows, one such body would stop the uploads of all other requests on its connection.
const (
	streamWindowBytes     = 64 << 10
	connectionWindowBytes = 63 * streamWindowBytes // net/http requires less than 4 MiB
)

// httpServer is an HTTP server with a bound listener. "serve" uses it for the API and the metrics, and
// "agent" for the metrics.
type httpServer struct {
	*http.Server
	listener net.Listener
}

// listenHTTP binds an address but does not serve it yet. A nil tlsConfig selects plain HTTP.
func listenHTTP(ctx context.Context, address string, handler http.Handler, tlsConfig *tls.Config, log *slog.Logger) (*httpServer, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}

	// WriteTimeout would cut off watches. The other handlers set their own deadlines.
	return &httpServer{listener: listener, Server: &http.Server{
		Handler:           handler,
		TLSConfig:         tlsConfig,
		ReadHeaderTimeout: readHeaderTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		IdleTimeout:       idleTimeout,
		HTTP2:             &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindowBytes, MaxReceiveBufferPerConnection: connectionWindowBytes},
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}}, nil
}

// formatURL returns the server's base URL, with the port that was actually bound.
func (s *httpServer) formatURL() string {
	if s.TLSConfig != nil {
		return "https://" + s.listener.Addr().String()
	}
	return "http://" + s.listener.Addr().String()
}

// serveUntilClosed serves requests. It returns nil after Close or Shutdown.
func (s *httpServer) serveUntilClosed() error {
	var err error
	if s.TLSConfig != nil {
		err = s.ServeTLS(s.listener, "", "")
	} else {
		err = s.Serve(s.listener)
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serving %s: %w", s.listener.Addr(), err)
}

// runServers runs the servers and a background task until ctx is canceled or any of them returns.
// It then waits up to shutdownTimeout for requests in progress.
func runServers(ctx context.Context, background func(context.Context) error, servers []*httpServer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan error, len(servers)+1)
	start := func(fn func() error) {
		go func() {
			err := fn()
			cancel()
			results <- err
		}()
	}

	start(func() error {
		if err := background(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		return nil
	})
	for _, s := range servers {
		start(s.serveUntilClosed)
	}

	<-ctx.Done()
	shutdownCtx, stop := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer stop()
	var errs []error
	for _, s := range servers {
		if s.Shutdown(shutdownCtx) != nil {
			errs = append(errs, s.Close())
		}
	}

	for range len(servers) + 1 {
		errs = append(errs, <-results)
	}
	return errors.Join(errs...)
}
