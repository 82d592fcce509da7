package model

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file has the small value types of specs. Their Parse and UnmarshalText methods reject a malformed value
// while a document is decoded. The address types are in address.go.

// Action is the verdict of an ACL rule.
type Action string

// Direction is the direction of traffic, relative to the tier that uses the ACL.
type Direction string

// Severity is the level at which a rule logs packets (ovn-nb(5), ACL severity). The empty string
// disables logging. Documents may also use true, which means info, and false.
type Severity string

// The values of Action and Direction.
const (
	Allow  Action = "allow"
	Deny   Action = "deny"   // drop silently
	Reject Action = "reject" // drop, and reply with a reset or an ICMP error

	Ingress Direction = "ingress"
	Egress  Direction = "egress"
)

// SeverityInfo is the severity that "log: true" selects.
const SeverityInfo Severity = "info"

// Protocol is one of the Proto constants, or the decimal number of any other IP protocol.
type Protocol string

// The named protocols.
const (
	ProtoAll    Protocol = "all"
	ProtoTCP    Protocol = "tcp"
	ProtoUDP    Protocol = "udp"
	ProtoSCTP   Protocol = "sctp"
	ProtoICMP   Protocol = "icmp"
	ProtoICMPv6 Protocol = "icmpv6"
)

// PortRange is an inclusive range of ports, written "80" or "8000-9000".
type PortRange struct{ First, Last uint16 }

// MAC is an Ethernet address in lowercase colon notation, or empty.
type MAC string

// HasPorts reports whether the protocol's packets carry ports.
func (p Protocol) HasPorts() bool {
	return p == ProtoTCP || p == ProtoUDP || p == ProtoSCTP
}

// IsICMP reports whether the protocol's packets carry a type and a code.
func (p Protocol) IsICMP() bool { return p == ProtoICMP || p == ProtoICMPv6 }

// ParseProtocol parses a protocol name or IANA protocol number. It converts the number of a named
// protocol to the name.
func ParseProtocol(text string) (Protocol, error) {
	named := [...]Protocol{ProtoAll, ProtoTCP, ProtoUDP, ProtoSCTP, ProtoICMP, ProtoICMPv6}
	for _, p := range named {
		if string(p) == text {
			return p, nil
		}
	}

	if number, ok := syntax.LookupProtocol(text); ok {
		return "", diag.NewError("unknown protocol "+diag.Quote(text), fmt.Sprintf("use its number, %d", number))
	}
	if !syntax.IsDecimal(text) {
		var names []string
		for _, p := range named {
			names = append(names, string(p))
		}
		return "", diag.NewError("unknown protocol "+diag.Quote(text),
			diag.Suggest(text, names, "use one of "+strings.Join(names, ", ")+" or a number from 0 to 255"))
	}

	number, err := strconv.ParseUint(text, 10, 8)
	if err != nil {
		return "", diag.NewError("protocol "+diag.Quote(text)+" is out of range", "use a number from 0 to 255")
	}
	return ProtocolOf(uint8(number)), nil
}

// protocolNumbers has the IANA numbers of the named protocols.
var protocolNumbers = map[Protocol]uint8{ProtoICMP: 1, ProtoTCP: 6, ProtoUDP: 17, ProtoICMPv6: 58, ProtoSCTP: 132}

// ProtocolOf returns the protocol with an IANA number.
func ProtocolOf(number uint8) Protocol {
	for protocol, n := range protocolNumbers {
		if n == number {
			return protocol
		}
	}
	return Protocol(strconv.Itoa(int(number)))
}

// Number returns the protocol's IANA number, or 0 for ProtoAll.
func (p Protocol) Number() uint8 {
	if number, isNamed := protocolNumbers[p]; isNamed {
		return number
	}
	number, _ := strconv.ParseUint(string(p), 10, 8)
	return uint8(number)
}

// ParsePortRange parses "80" or "8000-9000". It rejects port 0, which is reserved (RFC 6335).
func ParsePortRange(text string) (PortRange, error) {
	low, high, isRange := strings.Cut(text, "-")
	if isRange && !syntax.IsDecimal(low) {
		low = text // not a range: quote the whole text, such as "-1", in the error
	}

	first, err := parsePort(low)
	if err != nil {
		return PortRange{}, err
	}
	if !isRange {
		return PortRange{first, first}, nil
	}

	last, err := parsePort(high)
	if err != nil {
		return PortRange{}, err
	}
	if last < first {
		return PortRange{}, diag.NewError(fmt.Sprintf("range %s ends before it starts", diag.Quote(text)),
			fmt.Sprintf("use %d-%d", last, first))
	}
	return PortRange{first, last}, nil
}

