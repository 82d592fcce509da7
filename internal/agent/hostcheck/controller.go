package hostcheck

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/ovnversion"
)

// controller describes a running ovn-controller.
type controller struct {
	version     ovnversion.Version
	isConnected bool               // to the southbound database
	tls         vswitchdb.TLSFiles // from its command line
}

// queryController asks the ovn-controller whose control socket is in dir.
func queryController(ctx context.Context, dir string) (*controller, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	sockets := filepath.Join(dir, "ovn-controller.*.ctl")
	reply, err := vswitchdb.CallDaemon(ctx, sockets, "connection-status")
	if err != nil {
		return nil, err
	}

	versionReply, err := vswitchdb.CallDaemon(ctx, sockets, "version")
	if err != nil {
		return nil, err
	}
	version, _ := ovnversion.Parse(versionReply.Text) // An unknown version has no known bugs.

	// The socket is named ovn-controller.PID.ctl.
	pid := strings.Split(filepath.Base(reply.Socket), ".")[1]
	// The process is not visible if it runs in a container. Its TLS files then remain unknown.
	commandLine, _ := os.ReadFile(filepath.Join("/proc", pid, "cmdline"))
	args := strings.Split(string(commandLine), "\x00")
	return &controller{version: version, isConnected: reply.Text == "connected", tls: parseTLSOptions(args)}, nil
}

// parseTLSOptions returns the files in the arguments of ovn-controller(8).
func parseTLSOptions(args []string) vswitchdb.TLSFiles {
	var files vswitchdb.TLSFiles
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
