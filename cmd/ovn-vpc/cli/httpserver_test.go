package cli

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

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
