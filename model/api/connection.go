package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ConnectionRetention is how long the agents keep a connection after they last saw it. It covers a monthly job.
const ConnectionRetention = 35 * 24 * time.Hour

// MaxConnectionLimit is the largest TrafficFilter.Limit for connections.
const MaxConnectionLimit = 1_000_000

// ConnectionList has the connections that the agents have recorded in a VPC.
type ConnectionList struct {
	Items    []Connection `json:"items" doc:"The connections, sorted by client, server and service."`
	Coverage Coverage     `json:"coverage" doc:"What the list can and cannot contain."`
}

// Connection stands for all connections from one client to one service of a server.
type Connection struct {
	Client ConnectionEndpoint `json:"client" doc:"The endpoint that opened the connections."`
	Server ConnectionEndpoint `json:"server" doc:"The endpoint that received them, after NAT and load balancing."`
	Service
	Via       netip.AddrPort     `json:"via,omitzero" doc:"The address and port of the load balancer or port forward that a guest of the VPC has called. Absent if it called the server directly, and for other clients."`
	NextHop   ConnectionEndpoint `json:"nextHop,omitzero" doc:"A guest that forwarded the connections, such as a firewall. It has no address here."`
	State     ConnectionState    `json:"state" doc:"established: the server answered. unconfirmed: no answer was seen, as with syslog, or the datapath does not tell. failed: no attempt succeeded."`
	Outdated  bool               `json:"outdated,omitempty" doc:"True if the client, the server or the service in via no longer has its recorded address. A plan cannot check such a connection."`
	FirstSeen time.Time          `json:"firstSeen" doc:"When such a connection was first seen, by the clock of a hypervisor."`
	LastSeen  time.Time          `json:"lastSeen" doc:"When such a connection was last seen. This can be up to 2 minutes after it ended."`
}

// String returns a text such as "web-1 -> db-1 tcp 3306".
func (c Connection) String() string {
	return fmt.Sprintf("%s -> %s %s", c.Client.Name(), c.Server.Name(), c.Service)
}

// ConnectionEndpoint is the client, the server or the next hop of a Connection.
type ConnectionEndpoint struct {
	Address    netip.Addr `json:"address,omitzero" doc:"The IP address."`
	Merged     bool       `json:"merged,omitempty" doc:"True if the endpoint stands for many addresses outside the VPC, which an agent has merged at its limit. address is then one of them. Private and public addresses are merged separately."`
	Attachment string     `json:"attachment,omitempty" doc:"The attachment of the VPC that has or had the address, or to which a route leads it."`
	Tier       string     `json:"tier,omitempty" doc:"The tier of that attachment, or else the tier that contains the address."`
}

// Name returns "outside" for merged addresses, and otherwise the attachment or else the address.
func (e ConnectionEndpoint) Name() string {
	if e.Merged {
		return string(EndpointOutside)
	}
	return cmp.Or(e.Attachment, e.Address.String())
}

// ListMergeable returns the addresses that an agent can merge with that of an endpoint, unless they are in the VPC:
// all private addresses of its family (RFC 1918, RFC 4193), or all other unicast ones.
func (e ConnectionEndpoint) ListMergeable() *netipx.IPSet {
	private := iputil.SetOf(iputil.PrivatePrefixes())
	family := iputil.SetOf([]netip.Prefix{netip.PrefixFrom(e.Address, 0).Masked()})
	if e.Address.IsPrivate() {
		return iputil.Intersect(family, private)
	}
	return iputil.Subtract(family, iputil.Union(private, iputil.SetOf(model.UnroutablePrefixes())))
}

// Service is what a client asks of a server.
type Service struct {
	Protocol model.Protocol `json:"protocol" doc:"tcp, udp, sctp, icmp, icmpv6, or the number of another IP protocol."`
	Port     uint16         `json:"port,omitempty" doc:"The server's port, for TCP, UDP and SCTP."`
	ICMPType uint8          `json:"icmpType,omitempty" doc:"Type of an ICMP or ICMPv6 request."`
	ICMPCode uint8          `json:"icmpCode,omitempty" doc:"Code of an ICMP or ICMPv6 request."`
}

