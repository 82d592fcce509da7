package vswitchdb

import (
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// listenAsBridge creates the OpenFlow socket of br-int, and returns the remote of the database next to it.
func listenAsBridge(t *testing.T) (listener *net.UnixListener, remote string) {
	t.Setenv("OVS_RUNDIR", ".")
	t.Chdir(t.TempDir()) // the paths of sockets are limited in length
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "br-int.mgmt"})
	require.NoError(t, err)
	return listener, "unix:db.sock"
}

func TestProbeBridgeOpensNoConnection(t *testing.T) {
	listener, remote := listenAsBridge(t)
	defer listener.Close()
	require.NoError(t, ProbeBridge(t.Context(), remote, "br-int"))

	client, err := net.Dial("unix", listener.Addr().String())
	require.NoError(t, err)
	_, err = io.WriteString(client, "after the probe")
	require.NoError(t, err)
	require.NoError(t, client.Close())

	first, err := listener.Accept()
	require.NoError(t, err)
	defer first.Close()
	text, err := io.ReadAll(first)
	require.NoError(t, err)
	require.Equal(t, "after the probe", string(text))
}

func TestProbeBridgeFailsForStaleOrMissingSocket(t *testing.T) {
	listener, remote := listenAsBridge(t)
	listener.SetUnlinkOnClose(false) // as after a crash
	require.NoError(t, listener.Close())
	require.ErrorIs(t, ProbeBridge(t.Context(), remote, "br-int"), syscall.ECONNREFUSED)
	require.ErrorIs(t, ProbeBridge(t.Context(), remote, "br-ex"), syscall.ENOENT)
}

func TestManagementSocketIsNextToTheDatabase(t *testing.T) {
	t.Setenv("OVS_RUNDIR", "")
	for remote, want := range map[string]string{"unix:/ovs/db.sock": "/ovs/br-int.mgmt", "unix:db.sock": "/var/run/openvswitch/br-int.mgmt"} {
		socket, isKnown := FindManagementSocket(remote, "br-int")
		require.True(t, isKnown)
		require.Equal(t, want, socket)
	}
}

func TestManagementSocketIsInOVSRunDir(t *testing.T) {
	t.Setenv("OVS_RUNDIR", "/ovs")
	for _, remote := range []string{"unix:/elsewhere/db.sock", "tcp:127.0.0.1"} {
		socket, isKnown := FindManagementSocket(remote, "br-int")
		require.True(t, isKnown)
		require.Equal(t, "/ovs/br-int.mgmt", socket)
	}
}
