package server_test

import (
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// requireServiceDuringReload calls disconnect, and keeps the cache from loading again while it uses the server.
func (f *fixture) requireServiceDuringReload(disconnect func()) {
	f.waitReady()
	f.createShop()
	events := f.startWatch("kind=attachments")
	f.nb.monitorGate.Lock()
	allowReload := sync.OnceFunc(f.nb.monitorGate.Unlock)
	defer allowReload()

	disconnect()
	require.Eventually(f.t, func() bool {
		r, err := f.tryRequest("GET", "/metrics", "")
		return err == nil && strings.Contains(r.text, "\novn_vpc_nb_connected 0\n")
	}, testflag.Scale(time.Minute), 20*time.Millisecond)
	f.waitReady()
	f.request("PUT", attachmentsPath+"/new", `{"spec": {"tier": "web"}}`).requireStatus(http.StatusCreated)
	require.Equal(f.t, []string{"new"}, f.request("GET", attachmentsPath, "").itemNames())
	refused := f.request("GET", "/v1/watch", "")
	refused.requireProblem(http.StatusServiceUnavailable, "unavailable")
	require.NotEmpty(f.t, refused.header.Get("Retry-After"))

	allowReload()
	require.Equal(f.t, "added new", <-events, "an open watch catches up")
}

func TestServerIsReadyDuringReloadAfterRestart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.requireServiceDuringReload(func() {
		require.NoError(t, f.sandbox.Stop(t.Context(), "nb"))
		f.request("GET", "/readyz", "").requireProblem(http.StatusServiceUnavailable, "unavailable")
		require.NoError(t, f.sandbox.Start(t.Context()))
	})
}

func TestServerKeepsItsCacheAfterElection(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	f := newFixture(t, sandbox.Options{NoNorthd: true, NBServers: 3})
	f.waitReady()
	f.createShop()
	events := f.startWatch("kind=attachments")
	f.nb.monitorGate.Lock() // a reload would never end
	defer f.nb.monitorGate.Unlock()

	require.NoError(t, f.sandbox.Signal(t.Context(), f.findLeader(), syscall.SIGKILL))
	f.request("PUT", attachmentsPath+"/new", `{"spec": {"tier": "web"}}`).requireStatus(http.StatusCreated)
	require.Contains(t, f.request("GET", "/metrics", "").text, "\novn_vpc_nb_connected 1\n")
	require.Equal(t, "added new", <-events)

	require.NoError(t, f.sandbox.Signal(t.Context(), f.findLeader(), syscall.SIGKILL))
	require.Eventually(t, func() bool {
		r, err := f.tryRequest("GET", "/readyz", "")
		return err == nil && r.status == http.StatusServiceUnavailable
	}, testflag.Scale(time.Minute), 20*time.Millisecond, "there is no quorum")
}

func TestServerIsReadyDuringElection(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.waitReady()
	require.NoError(t, f.sandbox.Stop(t.Context(), "nb"))
	f.request("GET", "/readyz", "").requireProblem(http.StatusServiceUnavailable, "unavailable")
	f.nb.isElecting.Store(true)
	f.request("GET", "/readyz", "").requireStatus(http.StatusOK)
}

// findLeader returns the name of the northbound server that leads the cluster.
func (f *fixture) findLeader() (leader string) {
	require.Eventually(f.t, func() bool {
		for _, name := range f.sandbox.NBServers() {
			control := f.sandbox.Dir() + "/" + name + ".ctl"
			status, err := f.sandbox.Binaries().Run(f.t.Context(), "ovs-appctl", "-t", control, "cluster/status", "OVN_Northbound")
			if err == nil && strings.Contains(status, "Role: leader") {
				leader = name
			}
		}
		return leader != ""
	}, testflag.Scale(time.Minute), 50*time.Millisecond)
	return leader
}
