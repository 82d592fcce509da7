package conntrack

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/mdlayher/netlink"
	"github.com/ti-mo/conntrack"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// maxEnded limits the different entries that can end between two reads. They need about 15 MB.
	maxEnded = 50_000
	// eventBufferSize is the size of the socket's buffer for events. It holds about 25,000.
	eventBufferSize = 16 << 20
)

// Types of netlink messages.
const (
	messageNew = unix.NFNL_SUBSYS_CTNETLINK << 8
	messageGet = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET
)

// States of enum tcp_conntrack and enum sctp_conntrack in the kernel.
const (
	tcpEstablished  = 3
	tcpTimeWait     = 7
	sctpEstablished = 4
)

// kernelTable is the table of the network namespace. A refused TCP connection leaves that table at once,
// and one that ends with a reset after 10 seconds. So kernelTable also listens for the end of entries.
type kernelTable struct {
	events   *netlink.Conn
	listener sync.WaitGroup

	mu    sync.Mutex
	ended map[Entry]struct{}
	// endedErr says why ended is incomplete.
	endedErr error
}

func openKernelTable() (Table, error) {
	events, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_CONNTRACK_DESTROY - 1)})
	if err != nil {
		return nil, fmt.Errorf("listen for connection tracking events: %w", err)
	}
	if err := events.SetReadBuffer(eventBufferSize); err != nil {
		events.Close()
		return nil, fmt.Errorf("listen for connection tracking events: %w", err)
	}
	t := &kernelTable{events: events, ended: map[Entry]struct{}{}}
	t.listener.Go(t.listen)
	return t, nil
}

func (t *kernelTable) Close() {
	t.events.Close()
	t.listener.Wait()
}

// listen collects the entries that end, until the socket is closed.
func (t *kernelTable) listen() {
	for {
		messages, err := t.events.Receive()
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return
		}
		t.mu.Lock()
		if err != nil {
			t.endedErr = ErrOverrun
		}
		for _, message := range messages {
			t.addEnded(message)
		}
		t.mu.Unlock()
	}
}

func (t *kernelTable) addEnded(message netlink.Message) {
	// A process has deleted this entry. ovn-controller has a zone flushed when it gives the zone to another port.
	if message.Header.PID != 0 {
		return
	}
	err := decodeMessage(message, func(entry Entry) {
		if len(t.ended) < maxEnded {
			t.ended[entry] = struct{}{}
		} else if _, exists := t.ended[entry]; !exists {
			t.endedErr = ErrOverrun
		}
	})
	if err != nil {
		t.endedErr = err
	}
}

func (t *kernelTable) Read(ctx context.Context, visit func(Entry)) error {
	dumpErr := dumpKernelTable(ctx, visit)

	t.mu.Lock()
	ended := t.ended
	endedErr := t.endedErr
	t.ended = map[Entry]struct{}{}
	t.endedErr = nil
	t.mu.Unlock()
	for entry := range ended {
		visit(entry)
	}
	if dumpErr != nil {
		return fmt.Errorf("read the kernel's connection tracking table: %w", dumpErr)
	}
	return endedErr
}

// dumpKernelTable visits the present entries. Unlike the libraries' functions, it does not hold them all in memory.
func dumpKernelTable(ctx context.Context, visit func(Entry)) error {
	request := nl.NewNetlinkRequest(messageGet, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC, Version: nl.NFNETLINK_V0})
	var decodeErr error
	err := request.ExecuteIter(unix.NETLINK_NETFILTER, messageNew, func(data []byte) bool {
		if err := decodeMessage(netlink.Message{Header: netlink.Header{Type: messageNew}, Data: data}, visit); err != nil {
			decodeErr = err
		}
		return ctx.Err() == nil
	})
	return errors.Join(err, decodeErr, ctx.Err())
}

// decodeMessage visits the entry in a netlink message, unless Table.Read omits it.
func decodeMessage(message netlink.Message, visit func(Entry)) error {
	var event conntrack.Event
	if err := event.Unmarshal(message); err != nil {
		return err
	}
	flow := event.Flow
	if flow.Zone == 0 || flow.Mark&blockedMark != 0 || flow.Status.Expected() {
		return nil
	}
	visit(newEntry(flow.Zone, flow.TupleOrig.Proto.Protocol, convertTuple(flow.TupleOrig), convertTuple(flow.TupleReply), judgeFlow(flow)))
	return nil
}

func convertTuple(t conntrack.Tuple) tuple {
	return tuple{
		source:          t.IP.SourceAddress,
		destination:     t.IP.DestinationAddress,
		sourcePort:      t.Proto.SourcePort,
		destinationPort: t.Proto.DestinationPort,
		icmpType:        t.Proto.ICMPType,
		icmpCode:        t.Proto.ICMPCode,
	}
}

// judgeFlow returns the state of an entry. A refusal is a reply too, so TCP and SCTP need the flag
// ASSURED, which the kernel sets at the end of the handshake.
func judgeFlow(flow *conntrack.Flow) api.ConnectionState {
	// isPastHandshake without ASSURED means that the tracking began in the middle of the connection.
	var isPastHandshake bool
	switch flow.TupleOrig.Proto.Protocol {
	case unix.IPPROTO_TCP:
		tcp := flow.ProtoInfo.TCP
		isPastHandshake = tcp != nil && tcp.State >= tcpEstablished && tcp.State <= tcpTimeWait
	case unix.IPPROTO_SCTP:
		sctp := flow.ProtoInfo.SCTP
		isPastHandshake = sctp != nil && sctp.State >= sctpEstablished
	default:
		if flow.Status.SeenReply() {
			return api.ConnectionEstablished
		}
		return api.ConnectionUnconfirmed
	}
	switch {
	case flow.Status.Assured():
		return api.ConnectionEstablished
	case isPastHandshake:
		return api.ConnectionUnconfirmed
	}
	return api.ConnectionFailed
}
