// Package conntrack reads the connection tracking table of an Open vSwitch datapath: the kernel's table
// through netlink, and that of a userspace datapath through the control socket of ovs-vswitchd.
//
// The table is divided into zones, and OVN gives each local port its own zone. Package observe/connections uses
// the zone to find the port of an entry.
//
// This file has the interface. kernel.go and userspace.go implement it, and kernel_message.go and
// userspace_line.go decode one entry for them. established.go has a single read, for package wake.
package conntrack

import (
	"context"
	"errors"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ErrOverrun means that some entries have ended without being read.
var ErrOverrun = errors.New("connections ended faster than they could be read")

// blockedMark is OVN's ct_mark.blocked. OVN sets it when a changed rule denies an open connection.
// The entry can then stay for days, although no packet passes.
const blockedMark = 1

// Entry describes a tracked connection.
type Entry struct {
	Zone     uint16
	Protocol uint8
	// Client is the source of the requests, and Server that of the replies. Destination is where the client
	// sent the requests, before NAT. Only TCP, UDP and SCTP have ports other than 0. The client's port is
	// also 0 if the entry has ended.
	Client, Server, Destination netip.AddrPort
	// ICMPType and ICMPCode are those of an ICMP or ICMPv6 request.
	ICMPType, ICMPCode uint8
	// State can rise in a later Read: a handshake counts as failed until it completes.
	State api.ConnectionState
}

// Table is a connection tracking table. It is not safe for concurrent use.
type Table interface {
	// Read visits the present entries, and those that have ended since the previous Read. It may visit
	// equal entries several times. It returns ErrOverrun if it has visited all but some ended entries.
	//
	// An ended entry may be from the previous user of its zone, so ignore a zone in the first Read after
	// it has changed hands. Call Read about every 10 seconds: a userspace datapath forgets an entry
	// 30 seconds after its end.
	//
	// Read omits entries that OVN has blocked, and related connections such as FTP data, which need no rule.
	// It visits the present entries of zone 0, which is the host's, so that the caller knows the table's size.
	Read(ctx context.Context, visit func(Entry)) error
	Close()
}

// ScanFunc runs a command of ovs-vswitchd as ovs-appctl(8) does, and visits each line of the answer.
type ScanFunc func(ctx context.Context, visit func(line string), command string, args ...string) error

// Open returns the table of a datapath. datapathType is that of a bridge: "system" or "" for the kernel.
func Open(datapathType string, scanVSwitchd ScanFunc) (Table, error) {
	if isKernelDatapath(datapathType) {
		return openKernelTable()
	}
	return newUserspaceTable(datapathType, scanVSwitchd), nil
}

func isKernelDatapath(datapathType string) bool {
	return datapathType == "" || datapathType == "system"
}

// tuple is one direction of a connection.
type tuple struct {
	source, destination         netip.Addr
	sourcePort, destinationPort uint16
	icmpID                      uint16
	icmpType, icmpCode          uint8
}

func (t tuple) isValid() bool { return t.source.IsValid() && t.destination.IsValid() }

func newEntry(zone uint16, protocol uint8, original, reply tuple, state api.ConnectionState) Entry {
	// The kernel also has ports for some protocols whose ports no rule can match, such as GRE.
	var clientPort, serverPort, destinationPort uint16
	if traffic.HasPorts(protocol) {
		clientPort = original.sourcePort
		serverPort = reply.sourcePort
		destinationPort = original.destinationPort
	}

	return Entry{
		Zone:        zone,
		Protocol:    protocol,
		Client:      netip.AddrPortFrom(original.source, clientPort),
		Server:      netip.AddrPortFrom(reply.source, serverPort),
		Destination: netip.AddrPortFrom(original.destination, destinationPort),
		ICMPType:    original.icmpType,
		ICMPCode:    original.icmpCode,
		State:       state,
	}
}
