package httpapi

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// startPlainServer serves the API on the loopback interface, and returns its address.
func startPlainServer(t *testing.T) string {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &Server{
		ReadStatus: func(context.Context) (api.AgentStatus, error) { return api.AgentStatus{}, nil },
		Log:        slog.New(slog.DiscardHandler),
	}
	done := make(chan error, 1)
	go func() { done <- server.Serve(t.Context(), listener) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	return listener.Addr().String()
}

// dialFrom returns a connection that times out before the server gives up on a silent peer.
func dialFrom(t *testing.T, source, address string) net.Conn {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(requestTimeout-time.Second)))
	return conn
}

func requireAnswer(t *testing.T, conn net.Conn) {
	t.Helper()
	_, err := io.WriteString(conn, "GET "+api.AgentStatusPath+" HTTP/1.0\r\n\r\n")
	require.NoError(t, err)
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, nil)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	_, err = io.Copy(io.Discard, reader) // until the server has closed the connection
	require.NoError(t, err)
}

func TestFloodDoesNotKeepOutOtherSources(t *testing.T) {
	address := startPlainServer(t)
	flood := func() (last net.Conn) {
		for range maxConnections {
			last = dialFrom(t, "127.0.0.2", address)
		}
		return last
	}
	flood()
	client := dialFrom(t, "127.0.0.1", address)
	_, err := flood().Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "the server closes the connections above the limit")
	requireAnswer(t, client)
}

func TestOneSourceMayUseAllConnectionsRepeatedly(t *testing.T) {
	address := startPlainServer(t)
	for range 2 {
		var conns []net.Conn
		for range maxConnections {
			conns = append(conns, dialFrom(t, "127.0.0.1", address))
		}
		for _, conn := range conns {
			requireAnswer(t, conn)
		}
	}
}
