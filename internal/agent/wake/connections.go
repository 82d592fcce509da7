package wake

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// The guest's answer must leave the new chassis with the same public address and port as before. Otherwise the
// server does not know the connection, and resets it. Left alone, that connection could still have continued, for
// example after the gateway's return. So this file accepts only connections that the guest has opened, and whose
// source port SNAT keeps.

const (
	// maxPerGuest and maxPerRound limit the memory and the duration of a round.
	maxPerGuest = 10_000
	maxPerRound = 50_000
)

// vpc is a VPC during one round.
type vpc struct {
	sbdb.LocalVPC
	round round

	// hasSharedAddress is true if a service has the IPv4 address of a gateway.
	hasSharedAddress bool
	// servicePorts has the TCP ports of those services. SNAT gives a connection from such a port a random one.
	servicePorts        map[uint16]bool
	listeners, backends map[netip.AddrPort]bool
}

func newVPC(name string, state sbdb.GatewayState, services sbdb.Services, roundIndex int) *vpc {
	v := &vpc{
		LocalVPC:     state.VPCs[name],
		round:        rounds[roundIndex],
		servicePorts: map[uint16]bool{},
		listeners:    map[netip.AddrPort]bool{},
		backends:     map[netip.AddrPort]bool{},
	}

	var gatewayAddresses []netip.Addr
	for _, gateway := range state.Gateways {
		if gateway.ID.VPC == name {
			gatewayAddresses = append(gatewayAddresses, gateway.Addresses...)
		}
	}

	isSNATAddress := func(a netip.Addr) bool { return a.Is4() && slices.Contains(gatewayAddresses, a) }
	v.hasSharedAddress = slices.ContainsFunc(services.Addresses, isSNATAddress)

	for _, listener := range services.TCPListeners {
		v.listeners[listener] = true
		if isSNATAddress(listener.Addr()) {
			v.servicePorts[listener.Port()] = true
		}
	}
	for _, backend := range services.TCPBackends {
		v.backends[backend] = true
	}
	return v
}

// findSubnet returns the subnet of a tier that contains an address, or nil.
func (v *vpc) findSubnet(address netip.Addr) *sbdb.Subnet {
	for i := range v.Subnets {
		if v.Subnets[i].Prefix.Contains(address) {
			return &v.Subnets[i]
		}
	}
	return nil
}

// guest is a local guest during one round.
type guest struct {
	sbdb.Guest
	vpc         *vpc
	ofPort      uint32
	connections []connection
	omitted     int // the number of connections above maxPerGuest
}

// connection is a TCP connection that a guest has opened.
type connection struct{ local, remote endpoint }

// endpoint is an IPv4 address and a port. It needs a fifth of the memory of a netip.AddrPort.
type endpoint struct {
	address [4]byte
	port    uint16
}

func newEndpoint(a netip.AddrPort) endpoint { return endpoint{address: a.Addr().As4(), port: a.Port()} }

func (e endpoint) appendPort(data []byte) []byte { return binary.BigEndian.AppendUint16(data, e.port) }

// findGuests returns the guests of some VPCs that have an interface on a bridge, by connection tracking zone.
func findGuests(bridge *vswitchdb.Bridge, vpcs []*vpc) map[uint16]*guest {
	// Of several interfaces with one iface-id, ovn-controller marks the one that it uses.
	ofPorts := map[string]uint32{}
	for _, iface := range bridge.Interfaces {
		name := iface.ExternalIDs[vswitchdb.KeyIfaceID]
		isInstalled := iface.ExternalIDs["ovn-installed"] == "true"
		if iface.OFPort > 0 && (isInstalled || ofPorts[name] == 0) {
			ofPorts[name] = uint32(iface.OFPort)
		}
	}

	guests := map[uint16]*guest{}
	for _, v := range vpcs {
		for _, g := range v.Guests {
			zone, err := strconv.ParseUint(bridge.ExternalIDs[vswitchdb.KeyZonePrefix+g.Port], 10, 16)
			if err == nil && ofPorts[g.Port] != 0 {
				guests[uint16(zone)] = &guest{Guest: g, vpc: v, ofPort: ofPorts[g.Port]}
			}
		}
	}
	return guests
}

// addConnection takes an established TCP connection in the guest's zone, if it is one to wake.
func (g *guest) addConnection(entry conntrack.Entry) {
	switch {
	case !g.isOutgoing(entry) || g.vpc.servicePorts[entry.Client.Port()]:
	case len(g.connections) == maxPerGuest:
		g.omitted++
	default:
		g.connections = append(g.connections, connection{local: newEndpoint(entry.Client), remote: newEndpoint(entry.Server)})
	}
}

// isOutgoing reports whether the guest has opened a connection from its own IPv4 address to a server outside the VPC.
func (g *guest) isOutgoing(entry conntrack.Entry) bool {
	client := entry.Client.Addr()
	if !client.Is4() || !slices.Contains(g.Addresses, client) || g.vpc.findSubnet(client) == nil {
		return false
	}

	// If tracking begins in the middle of a connection, as after a live migration, a backend can look like the client.
	if g.vpc.backends[entry.Client] {
		return false
	}

	server := entry.Server.Addr()
	isOwnService := entry.Server != entry.Destination || g.vpc.listeners[entry.Destination]
	return server.IsGlobalUnicast() && g.vpc.findSubnet(server) == nil && !isOwnService
}

// listSegments returns the segments of a round, and the number of connections that exceed a limit. The guests
// take turns, so that one with many connections neither delays nor displaces the others.
func listSegments(guests []*guest) (segments []segment, omitted int) {
	for _, g := range guests {
		omitted += g.omitted + len(g.connections)
	}

	waiting := slices.Clone(guests)
	for turn := 0; len(waiting) > 0 && len(segments) < maxPerRound; turn++ {
		waiting = slices.DeleteFunc(waiting, func(g *guest) bool { return len(g.connections) == turn })
		for _, g := range waiting[:min(len(waiting), maxPerRound-len(segments))] {
			segments = append(segments, segment{guest: g, connection: g.connections[turn]})
		}
	}
	omitted -= len(segments)
	return removeClashes(segments), omitted
}

// removeClashes removes the connections of a VPC that have the same source port and the same server. SNAT has kept the
// port for only one of them, and the agent cannot tell for which.
func removeClashes(segments []segment) []segment {
	type publicConnection struct {
		vpc    *vpc
		port   uint16
		remote endpoint
	}
	keyOf := func(s segment) publicConnection { return publicConnection{s.guest.vpc, s.local.port, s.remote} }

	users := map[publicConnection]int{}
	for _, s := range segments {
		users[keyOf(s)]++
	}
	return slices.DeleteFunc(segments, func(s segment) bool { return users[keyOf(s)] > 1 })
}
