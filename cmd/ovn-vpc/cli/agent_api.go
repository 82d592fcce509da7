//go:build linux

package cli

import (
	"fmt"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/agent"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/httpapi"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
)

// apiOff is the value of --api-listen that disables the API.
const apiOff = "off"

// agentAPIFlags holds the flags of the agent's HTTP API.
type agentAPIFlags struct {
	listen    string
	clients   []string
	allowHTTP bool
}

func (f *agentAPIFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.listen, "api-listen", "",
		fmt.Sprintf(`IP:PORT of the read-only API, or "off" (default: the tunnel address, port %d; without TLS, a Unix socket)`,
			httpapi.DefaultPort))
	flags.StringSliceVar(&f.clients, "api-clients", []string{"client"},
		"Comma-separated common names of the certificates that may use the API")
	flags.BoolVar(&f.allowHTTP, "api-allow-http", false, "Without -p, -c and -C, serve the API to anyone over plain HTTP; only for labs")
}

// newAgentAPIOptions chooses TCP if the agent has its TLS files or may do without them, and otherwise the Unix socket.
func (a *app) newAgentAPIOptions(f agentAPIFlags) (agent.APIOptions, error) {
	if f.listen == apiOff {
		return agent.APIOptions{Transport: agent.APIOff}, nil
	}

	files := vswitchdb.TLSFiles{PrivateKey: a.flags.key, Certificate: a.flags.certificate, CACert: a.flags.caCert}
	hasCA := files.CACert != "" && files.CACert != noCACert
	hasTLS := files.PrivateKey != "" && files.Certificate != "" && hasCA

	opts := agent.APIOptions{Transport: agent.APISocket, SocketDir: a.findSocketDir(), Clients: f.clients, Version: readBuildInfo().Version}
	if hasTLS || f.allowHTTP {
		opts.Transport = agent.APITCP
	}
	if hasTLS {
		opts.TLS = files
	}

	if f.listen == "" {
		return opts, nil
	}
	address, err := netip.ParseAddrPort(f.listen)
	if err != nil || address.Port() == 0 || address.Addr().Unmap().IsUnspecified() || address.Addr().Zone() != "" {
		return opts, usageErrorf(`invalid --api-listen %q: must be one address of this host, such as 192.0.2.11:%d, or "off"`,
			f.listen, httpapi.DefaultPort)
	}
	if opts.Transport != agent.APITCP {
		return opts, usageErrorf("--api-listen needs -p, -c and -C, or in a lab --api-allow-http")
	}
	opts.Address = address
	return opts, nil
}
