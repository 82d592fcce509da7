package dns

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestConnectionsArePlainTCPWithADeliveryTimeout(t *testing.T) {
	e := &endpoint{}
	require.NoError(t, e.listen(t.Context(), netip.MustParseAddrPort("127.0.0.1:0")))
	defer e.closeSockets()
	listener := e.streams[0].(*net.TCPListener)

	dialer := net.Dialer{Timeout: time.Minute}
	dialer.SetMultipathTCP(true)
	client, err := dialer.DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, listener.SetDeadline(time.Now().Add(testflag.Scale(time.Minute))))
	conn, err := listener.AcceptTCP()
	require.NoError(t, err)
	defer conn.Close()

	isMultipath, err := conn.MultipathTCP()
	require.NoError(t, err)
	require.False(t, isMultipath)
	raw, err := conn.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) {
		milliseconds, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		require.NoError(t, err)
		require.Positive(t, milliseconds)
	}))
}
