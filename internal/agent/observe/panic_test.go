package observe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

// newObservingService returns a Service that observes one switch of the VPC shop, with the tunnel key 1.
func newObservingService(t *testing.T) (*Service, *panictest.Recorder) {
	r := panictest.NewRecorder()
	s, err := New(Options{OVS: "unix:/missing/db.sock", Registerer: prometheus.NewRegistry(), Panics: r.Panics, Log: r.Log, Now: time.Now})
	require.NoError(t, err)
	t.Cleanup(s.ovs.Close)
	s.sb = &sbdb.Southbound{}
	s.byKey = map[uint64]*localSwitch{1: s.ensureSwitch("datapath", "shop")}
	s.startListening()
	return s, r
}

// breakClockOnce makes the next call of Options.Now panic.
func (s *Service) breakClockOnce() {
	s.opts.Now = func() time.Time {
		s.opts.Now = time.Now
		panic("a defect")
	}
}

func TestPanicLosesOnlyItsPacket(t *testing.T) {
	s, r := newObservingService(t)
	frame := make([]byte, 54)
	copy(frame[12:], []byte{0x08, 0x00, 0x45}) // IPv4, with a header of 20 bytes
	packet := openflow.PacketIn{Metadata: 1, Frame: frame, Userdata: []byte{3: opcodeLog, verdictOffset: verdictDrop, nameOffset: 'x'}}
	s.breakClockOnce()
	s.receivePacket(packet)
	s.receivePacket(packet)

	drops, err := s.ReadDrops("shop", 0)
	require.NoError(t, err)
	require.Len(t, drops.Items, 1)
	require.Len(t, drops.Lost, 1)
	require.Equal(t, api.LossInterrupted, drops.Lost[0].Reason)
	r.Require(t, panics.Observe, 1, "recordPacket")
}

func TestPanicFailsOnlyItsReadOfTheCounters(t *testing.T) {
	s, r := newObservingService(t)
	s.breakClockOnce()
	_, err := s.ReadHits(t.Context(), "shop")
	require.ErrorContains(t, err, "internal error: a defect")
	r.Require(t, panics.Observe, 1, "updateVPC")

	_, err = s.ReadHits(t.Context(), "other")
	require.NoError(t, err)
}

func TestLoopPausesAndContinuesAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := newObservingService(t)
		ctx, cancel := context.WithTimeout(t.Context(), checkInterval*5/2)
		defer cancel()
		s.repeat(ctx, checkInterval, "cannot work", func(context.Context) error { panic("a defect") })
		r.Require(t, panics.Observe, 3, "TestLoopPausesAndContinuesAfterAPanic")
	})
}
