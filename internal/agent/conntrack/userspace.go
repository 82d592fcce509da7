package conntrack

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// dumpTimeout limits a dump.
	dumpTimeout = 20 * time.Second
	// answeredTimeout is how long an entry for UDP, ICMP or an unknown protocol stays after its last packet,
	// if it has had a reply. Without a reply, it stays for 60 seconds. See lib/conntrack-tp.c in Open vSwitch.
	answeredTimeout = 30 * time.Second
	// maxDumpDistance is safely less than the difference between those two timeouts.
	maxDumpDistance = 25 * time.Second
	// timeoutPrecision covers the rounding of a timeout in a dump, and the age of the datapath's clock.
	timeoutPrecision = 2 * time.Second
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

// userspaceTable is the table in ovs-vswitchd.
type userspaceTable struct {
	datapath     string
	callVSwitchd func(ctx context.Context, command string, args ...string) (string, error)

	// previousStart is when the last complete dump began.
	previousStart time.Time
	// unconfirmed has the latest time at which each entry without a known reply expires, unless it gets
	// another packet. The key is a hash of the connection.
	unconfirmed map[uint64]time.Time
	seed        maphash.Seed
}

func newUserspaceTable(datapathType string, callVSwitchd func(context.Context, string, ...string) (string, error)) *userspaceTable {
	return &userspaceTable{
		datapath:     datapathType + "@ovs-" + datapathType,
		callVSwitchd: callVSwitchd,
		unconfirmed:  map[uint64]time.Time{},
		seed:         maphash.MakeSeed(),
	}
}

func (t *userspaceTable) Close() {}

func (t *userspaceTable) Read(ctx context.Context, visit func(Entry)) error {
	ctx, cancel := context.WithTimeout(ctx, dumpTimeout)
	defer cancel()
	start := time.Now()
	maps.DeleteFunc(t.unconfirmed, func(_ uint64, expiry time.Time) bool { return expiry.Before(start) })
	dump, err := t.callVSwitchd(ctx, "dpctl/dump-conntrack", "-m", "-s", t.datapath)
	if err != nil {
		return fmt.Errorf("read the connection tracking table of ovs-vswitchd: %w", err)
	}
	end := time.Now()
	var parseErr error
	for text := range strings.Lines(dump) {
		line, err := parseDumpLine(strings.TrimSpace(text))
		if err != nil {
			parseErr = fmt.Errorf("ovs-vswitchd shows the connection %q: %w", text, err)
			continue
		}
		if line.zone == 0 || line.mark&blockedMark != 0 || line.isRelated {
			continue
		}
		var state api.ConnectionState
		switch line.protocol {
		case unix.IPPROTO_TCP:
			state = line.tcp.judge()
		case unix.IPPROTO_SCTP:
			state = api.ConnectionUnconfirmed // the datapath does not tell a refusal from an answer
		default:
			state = t.judgeByTimeout(line, start, end)
		}
		visit(newEntry(line.zone, line.protocol, line.original, line.reply, state))
	}
	t.previousStart = start
	return parseErr
}

// judgeByTimeout returns the state of an entry of a protocol without a handshake. The entry was
// dumped between start and end.
//
// A dump does not show whether there was a reply, but the remaining time does. An entry with at most
// 30 seconds left either has had a reply, or has been idle for 30 seconds. In the second case, the
// previous dump has shown the entry with the same time of expiry.
func (t *userspaceTable) judgeByTimeout(line dumpLine, start, end time.Time) api.ConnectionState {
	key := maphash.Comparable(t.seed, line.connectionKey)
	isActive := end.Sub(t.previousStart) < maxDumpDistance && start.Add(line.timeout).After(t.unconfirmed[key])
	if isActive && line.timeout <= answeredTimeout {
		return api.ConnectionEstablished
	}
	t.unconfirmed[key] = end.Add(line.timeout + timeoutPrecision)
	return api.ConnectionUnconfirmed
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
	serverState              string
	clientFlags, serverFlags string
}

func (i tcpInfo) judge() api.ConnectionState {
	switch i.serverState {
	case "ESTABLISHED", "CLOSING", "FIN_WAIT_2":
		return api.ConnectionEstablished
	case "CLOSED", "SYN_SENT":
		// BE_LIBERAL means that the tracking began in the middle of the connection.
		if !strings.Contains(i.clientFlags, "BE_LIBERAL") {
			return api.ConnectionFailed
		}
	case "TIME_WAIT":
		// A reset leads to this state, whether it refuses a connection or ends one. But nearly every client
		// offers window scaling, and a SYN-ACK either sets the server's flag or clears the client's.
		if strings.Contains(i.serverFlags, "WINDOW_SCALE") {
			return api.ConnectionEstablished
		}
		if strings.Contains(i.clientFlags, "WINDOW_SCALE") {
			return api.ConnectionFailed
		}
	}
	return api.ConnectionUnconfirmed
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
