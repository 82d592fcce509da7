package openflow

import (
	"context"
	"encoding/binary"
	"slices"
)

// portController is the input port of a packet that comes from no port of the bridge (OpenFlow 1.5.1, 7.3.6).
const portController = 0xfffffffd

// PacketOut is an Ethernet frame that leaves a bridge through a port. It passes no flow table and no connection tracking.
type PacketOut struct {
	Port  uint32 // the OpenFlow port number
	Frame []byte
}

// SendPackets sends packets, and waits until the bridge has processed them. ctx should have a deadline.
func SendPackets(ctx context.Context, path string, packets []PacketOut) error {
	var messages []message
	for _, packet := range packets {
		messages = append(messages, message{kind: typePacketOut, body: packet.encode()})
	}

	return withConn(ctx, path, func(c *conn) error {
		_, err := c.exchange(typeBarrierReply, append(messages, message{kind: typeBarrierRequest})...)
		return err
	})
}

// encode returns a struct ofp_packet_out without its header.
func (p PacketOut) encode() []byte {
	output := append(binary.BigEndian.AppendUint32(nil, p.Port), make([]byte, 8)...) // the port, max_len and padding
	actions := appendBlock(nil, actionOutput, output)

	body := binary.BigEndian.AppendUint32(nil, noBuffer)
	body = binary.BigEndian.AppendUint16(body, uint16(len(actions)))
	body = append(body, 0, 0) // padding
	body = appendBlock(body, matchTypeOXM, appendField(nil, fieldInPort, binary.BigEndian.AppendUint32(nil, portController)))
	return slices.Concat(body, actions, p.Frame)
}
