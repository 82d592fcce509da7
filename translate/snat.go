package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// When a gateway moves, its new chassis knows no connection. A connection continues only if that chassis translates
// its next packet as the old chassis did. The snat rows therefore depend on nothing but the packet.
//
// Suppose that the gateway 203.0.113.10 forwards its port 2222 to port 22 of the guest 10.0.1.11:
//
//	priority  match                                     translation
//	2         from 10.0.1.11, TCP port 22, with an ACK  203.0.113.10:2222
//	1         from 10.0.0.0/16, TCP port 2222           203.0.113.10, a random port of 32768-65535
//	0         from 10.0.0.0/16                          203.0.113.10, the same port
//
// Before OVN 24.09, a NAT row has no match. A single row then gives every connection a random port.

// resumePurpose starts the purpose in the keys of the rows of addResumeRows.
const resumePurpose = "resume/"

// addSNAT translates the sources in a prefix to the gateway's IPv4 address.
func (b *builder) addSNAT(uplink *model.Uplink, router string, sources netip.Prefix) {
	addRow := func(purpose string) *nbdb.NAT {
		nat := &nbdb.NAT{Type: nbdb.NATTypeSNAT, ExternalIP: uplink.Spec.Address(model.IPv4).String(), LogicalIP: sources.String()}
		b.addNAT(router, b.rowKey(purpose+"/"+sources.String()), nat)
		return nat
	}

	nat := addRow("snat")
	freePorts, hasServices := model.SNATPorts(b.view, b.resource)
	if !model.CanMatchNAT(b.SchemaVersion) {
		if hasServices {
			nat.ExternalPortRange = freePorts.String()
		}
		return
	}

	// From OVN 24.09, the row also tracks the packets that enter the prefix. Suppose that a UDP service sends to
	// its client first, as after a failover. That packet gets an SNAT entry, with which the client's packets
	// clash, so the kernel drops them. With this match, the row no longer applies to the client's packets.
	nat.Match = match.Render(matchSource(sources))

	// No guest may send from the port of a service, or it could pose as that service.
	if hasServices {
		taken := match.Or(
			matchAnyPort(match.TCPSrc, model.ServicePorts(b.view, b.resource, model.ProtoTCP)),
			matchAnyPort(match.UDPSrc, model.ServicePorts(b.view, b.resource, model.ProtoUDP)))
		moved := addRow("snat-service-ports")
		moved.Match = match.Render(match.And(matchSource(sources), taken))
		moved.Priority = prioServicePortNAT
		moved.ExternalPortRange = freePorts.String()
	}
}

// matchAnyPort is like matchPorts, but matches nothing without ports.
func matchAnyPort(f match.Field, ports []model.PortRange) match.Expr {
	if len(ports) == 0 {
		return match.Or()
	}
	return matchPorts(f, ports)
}

// addResumeRows lets the TCP connections of a public service continue on a chassis that has not seen them. If a
// backend sends first, its segment would otherwise get the SNAT address, and the client would answer with a reset.
//
// The entry that such a row creates also leads the client's segments to the backend. A known connection does not
// match the row, because the router has already given its segments the service's address.
//
// Only backends with SNAT get these rows. To others, a row would open a way out, or take their direct connections.
func (b *builder) addResumeRows(gateway *model.Resource, s *model.Service) {
	if !model.CanMatchNAT(b.SchemaVersion) || !b.requireRefs(gateway) {
		return
	}

	targets := groupTargetPorts(s)
	for _, sources := range model.UplinkOf(b.view, gateway).SNATPrefixes() {
		var backends []netip.Prefix
		for _, backend := range s.Backends {
			if sources.Contains(backend.Address) {
				backends = append(backends, iputil.HostPrefix(backend.Address))
			}
		}
		if len(backends) == 0 {
			continue
		}

		for _, port := range slices.Sorted(maps.Keys(targets)) {
			segments := match.And(matchSource(backends...), matchPorts(match.TCPSrc, targets[port]), match.Masked(match.TCPFlags, tcpACK, tcpACK))
			nat := &nbdb.NAT{
				Type:       nbdb.NATTypeSNAT,
				ExternalIP: s.Address.String(),
				LogicalIP:  sources.String(),
				Match:      match.Render(segments),
				Priority:   prioResumeNAT,
			}
			if port != samePort {
				nat.ExternalPortRange = strconv.Itoa(port)
			}
			b.addNAT(GatewayRouterUUID(b.owner, gateway), b.rowKey(resumePurpose+strconv.Itoa(port)+"/"+sources.String()), nat)
		}
	}
}

// samePort stands for the public ports that equal their target ports. One NAT row serves all of those.
const samePort = 0

// groupTargetPorts returns the TCP target ports of a service by their public port, or by samePort.
//
// A segment does not show to which of two listeners with one target port it belongs, so the first listener gets
// that port. A range with other target ports is left out, because each of its ports would need a row.
func groupTargetPorts(s *model.Service) map[int][]model.PortRange {
	targets := map[int][]model.PortRange{}
	isTaken := map[int]bool{}
	for _, l := range s.Listeners {
		port := l.Port
		if l.Port == l.TargetPort {
			port = samePort
		} else if s.HasRangeWith(l.Port) {
			continue
		}

		if l.Protocol == model.ProtoTCP && !isTaken[l.TargetPort] {
			isTaken[l.TargetPort] = true
			targets[port] = append(targets[port], model.PortRange{First: uint16(l.TargetPort), Last: uint16(l.TargetPort)})
		}
	}
	return targets
}