// String returns a text such as "tcp 443", "icmp type 8" or "47".
func (s Service) String() string {
	switch {
	case traffic.HasPorts(s.Protocol.Number()):
		return fmt.Sprintf("%s %d", s.Protocol, s.Port)
	case s.Protocol.IsICMP():
		return fmt.Sprintf("%s type %d", s.Protocol, s.ICMPType)
	}
	return string(s.Protocol)
}

// Packet returns the header of a request to the service at an address.
func (s Service) Packet(server netip.Addr) traffic.Packet {
	return traffic.Packet{Family: iputil.FamilyOf(server), Protocol: s.Protocol.Number(), Port: s.Port, Type: s.ICMPType, Code: s.ICMPCode}
}

// ConnectionState says whether a connection is known to have worked. An entry in a connection
// tracking table does not prove that: an attempt to reach a closed port has one too.
type ConnectionState string

// The states, from the weakest evidence of use to the strongest.
const (
	ConnectionFailed      ConnectionState = "failed"      // the handshake did not complete, or no packet arrived
	ConnectionUnconfirmed ConnectionState = "unconfirmed" // no answer was seen, or the datapath does not tell
	ConnectionEstablished ConnectionState = "established" // the server answered
)

// Strength returns 1 to 3 for the states in the order of their declaration, and 0 for any other value.
func (s ConnectionState) Strength() int {
	switch s {
	case ConnectionFailed:
		return 1
	case ConnectionUnconfirmed:
		return 2
	case ConnectionEstablished:
		return 3
	}
	return 0
}

// Coverage says which connections of a VPC the agents can have recorded.
type Coverage struct {
	LogConnections bool         `json:"logConnections" doc:"The VPC's spec.logConnections. If it is false, nothing is recorded."`
	Since          time.Time    `json:"since,omitzero" doc:"When the recording began, but at most 35 days ago. Absent if no guest is recorded."`
	CompleteSince  time.Time    `json:"completeSince,omitzero" doc:"Since when all tracked connections of the running guests are recorded. Absent if no guest is recorded, or a hypervisor did not answer."`
	Answered       int          `json:"answered" doc:"Number of hypervisors whose agents answered."`
	Unanswered     []Unanswered `json:"unanswered,omitempty" doc:"Hypervisors with guests of the VPC whose connections are missing."`
	Gaps           []Gap        `json:"gaps,omitempty" doc:"Other connections that are or may be missing. There is at most one gap for each reason."`
}

// ListWarnings returns a sentence for each hypervisor that did not answer, and for each gap.
func (c Coverage) ListWarnings() (warnings []string) {
	for _, u := range c.Unanswered {
		warnings = append(warnings, u.String())
	}
	for _, gap := range c.Gaps {
		warnings = append(warnings, gap.Message)
	}
	return warnings
}

// Gap describes connections that the agents cannot have recorded.
type Gap struct {
	Reason  GapReason `json:"reason" doc:"stateless: tiers track nothing. in-tier: tiers do not track the traffic between their own guests. untracked: tiers had one of those two gaps earlier. stopped: attachments are on no hypervisor. moved: attachments have started or moved since the recording began. outdated: attachments or services have other addresses than in some connections. interrupted: agents did not record for a time. unanswered-dropped: agents reached their limit, and dropped connections without an answer. full: they dropped established connections too."`
	Names   []string  `json:"names" doc:"The tiers, attachments, former addresses of services or hypervisors, sorted."`
	Until   time.Time `json:"until,omitzero" doc:"The time after which no connection is missing for this reason. Absent if connections are still missing."`
	Message string    `json:"message" doc:"The same as a sentence."`
}

// GapReason says why connections are missing.
type GapReason string

