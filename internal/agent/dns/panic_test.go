package dns

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

func newRecordedService(t *testing.T) (*Service, *panictest.Recorder) {
	r := panictest.NewRecorder()
	s, err := New(Options{
		OVS:        "unix:" + filepath.Join(t.TempDir(), "missing.sock"),
		Timeout:    time.Second,
		Registerer: prometheus.NewRegistry(),
		Panics:     r.Panics,
		Log:        r.Log,
		Now:        time.Now,
	})
	require.NoError(t, err)
	return s, r
}

func TestChecksContinueAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := newRecordedService(t)
		s.metrics.served = nil
		ctx, cancel := context.WithTimeout(t.Context(), checkInterval*5/2)
		defer cancel()
		s.Run(ctx)
		r.Require(t, panics.DNS, 3, "checkInterfaces")
	})
}

func TestResolversCountAsFailingAfterAPanic(t *testing.T) {
	s, _ := newRecordedService(t)
	s.vpcs["shop"] = &servedVPC{}
	s.metrics.setVPCs(1, 0)
	s.ovs.Client = nil
	require.Panics(t, func() { _ = s.checkInterfaces(t.Context()) })
	require.Zero(t, testutil.ToFloat64(s.metrics.served))
	require.EqualValues(t, 1, testutil.ToFloat64(s.metrics.failing))
}

func TestPanicInAZoneFailsOnlyItsVPC(t *testing.T) {
	s, r := newRecordedService(t)
	defer s.ovs.Close()
	s.vpcs["broken"] = &servedVPC{} // has no server
	zone := zoneData{config: `{"domain": "v.internal"}`}
	s.updateVPCs(t.Context(), map[string]zoneData{"broken": zone, "shop": zone})
	require.ErrorContains(t, s.vpcs["broken"].zoneErr, "internal error")
	require.NoError(t, s.vpcs["shop"].zoneErr)
	r.Require(t, panics.DNS, 1, "Server).Update")
}
