package api

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The number of packets in a DropList.
const (
	DefaultDropLimit = 100
	MaxDropLimit     = 10_000
)

// TrafficFilter selects denied packets or recorded connections of one VPC. A field with the zero value selects all.
type TrafficFilter struct {
	VPC string
	// Limit selects this many of those that were seen last. For packets, zero means DefaultDropLimit,
	// or MaxDropLimit after a cursor.
	Limit int
	// Since selects those that were last seen at most this long ago.
	Since time.Duration
	// Attachment must be at either end, or be the next hop of a connection.
	Attachment string
	// Tier must be the tier that denied a packet, or that of a connection's client, server or next hop.
	Tier string
	// Direction must be that of the rule that denied a packet. For a connection, it narrows Attachment and Tier to the
	// server for ingress, and to the client for egress. Without them, that endpoint must be in any tier.
	Direction model.Direction
	// Address must contain the source, the destination or Connection.Via.
	Address  netip.Prefix
	Protocol model.Protocol
	// Port must equal either port of a packet. For a connection, it is the server's port or that of Connection.Via.
	Port uint16
}

// ParseAge parses a duration for TrafficFilter.Since, such as "1h30m", or a whole number of days, such as "7d".
func ParseAge(text string) (time.Duration, error) {
	if number, isDays := strings.CutSuffix(text, "d"); isDays {
		if days, err := strconv.ParseUint(number, 10, 16); err == nil {
			return time.Duration(days) * 24 * time.Hour, nil
		}
	}
	age, err := time.ParseDuration(text)
	if err != nil || age < 0 {
		return 0, errors.New("must be a positive duration, such as 5m, 12h or 7d")
	}
	return age, nil
}

// ParseAddressFilter parses an IP address or a CIDR for TrafficFilter.Address.
func ParseAddressFilter(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil && address.Zone() == "" {
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return netip.Prefix{}, errors.New("must be an IP address or a CIDR")
	}
	return prefix.Masked(), nil
}

// DropList has the packets that the agents have seen being denied in a VPC.
type DropList struct {
	Items      []Drop       `json:"items" doc:"The denied packets, oldest first."`
	Lost       []DropLoss   `json:"lost,omitempty" doc:"Denied packets that are missing from the list. They may not match the filters."`
	Answered   int          `json:"answered" doc:"Number of hypervisors whose agents answered."`
	Unanswered []Unanswered `json:"unanswered,omitempty" doc:"Hypervisors with guests of the VPC whose packets are missing from the list."`
	Since      time.Time    `json:"since,omitzero" doc:"The time since which all agents that answered have recorded the VPC. If logDenied was turned on later, it is that time. Earlier packets may be missing."`
	LogDenied  bool         `json:"logDenied" doc:"The VPC's spec.logDenied. If it is false, only rules with log report their packets."`
	Cursor     string       `json:"cursor" doc:"Pass it as the parameter after to get only later packets. Any server accepts it."`
}

// Drop describes one denied packet.
type Drop struct {
	Time       time.Time       `json:"time" doc:"When the packet was denied, by the clock of the hypervisor."`
	Chassis    string          `json:"chassis" doc:"The hypervisor that denied the packet."`
	Tier       string          `json:"tier" doc:"The tier in which the packet was denied."`
	Attachment string          `json:"attachment,omitempty" doc:"The receiver for ingress, and the sender for egress. Absent if that port is no attachment."`
	Direction  model.Direction `json:"direction" doc:"Whether the packet was denied on its way to the attachment or from it."`
	PacketHeader
	RemoteAttachment string       `json:"remoteAttachment,omitempty" doc:"The attachment of the VPC that now has the other address: the source for ingress, and the destination for egress."`
	Action           model.Action `json:"action" doc:"deny or reject."`
	By               []Decision   `json:"by,omitempty" doc:"The rule or default that denied the packet. If no security group allowed it, the default of each group. Absent for a built-in filter, and if the rules have changed so that the cause is unknown."`
	Reason           string       `json:"reason" doc:"The same as text, such as 'db/rule 20'. Always present."`
	Row              string       `json:"row" doc:"Name of the OVN ACL row, which explain accepts."`
	Traceable        bool         `json:"traceable" doc:"True if a trace with afterNAT asks about this very packet. False for a fragment, a broadcast, a multicast, a link-local address, a possible reply in a stateless tier, and most built-in filters."`
}

// RemoteAddress returns the source for ingress, and the destination for egress.
func (d Drop) RemoteAddress() netip.Addr {
	if d.Direction == model.Egress {
		return d.Destination
	}
	return d.Source
}

// PacketHeader has the fields of a packet that rules can match.
type PacketHeader struct {
	Source          netip.Addr     `json:"source" doc:"Source address."`
	Destination     netip.Addr     `json:"destination" doc:"Destination address, after NAT and load balancing."`
	Protocol        model.Protocol `json:"protocol" doc:"tcp, udp, sctp, icmp, icmpv6, or the number of another IP protocol."`
	SourcePort      *uint16        `json:"sourcePort,omitempty" doc:"Source port. Absent for other protocols and for later fragments."`
	DestinationPort *uint16        `json:"destinationPort,omitempty" doc:"Destination port. Absent for other protocols and for later fragments."`
	ICMPType        *uint8         `json:"icmpType,omitempty" doc:"Type of an ICMP or ICMPv6 message."`
	ICMPCode        *uint8         `json:"icmpCode,omitempty" doc:"Code of an ICMP or ICMPv6 message."`
	Fragment        bool           `json:"fragment,omitempty" doc:"True for a fragment of a packet."`
}

// LossReason says why denied packets are missing from a DropList.
type LossReason string

// The reasons.
const (
	LossRateLimit   LossReason = "rate-limit"  // OVN's meter has probably discarded reports
	LossOverflow    LossReason = "overflow"    // newer packets have replaced them in the agent, or in the list
	LossInterrupted LossReason = "interrupted" // the agent has not been listening all the time
)

// DropLoss says that denied packets of one hypervisor are missing from a DropList.
type DropLoss struct {
	Chassis string     `json:"chassis" doc:"Name of the hypervisor."`
	Reason  LossReason `json:"reason" doc:"rate-limit: OVN reports about 100 packets per second. overflow: newer packets replaced them. interrupted: the agent was not listening, or could not keep up."`
	Count   uint64     `json:"count,omitempty" doc:"Number of missing packets. Absent if it is not known."`
}

// String returns a sentence for users.
func (l DropLoss) String() string {
	switch l.Reason {
	case LossRateLimit:
		return fmt.Sprintf("chassis %q has denied packets faster than OVN reports them, so the list may be incomplete", l.Chassis)
	case LossOverflow:
		return fmt.Sprintf("the list lacks %d packets of chassis %q, because the agent overwrote them with newer packets", l.Count, l.Chassis)
	}
	return fmt.Sprintf("the agent on chassis %q was interrupted or overloaded, so packets may be missing", l.Chassis)
}

// Unanswered is a hypervisor whose agent has not contributed to a report.
type Unanswered struct {
	Chassis string `json:"chassis" doc:"Name of the hypervisor."`
	Reason  string `json:"reason" doc:"Why there is no answer."`
}

// String returns a sentence for users.
func (u Unanswered) String() string {
	return fmt.Sprintf("no data from chassis %q: %s", u.Chassis, u.Reason)
}
