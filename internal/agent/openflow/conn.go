// Package openflow reads packets, flow counters and meter features from a bridge of Open vSwitch. It can also send
// packets, and add and delete one kind of flow. It implements only the messages for that.
//
// It speaks OpenFlow 1.5.1, as ovn-controller does, with the extensions in Open vSwitch's nicira-ext.h.
//
// The entry points are Listen (packet_in.go), DumpFlows (flow.go), ReadMaxMeters (meter.go), SendPackets
// (packet_out.go), and AddRedirect and DeleteFlows (flow_mod.go). Each call has its own connection (conn.go).
package openflow

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

const (
	version      = 6 // OpenFlow 1.5
	headerLength = 8
	// maxMessageLength follows from the 16-bit length in the header.
	maxMessageLength = 1<<16 - 1
	// setupTimeout limits the connection and each exchange that configures it.
	setupTimeout = 10 * time.Second
)

// The message types (OpenFlow 1.5.1, 7.1).
const (
	typeHello            = 0
	typeError            = 1
	typeEchoRequest      = 2
	typeEchoReply        = 3
	typeExperimenter     = 4
	typeGetConfigRequest = 7
	typeGetConfigReply   = 8
	typeSetConfig        = 9
	typePacketOut        = 13
	typeFlowMod          = 14
	typeMultipartRequest = 18
	typeMultipartReply   = 19
	typeBarrierRequest   = 20
	typeBarrierReply     = 21
)

var errTruncated = errors.New("truncated OpenFlow message")

// message is an OpenFlow message. A received body is valid until the next one is read.
type message struct {
	kind uint8
	id   uint32 // the xid
	body []byte
}

// conn is a connection to a bridge.
type conn struct {
	socket net.Conn
	reader *bufio.Reader
	buffer [maxMessageLength]byte
}

// withConn connects to the management socket of a bridge, such as /run/openvswitch/br-int.mgmt, and
// calls use. The end of ctx closes the connection.
func withConn(ctx context.Context, path string, use func(*conn) error) error {
	dialer := net.Dialer{Timeout: setupTimeout}
	socket, err := dialer.DialContext(ctx, "unix", path)
	if err != nil {
		return err
	}
	defer socket.Close()
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() }) // the pending read reports it
	defer stop()

	c := &conn{socket: socket, reader: bufio.NewReader(socket)}
	if _, err = c.exchange(typeHello, message{kind: typeHello}); err == nil {
		err = use(c)
	}

	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("OpenFlow connection to %s: %w", path, err)
	}
	return nil
}

// exchange sends messages, and returns the next one of the expected type.
func (c *conn) exchange(expected uint8, requests ...message) (message, error) {
	if err := c.socket.SetReadDeadline(time.Now().Add(setupTimeout)); err != nil {
		return message{}, err
	}

	for _, request := range requests {
		if err := c.send(request); err != nil {
			return message{}, err
		}
	}

	reply, err := c.receive(expected)
	if err != nil {
		return message{}, err
	}
	return reply, c.socket.SetReadDeadline(time.Time{})
}

func (c *conn) send(m message) error {
	data := []byte{version, m.kind}
	data = binary.BigEndian.AppendUint16(data, uint16(headerLength+len(m.body)))
	data = binary.BigEndian.AppendUint32(data, m.id)

	if err := c.socket.SetWriteDeadline(time.Now().Add(setupTimeout)); err != nil {
		return err
	}
	_, err := c.socket.Write(append(data, m.body...))
	return err
}

// receive returns the next message of a type. Meanwhile it answers echo requests, and fails on an error message.
func (c *conn) receive(kind uint8) (message, error) {
	for {
		m, err := c.readMessage()
		if err != nil {
			return message{}, err
		}

		switch m.kind {
		case kind:
			return m, nil
		case typeError:
			return message{}, fmt.Errorf("the bridge reports an error with type and code %x", m.body[:min(len(m.body), 4)])
		case typeEchoRequest:
			if err := c.send(message{kind: typeEchoReply, id: m.id, body: m.body}); err != nil {
				return message{}, err
			}
		}
	}
}

func (c *conn) readMessage() (message, error) {
	header := c.buffer[:headerLength]
	if _, err := io.ReadFull(c.reader, header); err != nil {
		return message{}, err
	}
	if header[0] < version {
		return message{}, errors.New("the bridge does not offer OpenFlow 1.5: check its column protocols")
	}
	length := binary.BigEndian.Uint16(header[2:])
	if length < headerLength {
		return message{}, errTruncated
	}

	m := message{kind: header[1], id: binary.BigEndian.Uint32(header[4:]), body: c.buffer[headerLength:length]}
	_, err := io.ReadFull(c.reader, m.body)
	return m, err
}
