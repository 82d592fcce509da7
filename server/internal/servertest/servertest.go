// Package servertest provides helpers for the tests of the server packages.
package servertest

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag" // registers the shared test flags
)

// Timeout limits how long a test waits for a condition.
const Timeout = 30 * time.Second

// LogBuffer collects log output. It is safe for concurrent use.
type LogBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

// Write implements io.Writer.
func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buffer.Write(p)
}

// String returns the output so far.
func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buffer.String()
}

// NewTokenFile creates a temporary token file and returns its path.
func NewTokenFile(t testing.TB, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tokens")
	WriteTokenFile(t, path, lines...)
	return path
}

// WriteTokenFile replaces a token file atomically.
func WriteTokenFile(t testing.TB, path string, lines ...string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path+".new", []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	require.NoError(t, os.Rename(path+".new", path))
}

// Attachment returns an attachment whose label "l" has the value label.
func Attachment(vpc, name, tier, chassis, label string) *api.Object {
	return &api.Object{
		Resource: &model.Resource{
			Kind:     model.KindAttachment,
			Metadata: model.Metadata{VPC: vpc, Name: name, Labels: map[string]string{"l": label}},
			Spec:     &model.AttachmentSpec{Tier: tier, Chassis: chassis},
		},
		Status: &model.AttachmentStatus{InterfaceID: vpc + "/" + name, State: model.AttachmentUnknown},
	}
}

// Scrape returns the ovn_vpc samples of a registry in the Prometheus text format.
func Scrape(t testing.TB, r *prometheus.Registry) []string {
	t.Helper()
	w := httptest.NewRecorder()
	promhttp.HandlerFor(r, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, w.Code)
	var lines []string
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "ovn_vpc") {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
	}
	return lines
}
