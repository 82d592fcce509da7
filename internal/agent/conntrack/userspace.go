package conntrack

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// maxUserspaceEntries is the size of the largest table that is dumped. The main thread of ovs-vswitchd
	// does nothing else during a dump, and builds the whole text in memory.
	maxUserspaceEntries = 250_000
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

// userspaceTable is the Table of a userspace datapath, which ovs-vswitchd keeps in its own memory. Each Read
// parses a dump, which is the output of "ovs-appctl dpctl/dump-conntrack".
type userspaceTable struct {
	datapath     string
	scanVSwitchd ScanFunc

	// previousStart is when the last complete dump began.
	previousStart time.Time
	// unconfirmed has the latest time at which each entry without a known reply expires, unless it gets
	// another packet. The key is a hash of the connection.
	unconfirmed map[uint64]time.Time
	seed        maphash.Seed
}

func newUserspaceTable(datapathType string, scanVSwitchd ScanFunc) *userspaceTable {
	return &userspaceTable{
		datapath:     datapathType + "@ovs-" + datapathType,
		scanVSwitchd: scanVSwitchd,
		unconfirmed:  map[uint64]time.Time{},
		seed:         maphash.MakeSeed(),
	}
}

func (t *userspaceTable) Close() {}

func (t *userspaceTable) Read(ctx context.Context, visit func(Entry)) error {
	ctx, cancel := context.WithTimeout(ctx, dumpTimeout)
	defer cancel()
	if err := t.checkSize(ctx); err != nil {
		return err
	}

	start := time.Now()
	maps.DeleteFunc(t.unconfirmed, func(_ uint64, expiry time.Time) bool { return expiry.Before(start) })

	var end time.Time
	err := t.dump(ctx, func(line dumpLine) {
		if end.IsZero() {
			end = time.Now() // ovs-vswitchd answers when the dump is complete
		}
		visit(newEntry(line.zone, line.protocol, line.original, line.reply, t.judge(line, start, end)))
	})
	if err != nil {
		return err
	}

	t.previousStart = start
	return nil
}

// dump visits the entries that are neither blocked nor related. It continues after a malformed line, and then returns an error.
func (t *userspaceTable) dump(ctx context.Context, visit func(dumpLine)) error {
	var parseErr error
	err := t.scanVSwitchd(ctx, func(text string) {
		line, err := parseDumpLine(text)
		if err != nil {
			parseErr = fmt.Errorf("ovs-vswitchd shows the connection %q: %w", text, err)
			return
		}
		if line.mark&blockedMark == 0 && !line.isRelated {
			visit(line)
		}
	}, "dpctl/dump-conntrack", "-m", "-s", t.datapath)
	if err != nil {
		return fmt.Errorf("read the connection tracking table of ovs-vswitchd: %w", err)
	}
	return parseErr
}

func (t *userspaceTable) checkSize(ctx context.Context) error {
	var answer string
	if err := t.scanVSwitchd(ctx, func(line string) { answer = line }, "dpctl/ct-get-nconns", t.datapath); err != nil {
		return fmt.Errorf("count the connections of ovs-vswitchd: %w", err)
	}
	size, err := parseNumber[uint32](answer)
	if err != nil {
		return fmt.Errorf("count the connections of ovs-vswitchd: %w", err)
	}

	if size > maxUserspaceEntries {
		return fmt.Errorf("ovs-vswitchd tracks %d connections, and reading more than %d would block it for too long", size, maxUserspaceEntries)
	}
	return nil
}

// judge decides whether the server of a connection has answered. The dump was made between start and end.
func (t *userspaceTable) judge(line dumpLine, start, end time.Time) api.ConnectionState {
	switch line.protocol {
	case unix.IPPROTO_TCP:
		return line.tcp.judge()
	case unix.IPPROTO_SCTP:
		return api.ConnectionUnconfirmed // the datapath takes a refusal for an answer
	}
	return t.judgeByTimeout(line, start, end)
}

// judgeByTimeout returns the state of an entry of a protocol without a handshake. The entry was
// dumped between start and end.
//
// A dump does not show whether there was a reply, but the remaining time does. An entry with at most
// 30 seconds left either has had a reply, or has been idle for 30 seconds. In the second case, the
// previous dump has shown the entry with the same time of expiry.
func (t *userspaceTable) judgeByTimeout(line dumpLine, start, end time.Time) api.ConnectionState {
	key := maphash.Comparable(t.seed, line.connectionKey)
	isPreviousDumpRecent := end.Sub(t.previousStart) < maxDumpDistance
	hasNewPacket := start.Add(line.timeout).After(t.unconfirmed[key]) // each packet postpones the expiry
	isActive := isPreviousDumpRecent && hasNewPacket
	if isActive && line.timeout <= answeredTimeout {
		return api.ConnectionEstablished
	}

	t.unconfirmed[key] = end.Add(line.timeout + timeoutPrecision)
	return api.ConnectionUnconfirmed
}

// judge decides whether the handshake of a TCP connection has succeeded.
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
