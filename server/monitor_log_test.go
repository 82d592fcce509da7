package server

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

func TestDatabaseErrorsAreLoggedWithoutFlooding(t *testing.T) {
	var log strings.Builder
	hub := watch.NewHub(time.Now)
	m := newMonitorLogger(hub, slog.New(slog.NewTextHandler(&log, nil)))

	for range 100 {
		m.Lost(errors.New("connect: permission denied"))
	}
	require.ErrorContains(t, hub.Ready(), "permission denied")
	require.Equal(t, 1, strings.Count(log.String(), "\n"))
	require.Contains(t, log.String(), socketPermissionFix)

	m.Reset(nil)
	m.Reset(nil)
	require.NoError(t, hub.Ready())
	require.Equal(t, 1, strings.Count(log.String(), "is available"))

	for port := range 100 {
		m.Lost(fmt.Errorf("read tcp 127.0.0.1:%d: connection reset by peer", port))
	}
	require.Equal(t, monitorLogBurst, strings.Count(log.String(), "cannot read"))
}
