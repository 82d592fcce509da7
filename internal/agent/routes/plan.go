package routes

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file decides which routed network the host serves, and which routes it needs. It changes nothing. The
// Service applies the result, and ReadStatus compares it with the kernel.

var (
	errOverlap = errors.New("refused, because it overlaps the host's network")
	errCutOff  = errors.New("withdrawn, because all tunnels of this chassis are down and another chassis takes over the gateway")
)

// route is a prefix that OVN serves on this chassis.
type route struct {
	sbdb.ResidentPrefix
	network string
	// err says why the kernel must not have the route, or does not have it.
	err error
}

// choosePort returns the port that the host needs, or noPort, and why each of the other networks is not
// served. Among several networks, the one that is being served stays.
func choosePort(networks []sbdb.RoutedNetwork, bridges map[string]string, served string) (portConfig, map[string]error) {
	problems := map[string]error{}
	var candidates []portConfig
	for _, n := range networks {
		if bridge := bridges[n.PhysicalNetwork]; bridge != "" {
			candidates = append(candidates, portConfig{network: n.Name, bridge: bridge, vlan: n.VLAN, mtu: max(n.MTU, minPortMTU)})
		} else {
			problems[n.Name] = fmt.Errorf("the host has no bridge mapping for %q", n.PhysicalNetwork)
		}
	}
	if len(candidates) == 0 {
		return noPort, problems
	}

	servedIndex := slices.IndexFunc(candidates, func(c portConfig) bool { return c.network == served })
	chosen := candidates[max(0, servedIndex)] // the first one, if none is being served
	for _, other := range candidates {
		if other != chosen {
			problems[other.network] = fmt.Errorf("the host already serves the routed network %q", chosen.network)
		}
	}
	return chosen, problems
}

// planRoutes is decideRoutes with the present networks of the host.
func planRoutes(networks []sbdb.RoutedNetwork, host hostState) ([]route, error) {
	if len(networks) == 0 {
		return nil, nil
	}
	connected, err := ListHostNetworks()
	if err != nil {
		return nil, err
	}
	return decideRoutes(networks, host, connected), nil
}

// decideRoutes returns one route for each prefix of a network, sorted by prefix.
func decideRoutes(networks []sbdb.RoutedNetwork, host hostState, connected []HostNetwork) (routes []route) {
	for _, n := range networks {
		isListed := map[netip.Prefix]bool{}
		for _, resident := range n.Prefixes {
			if isListed[resident.Prefix] { // a gateway shares its address with load balancers
				continue
			}
			isListed[resident.Prefix] = true

			r := route{ResidentPrefix: resident, network: n.Name}
			i := slices.IndexFunc(connected, func(own HostNetwork) bool { return own.Prefix.Overlaps(r.Prefix) })
			switch {
			case i >= 0:
				r.err = fmt.Errorf("%w %s on %s", errOverlap, connected[i].Prefix, connected[i].Interface)
			case host.isCutOff && r.CanFailOver:
				r.err = errCutOff
			default:
				r.err = host.findProblem(n.Name)
			}
			routes = append(routes, r)
		}
	}

	slices.SortStableFunc(routes, func(a, b route) int { return a.Prefix.Compare(b.Prefix) })
	return routes
}

func describeRoutes(routes []route) []api.AgentRoute {
	described := []api.AgentRoute{}
	for _, r := range routes {
		d := api.AgentRoute{Prefix: r.Prefix, Network: r.network, Gateway: r.Gateway.VPC + "/" + r.Gateway.Name, Port: r.Port}
		if r.err != nil {
			d.Error = r.err.Error()
			d.OverlapsHost = errors.Is(r.err, errOverlap)
		}
		described = append(described, d)
	}
	return described
}