func parsePort(text string) (uint16, error) {
	if !syntax.IsDecimal(text) {
		return 0, diag.NewError("invalid port "+diag.Quote(text), "use a port such as 80 or a range such as 8000-9000")
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, diag.NewError("port "+diag.TruncateValue(text)+" is out of range", "must be between 1 and 65535")
	}
	return uint16(port), nil
}

// String returns the form that ParsePortRange accepts.
func (r PortRange) String() string {
	if r.First == r.Last {
		return strconv.Itoa(int(r.First))
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// mergePorts sorts the ranges and merges those that overlap or are adjacent.
func mergePorts(ranges []PortRange) []PortRange {
	if len(ranges) < 2 {
		return slices.Clip(ranges)
	}

	sorted := slices.Clone(ranges)
	slices.SortFunc(sorted, func(a, b PortRange) int { return cmp.Compare(a.First, b.First) })

	var merged []PortRange
	for _, r := range sorted {
		if n := len(merged); n > 0 && int(r.First) <= int(merged[n-1].Last)+1 {
			merged[n-1].Last = max(merged[n-1].Last, r.Last)
			continue
		}
		merged = append(merged, r)
	}
	return merged
}

// ParseMAC parses a 48-bit Ethernet address and returns its canonical form.
func ParseMAC(text string) (MAC, error) {
	mac, err := iputil.ParseMAC(text)
	if err != nil {
		return "", diag.NewError("invalid MAC address "+diag.Quote(text), "use six hexadecimal bytes, such as 0a:00:00:00:00:01")
	}
	return MAC(net.HardwareAddr(mac[:]).String()), nil
}

// hardwareAddr returns the six bytes of the MAC. They are zero if the MAC is invalid.
func (m MAC) hardwareAddr() net.HardwareAddr {
	mac, _ := iputil.ParseMAC(string(m))
	return mac[:]
}

// ParseAction parses "allow", "deny" or "reject".
func ParseAction(text string) (Action, error) {
	return parseEnum(text, "action", Allow, Deny, Reject)
}

// ParseDirection parses "ingress" or "egress".
func ParseDirection(text string) (Direction, error) {
	return parseEnum(text, "direction", Ingress, Egress)
}

// ParseSeverity parses "alert", "warning", "notice", "info" or "debug".
func ParseSeverity(text string) (Severity, error) {
	return parseEnum[Severity](text, "log severity", "alert", "warning", "notice", SeverityInfo, "debug")
}

// MarshalJSON encodes a single port as a number and a range as a string.
func (r PortRange) MarshalJSON() ([]byte, error) {
	if r.First == r.Last {
		return []byte(r.String()), nil
	}
	return []byte(`"` + r.String() + `"`), nil
}

// UnmarshalJSON accepts a number or a string.
func (r *PortRange) UnmarshalJSON(data []byte) error {
	text := string(data)
	if data[0] == '"' {
		if err := json.Unmarshal(data, &text); err != nil {
			return fmt.Errorf("port range: %w", err)
		}
	}
	return r.UnmarshalText([]byte(text))
}

// UnmarshalText implements encoding.TextUnmarshaler using ParsePortRange.
func (r *PortRange) UnmarshalText(text []byte) (err error) {
	*r, err = ParsePortRange(string(text))
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler using ParseMAC.
func (m *MAC) UnmarshalText(text []byte) (err error) {
	*m, err = ParseMAC(string(text))
	return err
}

// Parse implements [Enum] using ParseProtocol.
func (p *Protocol) Parse(text string) (err error) {
	*p, err = ParseProtocol(text)
	return err
}

// Parse implements [Enum] using ParseAction.
func (a *Action) Parse(text string) (err error) {
	*a, err = ParseAction(text)
	return err
}

// Parse implements [Enum] using ParseDirection.
func (d *Direction) Parse(text string) (err error) {
	*d, err = ParseDirection(text)
	return err
}

// Parse implements [Enum] using ParseSeverity.
func (s *Severity) Parse(text string) (err error) {
	*s, err = ParseSeverity(text)
	return err
}
