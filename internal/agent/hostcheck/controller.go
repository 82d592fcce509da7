package hostcheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
)

// controller describes a running ovn-controller.
type controller struct {
	isConnected bool         // to the southbound database
	tls         ovs.TLSFiles // from its command line
}

// queryController asks the ovn-controller whose control socket is in dir.
func queryController(ctx context.Context, dir string) (*controller, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sockets, err := filepath.Glob(filepath.Join(dir, "ovn-controller.*.ctl"))
	if err != nil {
		return nil, err
	}
	for _, socket := range sockets {
		status, err := callControlSocket(ctx, socket, "connection-status")
		if errors.Is(err, syscall.ECONNREFUSED) {
			continue // left behind by a crash
		}
		if err != nil {
			return nil, err
		}
		pid := strings.Split(filepath.Base(socket), ".")[1]
		// The process is not visible if it runs in a container. Its TLS files then remain unknown.
		commandLine, _ := os.ReadFile(filepath.Join("/proc", pid, "cmdline"))
		return &controller{isConnected: status == "connected", tls: parseTLSOptions(strings.Split(string(commandLine), "\x00"))}, nil
	}
	return nil, fmt.Errorf("no process listens on %s", filepath.Join(dir, "ovn-controller.PID.ctl"))
}

// callControlSocket runs a command without arguments, as ovn-appctl(8) does. ctx must have a deadline.
func callControlSocket(ctx context.Context, socket, command string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	if err := json.NewEncoder(conn).Encode(map[string]any{"id": 0, "method": command, "params": []string{}}); err != nil {
		return "", err
	}
	var reply struct{ Result, Error string }
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return "", err
	}
	if reply.Error != "" {
		return "", fmt.Errorf("%s: %s", command, reply.Error)
	}
	return strings.TrimSpace(reply.Result), nil
}

// parseTLSOptions returns the files in the arguments of ovn-controller(8).
func parseTLSOptions(args []string) ovs.TLSFiles {
	var files ovs.TLSFiles
	for i, arg := range args {
		option, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		switch option {
		case "-p", "--private-key":
			files.PrivateKey = value
		case "-c", "--certificate":
			files.Certificate = value
		case "-C", "--ca-cert", "--bootstrap-ca-cert":
			files.CACert = value
		}
	}
	return files
}
