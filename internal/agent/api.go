package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/httpapi"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// APITransport says where the agent serves its API.
type APITransport int

// The transports of the API.
const (
	APIOff    APITransport = iota
	APISocket              // a Unix socket, for the clients on this host
	APITCP
)

// APIOptions configures the agent's HTTP API.
type APIOptions struct {
	Transport APITransport
	// SocketDir is the directory of the socket, for APISocket.
	SocketDir string
	// Address is for APITCP. It defaults to the first tunnel address, with httpapi.DefaultPort.
	Address netip.AddrPort
	// TLS and Clients are as in httpapi.Server.
	TLS     vswitchdb.TLSFiles
	Clients []string
	// Version is the version of the program.
	Version string
}

func (a *Agent) newAPIServer() *httpapi.Server {
	server := &httpapi.Server{
		TLS:        a.opts.API.TLS,
		Clients:    a.opts.API.Clients,
		ReadStatus: a.readAPIStatus,
		Panics:     a.panics,
		Log:        a.opts.Log.With("service", "api"),
	}

	if slices.Contains(a.opts.Services, ServiceRoutes) {
		server.ReadRoutes = a.routes.ReadRoutes
	}
	if a.observer != nil {
		server.Observer = a.observer
	}
	return server
}

// runAPI chooses the address of the API, and serves there until ctx is canceled. It does not
// follow later changes of the tunnel address.
func (a *Agent) runAPI(ctx context.Context, chassis string) {
	a.retry(ctx, panics.API, "cannot serve the API, retrying", func(ctx context.Context) error {
		url, err := a.chooseAPIURL(ctx, chassis)
		if err != nil {
			return err
		}

		var listener net.Listener
		if a.opts.API.Transport == APISocket {
			listener, err = a.api.ListenOnSocket(ctx, sbdb.AgentSocketPath(a.opts.API.SocketDir, chassis, url))
		} else {
			listener, err = new(net.ListenConfig).Listen(ctx, "tcp", strings.TrimPrefix(url, a.api.Scheme()+"://"))
		}
		if err != nil {
			return err
		}

		a.opts.Log.InfoContext(ctx, "serving the API", "address", listener.Addr().String())
		return a.api.Serve(ctx, listener)
	})
}

// chooseAPIURL returns the same URL for the lifetime of the agent, so that the announcement matches the listener.
func (a *Agent) chooseAPIURL(ctx context.Context, chassis string) (string, error) {
	a.apiURLMu.Lock()
	defer a.apiURLMu.Unlock()

	if a.apiURL != sbdb.NoAgentAPI {
		return a.apiURL, nil
	}

	ctx, cancel := context.WithTimeout(ctx, a.opts.Timeout)
	defer cancel()
	switch a.opts.API.Transport {
	case APIOff:
	case APISocket:
		// The UUID differs between hosts, so a client on another host finds no socket with this name.
		host, err := vswitchdb.OpenVSwitch{Client: a.ovs}.ReadUUID(ctx)
		if err != nil {
			return "", err
		}
		a.apiURL = sbdb.AgentSocketScheme + hashNames(a.opts.Owner, host)
	case APITCP:
		address, err := a.findAPIAddress(ctx, chassis)
		if err != nil {
			return "", err
		}
		a.apiURL = a.api.Scheme() + "://" + address.String()
	}
	return a.apiURL, nil
}

func (a *Agent) findAPIAddress(ctx context.Context, chassis string) (netip.AddrPort, error) {
	if a.opts.API.Address.IsValid() {
		return a.opts.API.Address, nil
	}

	settings, err := vswitchdb.OpenVSwitch{Client: a.ovs}.ReadSettings(ctx)
	if err != nil {
		return netip.AddrPort{}, err
	}

	first, _, _ := strings.Cut(vswitchdb.Setting(settings, chassis, "ovn-encap-ip"), ",")
	ip, err := netip.ParseAddr(strings.TrimSpace(first))
	if err != nil || ip.Unmap().IsUnspecified() {
		return netip.AddrPort{}, fmt.Errorf("%w: external_ids:ovn-encap-ip is %q; set it, or use --api-listen", errNoAPIAddress, first)
	}
	return netip.AddrPortFrom(ip, httpapi.DefaultPort), nil
}

var errNoAPIAddress = errors.New("no tunnel address")

// findAPIURL returns the URL to announce, or sbdb.NoAgentAPI. The URL does not depend on whether
// the listener works: clients then report the failure, and the announcement stays the same.
func (a *Agent) findAPIURL(ctx context.Context, chassis string) (string, error) {
	url, err := a.chooseAPIURL(ctx, chassis)
	if errors.Is(err, errNoAPIAddress) { // runAPI logs it
		return sbdb.NoAgentAPI, nil
	}
	return url, err
}

// readAPIStatus answers a request for api.AgentStatusPath.
func (a *Agent) readAPIStatus(ctx context.Context) (api.AgentStatus, error) {
	vswitch, err := vswitchdb.OpenVSwitch{Client: a.ovs}.ReadVSwitch(ctx)
	if err != nil {
		return api.AgentStatus{}, err
	}

	status := api.AgentStatus{Version: a.opts.API.Version, Services: a.opts.Services, Plugs: []api.AgentPlug{}, Conditions: a.listConditions()}
	status.RefusedRoutes = a.routes.ListRefused()
	if a.observer != nil {
		if err := a.observer.SouthboundError(); err != nil {
			status.SouthboundError = err.Error()
		}
	}

	for _, s := range plug.ListStatus(vswitch, a.opts.Owner) {
		if s.State != plug.StateUnplugged {
			status.Plugs = append(status.Plugs, api.AgentPlug{
				Attachment: s.Attachment, State: s.State, Error: s.Error, GuestControlled: s.IsGuestControlled(),
			})
		}
	}
	return status, nil
}
