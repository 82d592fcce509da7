package conntrack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// maxEnded limits the different entries that can end between two reads. They need about 10 MB.
	maxEnded = 50_000
	// maxEndedFailures is the part of maxEnded that failed attempts can use, so that a port scan displaces nothing.
	maxEndedFailures = maxEnded / 2
	// eventBufferSize is the size of the socket's buffer, which holds about 15,000 events.
	eventBufferSize = 8 << 20
)

// attributesOffset is the position of the first attribute in a message.
const attributesOffset = unix.NLMSG_HDRLEN + nl.SizeofNfgenmsg

// eventFilter passes the events of TCP and SCTP entries that have a zone. Other entries stay for at least
// 30 seconds, so a dump shows them. The extensions look for the attribute of type X at the offset A.
// They set A to the attribute's offset, or to 0 if it is missing.
var eventFilter = []bpf.Instruction{
	// Drop an event without a zone.
	bpf.LoadConstant{Dst: bpf.RegA, Val: attributesOffset},
	bpf.LoadConstant{Dst: bpf.RegX, Val: nl.CTA_ZONE},
	bpf.LoadExtension{Num: bpf.ExtNetlinkAttr},
	bpf.JumpIf{Val: 0, SkipFalse: 1},
	bpf.RetConstant{Val: 0},

	// Load the protocol of the original direction, and drop the event unless that is TCP or SCTP.
	bpf.LoadConstant{Dst: bpf.RegA, Val: attributesOffset},
	bpf.LoadConstant{Dst: bpf.RegX, Val: nl.CTA_TUPLE_ORIG},
	bpf.LoadExtension{Num: bpf.ExtNetlinkAttr},
	bpf.LoadConstant{Dst: bpf.RegX, Val: nl.CTA_TUPLE_PROTO},
	bpf.LoadExtension{Num: bpf.ExtNetlinkAttrNested},
	bpf.LoadConstant{Dst: bpf.RegX, Val: nl.CTA_PROTO_NUM},
	bpf.LoadExtension{Num: bpf.ExtNetlinkAttrNested},
	bpf.TAX{},
	bpf.LoadIndirect{Off: unix.NLA_HDRLEN, Size: 1},
	bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipTrue: 2},
	bpf.JumpIf{Val: unix.IPPROTO_SCTP, SkipTrue: 1},
	bpf.RetConstant{Val: 0},
	bpf.RetConstant{Val: math.MaxUint32},
}

// kernelTable is the table of the network namespace. A refused TCP connection leaves that table at once,
// and one that ends with a reset after 10 seconds. So kernelTable also listens for the end of entries.
type kernelTable struct {
	events   *netlink.Conn
	listener sync.WaitGroup

	mu    sync.Mutex
	ended map[Entry]struct{}
	// endedErr is ErrOverrun if ended is incomplete.
	endedErr error
	// listenErr says why the listener has stopped.
	listenErr error
}

func openKernelTable() (Table, error) {
	events, err := subscribeToEvents()
	if err != nil {
		return nil, fmt.Errorf("listen for connection tracking events: %w", err)
	}
	t := &kernelTable{events: events, ended: map[Entry]struct{}{}}
	t.listener.Go(t.listen)
	return t, nil
}

func subscribeToEvents() (*netlink.Conn, error) {
	filter, err := bpf.Assemble(eventFilter)
	if err != nil {
		return nil, err
	}

	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	err = errors.Join(conn.SetBPF(filter), conn.SetReadBuffer(eventBufferSize), conn.JoinGroup(unix.NFNLGRP_CONNTRACK_DESTROY))
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (t *kernelTable) Close() {
	t.events.Close()
	t.listener.Wait()
}

// listen collects the entries that end, until the socket is closed.
func (t *kernelTable) listen() {
	for {
		messages, err := t.events.Receive()
		if !t.handleEvents(messages, err) {
			return
		}
	}
}

// handleEvents takes the results of Receive, and reports whether the socket still works.
func (t *kernelTable) handleEvents(messages []netlink.Message, err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if errors.Is(err, unix.ENOBUFS) {
		t.endedErr = ErrOverrun
	} else if err != nil {
		t.listenErr = fmt.Errorf("listen for connection tracking events: %w", err)
		return false
	}

	for _, message := range messages {
		// With a PID, the entry has not ended by itself: a process has deleted it. That happens when ovn-controller
		// gives a zone to another port, and the new port must not inherit the old connections.
		if message.Header.PID != 0 {
			continue
		}
		if entry, isWanted := decodeMessage(message.Data); isWanted {
			t.addEnded(entry)
		}
	}
	return true
}

// addEnded keeps an entry for the next Read, if there is room. The caller holds t.mu.
func (t *kernelTable) addEnded(entry Entry) {
	// Without the client's port, many short connections to one service need only one entry.
	entry.Client = netip.AddrPortFrom(entry.Client.Addr(), 0)
	_, exists := t.ended[entry]
	switch {
	case exists:
	case entry.State == api.ConnectionFailed && len(t.ended) >= maxEndedFailures: // dropped, but not an overrun
	case len(t.ended) >= maxEnded:
		t.endedErr = ErrOverrun
	default:
		t.ended[entry] = struct{}{}
	}
}

func (t *kernelTable) Read(ctx context.Context, visit func(Entry)) error {
	// The dump also ends the entries that have expired.
	err := dumpKernelTable(ctx, func(message []byte) {
		if entry, isWanted := decodeMessage(message); isWanted {
			visit(entry)
		}
	})
	if err != nil {
		return err
	}

	t.mu.Lock()
	ended := t.ended
	err = cmp.Or(t.listenErr, t.endedErr)
	t.ended = map[Entry]struct{}{}
	t.endedErr = nil
	t.mu.Unlock()

	for entry := range ended {
		visit(entry)
	}
	return err
}

// dumpKernelTable visits the message of each present entry, without holding them all in memory.
func dumpKernelTable(ctx context.Context, visit func(message []byte)) error {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC, Version: nl.NFNETLINK_V0})
	err := request.ExecuteIter(unix.NETLINK_NETFILTER, unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_NEW, func(message []byte) bool {
		visit(message)
		return ctx.Err() == nil
	})
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return fmt.Errorf("read the kernel's connection tracking table: %w", err)
	}
	return nil
}
