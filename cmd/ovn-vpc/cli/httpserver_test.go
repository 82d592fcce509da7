package cli

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The server queues up to 50 requests of a credential without reading their bodies.
func TestUnreadBodiesDoNotStopAnHTTP2Connection(t *testing.T) {
	const queued = 50
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(30*time.Second))
	arrived := make(chan struct{}, queued)
	mux := http.NewServeMux()
	mux.HandleFunc("/queued", func(_ http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	mux.HandleFunc("/running", func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	s, err := listenHTTP(ctx, "127.0.0.1:0", mux, nil, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	url := s.formatURL()
	s.Protocols = new(http.Protocols)
	s.Protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: s.Protocols}}

	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { _ = s.Close() })
	group.Go(func() { assert.NoError(t, s.serveUntilClosed()) })
	body := make([]byte, 2<<20)
	upload := func(path string) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+path, bytes.NewReader(body))
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	require.NoError(t, upload("/running")) // opens the connection
	for range queued {
		group.Go(func() { _ = upload("/queued") })
		select {
		case <-arrived:
		case <-ctx.Done():
			t.Fatal("the request did not arrive")
		}
	}
	require.NoError(t, upload("/running"))
}

func TestServerRejectsLargeHeaders(t *testing.T) {
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	s, err := listenHTTP(t.Context(), "127.0.0.1:0", handler, nil, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	url := s.formatURL()
	go s.serveUntilClosed()
	defer s.Close()
	for size, status := range map[int]int{100 << 10: http.StatusOK, 140 << 10: http.StatusRequestHeaderFieldsTooLarge} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		require.NoError(t, err)
		request.Header.Set("If-Match", strings.Repeat("x", size))
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		response.Body.Close()
		require.Equal(t, status, response.StatusCode)
	}
}
