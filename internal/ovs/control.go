package ovs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"
)

// ControlReply is the answer of a daemon to a command on its control socket.
type ControlReply struct {
	Socket string // the path of the socket
	Text   string // without surrounding space
}

// CallDaemon runs a command as ovs-appctl(8) does, on the first listening socket that matches a
// pattern of filepath.Glob. ctx must have a deadline.
func CallDaemon(ctx context.Context, pattern, command string, args ...string) (ControlReply, error) {
	sockets, err := filepath.Glob(pattern)
	if err != nil {
		return ControlReply{}, err
	}
	for _, socket := range sockets {
		text, err := callSocket(ctx, socket, command, args)
		if errors.Is(err, syscall.ECONNREFUSED) {
			continue // left behind by a crash
		}
		return ControlReply{Socket: socket, Text: text}, err
	}
	return ControlReply{}, fmt.Errorf("no process listens on %s", pattern)
}

func callSocket(ctx context.Context, socket, command string, args []string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	params := append([]string{}, args...) // null is not valid
	if err := json.NewEncoder(conn).Encode(map[string]any{"id": 0, "method": command, "params": params}); err != nil {
		return "", err
	}
	var reply struct{ Result, Error string }
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return "", err
	}
	if reply.Error != "" {
		return "", fmt.Errorf("%s: %s", command, strings.TrimSpace(reply.Error))
	}
	return strings.TrimSpace(reply.Result), nil
}
