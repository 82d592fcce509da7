package hostcheck

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/ovnversion"
)

// controller describes a running ovn-controller.
type controller struct {
	version     ovnversion.Version
	isConnected bool               // to the southbound database
	tls         vswitchdb.TLSFiles // from its command line
}

// queryController asks the ovn-controller whose control socket matches the pattern sockets.
func queryController(ctx context.Context, sockets string) (*controller, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	reply, err := vswitchdb.CallDaemon(ctx, sockets, "connection-status")
	if err != nil {
		return nil, err
	}

	versionReply, err := vswitchdb.CallDaemon(ctx, sockets, "version")
	if err != nil {
		return nil, err
	}
	version, _ := ovnversion.Parse(versionReply.Text) // An unknown version has no known bugs.

	// The process is not visible if it runs in a container. Its TLS files then remain unknown.
	args, _ := vswitchdb.ReadControllerArgs(reply.Socket)
	return &controller{version: version, isConnected: reply.Text == "connected", tls: parseTLSOptions(args)}, nil
}

// parseTLSOptions returns the files in the arguments of ovn-controller(8).
func parseTLSOptions(args vswitchdb.ControllerArgs) vswitchdb.TLSFiles {
	return vswitchdb.TLSFiles{
		PrivateKey:  args.FindOption("-p", "--private-key"),
		Certificate: args.FindOption("-c", "--certificate"),
		CACert:      args.FindOption("-C", "--ca-cert", "--bootstrap-ca-cert"),
	}
}
