package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

var errMissing = errors.New("the kernel does not have the route; see the log of the agent")

// ReadStatus compares the kernel's routes with the southbound database, so the agent does not have to be running.
// A route that the database does not explain has no Gateway. If the database is unreachable, ReadStatus returns
// all of the kernel's routes in that way, together with the error. It returns nothing for a host without the port.
//
// The remotes of southbound default to external_ids:ovn-remote, and its TLS files to those of "ovs-vsctl set-ssl".
func ReadStatus(
	ctx context.Context, vswitch vswitchdb.OpenVSwitch, overrides vswitchdb.Host, southbound nbdb.Options, owner string,
) ([]api.AgentRoute, error) {
	port, err := vswitch.ReadInterface(ctx, PortName)
	if err != nil || parsePortConfig(port, owner) == noPort {
		return nil, err
	}

	settings, err := vswitch.ReadSettings(ctx)
	if err != nil {
		return nil, err
	}
	tunnels, err := vswitch.ReadTunnels(ctx)
	if err != nil {
		return nil, err
	}
	installed, err := listInstalledRoutes()
	if err != nil {
		return nil, err
	}

	host := overrides.WithDefaults(settings)
	southbound.Remotes = cmp.Or(southbound.Remotes, host.Southbound)
	southbound.AnyMember = true
	if southbound.PrivateKey == "" {
		files, err := vswitch.ReadTLSFiles(ctx)
		if err != nil {
			return nil, err
		}
		southbound.PrivateKey = files.PrivateKey
		southbound.Certificate = files.Certificate
		southbound.CACert = files.CACert
	}
	networks, southboundErr := readNetworks(ctx, southbound, owner, host.Chassis)

	// Plan the routes as the agent would.
	state := hostState{isCutOff: isCutOff(tunnels)}
	served := parsePortConfig(port, owner).network
	bridges := sbdb.ParseBridgeMappings(vswitchdb.Setting(settings, host.Chassis, "ovn-bridge-mappings"))
	state.port, state.problems = choosePort(networks, bridges, served)
	routes, err := planRoutes(networks, state)
	if err != nil {
		return nil, err
	}

	// Compare them with the kernel. The routes that remain in installed are those that the database does not
	// explain.
	for i, r := range routes {
		if installed[r.Prefix] == translate.LinkLocal(r.MAC) {
			routes[i].err = nil
			delete(installed, r.Prefix)
		} else {
			routes[i].err = cmp.Or(r.err, errMissing)
		}
	}

	described := describeRoutes(routes)
	for _, prefix := range slices.SortedFunc(maps.Keys(installed), netip.Prefix.Compare) {
		described = append(described, api.AgentRoute{Prefix: prefix, Network: served})
	}
	return described, southboundErr
}

func listInstalledRoutes() (map[netip.Prefix]netip.Addr, error) {
	k, err := openKernel()
	if k == nil {
		return nil, err
	}
	defer k.Close()
	return k.listRoutes()
}

// readNetworks returns the first result of a watch.
func readNetworks(ctx context.Context, options nbdb.Options, owner, chassis string) (networks []sbdb.RoutedNetwork, err error) {
	client, err := nbdb.New(options)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	isLoaded := false
	err = sbdb.Southbound{Client: client}.WatchRoutedNetworks(ctx, owner, chassis, func(loaded []sbdb.RoutedNetwork) {
		networks = loaded
		isLoaded = true
		cancel()
	})
	if !isLoaded {
		return nil, fmt.Errorf("reading the routed networks: %w", err)
	}
	return networks, nil
}
