package conntrack

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// protocolsByName has the protocols that a dump does not show as numbers.
var protocolsByName = map[string]uint8{
	"icmp":    unix.IPPROTO_ICMP,
	"igmp":    unix.IPPROTO_IGMP,
	"tcp":     unix.IPPROTO_TCP,
	"udp":     unix.IPPROTO_UDP,
	"dccp":    unix.IPPROTO_DCCP,
	"icmpv6":  unix.IPPROTO_ICMPV6,
	"sctp":    unix.IPPROTO_SCTP,
	"udplite": unix.IPPROTO_UDPLITE,
}

// connectionKey identifies an entry.
type connectionKey struct {
	zone     uint16
	protocol uint8
	original tuple
}

// dumpLine is a line of dpctl/dump-conntrack -m -s.
type dumpLine struct {
	connectionKey
	reply     tuple
	timeout   time.Duration
	mark      uint32
	isRelated bool
	tcp       tcpInfo
}

// tcpInfo is what the datapath knows about the two ends of a TCP connection. See lib/conntrack-tcp.c in Open vSwitch.
type tcpInfo struct {
	clientState, serverState string
	clientFlags, serverFlags string
}

// parseDumpLine parses a line such as this one, which is wrapped here:
//
//	tcp,orig=(src=10.0.1.5,dst=10.0.9.9,sport=40000,dport=80),reply=(src=10.0.2.7,dst=10.0.1.5,sport=8080,dport=40000),
//	id=0,zone=7,timeout=86399,mark=2,protoinfo=(state_orig=ESTABLISHED,state_reply=ESTABLISHED,flags_orig=WINDOW_SCALE)
func parseDumpLine(text string) (dumpLine, error) {
	var line dumpLine
	name, fields, _ := strings.Cut(text, ",")
	var err error
	if protocol, hasName := protocolsByName[name]; hasName {
		line.protocol = protocol
	} else if line.protocol, err = parseNumber[uint8](name); err != nil {
		return dumpLine{}, err
	}

	for fields != "" {
		var key, value string
		key, value, fields = cutField(fields)
		switch key {
		case "orig":
			line.original, err = parseTuple(value)
		case "reply":
			line.reply, err = parseTuple(value)
		case "zone":
			line.zone, err = parseNumber[uint16](value)
		case "mark":
			line.mark, err = parseNumber[uint32](value)
		case "timeout":
			var seconds uint32
			seconds, err = parseNumber[uint32](value)
			line.timeout = time.Duration(seconds) * time.Second
		case "parent":
			line.isRelated = true
		case "protoinfo":
			line.tcp = parseTCPInfo(value)
		}
		if err != nil {
			return dumpLine{}, err
		}
	}

	if !line.original.isValid() || !line.reply.isValid() {
		return dumpLine{}, errors.New("an address is missing")
	}
	return line, nil
}

func parseTuple(fields string) (tuple, error) {
	var t tuple
	for fields != "" {
		var key, value string
		var err error
		key, value, fields = cutField(fields)
		switch key {
		case "src":
			t.source, err = netip.ParseAddr(value)
		case "dst":
			t.destination, err = netip.ParseAddr(value)
		case "sport":
			t.sourcePort, err = parseNumber[uint16](value)
		case "dport":
			t.destinationPort, err = parseNumber[uint16](value)
		case "id":
			t.icmpID, err = parseNumber[uint16](value)
		case "type":
			t.icmpType, err = parseNumber[uint8](value)
		case "code":
			t.icmpCode, err = parseNumber[uint8](value)
		}
		if err != nil {
			return tuple{}, err
		}
	}
	return t, nil
}

func parseTCPInfo(fields string) tcpInfo {
	var info tcpInfo
	for fields != "" {
		var key, value string
		key, value, fields = cutField(fields)
		switch key {
		case "state_orig":
			info.clientState = value
		case "state_reply":
			info.serverState = value
		case "flags_orig":
			info.clientFlags = value
		case "flags_reply":
			info.serverFlags = value
		}
	}
	return info
}

// cutField splits "key=value,rest" or "key=(value),rest".
func cutField(fields string) (key, value, rest string) {
	key, rest, _ = strings.Cut(fields, "=")
	if group, isGroup := strings.CutPrefix(rest, "("); isGroup {
		value, rest, _ = strings.Cut(group, ")")
		return key, value, strings.TrimPrefix(rest, ",")
	}
	value, rest, _ = strings.Cut(rest, ",")
	return key, value, rest
}

func parseNumber[T uint8 | uint16 | uint32](text string) (T, error) {
	number, err := strconv.ParseUint(text, 10, 32)
	if err != nil || uint64(T(number)) != number {
		return 0, fmt.Errorf("invalid number %q", text)
	}
	return T(number), nil
}