// The reasons. The comments say what Gap.Names has.
const (
	GapStateless         GapReason = "stateless"          // tiers
	GapInTier            GapReason = "in-tier"            // tiers
	GapUntracked         GapReason = "untracked"          // tiers
	GapStopped           GapReason = "stopped"            // attachments
	GapMoved             GapReason = "moved"              // attachments
	GapOutdated          GapReason = "outdated"           // attachments, and the former addresses of services
	GapInterrupted       GapReason = "interrupted"        // chassis
	GapUnansweredDropped GapReason = "unanswered-dropped" // chassis
	GapFull              GapReason = "full"               // chassis
)

// NewGap returns a gap with its message.
func NewGap(reason GapReason, names []string, until time.Time) Gap {
	list := diag.Abbreviate(names)
	end := until.UTC().Format(time.RFC3339)
	gap := Gap{Reason: reason, Names: names, Until: until}

	switch reason {
	case GapStateless:
		gap.Message = fmt.Sprintf("stateless tiers (%s) do not track connections, so their connections are missing, "+
			"except some to or from stateful tiers", list)
	case GapInTier:
		gap.Message = fmt.Sprintf("connections inside a tier (%s) are not tracked, because the VPC has no security group, "+
			"load balancer or port forward", list)
	case GapUntracked:
		gap.Message = fmt.Sprintf("tiers (%s) did not track all connections at first, so some from before %s may be missing", list, end)
	case GapStopped:
		gap.Message = fmt.Sprintf("no guest is running for %s, so earlier connections may be missing", list)
	case GapMoved:
		gap.Message = fmt.Sprintf("guests have moved or started since the recording began (%s), so their connections before %s may be missing",
			list, end)
	case GapOutdated:
		gap.Message = fmt.Sprintf("guests or services no longer have the addresses of some recorded connections (%s), "+
			"so those connections are not checked until they are made again", list)
	case GapInterrupted:
		gap.Message = fmt.Sprintf("the recording on %s was interrupted, so connections before %s may be missing", list, end)
	case GapUnansweredDropped:
		gap.Message = fmt.Sprintf("the recording on %s reached its limit, so unanswered connections from before %s may be missing", list, end)
	case GapFull:
		gap.Message = fmt.Sprintf("the list is incomplete: the recording on %s was full until %s, "+
			"so even established connections are missing", list, end)
	}
	return gap
}

// ConnectionCheck says what an apply or its plan does with the recorded connections of its VPCs.
type ConnectionCheck int

// The checks.
const (
	IgnoreConnections ConnectionCheck = iota
	// ReportConnections sets VPCPlan.Connections.
	ReportConnections
	// KeepConnections fails with an *InvalidError if the change would deny a recorded connection. It also
	// fails if an existing VPC is not recorded, if an agent does not answer, if its recording is full,
	// or if the change closes traffic that the agents cannot record, such as that of a stateless tier.
	KeepConnections
)

// PlanConnections says which recorded connections of a VPC a plan would deny.
type PlanConnections struct {
	Denied   []DeniedConnection `json:"denied" doc:"The connections that are allowed before the change, but not after it."`
	Checked  int                `json:"checked" doc:"Number of connections that were checked. Failed attempts are not checked, and an outdated connection counts only if it is denied."`
	Skipped  string             `json:"skipped,omitempty" doc:"Why the connections could not be checked. The list is then empty."`
	Coverage Coverage           `json:"coverage" doc:"What the recorded connections can and cannot contain."`
}

// Locate sets the file positions of all decisions. find may return nil.
func (c *PlanConnections) Locate(vpc string, find func(model.ID) *model.Resource) {
	for _, denied := range c.Denied {
		for i, by := range denied.By {
			denied.By[i].Locate(find(by.ID(vpc)))
		}
	}
}

// DeniedConnection is a connection that a plan would deny.
type DeniedConnection struct {
	Connection
	By     []Decision `json:"by,omitempty" doc:"The rules or defaults that would deny it. Absent if it would lose its path, for example a gateway or a port forward."`
	Reason string     `json:"reason" doc:"The same as text, such as 'db/rule 20', or why there would be no path. Always present."`
}
