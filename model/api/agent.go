package api

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The routes of an agent's API.
const (
	AgentStatusPath      = "/v1/status"      // returns an AgentStatus
	AgentRoutesPath      = "/v1/routes"      // returns AgentRoutes
	AgentDropsPath       = "/v1/drops"       // returns AgentDrops; takes the parameters vpc and after
	AgentConnectionsPath = "/v1/connections" // returns AgentConnections; takes the parameter vpc
	AgentHitsPath        = "/v1/hits"        // returns AgentHits; takes the parameter vpc
)

// AgentStatus is the state of the agent on one hypervisor.
type AgentStatus struct {
	Version    string      `json:"version"`
	Services   []string    `json:"services"`
	Plugs      []AgentPlug `json:"plugs"`
	Conditions []Condition `json:"conditions,omitempty"`
	// SouthboundError is set if the agent keeps failing to read its ports from the southbound database.
	SouthboundError string `json:"southboundError,omitempty"`
	// RefusedRoutes has the first route of each port that the kernel does not have.
	RefusedRoutes []AgentRoute `json:"refusedRoutes,omitempty"`
}

// AgentPlug is an attachment whose interface an agent has created, or has failed to create.
type AgentPlug struct {
	Attachment string `json:"attachment"` // VPC/NAME
	State      string `json:"state"`      // plugging, plugged, unplugging or failed
	Error      string `json:"error,omitempty"`
	// GuestControlled is set if the guest can reconfigure the interface, and so may have caused Error.
	GuestControlled bool `json:"guestControlled,omitempty"`
}

// AgentRoutes has the routes of the routed networks on one hypervisor.
type AgentRoutes struct {
	Items []AgentRoute `json:"items"` // sorted by prefix
}

// AgentRoute is a public address or a routed tier that is served on a hypervisor.
type AgentRoute struct {
	Prefix  netip.Prefix `json:"prefix"`
	Network string       `json:"network"`
	Gateway string       `json:"gateway"` // VPC/NAME
	// Port is the logical port whose presence on the hypervisor causes the route: the gateway's, or for
	// a distributed floating IP that of a guest or a virtual IP.
	Port string `json:"port"`
	// Error says why the kernel does not have the route. It is empty if the kernel has it.
	Error string `json:"error,omitempty"`
	// OverlapsHost is set if the cause of Error is that the prefix overlaps a network of the host.
	OverlapsHost bool `json:"overlapsHost,omitempty"`
}

// AgentDrops has the latest denied packets of one VPC on one hypervisor.
type AgentDrops struct {
	Items []AgentDrop `json:"items"` // oldest first
	Lost  []AgentLoss `json:"lost,omitempty"`
	// Since is when the agent began to record the VPC. It is zero if the agent knows no port of the VPC.
	Since time.Time `json:"since,omitzero"`
	// Position is the value of the parameter after that selects only later packets.
	Position uint64 `json:"position"`
}

// AgentDrop is a denied packet. The fields are those of Drop.
type AgentDrop struct {
	Time       time.Time       `json:"time"`
	Datapath   string          `json:"datapath"` // UUID of the Datapath_Binding
	Attachment string          `json:"attachment,omitempty"`
	Direction  model.Direction `json:"direction"`
	PacketHeader
	Action model.Action `json:"action"`
	Row    string       `json:"row"`
}

// AgentLoss says that denied packets are missing. The fields are those of DropLoss.
type AgentLoss struct {
	Reason LossReason `json:"reason"`
	Count  uint64     `json:"count,omitempty"`
	// Until is the time after which no packet is missing for this reason.
	Until time.Time `json:"until"`
}

// AgentConnections has the recorded connections of one VPC on one hypervisor.
type AgentConnections struct {
	// RecordingSince is the value of model.State.RecordingSince that the records belong to.
	RecordingSince time.Time              `json:"recordingSince,omitzero"`
	Ports          []AgentPortConnections `json:"ports"`
	// Gaps has the time after which no connection is missing for a reason. Its keys can be GapInterrupted,
	// GapUnansweredDropped and GapFull.
	Gaps map[GapReason]time.Time `json:"gaps,omitempty"`
}

// AgentPortConnections has the connections that were tracked in the zone of one attachment's port,
// whether the guest was the client, the server or a router between them.
type AgentPortConnections struct {
	Datapath   string `json:"datapath"` // UUID of the Datapath_Binding
	Attachment string `json:"attachment"`
	// Since is when the agent began to record the port, or when the port last came to this chassis.
	// It is zero if the port is no longer on the chassis.
	Since time.Time         `json:"since,omitzero"`
	Items []AgentConnection `json:"items"`
}

// AgentConnection summarizes entries of a connection tracking table. The fields are those of Connection.
type AgentConnection struct {
	Client       netip.Addr `json:"client"`
	Server       netip.Addr `json:"server"`
	MergedClient bool       `json:"mergedClient,omitempty"`
	MergedServer bool       `json:"mergedServer,omitempty"`
	Service
	Via       netip.AddrPort  `json:"via,omitzero"`
	GuestEnd  GuestEnd        `json:"guestEnd,omitempty"`
	State     ConnectionState `json:"state"`
	FirstSeen time.Time       `json:"firstSeen"`
	LastSeen  time.Time       `json:"lastSeen"`
}

// GuestEnd says which address of an AgentConnection the guest's port had when the connection was first seen.
type GuestEnd string

// The values of GuestEnd.
const (
	GuestIsNeither GuestEnd = "" // for example, the guest has a virtual IP or forwards the connection
	GuestIsClient  GuestEnd = "client"
	GuestIsServer  GuestEnd = "server"
)

// AgentHits has the counters of one VPC on one hypervisor.
type AgentHits struct {
	Switches []AgentSwitchHits `json:"switches"`
}

// AgentSwitchHits has the counters of one tier.
type AgentSwitchHits struct {
	Datapath string `json:"datapath"` // UUID of the Datapath_Binding
	// CompleteSince is the time after which Rows has all packets of the tier's present guests on the chassis.
	// A guest that has come from another chassis may have left counters there, so its arrival is such a time.
	CompleteSince time.Time `json:"completeSince"`
	// HasOldFlows is true if the bridge has flows of rows that no longer exist. Their packets are not counted.
	HasOldFlows bool           `json:"hasOldFlows,omitempty"`
	Rows        []AgentRowHits `json:"rows"`
}

// AgentRowHits has the counters of one ACL row. The other fields are those of RuleHits.
type AgentRowHits struct {
	ACLRowID
	Connections uint64    `json:"connections,omitempty"`
	Packets     uint64    `json:"packets,omitempty"`
	Bytes       uint64    `json:"bytes,omitempty"`
	Since       time.Time `json:"since"`
	LastHit     time.Time `json:"lastHit,omitzero"`
}

// ACLRowID identifies an ACL row among those of one switch, by the columns that its logical flows repeat.
type ACLRowID struct {
	Direction string `json:"direction"` // from-lport or to-lport
	Priority  int    `json:"priority"`
	Match     string `json:"match"` // a digest
}

// NewACLRowID returns the ID of the ACL row with these columns. It ignores parentheses around the match.
func NewACLRowID(direction string, priority int, match string) ACLRowID {
	digest := sha256.Sum256([]byte(strings.Trim(match, "()")))
	return ACLRowID{Direction: direction, Priority: priority, Match: hex.EncodeToString(digest[:8])}
}
