package openflow

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
)

// The experimenter messages of Open vSwitch.
const (
	vendorNicira             = 0x2320
	subtypeSetPacketInFormat = 16
	subtypePacketIn2         = 30
	formatPacketIn2          = 2
)

// The properties of NXT_PACKET_IN2.
const (
	propertyPacket   = 0
	propertyMetadata = 6
	propertyUserdata = 7
)

// sendWholePacket is OFPCML_NO_BUFFER.
const sendWholePacket = 0xffff

// PacketIn is a packet that a flow has sent to the controllers.
type PacketIn struct {
	// Frame starts with the Ethernet header.
	Frame []byte
	// Userdata is the argument of the flow's controller action.
	Userdata []byte
	// Metadata, Reg14 and Reg15 are the values of these fields at that action (ovs-fields(7)).
	Metadata     uint64
	Reg14, Reg15 uint32
}

// Listener receives the events of Listen.
type Listener struct {
	// Ready is called before the first packet.
	Ready func()
	// Packet must not retain the slices of its argument.
	Packet func(PacketIn)
	// Overflow is called when so many packets were waiting that Open vSwitch may have discarded some.
	// That does not affect other controllers.
	Overflow func()
}

// Open vSwitch discards packets without notice once the socket's buffer is full. By default, Linux
// lets that hold 208 KiB, including its overhead for each message. A backlog of half as much is suspicious.
const (
	maxBacklog      = 96 << 10
	messageOverhead = 512
)

// Listen passes copies of the packets for a bridge's controllers to a listener. It returns an error when
// ctx ends or the connection breaks.
func Listen(ctx context.Context, path string, listener Listener) error {
	return withConn(ctx, path, func(c *conn) error {
		if err := c.subscribe(); err != nil {
			return err
		}
		listener.Ready()
		c.reader = bufio.NewReaderSize(c.reader, 2*maxBacklog) // one read then shows the backlog
		return c.receivePackets(listener)
	})
}

// subscribe sets miss_send_len, without which a management connection gets no packets. The same message
// sets how the whole bridge handles fragments, so it must repeat the current flags.
func (c *conn) subscribe() error {
	const flagsLength = 2
	config, err := c.exchange(typeGetConfigReply, message{kind: typeGetConfigRequest})
	if err != nil {
		return err
	}
	if len(config.body) < flagsLength {
		return errTruncated
	}

	setConfig := binary.BigEndian.AppendUint16(bytes.Clone(config.body[:flagsLength]), sendWholePacket)
	setFormat := binary.BigEndian.AppendUint32(newNiciraHeader(subtypeSetPacketInFormat), formatPacketIn2)
	_, err = c.exchange(typeBarrierReply,
		message{kind: typeExperimenter, body: setFormat},
		message{kind: typeSetConfig, body: setConfig},
		message{kind: typeBarrierRequest})
	return err
}

func (c *conn) receivePackets(listener Listener) error {
	header := newNiciraHeader(subtypePacketIn2)
	backlog := 0
	for {
		m, err := c.receive(typeExperimenter)
		if err != nil {
			return err
		}
		properties, isPacketIn := bytes.CutPrefix(m.body, header)
		if !isPacketIn {
			continue
		}

		packet, err := decodePacketIn(properties)
		if err != nil {
			return err
		}
		listener.Packet(packet)

		// Estimate how full the socket's buffer was, from the messages since the reader was last empty.
		backlog += len(m.body) + messageOverhead
		if backlog > maxBacklog {
			listener.Overflow()
		}
		if backlog > maxBacklog || c.reader.Buffered() == 0 {
			backlog = 0
		}
	}
}

func newNiciraHeader(subtype uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, vendorNicira), subtype)
}

func decodePacketIn(properties []byte) (PacketIn, error) {
	var packet PacketIn
	for len(properties) > 0 {
		kind, value, rest, err := cutBlock(properties)
		if err != nil {
			return PacketIn{}, err
		}

		switch kind {
		case propertyPacket:
			packet.Frame = value
		case propertyUserdata:
			packet.Userdata = value
		case propertyMetadata:
			packet.Metadata = readField(value, fieldMetadata)
			registers := readField(value, fieldXReg7)
			packet.Reg14 = uint32(registers >> 32)
			packet.Reg15 = uint32(registers)
		}
		properties = rest
	}
	return packet, nil
}
