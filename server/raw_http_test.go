package server_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// sendRaw writes text to a new connection, optionally half-closes it, and reads the response.
func (f *fixture) sendRaw(text string, closeWrite bool) reply {
	f.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(f.url, "http://"))
	require.NoError(f.t, err)
	defer conn.Close()
	require.NoError(f.t, conn.SetDeadline(time.Now().Add(testflag.Scale(time.Minute))))
	_, err = conn.Write([]byte(text))
	require.NoError(f.t, err)
	if closeWrite {
		require.NoError(f.t, conn.(*net.TCPConn).CloseWrite())
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(f.t, err)
	defer response.Body.Close()
	var b strings.Builder
	_, err = bufio.NewReader(response.Body).WriteTo(&b)
	require.NoError(f.t, err)
	return reply{f.t, response.StatusCode, response.Header, b.String()}
}

func TestTruncatedBodyIsRejected(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	body := `{"spec": {"cidrs": ["10.10.0.0/16"]}}`
	head := "PUT /v1/vpcs/shop HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
	f.sendRaw(fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(body)+1, body), true).requireProblem(400, "malformed")
	f.sendRaw(fmt.Sprintf("%sTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", head, len(body), body), true).requireProblem(400, "malformed")
	f.request("GET", "/v1/vpcs/shop", "").requireProblem(404, "not-found")
	f.sendRaw(fmt.Sprintf("%sTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", head, len(body), body), false).requireStatus(201)
}

func TestLoopbackOnlyRejectsOtherHosts(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	local := serveLocal(t, f.sandbox)
	for host, status := range map[string]int{"localhost": 200, "localhost:8443": 200, "127.0.0.1:1": 200, "[::1]:8443": 200, "127.1.2.3": 200,
		"evil.example": 403, "192.0.2.1:8443": 403, "127.0.0.1.evil.example:80": 403} {
		require.Equal(t, status, local.sendRaw("GET /v1/vpcs HTTP/1.1\r\nHost: "+host+"\r\nConnection: close\r\n\r\n", false).status, host)
	}
	require.Equal(t, 200, f.sendRaw("GET /v1/vpcs HTTP/1.1\r\nHost: any.example\r\nConnection: close\r\n\r\n", false).status)
}
