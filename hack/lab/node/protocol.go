package node

import (
	"net/netip"
	"time"
)

// serviceName is the net/rpc service name.
const serviceName = "Node"

// Empty is a placeholder argument or result. It is a bool because gob cannot encode a struct
// without exported fields.
type Empty bool

// TrafficArgs identifies a guest and the address that it sends to or listens on.
type TrafficArgs struct {
	Guest    string
	Endpoint netip.AddrPort // the port is 0 for ICMP
}

// PingArgs holds the arguments of a Ping call.
type PingArgs struct {
	TrafficArgs
	Count int
}

// FetchArgs holds the arguments of a FetchPage call. The endpoint is the DNS server.
type FetchArgs struct {
	TrafficArgs
	URL string
}

// AddrPair holds the endpoints of the traffic that StartCounter counts.
type AddrPair [2]netip.Addr

// Stats is the result of a measurement.
type Stats struct {
	// Sent and Received count requests and replies. For a packet counter, they count the packets on
	// the underlay interface.
	Sent, Received int
	// MaxGap is the longest time between consecutive replies. It is set only for streams.
	MaxGap time.Duration
}
