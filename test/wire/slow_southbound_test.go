package wire_test

import (
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// southboundDelay is the latency that delaySouthbound adds.
const southboundDelay = 200 * time.Millisecond

// delaySouthbound makes a hypervisor receive southbound updates later than the others, until restore is called.
func (w *wireLab) delaySouthbound(t *testing.T, h *lab.Hypervisor) (restore func()) {
	remote, err := h.Vsctl(t.Context(), "get", "Open_vSwitch", ".", "external_ids:ovn-remote")
	require.NoError(t, err)
	listener, err := net.Listen("unix", filepath.Join(w.lab.Dir(), "slow.sock"))
	require.NoError(t, err)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forwardWithDelay(client, strings.TrimPrefix(w.lab.SB(), "unix:"))
		}
	}()
	setControllerOption(t, h, "ovn-remote", "unix:"+listener.Addr().String())
	return func() {
		setControllerOption(t, h, "ovn-remote", strings.TrimSpace(remote))
		listener.Close()
	}
}

func forwardWithDelay(client net.Conn, socket string) {
	defer client.Close()
	server, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	go func() {
		io.Copy(server, client)
		server.Close()
	}()
	buffer := make([]byte, 1<<20)
	for {
		n, err := server.Read(buffer)
		if err != nil {
			return
		}
		time.Sleep(southboundDelay)
		client.Write(buffer[:n])
	}
}

func setControllerOption(t *testing.T, h *lab.Hypervisor, key, value string) {
	_, err := h.Vsctl(t.Context(), "set", "Open_vSwitch", ".", "external_ids:"+key+"="+value)
	require.NoError(t, err)
}
