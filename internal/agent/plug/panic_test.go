package plug

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

func TestPanicFailsOnlyItsPort(t *testing.T) {
	r := panictest.NewRecorder()
	svc, err := New(Options{OVS: "unix:unused", Registerer: prometheus.NewRegistry(), Panics: r.Panics, Log: r.Log, Now: time.Now})
	require.NoError(t, err)
	// The session has no database, so both the task and the recording of its error panic.
	broken := &task{session: &session{Service: svc}, port: "broken", have: []managedInterface{{Interface: vswitchdb.Interface{UUID: "uuid"}}}}
	svc.queue.trackPort(broken.port)
	svc.queue.startJob(t.Context(), broken.port, "", broken.run)
	svc.queue.wait()

	require.Equal(t, 1, svc.queue.countFailing())
	require.Empty(t, svc.queue.busyPorts())
	require.Empty(t, svc.queue.slots)
	require.EqualValues(t, 1, testutil.ToFloat64(svc.metrics.failures))
	r.Require(t, panics.Plugs, 2, "task).reconcile")
}
