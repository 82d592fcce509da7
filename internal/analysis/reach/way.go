package reach

// way says what, apart from the rules, lies between two endpoints. Paths, expectations and recorded
// connections all start from it, so that they agree on how a packet travels.
type way int

const (
	// wayDirect leads through at most the VPC's router, so only the rules decide.
	wayDirect way = iota
	// wayPeering leads from a tier to a peer, or back. The peering must also carry the addresses.
	wayPeering
	// wayConnections leads through a gateway, NAT or the resolver; see findConnections.
	wayConnections
	// wayBeyondPeering connects a peer with anything but a tier. No peering carries that.
	wayBeyondPeering
	// wayOutside does not enter the VPC.
	wayOutside
)

// findWay returns the way from one endpoint to another.
func (p *Policy) findWay(from, to *endpoint) way {
	isInbound := from.isOutsideAddress() && to.kind == kindGuest
	isOutbound := to.isOutsideAddress() && from.kind == kindGuest
	callsFrontend := p.frontends[to.address] != nil // such as a floating IP or a load balancer

	switch {
	case crossesPeering(from, to):
		return wayPeering
	case from.kind == kindPeer, to.kind == kindPeer:
		return wayBeyondPeering
	case isInbound, isOutbound, callsFrontend, to.kind == kindResolver:
		return wayConnections
	case from.kind == kindOutside && to.kind == kindOutside:
		return wayOutside
	}
	return wayDirect
}
