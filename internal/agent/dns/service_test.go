package dns

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

func TestResolversFailWhileOpenVSwitchIsUnreadable(t *testing.T) {
	s, err := New(Options{
		OVS:        "unix:" + filepath.Join(t.TempDir(), "missing.sock"),
		Timeout:    time.Second,
		Registerer: prometheus.NewRegistry(),
		Panics:     &panics.Recoverer{},
		Log:        slog.New(slog.DiscardHandler),
		Now:        time.Now,
	})
	require.NoError(t, err)
	defer s.ovs.Close()
	s.vpcs["started"] = &servedVPC{endpoint: &endpoint{}}
	s.vpcs["new"] = &servedVPC{}

	require.Error(t, s.checkInterfaces(t.Context()))
	require.Zero(t, testutil.ToFloat64(s.metrics.served))
	require.EqualValues(t, 2, testutil.ToFloat64(s.metrics.failing))

	failing, err := s.syncPorts(t.Context(), "br-int")
	require.Error(t, err)
	require.Equal(t, 2, failing, "the database can also fail after the settings were read")
}
