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
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// APIOptions configures the agent's HTTP API.
type APIOptions struct {
	Enabled bool
	// Address defaults to the first tunnel address, with httpapi.DefaultPort.
	Address netip.AddrPort
	// TLS and Clients are as in httpapi.Server.
	TLS     ovs.TLSFiles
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
		address, err := a.findAPIAddress(ctx, chassis)
		if err != nil {
			return err
		}
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address.String())
		if err != nil {
			return err
		}
		a.opts.Log.InfoContext(ctx, "serving the API", "address", address)
		return a.api.Serve(ctx, listener)
	})
}

// findAPIAddress returns the same address for the lifetime of the agent, so that the announcement matches the listener.
func (a *Agent) findAPIAddress(ctx context.Context, chassis string) (netip.AddrPort, error) {
	a.apiAddressMu.Lock()
	defer a.apiAddressMu.Unlock()
	if a.apiAddress.IsValid() {
		return a.apiAddress, nil
	}
	ctx, cancel := context.WithTimeout(ctx, a.opts.Timeout)
	defer cancel()
	settings, err := ovs.OpenVSwitch{Client: a.ovs}.ReadSettings(ctx)
	if err != nil {
		return netip.AddrPort{}, err
	}
	first, _, _ := strings.Cut(ovs.Setting(settings, chassis, "ovn-encap-ip"), ",")
	ip, err := netip.ParseAddr(strings.TrimSpace(first))
	if err != nil || ip.Unmap().IsUnspecified() {
		return netip.AddrPort{}, fmt.Errorf("%w: external_ids:ovn-encap-ip is %q; set it, or use --api-listen", errNoAPIAddress, first)
	}
	a.apiAddress = netip.AddrPortFrom(ip, httpapi.DefaultPort)
	return a.apiAddress, nil
}

var errNoAPIAddress = errors.New("no tunnel address")

// findAPIURL returns the URL to announce, or ovs.NoAgentAPI. The URL does not depend on whether
// the listener works: clients then report the failure, and the announcement stays the same.
func (a *Agent) findAPIURL(ctx context.Context, chassis string) (string, error) {
	if !a.opts.API.Enabled {
		return ovs.NoAgentAPI, nil
	}
	address, err := a.findAPIAddress(ctx, chassis)
	if errors.Is(err, errNoAPIAddress) { // runAPI logs it
		return ovs.NoAgentAPI, nil
	}
	if err != nil {
		return "", err
	}
	return a.api.Scheme() + "://" + address.String(), nil
}

func (a *Agent) readAPIStatus(ctx context.Context) (api.AgentStatus, error) {
	vswitch, err := ovs.OpenVSwitch{Client: a.ovs}.ReadVSwitch(ctx)
	if err != nil {
		return api.AgentStatus{}, err
	}
	status := api.AgentStatus{Version: a.opts.API.Version, Services: a.opts.Services, Plugs: []api.AgentPlug{}, Conditions: a.listConditions()}
	for _, s := range ListStatus(vswitch, a.opts.Owner) {
		if s.State != stateUnplugged {
			status.Plugs = append(status.Plugs, api.AgentPlug{Attachment: s.Attachment, State: s.State, Error: s.Error})
		}
	}
	return status, nil
}
